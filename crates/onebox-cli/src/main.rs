//! The command `onebox`, for authors of services. The commands that run a service belong to the
//! service's own binary, or to the generic server.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use onebox_input::schema_lock::UPGRADE;

use crate::new::Language;

mod completions;
mod dev;
mod new;
mod origin;
mod pin;
mod release;
mod schema;
mod server;

/// A test compares the formats with those of the services that this command creates.
const VERSION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("ONEBOX_COMMIT"), ", formats 6 to 7)");

const SERVER_VERBS: &str = "A TypeScript service also has the following verbs. A Rust service runs \
    its own with `cargo run -- VERB`.";
/// The help has this text instead of the lists if the generic server is missing.
const OTHER_VERBS: &str = "A TypeScript service also has `onebox push`, `onebox serve` and many \
    more; `onebox verbs` lists them.";

/// Creates services that run on onebox
#[derive(Parser)]
#[command(name = "onebox", version = VERSION)]
enum Verb {
    /// Creates the project of a new service
    New {
        /// Name of the service, for example `lockers`: lowercase letters, digits and `_`
        name: String,
        /// Language of the service's code
        #[arg(long, value_enum, ignore_case = true, default_value_t = Language::Rust)]
        language: Language,
        /// Folder of the project [default: ./NAME]
        #[arg(long)]
        dir: Option<PathBuf>,
        /// Repository from which the project gets onebox, at the commit of this command [default:
        /// the source from which this command was installed]
        #[arg(long, value_name = "URL")]
        git: Option<String>,
    },
    /// Builds and runs the service in this folder, again after each change, and runs its specs
    ///
    /// Prints requests and events as they come in. The service keeps its data in ./data. Settings
    /// come from environment variables, for example ONEBOX_LISTEN=127.0.0.1:9000. The node ignores
    /// those for peers and for an archive.
    Dev {
        /// Requests for a service without data, one on each line: AddItem {"name": "Apple"}
        #[arg(long, value_name = "FILE")]
        preset: Option<PathBuf>,
        /// Only moves the clock of the service forward, for example by 30d, from a second terminal
        #[arg(long, value_name = "DURATION", conflicts_with = "preset", value_parser = onebox_input::duration)]
        advance: Option<std::time::Duration>,
    },
    /// Decides whether the build protects the data of the service in this folder
    #[command(args_conflicts_with_subcommands = true)]
    Schema {
        #[command(subcommand)]
        action: Option<SchemaAction>,
        /// Prints the schema of a TypeScript service as JSON, and not as text
        #[arg(long)]
        json: bool,
    },
    /// Lists the verbs of a TypeScript service
    Verbs,
    Completions(completions::Args),
    #[command(external_subcommand)]
    Other(Vec<OsString>),
}

#[derive(Subcommand)]
enum SchemaAction {
    /// Accepts any change of the schema, before its first release; deletes no data, but the data of
    /// earlier drafts cannot be read
    Accept,
    /// Marks the schema as released: its data and its clients must keep working
    Release,
    /// Undoes `release` in TypeScript, so that a push changes tables without versions of apply
    Reopen,
}

#[expect(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
fn main() -> ExitCode {
    let verb = parse_verb();
    if matches!(verb, Verb::Dev { .. } | Verb::Other(_)) {
        pin::warn_of_mismatch();
    }
    let result = match verb {
        Verb::New { name, language, dir, git } => create(&name, language, dir, git.as_deref()),
        Verb::Dev { advance: Some(by), .. } => dev::clock::advance(Path::new("."), by),
        Verb::Dev { preset, advance: None } => dev::run(Path::new("."), preset.as_ref()),
        Verb::Other(arguments) if arguments[0] == "upgrade" => {
            Err(format!("this release has no verb `upgrade`; {UPGRADE}"))
        }
        Verb::Other(arguments) => Err(server::run(arguments.into_iter())),
        Verb::Verbs => Err(server::run(["--help".into()].into_iter())),
        Verb::Schema { action: None, .. } => Err(server::run(std::env::args_os().skip(1))),
        Verb::Schema { action: Some(SchemaAction::Accept), .. } => schema::accept(Path::new(".")),
        Verb::Schema { action: Some(SchemaAction::Release), .. } => schema::release(Path::new(".")),
        Verb::Schema { action: Some(SchemaAction::Reopen), .. } => {
            schema::reopen(Path::new(".")).map_err(|error| error.to_string())
        }
        Verb::Completions(arguments) => match completions::run(with_server_verbs(), &arguments) {
            Ok(code) => return code,
            Err(message) => Err(message),
        },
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

/// Returns the command line with the names of the generic server's verbs.
fn with_server_verbs() -> clap::Command {
    let lists = server::verb_lists().unwrap_or_default();
    let entries = lists.lines().filter_map(|line| line.strip_prefix("  ")?.split_once(' '));
    let own = Verb::command();
    let entries =
        entries.filter(|(name, _)| !name.is_empty() && own.find_subcommand(name).is_none());
    Verb::command().subcommands(entries.map(|(name, about)| {
        clap::Command::new(&*name.to_owned().leak()).about(about.trim().to_owned())
    }))
}

/// The generic server prints the help for its own verbs.
fn parse_verb() -> Verb {
    let words = Vec::from_iter(std::env::args_os().skip(1));
    let is_own = |verb| verb == "help" || Verb::command().find_subcommand(verb).is_some();
    match &words[..] {
        [first, verb, ..] if first == "help" && !is_own(verb) => Verb::Other(words),
        [] => exit_with_help(),
        [only] if only == "help" || only == "-h" || only == "--help" => exit_with_help(),
        _ => Verb::parse(),
    }
}

fn exit_with_help() -> ! {
    let others = server::verb_lists()
        .map_or(OTHER_VERBS.to_owned(), |lists| format!("{SERVER_VERBS}\n\n{lists}"));
    let help = Verb::command().after_help(others).try_get_matches();
    help.expect_err("the command line has no verb").exit()
}

/// Creates a project and returns the next steps.
fn create(
    name: &str,
    language: Language,
    folder: Option<PathBuf>,
    git: Option<&str>,
) -> Result<String, String> {
    let folder = folder.unwrap_or_else(|| name.into());
    new::create(name, language, &folder, git)?;
    let next =
        if language == Language::Rust { "The first build takes a few minutes" } else { "Start it" };
    Ok(format!(
        "Created the service {name}. {next}:\n\n  cd {}\n  onebox dev\n\n\
         README.md explains the next steps.",
        folder.display()
    ))
}
