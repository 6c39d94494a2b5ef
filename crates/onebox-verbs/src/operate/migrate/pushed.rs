//! The commands of `migrate` that `push` and `onebox dev` run by themselves.

use std::time::Duration;

use onebox_service::migration::Migration;
use onebox_service::migration::progress::Stage;
use onebox_tools::migration::{Listing, MigrationClient};

use super::{Operator, report};
use crate::context::Context;
use crate::target::Target;

/// The state in which a push wants a pending migration.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum MigrationGoal {
    /// The operator runs the commands.
    Unchanged,
    /// All tenants use the new tables.
    Switched,
    /// The same, although compared requests have other results.
    SwitchedAnyway,
    /// All tenants use the old tables, and the new rows are deleted.
    Cancelled,
    /// The migration is finished, and the old rows are deleted.
    Wiped,
}

/// Waits for a goal, if a migration is pending. Returns a text for the user.
pub(crate) fn reach(
    context: &Context<'_>,
    target: &Target,
    goal: MigrationGoal,
) -> Result<Option<String>, String> {
    let schema = context.schema();
    let Some(migration) = Migration::after(schema, 0) else { return Ok(None) };
    let at = target.admin_address(context)?;
    let mut client = MigrationClient::connect(schema, context.settings()?, &at)?;
    let listings = client.list()?;
    if listings.iter().all(|listing| listing.active_version >= migration.version) {
        return Ok(None);
    }
    let is_running = listings.iter().any(|it| it.partition.stage() == Stage::Running);
    let mut operator =
        Operator { schema, client, listings, migration: Some(migration), names: Vec::new() };
    let state = match goal {
        MigrationGoal::Unchanged if is_running => "the migration continues",
        MigrationGoal::Unchanged => "the old tables serve; run `onebox push --migrate`",
        MigrationGoal::Switched | MigrationGoal::SwitchedAnyway => {
            operator.start(0)?;
            operator.listings = operator.client.list()?;
            operator.switch(goal == MigrationGoal::SwitchedAnyway)?;
            "all tenants have switched; `onebox migrate back` works until `onebox migrate finish`"
        }
        MigrationGoal::Cancelled => return operator.cancel().map(|()| None),
        MigrationGoal::Wiped => {
            operator.finish(Duration::ZERO)?;
            let is_idle = |it: &Listing| it.partition.stage() == Stage::Idle;
            operator.await_progress(|operator| Ok(operator.listings.iter().all(is_idle)))?;
            "the migration is finished"
        }
    };
    Ok(Some(report::headline(migration) + state))
}
