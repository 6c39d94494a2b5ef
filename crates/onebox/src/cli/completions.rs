//! `completions`: prints a script that completes the commands of a binary in a shell.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use clap_complete::Shell;

pub(crate) fn command() -> Command {
    let shell = Arg::new("shell").value_name("SHELL").value_parser(value_parser!(Shell));
    Command::new("completions")
        .about("Prints the script that completes these commands in a shell")
        .arg(shell.required(true).help("The shell that loads the script"))
}

/// `binary` is the whole command line.
pub(crate) fn run(mut binary: Command, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let shell: Shell = *arguments.get_one("shell").expect("clap requires a shell");
    let (name, mut script) = (binary.get_name().to_owned(), Vec::new());
    clap_complete::generate(shell, &mut binary, name, &mut script);
    io::stdout().write_all(&script).map_err(|error| format!("cannot print the script: {error}"))?;
    Ok(ExitCode::SUCCESS)
}
