//! The command `onebox`, for authors of services. It has few dependencies, so that it installs in
//! seconds. The commands that run a service belong to the service's own binary.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

mod completions;
mod dev;
mod new;
mod origin;
mod schema;

/// A test compares the formats with those of the services that this command creates.
const VERSION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("ONEBOX_COMMIT"), ", formats 3 to 4)");

/// Creates services that run on onebox
#[derive(Parser)]
#[command(name = "onebox", version = VERSION)]
enum Verb {
    /// Creates the project of a new service
    New {
        /// Name of the service, for example `lockers`: lowercase letters, digits and `_`
        name: String,
        /// Folder of the project [default: ./NAME]
        #[arg(long)]
        dir: Option<PathBuf>,
        /// Repository from which the project gets onebox, at the commit of this command [default:
        /// the source from which this command was installed]
        #[arg(long, value_name = "URL")]
        git: Option<String>,
    },
    Completions(completions::Args),
    /// Builds and runs the service in this folder, again after each change, and runs its specs
    ///
    /// Prints requests and events as they come in. The service keeps its data in ./data. Settings
    /// come from environment variables, for example ONEBOX_LISTEN=127.0.0.1:9000.
    Dev {
        /// Requests for a service without data, one on each line: AddItem {"name": "Apple"}
        #[arg(long, value_name = "FILE")]
        preset: Option<PathBuf>,
    },
    /// Decides whether the build protects the data of the service in this folder
    #[command(subcommand)]
    Schema(SchemaAction),
}

#[derive(Subcommand)]
enum SchemaAction {
    /// Accepts any change of the schema, before its first release; deletes no data, but the data of
    /// earlier drafts cannot be read
    Accept,
    /// Marks the schema as released: its data and its clients must keep working
    Release,
}

#[expect(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
fn main() -> ExitCode {
    let result = match Verb::parse() {
        Verb::New { name, dir, git } => create(&name, dir, git.as_deref()),
        Verb::Dev { preset } => dev::run(Path::new("."), preset.as_ref()),
        Verb::Schema(SchemaAction::Accept) => schema::accept(Path::new(".")),
        Verb::Schema(SchemaAction::Release) => schema::release(Path::new(".")),
        Verb::Completions(arguments) => match completions::run(Verb::command(), &arguments) {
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

/// Creates a project and returns the next steps.
fn create(name: &str, folder: Option<PathBuf>, git: Option<&str>) -> Result<String, String> {
    let folder = folder.unwrap_or_else(|| name.into());
    new::create(name, &folder, git)?;
    Ok(format!(
        "Created the service {name}. The first build takes a few minutes:\n\n  cd {}\n  onebox dev\n\n\
         README.md explains the next steps.",
        folder.display()
    ))
}
