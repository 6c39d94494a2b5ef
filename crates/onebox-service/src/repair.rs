//! Records the events of a repair without a feature, and reports the rows that `apply` has changed.
//!
//! A node runs this code on a view for the preview, and the leader runs it again on its own state.
//! Invariant: both runs have the same [`Effects`] unless the rows or the code have changed.

mod effects;
mod watching;

use prost::Message;

pub use self::effects::{ChangedRow, Effects, Expectation, TimedFields};
use self::watching::{Changes, Watching};
use crate::author::context::RecordedEvents;
use crate::execute::run_work;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::ID_COUNTER;
use crate::values::failure::guarded;
use crate::{
    Code, Context, EventId, Failure, Fault, Keyspace, KeyspaceMut, Read, Refusal, Resource, Rows,
    Service, TenantId, Tx, pushed,
};

/// Events of one repair. The leader executes no request while it applies them.
pub const REPAIR_EVENTS_MAX: usize = 2_000;

/// An event as the log stores it, with sealed personal fields.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RepairEvent {
    /// The id in the schema.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The encoded event.
    #[prost(bytes = "vec", tag = "2")]
    pub data: Vec<u8>,
}

/// Records and applies events, and replaces the contents of `recorded`.
///
/// # Errors
/// An event is invalid, or its `apply` has failed. The caller must undo the writes.
pub fn record(
    service: &dyn Service,
    events: &[RepairEvent],
    space: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
) -> Result<Effects, Failure> {
    if events.len() > REPAIR_EVENTS_MAX {
        return Err(invalid(format!(
            "the repair has {} events, and the limit is {REPAIR_EVENTS_MAX}; split it",
            events.len()
        )));
    }
    let schema = pushed::active_schema(service, space)?;
    let last_id_before = last_id(space, context.tenant)?;
    let mut changes = Changes::default();
    run_work(service, space, context, recorded, |tx| {
        // `Service::apply` does not report this, and a wrong `false` would allow a wrong rollback.
        tx.recorded.has_read_version = true;
        (1..).zip(events).try_for_each(|(number, event)| {
            let info = schema.events.iter().find(|it| it.id.0 == event.id).ok_or_else(|| {
                invalid(format!(
                    "event {number} is no event of the schema; a repair cannot use timers, \
                     messages, calls, workflows or erasures"
                ))
            })?;
            guarded(|| record_event(service, tx, event, &mut changes)).map_err(|it| match it {
                Failure::Bug(why) => Failure::Bug(format!("event {number} ({}): {why}", info.name)),
                Failure::Refused(mut refusal) => {
                    refusal.message.insert_str(0, &format!("event {number} ({}): ", info.name));
                    Failure::Refused(refusal)
                }
                Failure::Fault(_) => it,
            })
        })
    })?;
    let highest = last_id(space, context.tenant)?;
    // A mistyped id could exhaust the counter for ever.
    if highest - last_id_before > u64::from(context.budget.new_ids_max) {
        return Err(invalid(format!(
            "the new id {highest} is far above {last_id_before}, the last id of the tenant; use a \
             lower one"
        )));
    }
    Ok(Effects { rows: changes.into_rows(), new_id: (highest > last_id_before).then_some(highest) })
}

/// Runs a one-off function with the code of a pushed service, and returns its events. Its new ids
/// follow `last_id`. The caller must undo the writes.
///
/// # Errors
/// The service is not pushed, or the function has failed.
pub fn events_of_function(
    service: &dyn Service,
    function: pushed::Script<'_>,
    last_id: u64,
    space: &mut dyn KeyspaceMut,
    context: &Context<'_>,
) -> Result<Vec<RepairEvent>, Failure> {
    let pushed = service.pushed().ok_or_else(|| {
        invalid("only a service in TypeScript runs a function; use a file of events".to_owned())
    })?;
    let counter = keyspace::key(context.tenant, PLATFORM_TABLE, ID_COUNTER, &());
    space.put(&counter, &last_id.to_be_bytes())?;
    let mut recorded = RecordedEvents::default();
    run_work(service, space, context, &mut recorded, |tx| {
        pushed.run_once(function, tx).map_err(Failure::Refused)
    })?;
    Ok(recorded.iter().map(|(id, data)| RepairEvent { id: id.0, data: data.to_vec() }).collect())
}

/// Returns the last id that `new_id()` has returned.
///
/// # Errors
/// The row cannot be read.
pub fn last_id(space: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
    let row = space.get(&keyspace::key(tenant, PLATFORM_TABLE, ID_COUNTER, &()))?;
    Ok(row.and_then(|row| row[..].try_into().ok()).map_or(0, u64::from_be_bytes))
}

/// Returns the refusal of a repair that has failed.
///
/// # Errors
/// The failure is a fault of the replica.
pub fn refusal_of(failure: Failure) -> Result<Refusal, Fault> {
    match failure {
        Failure::Refused(refusal) => Ok(refusal),
        Failure::Bug(why) => Ok(Refusal::platform(
            Code::FailedPrecondition,
            format!("the repair has failed, and has changed nothing: {why}"),
        )),
        Failure::Fault(fault) => Err(fault),
    }
}

fn record_event(
    service: &dyn Service,
    tx: &mut Tx<'_>,
    RepairEvent { id, data }: &RepairEvent,
    changes: &mut Changes,
) -> Result<(), Failure> {
    tx.access().charge(Resource::Events, 1);
    tx.access().charge(Resource::Bytes, data.len());
    tx.recorded.push_encoded(EventId(*id), data);
    tx.accept_sealed_event(EventId(*id), data);
    let apply = |rows: &mut Rows<'_>| service.apply(EventId(*id), data, rows);
    tx.rows().through(|below| Watching { below, changes }, apply).map_err(Failure::Bug)?;
    match (tx.access().newest_event().0, tx.version()) {
        (needed, active) if needed > active => Err(Failure::Bug(format!(
            "it needs version {needed} of apply, and version {active} is active; activate it first"
        ))),
        _ => Ok(()),
    }
}

fn invalid(message: String) -> Failure {
    Failure::Refused(Refusal::platform(Code::InvalidArgument, message))
}
