//! Takes the place of `explore`, `export` and `mirror` in a binary without the feature `sqlite`.

use std::process::ExitCode;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[arg(num_args = 0.., allow_hyphen_values = true, trailing_var_arg = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(name: &str) -> Result<ExitCode, String> {
    let other = if name == "mirror" { ". PostgreSQL needs the feature \"postgres\"" } else { "" };
    Err(format!(
        "`{name}` writes a SQLite database, and this binary was built without SQLite. Add the \
         feature to Cargo.toml: onebox = {{ ..., features = [\"sqlite\"] }}{other}"
    ))
}
