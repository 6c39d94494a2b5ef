//! Starts, cancels and ends the [deployment](onebox_service::migration::layout) of a Rust build with
//! other tables.
//!
//! Invariants: a replica runs only on a state that fits its layout. A build cannot apply the entries from
//! before its tables were ready, so a deployment ends only when each member and the archive have a later
//! checkpoint. A restore and a move of replicas use one build for all partitions, so no partition gets
//! `Finish` before all [may end](Listing::may_end_deployment).

use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::migration::fill::Deployment;
use onebox_service::migration::layout::{self, DESCRIPTION_BYTES_MAX, Layout, LayoutChange};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::migration::step::Action;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Format, Keyspace, TenantId, Time, version};
use onebox_store::state::Chain;

use super::fills::{self, refused};
use super::steps::take_migration_step;
use super::{DeploymentCommand, Listing, MigrationCommand, Verb, dropped_tables};
use crate::capabilities::growth::Growth;
use crate::capabilities::seam::{CommandError, EntryContext, LeaderContext, refuse};
use crate::health::versions::BuildReport;

/// The advice for a command that must wait for a deployment.
pub(super) const BUSY: &str = "a deployment is changing the tables; `migrate status` shows its state, and `migrate cancel` ends it";

/// Lets a replica without a deployment skip all reads of it.
#[derive(Debug, Default)]
pub(crate) struct DeploymentMemory {
    /// The state has had a deployment since this replica was opened.
    pub(crate) has_met_one: bool,
}

/// Checks that a state fits the build, at the start or after an entry of another replica.
pub(crate) fn check_state(entry: &mut EntryContext<'_>) -> Result<(), Fault> {
    let Some(own) = layout::id_of(&*entry.writer.service) else { return Ok(()) };
    let row = PartitionProgress::read(&entry.writer.state)?;
    note(entry, &row);
    layout::check_fits(entry.writer.service.schema(), own, &row)
}

/// Tells requests whether they must look for a deployment.
pub(crate) fn note(entry: &mut EntryContext<'_>, row: &PartitionProgress) {
    entry.memory.migrations.deployment.has_met_one |= row.deployment().is_some();
    entry.writer.state.set_deploying(row.deployment().is_some());
}

/// Precedes the requests of each entry on a leader.
pub(crate) fn begin_entry(entry: &mut EntryContext<'_>) -> Result<(), Fault> {
    if !entry.writer.state.may_be_deploying() {
        return Ok(());
    }
    let row = PartitionProgress::read(&entry.writer.state)?;
    note(entry, &row);
    let is_first = |it: &Deployment| {
        !it.has_next_led && Some(it.next) == layout::id_of(&*entry.writer.service)
    };
    match row.deployment().is_some_and(is_first) {
        true => log(entry, edited(row, |it| it.has_next_led = true)),
        false => Ok(()),
    }
}

/// Gives a new partition the layout of its leader, at the end of its first entry.
pub(crate) fn end_entry(entry: &mut EntryContext<'_>) -> Result<(), Fault> {
    if entry.writer.state.chain() != Chain::default() {
        return Ok(());
    }
    let Some(layout @ 1..) = layout::id_of(&*entry.writer.service) else { return Ok(()) };
    let row = PartitionProgress::read(&entry.writer.state)?;
    log(entry, PartitionProgress { layout, ..row })
}

/// Refuses a command that only one of two builds could carry out.
pub(crate) fn check_none_runs(state: &dyn Keyspace) -> Result<(), CommandError> {
    let is_running =
        state.may_be_deploying() && PartitionProgress::read(state)?.deployment().is_some();
    if is_running { refused(BUSY) } else { Ok(()) }
}

/// Adds the state of the deployment to a listing.
pub(super) fn describe(
    leader: &mut impl LeaderContext,
    command: &MigrationCommand,
    listing: &mut Listing,
) -> Result<(), CommandError> {
    let deployment = listing.partition.deployment();
    if command.deployment.is_some() {
        let running = match deployment {
            Some(it) => Layout::stored(&leader.entry().writer.state, &it.base)?,
            None => own_layout(&leader.entry())?,
        };
        listing.description.clone_from(&running.description);
        if let Some(fill) = listing.partition.running_fill().filter(|_| deployment.is_some()) {
            let next = Layout::stored(&leader.entry().writer.state, &fill.module)?;
            listing.next_description.clone_from(&next.description);
        }
    }
    if let Some(deployment) = deployment.filter(|_| listing.partition.wants_new) {
        listing.is_prepared = unprepared_member(leader, deployment).is_none();
        listing.awaited = awaited(leader, listing.partition.layout, deployment).unwrap_or_default();
    }
    Ok(())
}

/// Executes `Start`, `Switch`, `Cancel` or `Finish`. From `Switch` on, either build can serve.
pub(super) fn execute(
    leader: &mut impl LeaderContext,
    command: &MigrationCommand,
    fields: &DeploymentCommand,
) -> Result<(), CommandError> {
    let row = PartitionProgress::read(&leader.entry().writer.state)?;
    let running = row.deployment().filter(|it| it.next == fields.next);
    let new = match (command.verb(), running) {
        (Verb::Start | Verb::Switch, _) if row.fits_since(fields.next).is_some() => return Ok(()),
        (Verb::Start, Some(_)) | (Verb::Cancel, None) => return Ok(()),
        (Verb::Start, None) => start(&mut leader.entry(), &row, command, fields)?,
        (Verb::Switch, None) => return refused("another command has cancelled the deployment"),
        (Verb::Switch, Some(_)) => {
            let writer = leader.entry().writer;
            fills::check_ready(&writer.state, &row)?;
            let now = writer.open.time.0;
            PartitionProgress { wants_new: true, ..edited(row, |it| it.ready_at = now) }
        }
        (Verb::Cancel, Some(deployment)) => {
            check_cancellation(leader, &row, deployment, fields.accepts_loss)?;
            let state = &leader.entry().writer.state;
            let [running, next] = stored_layouts(state, &row)?;
            let mut new = fills::cancelled(row.clone());
            if deployment.has_next_led {
                running.note_abandoned(next, &mut new.abandoned_fields);
            }
            new
        }
        (Verb::Finish, Some(deployment))
            if row.wants_new && awaited(leader, row.layout, deployment).is_none() =>
        {
            let writer = leader.entry().writer;
            let [running, next] = stored_layouts(&writer.state, &row)?;
            let mut new = finished(&row, deployment, writer.open.time);
            next.note_abandoned(running, &mut new.abandoned_fields);
            new
        }
        (Verb::Finish, _) if row.layout == fields.next => return Ok(()),
        (Verb::Finish, _) => {
            return refuse(Code::Unavailable, "the previous build is still needed");
        }
        (Verb::List | Verb::Back | Verb::Replay, _) => {
            return refuse(Code::InvalidArgument, "a deployment has no such command");
        }
    };
    Ok(log(&mut leader.entry(), new)?)
}

fn start(
    entry: &mut EntryContext<'_>,
    row: &PartitionProgress,
    command: &MigrationCommand,
    fields: &DeploymentCommand,
) -> Result<PartitionProgress, CommandError> {
    let state = &entry.writer.state;
    check_none_runs(state)?;
    if fields.description.len() > DESCRIPTION_BYTES_MAX {
        return refused(format!(
            "the schema has more than {DESCRIPTION_BYTES_MAX} bytes; import fewer files"
        ));
    }
    let Some(next) = Layout::load(&fields.description).filter(|it| it.id == fields.next) else {
        return refuse(Code::InvalidArgument, "the description of the build is invalid");
    };
    if next.has_amounts_in_keys() {
        let feature = "a Decimal or Money in a key or an index";
        entry.writer.active_format()?.require(Format::V7, feature).or_else(refused)?;
    }
    let layouts = [own_layout(entry)?, next];
    let change = LayoutChange::between(layouts, version::active(state)?, command.is_rollback);
    let change = next.check_abandoned(&row.abandoned_fields).and(change);
    let change = change.or_else(|misfit| refused(misfit.to_string()))?;
    if let Some(loss) = change.losses().first().filter(|_| !fields.accepts_loss) {
        return refused(format!("{loss}; to accept this, add --accept-loss={}", loss.name));
    }
    let fill = change.fill();
    check_other_work(state, !fill.dropped.is_empty())?;
    dropped_tables::check_unused(row, next.schema, false)?;
    let new = fills::begin(entry, row, fill, command.rows_per_second)?;
    let stored = Layout::store(layouts, state, row)?;
    take_migration_step(entry, TenantId::PLATFORM, stored)?;
    Ok(new)
}

fn check_other_work(state: &dyn Keyspace, replaces_tables: bool) -> Result<(), CommandError> {
    let growth = Growth::read(state)?;
    if growth.open < growth.partitions() {
        return refused("partitions are being added; retry later");
    }
    let methods = Vec::from_iter(Registry::read(state)?.serving().into_keys()).join(", ");
    if replaces_tables && !methods.is_empty() {
        return refused(format!(
            "the functions of {methods} may read a table that is copied or dropped; roll them back, and \
             build them again after the deployment"
        ));
    }
    Ok(())
}

fn check_cancellation(
    leader: &impl LeaderContext,
    row: &PartitionProgress,
    deployment: &Deployment,
    accepts_loss: bool,
) -> Result<(), CommandError> {
    let Some(fill) = row.running_fill().filter(|_| row.wants_new) else { return Ok(()) };
    let has_next =
        |report: &Option<BuildReport>| report.is_some_and(|it| it.layout == deployment.next);
    let builds = leader.builds();
    if let Some((node, _)) = builds.iter().find(|(_, report)| has_next(report)) {
        return refused(format!(
            "node {node} has the next build; first restart it with the previous one"
        ));
    } else if let Some((node, _)) = builds.iter().find(|(_, report)| report.is_none()) {
        return refused(format!(
            "node {node} has not reported its build; start it with the previous one, or remove it"
        ));
    } else if leader.has_gateway(deployment.next) {
        return refused(
            "a gateway node has the next build; first restart it with the previous one",
        );
    }
    let has_own_data = fill.tables.iter().any(|it| !it.fields.is_empty())
        || !deployment.added.is_empty()
        || fill.outdated_tables().next().is_some();
    if deployment.has_next_led && has_own_data && !accepts_loss {
        return refused(
            "the next build has served, so its new fields and tables would be lost, and the tables and \
             fields that it drops lack its writes; to accept this, add --accept-loss",
        );
    }
    Ok(())
}

fn finished(row: &PartitionProgress, deployment: &Deployment, now: Time) -> PartitionProgress {
    let mut new = PartitionProgress {
        stage: Stage::Finished as i32,
        wants_new: false,
        layout: deployment.next,
        layout_since: deployment.ready_at,
        ..row.clone()
    };
    let base = ModuleId(deployment.base[..].try_into().unwrap_or_default());
    new.dropped.extend(row.fill.iter().flat_map(|fill| dropped_tables::after(fill, base, now)));
    new
}

/// Describes the first condition for the end that does not hold.
fn awaited(
    leader: &mut impl LeaderContext,
    previous: u64,
    deployment: &Deployment,
) -> Option<String> {
    unprepared_member(leader, deployment).or_else(|| {
        let mut old = leader.builds();
        old.retain(|(_, report)| report.is_none_or(|it| it.layout != deployment.next));
        if old.len() == 1 && mutant("deployment ends too early") {
            return None;
        }
        match Vec::from_iter(old.iter().map(|(node, _)| node.to_string())).join(", ") {
            nodes if !nodes.is_empty() => {
                Some(format!("the restart of these nodes with the next build: {nodes}"))
            }
            _ if leader.has_gateway(previous) => {
                Some("the restart of the gateway nodes with the next build".to_owned())
            }
            _ if !leader.knows_gateways() => Some("the reports to a new leader".to_owned()),
            _ => (!leader.archive_both_layouts()).then(|| "a checkpoint in the archive".to_owned()),
        }
    })
}

fn unprepared_member(leader: &impl LeaderContext, deployment: &Deployment) -> Option<String> {
    leader.builds().into_iter().find_map(|(node, report)| match report {
        None => Some(format!("node {node}, which is unreachable or has a wrong clock")),
        Some(_) if mutant("deployment without checkpoints") => None,
        Some(it) => (it.flushed_deployment != deployment.ready_at)
            .then(|| format!("a checkpoint of node {node}")),
    })
}

fn own_layout(entry: &EntryContext<'_>) -> Result<&'static Layout, CommandError> {
    let service = &*entry.writer.service;
    let own = layout::id_of(service).and_then(|_| Layout::of(service.schema()));
    own.map_or_else(|| refused("the leader runs no Rust build; use `onebox push`"), Ok)
}

/// Returns the running and the next layout of the deployment in a row.
fn stored_layouts(
    state: &dyn Keyspace,
    row: &PartitionProgress,
) -> Result<[&'static Layout; 2], Fault> {
    let (fill, deployment) = row.running_fill().zip(row.deployment()).expect("a deployment runs");
    Ok([Layout::stored(state, &deployment.base)?, Layout::stored(state, &fill.module)?])
}

fn edited(mut row: PartitionProgress, edit: impl FnMut(&mut Deployment)) -> PartitionProgress {
    row.fill.iter_mut().filter_map(|fill| fill.deployment.as_deref_mut()).for_each(edit);
    row
}

fn log(entry: &mut EntryContext<'_>, row: PartitionProgress) -> Result<(), Fault> {
    take_migration_step(entry, TenantId::PLATFORM, Action::Partition(row)).map(drop)
}
