//! The command `onebox`, for authors of services. It has few dependencies, so that it installs in
//! seconds. The commands that run a service belong to the service's own binary.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};

mod completions;
mod dev;
mod new;
mod origin;
mod schema;

/// A test compares the formats with those of the services that this command creates.
const VERSION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("ONEBOX_COMMIT"), ", formats 3 to 4)");

#[expect(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
fn main() -> ExitCode {
    let matches = command().get_matches();
    let result = match matches.subcommand() {
        Some(("new", arguments)) => create(arguments),
        Some(("dev", arguments)) => dev::run(Path::new("."), arguments.get_one("preset")),
        Some(("schema", arguments)) => match arguments.subcommand_name() {
            Some("accept") => schema::accept(Path::new(".")),
            Some("release") => schema::release(Path::new(".")),
            other => unreachable!("clap accepts no subcommand {other:?}"),
        },
        Some(("completions", arguments)) => match completions::run(command(), arguments) {
            Ok(code) => return code,
            Err(message) => Err(message),
        },
        Some((subcommand, _)) => unreachable!("clap accepts no subcommand {subcommand}"),
        None => unreachable!("clap requires a subcommand"),
    };
    match result {
        Ok(text) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("onebox: {message}");
            ExitCode::FAILURE
        }
    }
}

fn command() -> Command {
    Command::new("onebox")
        .about("Creates services that run on onebox")
        .version(VERSION)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("new")
                .about("Creates the project of a new service")
                .arg(Arg::new("name").value_name("NAME").required(true).help(
                    "Name of the service, for example `lockers`: lowercase letters, digits and `_`",
                ))
                .arg(
                    Arg::new("dir")
                        .long("dir")
                        .value_name("DIR")
                        .value_parser(value_parser!(PathBuf))
                        .help("Folder of the project [default: ./NAME]"),
                )
                .arg(Arg::new("git").long("git").value_name("URL").help(
                    "Repository from which the project gets onebox, at the commit of this command \
                     [default: the source from which this command was installed]",
                )),
        )
        .subcommand(completions::command())
        .subcommand(
            Command::new("dev")
                .about(
                    "Builds and runs the service in this folder, again after each change, and runs \
                     its specs",
                )
                .long_about(
                    "Builds and runs the service in this folder, again after each change of a file, \
                     and runs its specs. Prints requests and events as they come in.\n\
                     \n\
                     The service keeps its data in ./data. Settings come from environment variables, \
                     for example ONEBOX_LISTEN=127.0.0.1:9000.",
                )
                .arg(
                    Arg::new("preset")
                        .long("preset")
                        .value_name("FILE")
                        .value_parser(value_parser!(PathBuf))
                        .help(
                            "Requests for a service without data, one on each line: AddItem {\"name\": \
                             \"Apple\"}",
                        ),
                ),
        )
        .subcommand(
            Command::new("schema")
                .about("Decides whether the build protects the data of the service in this folder")
                .subcommand_required(true)
                .arg_required_else_help(true)
                .subcommand(Command::new("accept").about(
                    "Accepts any change of the schema, before its first release; deletes no data, but \
                     the data of earlier drafts cannot be read",
                ))
                .subcommand(Command::new("release").about(
                    "Marks the schema as released: its data and its clients must keep working",
                )),
        )
}

/// Creates a project and returns the next steps.
fn create(arguments: &ArgMatches) -> Result<String, String> {
    let name: &String = arguments.get_one("name").expect("clap requires a name");
    let folder = arguments.get_one::<PathBuf>("dir").cloned().unwrap_or_else(|| name.into());
    new::create(name, &folder, arguments.get_one::<String>("git").map(String::as_str))?;
    Ok(format!(
        "Created the service {name}. The first build takes a few minutes:\n\n  cd {}\n  onebox dev\n\n\
         README.md explains the next steps.",
        folder.display()
    ))
}
