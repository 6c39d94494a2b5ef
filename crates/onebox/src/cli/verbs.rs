//! The whole command line of a service.

use std::process::ExitCode;
use std::sync::LazyLock;

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use onebox_service::Format;
use onebox_service::format::RELEASE;

use super::context::Context;
use super::{completions, data, develop, operate, serve};

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Serve(serve::Verb),
    #[command(flatten)]
    Develop(develop::Verb),
    #[command(flatten)]
    Operate(operate::Verb),
    #[command(flatten)]
    Data(data::Verb),
    Completions(completions::Args),
}

/// Returns the command line of a service.
pub(super) fn command(name: &'static str) -> Command {
    Verb::augment_subcommands(Command::new(name))
        .about(format!("Runs, tests and operates the service {name}"))
        .version(version())
        .subcommand_required(true)
        .arg_required_else_help(true)
        .after_help(format!(
            "`{name} COMMAND --help` describes a command. `{name} serve --help` lists all settings."
        ))
}

/// Runs the verb that [`command`] has parsed.
pub(super) fn run(context: &Context<'_>, matches: &ArgMatches) -> Result<ExitCode, String> {
    match &Verb::from_arg_matches(matches).unwrap_or_else(|error| error.exit()) {
        Verb::Serve(verb) => serve::run(context, verb),
        Verb::Develop(verb) => develop::run(context, verb),
        Verb::Operate(verb) => operate::run(context, verb),
        Verb::Data(verb) => data::run(context, verb),
        Verb::Completions(arguments) => completions::run(command(context.schema().name), arguments),
    }
}

/// Returns the text that `--version` prints after the name of the binary.
pub(super) fn version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let (commit, oldest, newest) = (env!("ONEBOX_COMMIT"), Format::OLDEST, Format::NEWEST);
        format!("{RELEASE} (onebox commit {commit}, formats {oldest} to {newest})")
    });
    &TEXT
}
