//! The parts of the command line and of the API that the generic server shares with the binary of a
//! Rust service. Not a public API.

use std::cell::{Cell, OnceCell};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgMatches, FromArgMatches};
use onebox_admin::Operation;
pub use onebox_api::json::{Scalar, bad_variable, parse_with};
pub use onebox_api::spec_output::note_spec_output;
pub use onebox_api::testing::check_project;
pub use onebox_harness::this_program::restore_name;
pub use onebox_node::KNOWN_FIELDS;
use onebox_service::Service;
pub use onebox_web::{folder_of_index, media_type};

use super::admin_api::AdminApi;
use super::context::{Context, NewWorkload, read_settings};
pub use super::operate::consent::Consent;
pub use super::operate::migrate::fill::{FillEnd, FillError, Fills};
pub use super::operate::migrate::plan::TablePlan;
pub use super::operate::migrate::survey::Survey;
use super::operate::{indexes, repair};
pub use super::stored_code::read_stored_code;
use super::target::{Target, client_at, for_clients};
pub use super::terminal::grouped;
use super::{process, terminal, verbs};

/// The flags that select a running cluster.
#[derive(clap::Args)]
#[command(about = None, long_about = None, mut_arg("at", for_clients))]
pub struct Cluster {
    #[command(flatten)]
    node: Target,
}

/// A client of the admin API.
pub struct Admin(AdminApi);

impl Cluster {
    pub fn connect(&self) -> Result<Admin, String> {
        let settings = read_settings(None)?;
        let client = client_at(&settings, &self.node.client_addresses(&settings).remove(0)?)?;
        AdminApi::with_client(client, self.node.token(&settings)?).map(Admin)
    }

    /// Waits for the added unique indexes, and describes their duplicates, if there are any.
    pub fn list_duplicates(&self) -> Result<Option<String>, String> {
        indexes::list_duplicates(self.connect()?.0)
    }

    pub fn fills(&self, service: Arc<dyn Service>) -> Result<Fills, FillError> {
        Fills::connect(&context(service, None), &self.node)
    }

    pub fn survey(&self, running: Arc<dyn Service>) -> Survey<'_> {
        let tenants = move || self.fills(Arc::clone(&running)).and_then(|mut it| it.tenants()).ok();
        Survey::new(|| Some(self.connect().ok()?.0), tenants)
    }

    /// Returns the cluster of a verb, if the verb has one and the user names it.
    pub fn named_in(matches: &ArgMatches) -> Option<Cluster> {
        Target::named_in(matches).map(|node| Cluster { node })
    }
}

impl Admin {
    pub fn for_tenant(self, tenant: &str) -> Admin {
        Admin(self.0.for_tenant(tenant))
    }

    pub fn call<O: Operation>(
        &self,
        operation: O,
        request: &O::Request,
    ) -> Result<O::Response, String> {
        self.0.call(operation, request)
    }
}

/// Runs a verb of `command_line`.
pub fn run_verb(
    service: Arc<dyn Service>,
    workload: Option<&NewWorkload<'_>>,
    matches: &ArgMatches,
) -> Result<ExitCode, String> {
    verbs::run(&context(service, workload), matches)
}

/// Like [`run_verb`], for a service whose first module is the result of [`read_stored_code`].
pub fn run_with_stored_code(service: Arc<dyn Service>, matches: &ArgMatches) -> ExitCode {
    exit_code(verbs::run(&Context { has_stored_code: true, ..context(service, None) }, matches))
}

/// Runs the verb `repair`, which then also accepts a function.
pub fn run_repair(
    service: Arc<dyn Service>,
    bundler: repair::Bundler,
    matches: &ArgMatches,
) -> Result<ExitCode, String> {
    let arguments = repair::Args::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    repair::run(&context(service, None), &arguments, Some(bundler))
}

fn context<'c>(service: Arc<dyn Service>, workload: Option<&'c NewWorkload<'c>>) -> Context<'c> {
    let (load, settings) = (Cell::new(None), OnceCell::new());
    Context { service, workload, load, web: &[], position: None, has_stored_code: false, settings }
}

/// Prints the error of a verb.
pub fn exit_code(result: Result<ExitCode, String>) -> ExitCode {
    process::exit_code("onebox", result)
}

/// Prints a line to standard output.
pub fn print_line(line: &str) -> Result<(), String> {
    terminal::print(&format!("{line}\n"))
}

/// Asks the user at the terminal. Returns false if the question fails.
pub fn is_confirmed(action: &str) -> bool {
    terminal::is_confirmed("continue", action).unwrap_or(false)
}
