//! `person erase`: makes the personal fields of one person unreadable.

use std::time::Duration;

use onebox_node::admin::OperationError;
use onebox_service::Code;

use super::Named;
use super::survey::{Extent, Survey};
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::operate::tenant::erase::{confirm, report_waits};
use crate::process::logging::print_error;
use crate::target::Target;
use crate::terminal::print;
use crate::values;

/// Destroys the key of a person, and prints a signed receipt
#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    person: Named,
    /// Tenant of the person
    #[arg(long, default_value = "default")]
    tenant: String,
    /// Skips the confirmation; no backup can undo an erasure
    #[arg(long)]
    yes: bool,
    /// Only hides the values, in a cluster without a keyring
    #[arg(long)]
    rows_only: bool,
    /// Saves the search of the log; the receipt then omits the values that files still hold
    #[arg(long)]
    skip_search: bool,
    /// Longest wait for all nodes
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = values::seconds)]
    timeout: u32,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    let person = arguments.person.of(&operator);
    let survey = |extent| match arguments.skip_search {
        true => Survey::failed("--skip-search".to_owned()),
        false => survey(context, arguments, extent),
    };
    if !arguments.yes {
        if let Err(OperationError::Refused(refusal)) = person.status()
            && refusal.code == Code::InvalidArgument
        {
            return Err(refusal.message);
        }
        let found = survey(Extent::Recent);
        let text =
            found.describe_data(&arguments.person, &arguments.tenant) + &found.describe_values();
        text.lines().for_each(print_error);
        confirm(&format!("the id of the person in the tenant {}", arguments.tenant), person.id)?;
    }
    if arguments.rows_only {
        person.erase_rows()?;
        return print("the personal fields now read as empty; the files still contain the data\n");
    }
    let mut report = report_waits();
    let mut progress = |reason: &str| report(&format!("the receipt: {reason}"));
    let mut search = || {
        let found = survey(Extent::Complete);
        if arguments.yes && !arguments.skip_search {
            found.describe_data(&arguments.person, &arguments.tenant).lines().for_each(print_error);
        }
        found.describe_files()
    };
    print(&person.erase(
        Duration::from_secs(arguments.timeout.into()),
        &mut progress,
        &mut search,
    )?)
}

/// A failed search must not prevent an erasure, so the survey only notes the failure.
fn survey(context: &Context<'_>, arguments: &Args, extent: Extent) -> Survey {
    let api = arguments.target.of_same_node(context).and_then(|target| {
        AdminApi::with_client(target.client(context)?, target.token(context.settings()?)?)
    });
    api.map_or_else(Survey::failed, |api| {
        Survey::take(&api.for_tenant(&arguments.tenant), &arguments.person, extent)
    })
}
