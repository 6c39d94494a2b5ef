//! The whole command line of a service.

use std::process::ExitCode;
use std::sync::LazyLock;

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use onebox_service::Format;
use onebox_service::format::RELEASE;

use super::context::Context;
use super::terminal::wrapped;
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

/// A heading of `--help`, and the test whether a verb belongs below it.
type Group = (&'static str, fn(&str) -> bool);

/// The groups of verbs, in the order of `--help`.
pub const GROUPS: [Group; 5] = [
    ("Run a node", serve::Verb::has_subcommand),
    ("Develop a service", develop::Verb::has_subcommand),
    ("Operate a cluster", operate::Verb::has_subcommand),
    ("Copy and read data", data::Verb::has_subcommand),
    ("Other", |verb| verb == "completions"),
];
/// The column in which `--help` begins to describe a verb.
const ABOUT_COLUMN: usize = 16;

/// Returns the command line of a service.
pub fn command(name: &'static str) -> Command {
    let command = Verb::augment_subcommands(Command::new(name));
    let verbs = grouped_verbs(&command);
    command
        .help_template(format!(
            "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{verbs}Options:\n{{options}}{{after-help}}"
        ))
        .about(format!("Runs, tests and operates the service {name}"))
        .version(version())
        .subcommand_required(true)
        .arg_required_else_help(true)
        .after_help(format!(
            "`{name} COMMAND --help` describes a command. `{name} serve --help` lists all settings."
        ))
}

/// Lists the verbs below their headings. clap itself has only one heading for subcommands.
fn grouped_verbs(command: &Command) -> String {
    let mut text = String::new();
    for (heading, has) in GROUPS {
        text += &format!("{heading}:\n");
        for verb in command.get_subcommands().filter(|it| has(it.get_name()) && !it.is_hide_set()) {
            let about = verb.get_about().map(ToString::to_string).unwrap_or_default();
            let name = format!("  {}", verb.get_name());
            text += &format!("{name:ABOUT_COLUMN$}{}\n", wrapped(&about, ABOUT_COLUMN));
        }
        text.push('\n');
    }
    text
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command("shop").debug_assert();
    }

    #[test]
    fn a_flag_of_another_mode_is_refused() {
        for (valid, flag) in [
            ("spec", "--seconds 1"),
            ("spec --json", "--out pages"),
            ("spec --bench --seconds 1", "--against http://127.0.0.1:1"),
            ("restore --from backup --verify-only", "--fence"),
        ] {
            let parses =
                |line: String| command("shop").try_get_matches_from(line.split(' ')).is_ok();
            assert!(parses(format!("shop {valid}")), "{valid}");
            assert!(!parses(format!("shop {valid} {flag}")), "{valid} {flag}");
        }
    }

    #[test]
    fn each_verb_is_in_one_group() {
        for name in command("shop").get_subcommands().map(Command::get_name) {
            assert_eq!(GROUPS.iter().filter(|(_, has)| has(name)).count(), 1, "{name}");
        }
    }
}
