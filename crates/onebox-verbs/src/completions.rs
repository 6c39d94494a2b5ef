//! `completions`: prints a script that completes the commands of a binary in a shell.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Command;
use clap_complete::Shell;

/// Prints the script that completes these commands in a shell
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The shell that loads the script
    shell: Shell,
}

/// `binary` is the whole command line.
pub(crate) fn run(mut binary: Command, arguments: &Args) -> Result<ExitCode, String> {
    let (name, mut script) = (binary.get_name().to_owned(), Vec::new());
    clap_complete::generate(arguments.shell, &mut binary, name, &mut script);
    io::stdout().write_all(&script).map_err(|error| format!("cannot print the script: {error}"))?;
    Ok(ExitCode::SUCCESS)
}
