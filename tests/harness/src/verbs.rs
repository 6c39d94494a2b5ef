//! Runs a verb, or another command, to its end.

use std::fmt;
use std::process::Command;

/// The outputs of a command whose exit code is not 0. It is displayed as its standard error.
#[derive(Debug)]
pub struct Failure {
    /// The standard output.
    pub stdout: String,
    /// The standard error output.
    pub stderr: String,
}

impl Failure {
    /// Returns true if the standard error output contains `words`.
    pub fn contains(&self, words: &str) -> bool {
        self.stderr.contains(words)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.stderr)
    }
}

/// Runs a command, and returns its standard output.
pub fn try_run(command: &mut Command) -> Result<String, Failure> {
    let (code, [stdout, stderr]) = execute(command);
    if code == Some(0) { Ok(stdout) } else { Err(Failure { stdout, stderr }) }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let (code, [stdout, stderr]) = execute(command);
    assert_eq!(code, Some(0), "{command:?}: {stdout}{stderr}");
    stdout
}

/// Runs a command, and returns its exit code and both of its outputs.
pub fn transcript(command: &mut Command) -> (Option<i32>, String) {
    let (code, outputs) = execute(command);
    (code, outputs.concat())
}

/// Runs a command, checks its exit code, and returns both of its outputs.
#[track_caller]
pub fn exits_with(code: i32, command: &mut Command) -> String {
    let (found, output) = transcript(command);
    assert_eq!(found, Some(code), "{command:?}: {output}");
    output
}

fn execute(command: &mut Command) -> (Option<i32>, [String; 2]) {
    let ran = command.output().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    let text = |bytes| String::from_utf8(bytes).expect("the output is text");
    (ran.status.code(), [ran.stdout, ran.stderr].map(text))
}

/// Runs a verb as an operator who accepts its losses: a plain `--accept-loss` among the words is
/// repeated with the names that the refusal prints.
pub fn with_consent<E: std::fmt::Debug>(
    words: &str,
    run: impl Fn(&str) -> Result<String, E>,
) -> Result<String, E> {
    const FLAG: &str = "--accept-loss";
    let result = run(words);
    let text = result.as_ref().err().map(|error| format!("{error:?}")).unwrap_or_default();
    let names = text
        .split_once("To accept this, add --accept-loss=")
        .map(|(_, rest)| rest.split(['\\', '"', '\n']).next().unwrap_or_default());
    match names.filter(|_| words.split(' ').any(|word| word == FLAG)) {
        Some(names) => run(&words.replace(FLAG, &format!("{FLAG}={names}"))),
        None => result,
    }
}
