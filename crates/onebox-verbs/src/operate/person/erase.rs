//! `person erase`: makes the personal fields of one person unreadable.

use std::time::Duration;

use onebox_tools::persons::Person;

use crate::context::Context;
use crate::operate::tenant::erase::{confirm, report_waits};
use crate::target::Target;
use crate::terminal::print;
use crate::values;

/// Destroys the key of a person, and prints a signed receipt
#[derive(clap::Args)]
pub(super) struct Args {
    /// Value of the field that names the person; bytes in lowercase hexadecimal
    #[arg(allow_negative_numbers = true)]
    id: String,
    /// Tenant of the person
    #[arg(long, default_value = "default")]
    tenant: String,
    /// Skips the confirmation; no backup can undo an erasure
    #[arg(long)]
    yes: bool,
    /// Only hides the values, in a cluster without a keyring
    #[arg(long)]
    rows_only: bool,
    /// Longest wait for all nodes
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = values::seconds)]
    timeout: u32,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    let person = Person { operator: &operator, id: &arguments.id };
    if !arguments.yes {
        confirm(&format!("the id of the person in the tenant {}", arguments.tenant), person.id)?;
    }
    if arguments.rows_only {
        person.erase_rows()?;
        return print("the personal fields now read as empty; the files still contain the data\n");
    }
    let mut report = report_waits();
    let mut progress = |reason: &str| report(&format!("the receipt: {reason}"));
    print(&person.erase(Duration::from_secs(arguments.timeout.into()), &mut progress)?)
}
