//! Runs the feature or query of one request, or applies the committed events of one request.
//! Catches panics in the code of the service.
//!
//! After an error, the keyspace can contain writes of the failed request. The caller must undo
//! these writes.

use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use prost::Message;

use crate::migration::shape::Shape;
use crate::timer::Timer;
use crate::tx::{Abort, Access, Ids};
use crate::{
    ANONYMOUS, Budget, Caller, EventId, Fault, Keyspace, KeyspaceMut, MethodId, Reader, Refusal,
    RowCounts, Rows, Service, TenantId, Time, Tx, function, timer,
};

/// The bytes that cost as much as one row.
pub const BYTES_PER_COST: u64 = 256;
/// The steps of a script that cost as much as one row.
const SCRIPT_STEPS_PER_COST: u64 = 8;
/// The fuel of a function that costs as much as one row.
const FUEL_PER_COST: u64 = 512;

/// The environment of one request.
#[derive(Debug, Clone, Copy)]
pub struct Context<'c> {
    /// The tenant whose rows are visible.
    pub tenant: TenantId,
    /// The time that `now()` returns.
    pub now: Time,
    /// The seed of `random()`, derived from the seed of the log entry.
    pub seed: u64,
    /// The resources that the request may use.
    pub budget: Budget,
    /// The sender of the request.
    pub caller: &'c Caller,
}

/// The encoded events of one request, in the order in which they were recorded. Callers can reuse
/// the value for the next request, to avoid allocations.
#[derive(Debug, Default)]
pub struct RecordedEvents {
    bytes: Vec<u8>,
    events: Vec<(EventId, Range<usize>)>,
    rows_used: RowCounts,
    bytes_used: u64,
    pub(crate) script_steps: u64,
    pub(crate) fuel: u64,
    pub(crate) has_run_script: bool,
}

impl RecordedEvents {
    /// Removes all events and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.events.clear();
        self.rows_used = RowCounts::default();
        self.bytes_used = 0;
        self.script_steps = 0;
        self.fuel = 0;
        self.has_run_script = false;
    }

    /// Returns true if the request ran a script of its tenant. Such a script can give another result
    /// on each node, for example from the address of a table.
    pub fn has_run_script(&self) -> bool {
        self.has_run_script
    }

    /// Returns the number of rows that the request read, scanned and wrote, even if it failed.
    pub fn rows_used(&self) -> u64 {
        u64::from(self.rows_used.read) + u64::from(self.rows_used.written)
    }

    /// Returns the parts of [`rows_used`](Self::rows_used).
    pub fn row_counts(&self) -> RowCounts {
        self.rows_used
    }

    /// Returns the cost of the request's bytes, script steps and fuel. The unit is one row.
    pub fn other_cost(&self) -> u64 {
        self.bytes_used / BYTES_PER_COST
            + self.script_steps / SCRIPT_STEPS_PER_COST
            + self.fuel / FUEL_PER_COST
    }

    /// Iterates over the id and the encoding of each event.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (EventId, &[u8])> {
        self.events.iter().map(|(id, range)| (*id, &self.bytes[range.clone()]))
    }

    /// Returns true if there are no events.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Adds an encoded event.
    pub fn push_encoded(&mut self, id: EventId, event: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(event);
        self.events.push((id, start..self.bytes.len()));
    }

    pub(crate) fn push(&mut self, id: EventId, event: &impl Message) -> usize {
        let start = self.bytes.len();
        // Encoding into a Vec cannot fail.
        let _ = event.encode(&mut self.bytes);
        self.events.push((id, start..self.bytes.len()));
        self.bytes.len() - start
    }
}

/// The reason why a request failed. A failed request has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The feature refused the request, or the request exceeded its budget.
    Refused(Refusal),
    /// The code of the service panicked, or it did not record an id from `new_id()`. Contains the
    /// panic message or a description.
    Bug(String),
    /// A row could not be read from the disk.
    Fault(Fault),
}

/// Runs the feature of a method and returns the encoded response. Replaces the contents of
/// `recorded` with the events of this request.
///
/// # Errors
/// Returns the reason of the failure. The caller must undo the writes of this request to
/// `keyspace`.
pub fn execute(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
) -> Result<Vec<u8>, Failure> {
    run(service, method, request, keyspace, context, recorded, |_| {})
}

/// Executes the request of a timer that is due, like [`execute`], and records that it has fired.
///
/// # Errors
/// Returns the reason of the failure, as for [`execute`].
pub fn fire(
    service: &dyn Service,
    method: MethodId,
    timer: &Timer,
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
) -> Result<Vec<u8>, Failure> {
    let request = timer.request.as_ref().map_or(&[][..], |request| &request.value);
    run(service, method, request, keyspace, context, recorded, |tx| {
        tx.record(timer.fired(context.now))
    })
}

/// Like [`execute`], with the standby version of a rebuild. Returns `None` if the tenant has no
/// standby version. The caller must undo the writes, also after a success.
pub fn execute_standby(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
) -> Option<Result<Vec<u8>, Failure>> {
    let shape = Shape::of(service, keyspace, context.tenant).ok()??.standby()?;
    let call = (method, request, |_: &mut Tx<'_>| {});
    let (result, _) = shape.write(keyspace, &context.budget, |keyspace| {
        run_feature(service, call, keyspace, (context, Some(shape.version)), recorded)
    });
    Some(result)
}

fn run(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
    before: impl FnOnce(&mut Tx<'_>),
) -> Result<Vec<u8>, Failure> {
    let call = (method, request, before);
    let Some(shape) = Shape::of(service, keyspace, context.tenant).map_err(Failure::Fault)? else {
        return run_feature(service, call, keyspace, (context, None), recorded).0;
    };
    let (result, newest_event) = shape.write(keyspace, &context.budget, |keyspace| {
        run_feature(service, call, keyspace, (context, Some(shape.version)), recorded)
    });
    let response = result?;
    let events = recorded.iter().map(|(id, bytes)| (context.now, id, bytes));
    shape.finish(service, keyspace, events, newest_event)?;
    Ok(response)
}

/// Also returns [`Access::newest_event`].
fn run_feature(
    service: &dyn Service,
    (method, request, before): (MethodId, &[u8], impl FnOnce(&mut Tx<'_>)),
    keyspace: &mut dyn KeyspaceMut,
    (context, version): (&Context<'_>, Option<u32>),
    recorded: &mut RecordedEvents,
) -> (Result<Vec<u8>, Failure>, (u32, EventId)) {
    recorded.clear();
    let mut tx = Tx::new(service.schema().name, keyspace, context, version, recorded);
    let result = guarded(|| {
        before(&mut tx);
        tx.access().restrict(service.schema().info(method).limits);
        let outcome = function::execute(service, method, &mut tx, request);
        let response = tx.access().charge_outcome(outcome)?;
        match tx.finish() {
            None => Ok(response),
            Some(id) => Err(Failure::Bug(format!(
                "id {id} from new_id() was not recorded in a field marked new_id of any event"
            ))),
        }
    });
    let newest_event = tx.access().newest_event();
    (recorded.rows_used, recorded.bytes_used) = (tx.access().rows_used(), tx.access().bytes_used());
    (result, newest_event)
}

/// Runs the query of a read-only method and returns the encoded response.
///
/// # Errors
/// Returns the reason of the failure.
pub fn query(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) -> Result<Vec<u8>, Failure> {
    query_and_count(service, method, request, keyspace, context).0
}

/// Like [`query`]. Also returns the number of rows that the query has read.
pub fn query_and_count(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) -> (Result<Vec<u8>, Failure>, RowCounts) {
    let counted = with_reader(service, keyspace, context, |reader| {
        (run_query(service, method, request, reader), reader.access().rows_used())
    });
    counted.unwrap_or_else(|failure| (Err(failure), RowCounts::default()))
}

/// Like [`query`], with the standby version of a rebuild. Returns `None` if the tenant has no
/// standby version.
pub fn query_standby(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) -> Option<Result<Vec<u8>, Failure>> {
    let shape = Shape::of(service, keyspace, context.tenant).ok()??.standby()?;
    Some(shape.read(keyspace, &context.budget, |keyspace| {
        let reader = Reader::new(keyspace, Access::new(context, Some(shape.version)));
        run_query(service, method, request, &reader)
    }))
}

fn run_query(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    reader: &Reader<'_>,
) -> Result<Vec<u8>, Failure> {
    guarded(|| {
        reader.access().restrict(service.schema().info(method).limits);
        reader.access().charge_outcome(function::query(service, method, reader, request))
    })
}

/// Calls `read` with the read access that a query has.
///
/// # Errors
/// Returns the reason of the failure.
pub fn with_reader<T>(
    service: &dyn Service,
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
    read: impl FnOnce(&Reader<'_>) -> T,
) -> Result<T, Failure> {
    let shape = Shape::of(service, keyspace, context.tenant).map_err(Failure::Fault)?;
    let access = Access::new(context, shape.as_ref().map(|shape| shape.version));
    let read = |keyspace: &dyn Keyspace| guarded(|| Ok(read(&Reader::new(keyspace, access))));
    match shape {
        Some(shape) => shape.read(keyspace, &context.budget, read),
        None => read(keyspace),
    }
}

/// Applies the committed events of one request. There is no budget, because committed events must
/// always be applied.
///
/// # Errors
/// Returns the panic message with the name of the event, or the fault of the disk. The replica must
/// stop, because its state no longer matches the log.
pub fn apply<'e>(
    service: &dyn Service,
    events: impl Iterator<Item = (EventId, &'e [u8])>,
    keyspace: &mut dyn KeyspaceMut,
    tenant: TenantId,
    now: Time,
) -> Result<(), Failure> {
    let context = unlimited(tenant, now);
    let Some(shape) = Shape::of(service, keyspace, tenant).map_err(Failure::Fault)? else {
        return apply_all(service, events, keyspace, &Access::new(&context, None));
    };
    let (events, access) = (Vec::from_iter(events), Access::new(&context, Some(shape.version)));
    shape.write(keyspace, &UNLIMITED, |keyspace| {
        apply_all(service, events.iter().copied(), keyspace, &access)
    })?;
    let events = events.into_iter().map(|(id, bytes)| (now, id, bytes));
    shape.finish(service, keyspace, events, access.newest_event())
}

fn apply_all<'e>(
    service: &dyn Service,
    events: impl Iterator<Item = (EventId, &'e [u8])>,
    keyspace: &mut dyn KeyspaceMut,
    access: &Access,
) -> Result<(), Failure> {
    let mut ids = Ids::default();
    for (event, bytes) in events {
        guarded(|| {
            let mut rows = Rows::new(&mut *keyspace, access, &mut ids);
            if timer::apply(event, bytes, &mut rows).map_err(Failure::Bug)? {
                return Ok(());
            }
            service.apply(event, bytes, &mut rows).map_err(Failure::Bug)
        })
        .map_err(|failure| with_event_name(service, event, failure))?;
    }
    guarded(|| {
        Rows::new(keyspace, access, &mut ids).finish();
        Ok(())
    })
}

/// Returns the context of `apply` for committed events.
pub(crate) fn unlimited(tenant: TenantId, now: Time) -> Context<'static> {
    Context { tenant, now, seed: 0, budget: UNLIMITED, caller: &ANONYMOUS }
}

pub(crate) const UNLIMITED: Budget = Budget {
    rows_read_max: u32::MAX,
    rows_written_max: u32::MAX,
    scan_steps_max: u32::MAX,
    bytes_max: u32::MAX,
    events_max: u32::MAX,
    new_ids_max: u32::MAX,
    key_bytes_max: u32::MAX,
};

pub(crate) fn with_event_name(service: &dyn Service, event: EventId, failure: Failure) -> Failure {
    let name = service.schema().event_name(event);
    match failure {
        Failure::Bug(bug) => Failure::Bug(format!("event {name} (id {}): {bug}", event.0)),
        Failure::Refused(_) | Failure::Fault(_) => failure,
    }
}

/// Calls `run` and converts a panic into a failure.
pub(crate) fn guarded<T>(run: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|payload| Err(failure_of(payload)))
}

fn failure_of(payload: Box<dyn Any + Send>) -> Failure {
    match payload.downcast::<Abort>() {
        Ok(abort) => match *abort {
            Abort::Refused(refusal) => Failure::Refused(refusal),
            Abort::Fault(fault) => Failure::Fault(fault),
        },
        Err(payload) => {
            let message = payload.downcast_ref::<&str>().map(|message| (*message).to_owned());
            let message = message.or_else(|| payload.downcast_ref::<String>().cloned());
            Failure::Bug(message.unwrap_or_else(|| "panic without a message".to_owned()))
        }
    }
}
