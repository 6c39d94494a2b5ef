//! `backup`, `restore`, `pause` and `resume` for all services of a process, as one moment.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use onebox_admin::{Empty, PauseOutgoing, ResumeOutgoing};
use onebox_node::Settings;
use onebox_node::admin::{Address, Operator, UrlAccess};
use onebox_service::Service;
use onebox_tools::archive::{ClusterArchive, Target, is_url};
use onebox_tools::backup::RestoredService;

use crate::context::{of_service, shift_port};
use crate::data::{backup, restore};
use crate::operate::pause;
use crate::target;
use crate::terminal::print;

/// A service of the process, with its own settings.
type Member<'a> = (&'a Arc<dyn Service>, Settings);

#[derive(clap::Subcommand)]
pub(super) enum Verb {
    /// Writes a backup of all services, while they serve
    #[command(mut_arg("to", |to| to.value_name("DIR|URL").help(
        "A directory for one new file per service, or an archive"
    )))]
    Backup(backup::Args),
    /// Creates a node of all services from a backup, as one moment; outgoing work is paused
    #[command(mut_args(adapt_restore))]
    Restore(restore::Args),
    Pause(pause::Pause),
    Resume(pause::Resume),
}

fn adapt_restore(flag: clap::Arg) -> clap::Arg {
    match flag.get_id().as_str() {
        "from" => flag.value_name("DIR|URL").help("The directory of a backup, or an archive"),
        "until" => flag
            .value_name("TIME")
            .help("The time of the last write to include [default: the end of the archive]"),
        "timeline" => flag
            .value_name("IDS")
            .value_delimiter(',')
            .help("Selects a timeline of each service that has several"),
        _ => flag,
    }
}

pub(super) fn run(
    program: &str,
    services: &[&Arc<dyn Service>],
    settings: &Settings,
    verb: &Verb,
) -> Result<ExitCode, String> {
    let mut members = Vec::new();
    for (position, service) in services.iter().enumerate() {
        members.push((*service, of_service(settings.clone(), service.schema().name, position)?));
    }
    let (target, command, done): (_, fn(&Operator<'_>) -> _, _) = match verb {
        Verb::Backup(arguments) => return back_up(&members, arguments),
        Verb::Restore(arguments) => return restore(program, members, arguments),
        Verb::Pause(it) => (&it.target, |it| it.call(PauseOutgoing, Empty {}), pause::PAUSED),
        Verb::Resume(it) if it.dry_run => {
            (&it.target, |it| print(&pause::list_backlog(it)).map(|()| Empty {}), "")
        }
        Verb::Resume(it) => (
            &it.target,
            |it| print(&pause::list_backlog(it)).and_then(|()| it.call(ResumeOutgoing, Empty {})),
            pause::RESUMED,
        ),
    };
    for ((service, settings), at) in members.iter().zip(addresses(&members, target)?) {
        command(&Operator::new(service.schema(), settings, at)).map_err(of(service))?;
    }
    print(done).map(|()| ExitCode::SUCCESS)
}

/// Returns a function that adds the name of a service to an error.
fn of(service: &Arc<dyn Service>) -> impl Fn(String) -> String {
    |error| format!("{}: {error}", service.schema().name)
}

/// Returns the address of each service. `--at` names the URL or the directory of all, or the first
/// peer port.
fn addresses(members: &[Member<'_>], target: &target::Target) -> Result<Vec<Address>, String> {
    let resolve = |at: String| match Path::new(&at).is_dir() {
        true => Ok(at),
        false => Address::resolve(&at, &UrlAccess::default()).map(|it| it.to_string()),
    };
    let named = target.named()?.map(resolve).transpose()?;
    let address = |(position, (service, settings)): (usize, &Member<'_>)| {
        let name = service.schema().name;
        let token = crate::values::token(target.token.as_deref())?;
        let access = UrlAccess { token, service: Some(name.to_owned()) };
        let at = match &named {
            None => settings.data.clone(),
            Some(at) if Address::is_url(at) => at.into(),
            Some(at) if Path::new(at).is_dir() => Path::new(at).join(name),
            Some(at) => shift_port(at, position)?.into(),
        };
        Address::parse(&at.to_string_lossy(), &access)
    };
    members.iter().enumerate().map(address).collect()
}

fn file_of(directory: &str, service: &Arc<dyn Service>) -> PathBuf {
    Path::new(directory).join(format!("{}.backup", service.schema().name))
}

fn back_up(members: &[Member<'_>], arguments: &backup::Args) -> Result<ExitCode, String> {
    let to = &arguments.to;
    let addresses = addresses(members, &arguments.target)?;
    if !is_url(to) {
        let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(to);
        created.map_err(|error| format!("cannot create the directory {to}: {error}"))?;
    }
    let mut backups = Vec::new();
    for ((service, settings), at) in members.iter().zip(addresses) {
        let file = file_of(to, service);
        let to = if is_url(to) { &to[..] } else { &file.to_string_lossy() };
        let operator = Operator::new(service.schema(), settings, at);
        backups.push(backup::begin(&operator, arguments, to).map_err(of(service))?);
    }
    let mut content = String::new();
    for ((service, _), backup) in members.iter().zip(backups) {
        let summary = backup.finish(true).map_err(of(service))?;
        content += &format!("{}, {}", service.schema().name, backup::describe(&summary));
    }
    print(&format!("wrote {to}\n{content}")).map(|()| ExitCode::SUCCESS)
}

fn restore(
    program: &str,
    members: Vec<Member<'_>>,
    arguments: &restore::Args,
) -> Result<ExitCode, String> {
    let from = &arguments.from;
    let directory = arguments.data.clone().unwrap_or_default();
    let data = |service: &Arc<dyn Service>| directory.join(service.schema().name);
    if !is_url(from) {
        let files = members.into_iter().map(|(service, settings)| RestoredService {
            service,
            settings,
            from: file_of(from, service),
            data: data(service),
        });
        return restore::restore_files(program, &Vec::from_iter(files), arguments);
    }
    if let Target::Entry(..) = restore::archive_options(arguments).target {
        return Err("a position belongs to one service; name a time with --until".to_owned());
    }
    let mut timelines = Vec::from_iter(&arguments.timeline);
    let mut archives = Vec::new();
    for (service, settings) in members {
        let open = |timeline| ClusterArchive::open(service.schema(), from, timeline);
        let selected = timelines.iter().find_map(|timeline| open(Some(**timeline)).ok());
        let from = selected.map_or_else(|| open(None), Ok).map_err(of(service))?;
        timelines.retain(|timeline| **timeline != from.timeline);
        archives.push(RestoredService { service, settings, from, data: data(service) });
    }
    if let Some(unused) = timelines.first() {
        return Err(format!(
            "no further service has the timeline {unused}; name at most one of each"
        ));
    }
    restore::restore_archives(program, &archives, arguments)
}
