//! `serve`: runs a node of a cluster, or a second site.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use onebox_api::functions::{self, Compilation};
use onebox_node::{Extensions, SETTINGS, Settings, SpecRunner};
use onebox_service::Service;
use onebox_tools::archive::TimelineId;
use onebox_tools::migration::LeaderReplay;
use onebox_tools::second_site::{self, Source};

use super::ending::{checked, end, failed};
use super::spec_service::SpecService;
use crate::context::{Context, read_settings};
use crate::process::logging;
use crate::process::signals::{ignore_reload_signals, stop_requested};
use crate::target::url_access;
use crate::terminal::wrapped;
use crate::{legacy, values};

/// Runs a node of the service, with HTTP and gRPC on one port
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    node: NodeFlags,
    /// Runs a read-only second site of the cluster with this archive
    #[arg(long, value_name = "URL", conflicts_with_all = ["peers", "peer_listen", "specs"])]
    follow: Option<String>,
    /// Peer addresses or URLs of the followed cluster, separated by commas; URLs use ONEBOX_TOKEN
    #[arg(long, value_name = "ADDRS", value_delimiter = ',', requires = "follow", value_parser = values::item())]
    primary: Vec<String>,
    /// Selects a timeline, if the archive has several
    #[arg(long, value_name = "ID", value_parser = values::timeline, requires = "follow")]
    timeline: Option<TimelineId>,
}

#[derive(clap::Args)]
#[command(after_help = settings_help())]
pub(crate) struct NodeFlags {
    /// Data directory [default: ./data]
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    data: Option<PathBuf>,
    #[command(flatten)]
    listen: Listen,
    /// Address for the other nodes of a cluster [default: none, the node runs alone]
    #[arg(long, value_name = "ADDR")]
    peer_listen: Option<String>,
    /// Peer addresses of all nodes, separated by commas; a new node joins their cluster, which
    /// `cluster init` creates
    #[arg(long, value_name = "ADDRS")]
    peers: Option<String>,
    /// Also runs specs that clients send (onebox.spec.v1), each on an empty state in memory
    #[arg(long)]
    specs: bool,
    #[command(flatten)]
    file: SettingsFile,
    /// Only checks the settings and the files that they name
    #[arg(long)]
    pub(crate) check: bool,
    #[arg(long, hide = true)]
    pub(crate) stop_at_end_of_input: bool,
    /// Accepts any bundle, because `onebox dev` pushes it after the start
    #[arg(long, hide = true)]
    before_push: bool,
}

impl NodeFlags {
    /// Reads the settings from the file, the environment variables and the flags.
    pub(crate) fn settings(&self) -> Result<Settings, String> {
        let settings = self.listen.apply(self.file.read()?)?;
        Ok(Settings {
            data: self.data.clone().unwrap_or(settings.data),
            peer_listen: self.peer_listen.clone().unwrap_or(settings.peer_listen),
            peers: self.peers.clone().unwrap_or(settings.peers),
            ..settings
        })
    }
}

#[derive(clap::Args)]
pub(super) struct Listen {
    /// Address for clients [default: 127.0.0.1:8080]
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,
    /// For development: requests from this machine need no token, unless gateway.authentication is set
    #[arg(long)]
    dev: bool,
}

impl Listen {
    pub(super) fn apply(&self, mut settings: Settings) -> Result<Settings, String> {
        if self.dev && settings.gateway.authentication.is_empty() {
            "local".clone_into(&mut settings.gateway.authentication);
        }
        let Some(listen) = &self.listen else { return Ok(settings) };
        let invalid = |_| format!("--listen {listen:?} is not an address like 127.0.0.1:8080");
        Ok(Settings { listen: listen.parse().map_err(invalid)?, ..settings })
    }
}

#[derive(clap::Args)]
pub(super) struct SettingsFile {
    /// TOML file with settings
    #[arg(long, value_name = "FILE", env = "ONEBOX_SETTINGS", hide_env_values = true, value_parser = values::path())]
    settings: Option<PathBuf>,
}

impl SettingsFile {
    pub(super) fn read(&self) -> Result<Settings, String> {
        read_settings(self.settings.as_deref())
    }
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let Args { node, follow, primary, timeline } = arguments;
    let (service, settings) = (&context.service, &context.own_settings(node.settings()?)?);
    logging::start(settings)?;
    if node.check {
        follow.as_deref().map(onebox_node::archive_store::open_store).transpose()?;
        return checked(onebox_node::check_node(&**service, settings));
    }
    let specs = match node.specs.then(|| SpecService::new(&own_code(service))).transpose() {
        Ok(specs) => specs.map(|service| Arc::new(service) as Arc<dyn SpecRunner>),
        Err(fault) => return Ok(failed(fault.to_string())),
    };
    let (pages, formats) =
        (onebox_web::pages(service, context.web), onebox_web::formats_of(service));
    // A download or a conversion can take long and survives a kill, so a stop signal ends it at once.
    ignore_reload_signals();
    let at_end_of_input = node.stop_at_end_of_input;
    if let Some(archive) = follow.clone() {
        let access = url_access(context, std::env::var("ONEBOX_TOKEN").ok().as_deref())?;
        let source = Source { archive, timeline: *timeline, primary: primary.clone(), access };
        functions::configure(settings, Compilation::FirstQuery);
        let stop = Box::pin(async move { stop_requested(at_end_of_input).await });
        return Ok(end(second_site::follow(service, settings, source, pages, stop)));
    }
    if let Err(error) = legacy::convert_at_start(service, settings) {
        return Ok(failed(format!("cannot start: {error}")));
    }
    functions::configure(settings, Compilation::Background);
    let stop = Box::pin(stop_requested(at_end_of_input));
    let checks_bundle = !context.has_stored_code && !node.before_push;
    let extensions = Extensions { specs, replayer: Some(Arc::new(LeaderReplay)), checks_bundle };
    Ok(end(onebox_node::serve(
        Arc::clone(service),
        settings,
        extensions,
        pages,
        formats,
        None,
        stop,
    )))
}

/// Returns the service with which the process has started.
fn own_code(service: &Arc<dyn Service>) -> Arc<dyn Service> {
    service.pushed().map_or_else(|| Arc::clone(service), |it| Arc::clone(&it.published().service))
}

/// Lists every setting with its default and its purpose.
fn settings_help() -> String {
    let mut help = String::from(
        "Settings come from the TOML file, then from environment variables, then from flags; the \
         last one wins. The variable of gateway.drain_ms_max is ONEBOX_GATEWAY_DRAIN_MS_MAX.\n",
    );
    for setting in SETTINGS {
        let default = setting.default_value();
        let default = if default.is_empty() { "empty" } else { &default };
        let (name, about) = (setting.name, wrapped(setting.about, 6));
        let _ = write!(help, "\n  {name} [default: {default}]\n      {about}");
    }
    help
}
