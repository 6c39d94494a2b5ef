//! The process of a verb: its log, its signals and its program file.

pub(crate) mod logging;
pub(crate) mod signals;

use std::process::ExitCode;

pub(crate) use onebox_harness::this_program;

/// Returns the exit code of a subcommand, after printing its error.
pub(crate) fn exit_code(name: &str, result: Result<ExitCode, String>) -> ExitCode {
    let code = result.unwrap_or_else(|error| {
        logging::print_error(&format!("{name}: {error}"));
        ExitCode::FAILURE
    });
    logging::flush();
    code
}

/// Starts an async runtime on the calling thread.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| format!("cannot start the async runtime: {error}"))
}
