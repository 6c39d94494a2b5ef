//! Runs a verb without a project, with a bundle from the data, the backup or the archive that it names.

use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use clap::ArgMatches;
use onebox::generic_server::{self, Cluster};

use crate::project;
use crate::pushed::PushedService;
use crate::version::Version;

/// The value of `ONEBOX_SERVICE` that selects the stored code, also in the folder of a project.
const STORED: &str = "stored";

/// Returns `None` if the verb has a project or a bundle, or if it may still pull one from a cluster.
pub(super) fn run(matches: &ArgMatches) -> Option<ExitCode> {
    let location = project::location().ok()?;
    if location != Path::new(STORED) && !lacks_project(&location) {
        return None;
    }
    let loaded = match generic_server::read_stored_code(matches) {
        Ok(code) => Version::load(&code?),
        Err(_) if Cluster::named_in(matches).is_some() && !super::needs_project(matches) => {
            return None;
        }
        Err(error) => Err(error.to_string()),
    };
    Some(match loaded {
        Ok(version) => {
            generic_server::run_with_stored_code(Arc::new(PushedService::new(version)), matches)
        }
        Err(why) => generic_server::exit_code(Err(format!(
            "cannot read the stored code: {why}\nRun the command in the folder of the service, or set \
             ONEBOX_SERVICE to that folder or to a bundle. `onebox pull` fetches the bundle of a \
             running cluster."
        ))),
    })
}

/// Only the default location may lack a project. A named one is a mistake.
fn lacks_project(location: &Path) -> bool {
    let is_of_project = |file: fs::DirEntry| {
        file.file_name() == "Cargo.toml" || file.path().extension().is_some_and(|it| it == "proto")
    };
    location == Path::new(".")
        && !fs::read_dir(location).into_iter().flatten().flatten().any(is_of_project)
}
