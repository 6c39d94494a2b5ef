//! The binary of a service.

use std::cell::{Cell, OnceCell};
use std::process::ExitCode;
use std::sync::Arc;

use clap::ArgMatches;
use onebox_api::load::Load;
use onebox_api::web_file::WebFile;
use onebox_service::Service;
use onebox_simulator::Workload;

use super::context::{Context, NewWorkload};
use super::process::{exit_code, this_program};
use super::verbs;

/// Runs the binary of a service. Use [`Binary`] instead to set a workload for `simulate` or a load
/// for `demo`.
pub fn main(service: impl Service) -> ExitCode {
    Binary::new(service).run()
}

/// The binary of a service, with the optional inputs of its subcommands.
pub struct Binary {
    pub(crate) service: Arc<dyn Service>,
    workload: Option<Box<NewWorkload<'static>>>,
    load: Option<Box<dyn Load>>,
    pub(crate) web: &'static [WebFile],
}

impl Binary {
    /// Creates the binary. Without a workload, `simulate` sends the requests of the specs. Without
    /// a load, `demo` fails.
    pub fn new(service: impl Service) -> Binary {
        Binary { service: Arc::new(service), workload: None, load: None, web: &[] }
    }

    /// Sets the workload of `simulate` and `stress`. They call `workload` for each tenant of a run.
    #[must_use]
    pub fn simulation_workload<W: Workload + 'static>(
        self,
        workload: impl Fn() -> W + Sync + 'static,
    ) -> Binary {
        Binary { workload: Some(Box::new(move || Box::new(workload()))), ..self }
    }

    /// Sets the load of `demo`.
    #[must_use]
    pub fn demo_load(self, load: impl Load) -> Binary {
        Binary { load: Some(Box::new(load)), ..self }
    }

    /// Sets the files that the service serves below `/web/`, for example a page for its users:
    /// `.web(onebox::web!["index.html", "page.js"])`.
    #[must_use]
    pub fn web(self, files: &'static [WebFile]) -> Binary {
        Binary { web: files, ..self }
    }

    /// Parses the command line and runs the subcommand.
    ///
    /// Exit codes: 0 for success, 1 for a failure that standard error explains, 2 for a wrong
    /// command line.
    pub fn run(self) -> ExitCode {
        this_program::restore_name();
        let matches = verbs::command(self.service.schema().name).get_matches();
        self.run_verb(None, &matches)
    }

    /// Runs a parsed verb. `position` is that of the service, if the binary has several.
    pub(super) fn run_verb(self, position: Option<usize>, matches: &ArgMatches) -> ExitCode {
        let Binary { service, workload, load, web } = self;
        let (workload, load) = (workload.as_deref(), Cell::new(load));
        let settings = OnceCell::new();
        let context =
            Context { service, workload, load, web, position, has_stored_code: false, settings };
        exit_code(context.schema().name, verbs::run(&context, matches))
    }
}
