//! Takes the place of `explore`, `export` and `mirror` in a binary without the feature `sqlite`.

use std::process::ExitCode;

use clap::{Arg, Command};

/// The commands that write a SQLite database.
pub(crate) const NAMES: &[&str] = match cfg!(feature = "postgres") {
    true => &["explore", "export"],
    false => &["explore", "export", "mirror"],
};

pub(crate) fn commands() -> impl Iterator<Item = Command> {
    NAMES.iter().copied().map(command)
}

pub(crate) fn command(name: &'static str) -> Command {
    let rest = Arg::new("arguments").num_args(0..).allow_hyphen_values(true).trailing_var_arg(true);
    Command::new(name).hide(true).arg(rest)
}

pub(crate) fn run(name: &str) -> Result<ExitCode, String> {
    let other = if name == "mirror" { ". PostgreSQL needs the feature \"postgres\"" } else { "" };
    Err(format!(
        "`{name}` writes a SQLite database, and this binary was built without SQLite. Add the \
         feature to Cargo.toml: onebox = {{ ..., features = [\"sqlite\"] }}{other}"
    ))
}
