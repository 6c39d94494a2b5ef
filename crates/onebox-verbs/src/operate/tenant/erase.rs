//! `tenant erase`: deletes a tenant and destroys its key.

use std::io::IsTerminal;
use std::time::Duration;

use onebox_tools::erasure::Erasure;

use crate::context::Context;
use crate::target::Target;
use crate::terminal::print;
use crate::values;

/// Deletes a tenant, destroys its key, and prints a signed receipt
#[derive(clap::Args)]
pub(super) struct Args {
    /// The tenant
    #[arg(value_name = "TENANT")]
    pub(super) name: String,
    /// Skips the confirmation; no backup can undo an erasure
    #[arg(long)]
    yes: bool,
    /// Deletes the rows in a cluster without encryption
    #[arg(long)]
    rows_only: bool,
    /// Longest wait for all nodes
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = values::seconds)]
    timeout: u32,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let (schema, settings) = (context.schema(), context.settings()?);
    let (tenant, at) = (&arguments.name, &arguments.target.admin_address(context)?);
    if !arguments.yes {
        confirm("the name of the tenant", tenant)?;
    }
    let (timeout, rows_only) = (Duration::from_secs(arguments.timeout.into()), arguments.rows_only);
    let receipt =
        Erasure { tenant, at, rows_only, timeout }.run(schema, settings, &mut report_waits())?;
    print(receipt.as_deref().unwrap_or("deleted the rows; old files still contain the data\n"))
}

/// Fails unless the user types the expected text in a terminal.
pub(crate) fn confirm(description: &str, expected: &str) -> Result<(), String> {
    if std::io::stdin().is_terminal() {
        eprint!("No backup can undo an erasure. Type {description} to continue: ");
        if std::io::stdin()
            .lines()
            .next()
            .is_some_and(|it| it.is_ok_and(|it| it.trim() == expected))
        {
            return Ok(());
        }
    }
    Err("nothing was erased; confirm the erasure, or add --yes".to_owned())
}

/// Returns a function that prints each new reason of a wait.
pub(crate) fn report_waits() -> impl FnMut(&str) {
    let mut last = String::new();
    move |reason| {
        if std::mem::replace(&mut last, reason.to_owned()) != reason {
            eprintln!("waiting for {reason}");
        }
    }
}
