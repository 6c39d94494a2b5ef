//! Builds the commands of binaries.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use onebox_harness::remove_settings;

/// Returns the command of a binary with these settings. By default, its requests need no token.
/// `before` is a command prefix, for example one that runs the binary on another machine.
pub fn command_of(before: &[String], binary: &str, settings: &[(&str, &str)]) -> Command {
    let words = before.iter().map(String::as_str).chain([binary]).collect::<Vec<_>>();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    remove_settings(&mut command);
    command.env("ONEBOX_GATEWAY_AUTHENTICATION", "local");
    command.envs(settings.iter().copied());
    command
}

/// Returns a command whose process sleeps before it becomes the program, as on a busy machine.
pub fn delayed(command: &Command, delay: Duration) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"sleep "$0" && exec "$@""#, &delay.as_secs_f64().to_string()]);
    shell.arg(command.get_program());
    remove_settings(&mut shell);
    extend(shell, command)
}

pub(crate) fn copy_of(command: &Command) -> Command {
    extend(Command::new(command.get_program()), command)
}

/// Adds the arguments, the directory and the variables of `source` to a command.
fn extend(mut command: Command, source: &Command) -> Command {
    command.args(source.get_args());
    command.current_dir(source.get_current_dir().unwrap_or(Path::new(".")));
    for (name, value) in source.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command
}

/// Returns a number from an environment variable, for example to make a test run longer.
pub fn number_from(variable: &str, default: u64) -> u64 {
    match std::env::var(variable) {
        Ok(text) => {
            text.parse().unwrap_or_else(|_| panic!("{variable} is {text:?}; it must be a number"))
        }
        Err(_) => default,
    }
}
