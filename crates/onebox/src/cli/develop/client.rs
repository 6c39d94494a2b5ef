//! `client`: writes a typed client of the service, for browsers, Node and Python.

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use onebox_service::Schema;

use crate::cli::terminal::print;
use crate::web::{python, typescript};

pub(crate) fn command() -> Command {
    let language = |name: &'static str, about: &'static str| {
        Command::new(name).about(about).arg(
            Arg::new("out")
                .long("out")
                .value_name("DIR")
                .default_value(".")
                .value_parser(value_parser!(PathBuf))
                .help("Folder of the generated files"),
        )
    };
    Command::new("client")
        .about("Writes a typed client of the service, which retries by itself")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(language("typescript", "For browsers and Node: JavaScript with types"))
        .subcommand(language("python", "For Python 3.10 or newer, without dependencies"))
}

pub(crate) fn run(schema: &'static Schema, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let (language, arguments) = arguments.subcommand().expect("clap requires a subcommand");
    let folder = arguments.get_one::<PathBuf>("out").expect("it has a default");
    let files = match language {
        "typescript" => typescript::files(schema).to_vec(),
        "python" => python::files(schema),
        other => unreachable!("clap accepts no subcommand {other}"),
    };
    let failed = |path: &PathBuf, error| format!("cannot write {}: {error}", path.display());
    fs::create_dir_all(folder).map_err(|error| failed(folder, error))?;
    for (name, text) in files {
        let path = folder.join(name);
        fs::write(&path, text).map_err(|error| failed(&path, error))?;
        print(&format!("wrote {}\n", path.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}
