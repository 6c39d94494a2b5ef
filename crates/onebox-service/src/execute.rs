//! Runs the feature or query of one request, or applies the committed events of one request.
//! Catches panics in the code of the service.
//!
//! After an error, the keyspace can contain writes of the failed request. The caller must undo
//! these writes.

mod events;
pub mod journal_check;
pub mod prefetch;

use std::rc::Rc;
use std::sync::Arc;

use crate::author::context::unlimited;
pub use crate::author::context::{BYTES_PER_COST, Context, RecordedEvents};
use crate::author::logged_rows::{self, Logging};
use crate::author::personal_access::PersonalAccess;
use crate::author::pushed::{active_schema, check_again, with_active};
use crate::author::service::with_event_name;
use crate::author::tx::{Access, Ids};
use crate::function;
use crate::login;
use crate::migration::SCRATCH_TABLES;
use crate::migration::fill::Follower;
use crate::migration::progress::PartitionProgress;
use crate::migration::read_access::{self, with_reader_of};
pub use crate::migration::read_access::{with_reader, without_rows};
use crate::migration::shape::Shape;
use crate::personal::{self, ErasedValues, PersonalFields, Respelling};
use crate::storage::keyspace::{PLATFORM_TABLE, split};
use crate::storage::person::sealer::AfterErasure;
use crate::timer::Timer;
use crate::values::budget::UNLIMITED;
pub use crate::values::failure::Failure;
use crate::values::failure::guarded;
pub use crate::values::interrupt::Interrupt;
use crate::workflow::Wake;
use crate::{
    Code, EventId, Fault, Keyspace, KeyspaceMut, MethodId, MethodInfo, Reader, Refusal, RowCounts,
    Rows, Schema, Service, TenantId, Time, Tx,
};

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
    let request = timer.request.as_ref().map_or(&[][..], |it| it.value.as_stored());
    let fired = timer.fired(context.now).map_err(Failure::Refused)?;
    run(service, method, request, keyspace, context, recorded, |tx| {
        tx.begin_stored_work();
        tx.planned = Wake::of(request).is_none().then_some(Time(timer.planned));
        tx.record(fired);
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
    let (info, fields) = with_active(service, keyspace, method, |it, own| {
        (it.schema().info(own), it.personal_fields())
    })
    .ok()?;
    recorded.clear();
    let personal = access_of_leader(fields, keyspace, context.tenant).ok()?;
    let (result, _) = shape.write(keyspace, &context.budget, |keyspace| {
        transact(service, personal, keyspace, (context, Some(shape.version)), recorded, |tx| {
            run_feature(service, (method, info), request, tx)
        })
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
    recorded.clear();
    let (active, info) = with_active(service, keyspace, method, |it, own| {
        ((it.schema(), it.personal_fields()), it.schema().info(own))
    })?;
    let follower = Follower::of(service, keyspace, context.tenant)?;
    let builds = follower.as_ref().map_or(Ok(None), |it| it.builds(keyspace))?;
    builds.iter().try_for_each(|it| it.check_request(info.name, request))?;
    write(service, active, follower, keyspace, context, recorded, |tx| {
        before(tx);
        let response = run_feature(service, (method, info), request, tx)?;
        builds.iter().try_for_each(|it| it.check_response(info.name, &response))?;
        Ok(response)
    })
}

/// Like [`execute`], for work that belongs to no method.
pub(super) fn run_work(
    service: &dyn Service,
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
    work: impl FnOnce(&mut Tx<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    recorded.clear();
    let schema = active_schema(service, keyspace)?;
    let follower = Follower::of(service, keyspace, context.tenant)?;
    write(
        service,
        (schema, PersonalFields::of(schema)),
        follower,
        keyspace,
        context,
        recorded,
        work,
    )
}

/// Runs a transaction on the tables that serve the tenant, and logs its rows if necessary.
fn write<T>(
    service: &dyn Service,
    (schema, fields): (&'static Schema, Option<&'static PersonalFields>),
    mut follower: Option<Box<Follower>>,
    keyspace: &mut dyn KeyspaceMut,
    context: &Context<'_>,
    recorded: &mut RecordedEvents,
    work: impl FnOnce(&mut Tx<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let shape = Shape::in_schema(service, schema, keyspace, context.tenant)?;
    let personal = access_of_leader(fields, keyspace, context.tenant)?;
    let respelling = personal.as_ref().and_then(|it| it.respelling.clone());
    let serve = |keyspace: &mut dyn KeyspaceMut, recorded: &mut RecordedEvents| match &shape {
        None => transact(service, personal, keyspace, (context, None), recorded, work),
        Some(shape) => shape.write(keyspace, &context.budget, |keyspace| {
            transact(service, personal, keyspace, (context, Some(shape.version)), recorded, work)
        }),
    };
    let finish = |keyspace: &mut dyn KeyspaceMut, recorded: &RecordedEvents, newest_event| {
        let events = recorded.iter().map(|(id, bytes)| (context.now, id, bytes));
        let finish = |it: &Shape<'_>| it.finish(keyspace, events, newest_event, respelling.clone());
        shape.as_ref().map_or(Ok(()), finish)
    };
    let logs_rows = service.logs_rows() || follower.is_some();
    if !logs_rows && respelling.is_none() {
        let (result, newest_event) = serve(keyspace, recorded);
        let response = result?;
        return finish(keyspace, recorded, newest_event).map(|()| response);
    }
    let mut logging = Logging::new(keyspace, usize::MAX);
    if service.logs_rows() {
        logging.allow_patches();
    }
    let (result, newest_event) = match &mut follower {
        Some(follower) => serve(&mut follower.watch(&mut logging), recorded),
        None => serve(&mut logging, recorded),
    };
    let response = result?;
    // A follower has no keys, so it can repeat only an `apply` that has met no outdated value.
    let is_repeatable = || !logs_rows && respelling.as_ref().is_none_or(|it| !it.is_used());
    if is_repeatable() && shape.is_none() {
        return Ok(response);
    }
    // Too many rows of a standby version end that version, and not the request.
    logging.bytes_max = room_for_rows(&logging.rows, context, recorded)?;
    finish(&mut logging, recorded, newest_event)?;
    let is_rolling_back = follower.as_deref().is_some_and(Follower::is_rolling_back);
    if let Some(follower) = follower {
        let events = recorded.iter().map(|(id, bytes)| (context.now, id, bytes));
        follower.finish(service, &mut logging, events, respelling.as_deref())?;
    }
    recorded.rows = (logging.is_full || !is_repeatable()).then_some(logging.rows);
    if is_rolling_back && function::services::prevents_rollback(keyspace, recorded)? {
        return Err(Follower::refusal());
    }
    Ok(response)
}

fn access_of_leader(
    fields: Option<&'static PersonalFields>,
    keyspace: &dyn Keyspace,
    tenant: TenantId,
) -> Result<Option<PersonalAccess>, Fault> {
    let respelling = Respelling::of(fields, keyspace, ErasedValues::Emptied)?.map(Rc::new);
    Ok(fields.map(|fields| PersonalAccess { respelling, ..personal::access(fields, tenant) }))
}

/// Returns the size that the logged rows may reach. The size of a log entry has a bound, and the
/// budget does not count keys.
fn room_for_rows(
    rows: &[u8],
    context: &Context<'_>,
    recorded: &RecordedEvents,
) -> Result<usize, Failure> {
    let event_bytes = recorded.iter().map(|(_, event)| event.len()).sum::<usize>();
    let bytes = rows.len() + event_bytes;
    let max = context.budget.bytes_max;
    if bytes > max as usize {
        let message = format!(
            "the events and rows have {bytes} bytes, and the limit is {max}; write less at once"
        );
        return Err(Failure::Refused(Refusal::platform(Code::ResourceExhausted, message)));
    }
    Ok(max as usize - event_bytes)
}

#[inline]
fn run_feature(
    service: &dyn Service,
    (method, info): (MethodId, &MethodInfo),
    request: &[u8],
    tx: &mut Tx<'_>,
) -> Result<Vec<u8>, Failure> {
    tx.access().restrict(info.limits);
    tx.configure_sealer(|sealer| {
        // A refusal would lose the payment that a reply, a message or a webhook reports.
        if tx.caller().service().is_some() || service.webhook(method).is_some() {
            sealer.after_erasure = AfterErasure::Omit;
        }
    });
    let request = personal::open_request(tx, info.request, request)?;
    let outcome = function::execute(service, method, tx, &request);
    tx.access().charge_outcome(outcome)
}

/// Also returns [`Access::newest_event`].
fn transact<T>(
    service: &dyn Service,
    personal: Option<PersonalAccess>,
    keyspace: &mut dyn KeyspaceMut,
    (context, version): (&Context<'_>, Option<u32>),
    recorded: &mut RecordedEvents,
    work: impl FnOnce(&mut Tx<'_>) -> Result<T, Failure>,
) -> (Result<T, Failure>, (u32, EventId)) {
    let mut tx = Tx::new(service.schema().name, keyspace, context, version, recorded);
    tx.set_personal(personal);
    let mut result = guarded(|| {
        let response = work(&mut tx)?;
        match tx.finish() {
            None => Ok(response),
            Some(id) => Err(Failure::Bug(format!(
                "id {id} from new_id() was not recorded in a field marked new_id of any event"
            ))),
        }
    });
    personal::finish(&mut tx, &mut result);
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
    answer_query(service, (method, request), keyspace, context, Arrival::Admitted, None).0
}

/// The inputs that a query has used.
#[derive(Debug, Clone, Copy, Default)]
pub struct QueryUse {
    /// The number of rows.
    pub rows: RowCounts,
    /// True if the result can change without a write.
    pub has_read_time: bool,
    /// True if the request rules or the check of the login have refused or changed the request, which
    /// a replay would not do.
    pub is_affected_by_rules: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    New,
    Admitted,
}

/// Like [`query`], for a new request of a caller, to which the request rules apply. Also returns
/// the inputs that the query has used.
pub fn query_and_count(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) -> (Result<Vec<u8>, Failure>, QueryUse) {
    answer_query(service, (method, request), keyspace, context, Arrival::New, None)
}

/// Like [`query_and_count`], for a query that another thread can end.
pub fn query_until_interrupt(
    service: &dyn Service,
    (method, request): (MethodId, &[u8]),
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
    interrupt: &Arc<Interrupt>,
) -> (Result<Vec<u8>, Failure>, QueryUse) {
    answer_query(service, (method, request), keyspace, context, Arrival::New, Some(interrupt))
}

fn answer_query(
    service: &dyn Service,
    (method, request): (MethodId, &[u8]),
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
    arrival: Arrival,
    interrupt: Option<&Arc<Interrupt>>,
) -> (Result<Vec<u8>, Failure>, QueryUse) {
    let active = guarded(|| {
        with_active(service, keyspace, method, |it, method| {
            (
                (it.schema(), it.personal_fields()),
                it.schema().info(method),
                it.request_rules(method),
            )
        })
        .map_err(Failure::Fault)
    });
    let (schema, info, rules) = match active {
        Ok(active) => active,
        Err(failure) => return (Err(failure), QueryUse::default()),
    };
    let counted = with_reader_of(service, schema, keyspace, context, |reader| {
        if let Some(interrupt) = interrupt {
            reader.access().obey(interrupt);
        }
        let mut is_affected_by_rules = false;
        let result = guarded(|| {
            if arrival == Arrival::New && login::number_of(context.caller).is_some() {
                is_affected_by_rules = true;
                login::check(service, keyspace, (context.tenant, context.now), context.caller)?
                    .map_err(Failure::Refused)?;
                if login::is_probe(context.caller) {
                    return Ok(Vec::new());
                }
                is_affected_by_rules = false;
            }
            check_again(service, keyspace, method, (context.caller, request))?
                .map_err(Failure::Refused)?;
            let mut builds = None;
            if keyspace.may_be_deploying()
                && let Some(follower) = Follower::of(service, keyspace, context.tenant)?
            {
                builds = follower.builds(keyspace)?;
            }
            builds.iter().try_for_each(|it| it.check_request(info.name, request))?;
            // The step `read` of a feature cannot refuse.
            let rules = rules.filter(|_| arrival == Arrival::New && info.read_only);
            let admitted = rules.map_or(Ok(None), |rules| rules.admit(request, context.now));
            is_affected_by_rules = !matches!(admitted, Ok(None));
            let cleared = admitted.map_err(|broken| Failure::Refused(broken.refusal()))?;
            let response =
                run_query(service, (method, info), cleared.as_deref().unwrap_or(request), reader)?;
            let mut own_response = builds.iter().filter(|_| info.read_only);
            own_response.try_for_each(|it| it.check_response(info.name, &response))?;
            Ok(response)
        });
        let access = reader.access();
        let has_read_time = access.has_read_time();
        (result, QueryUse { rows: access.rows_used(), has_read_time, is_affected_by_rules })
    });
    counted.unwrap_or_else(|failure| (Err(failure), QueryUse::default()))
}

/// Like [`query`], with the standby version of a rebuild. Returns `None` if the tenant has no
/// standby version, or if the request is refused before any version runs.
pub fn query_standby(
    service: &dyn Service,
    method: MethodId,
    request: &[u8],
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
) -> Option<Result<Vec<u8>, Failure>> {
    let shape = Shape::of(service, keyspace, context.tenant).ok()??.standby()?;
    if login::is_probe(context.caller) {
        return None;
    }
    // An open watch can outlive the permission of its caller.
    check_again(service, keyspace, method, (context.caller, request)).ok()?.ok()?;
    let (info, fields) = with_active(service, keyspace, method, |it, own| {
        (it.schema().info(own), it.personal_fields())
    })
    .ok()?;
    Some(shape.read(keyspace, &context.budget, |keyspace| {
        let access = read_access::access(fields, context, Some(shape.version));
        let reader = Reader::new(keyspace, context.caller, access);
        guarded(|| run_query(service, (method, info), request, &reader))
    }))
}

fn run_query(
    service: &dyn Service,
    (method, info): (MethodId, &MethodInfo),
    request: &[u8],
    reader: &Reader<'_>,
) -> Result<Vec<u8>, Failure> {
    reader.access().restrict(info.limits);
    reader.access().charge_outcome(function::query(service, method, reader, request))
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
    shape.finish(keyspace, events, access.newest_event(), None)
}

/// Writes the [logged rows](RecordedEvents::rows) of one request, instead of [`apply`].
///
/// # Errors
/// As for [`apply`]. A build without one of the events or tables must stop, too, except in a
/// deployment.
pub fn copy_rows(
    service: &dyn Service,
    mut events: impl Iterator<Item = EventId>,
    rows: &[u8],
    space: &mut dyn KeyspaceMut,
) -> Result<(), Failure> {
    let writes = logged_rows::decode(rows)
        .ok_or_else(|| Failure::Bug("the logged rows are invalid".to_owned()))?;
    let is_deploying = || {
        Ok::<_, Fault>(
            space.may_be_deploying() && PartitionProgress::read(space)?.deployment().is_some(),
        )
    };
    if !service.logs_rows() && !is_deploying()? {
        let schema = service.schema();
        let lacks = |kind, id| {
            Err(Failure::Bug(format!("this build lacks {kind} {id}; use the pushed schema")))
        };
        let has_event = |id: &EventId| {
            id.0 >= crate::values::identifiers::PLATFORM_EVENT_ID_MIN
                || schema.events.iter().any(|it| it.id == *id)
        };
        let has_table =
            |id: u32| id == PLATFORM_TABLE || schema.tables.iter().any(|it| it.id == id);
        if let Some(event) = events.find(|id| !has_event(id)) {
            return lacks("event", event.0);
        }
        if let Some(key) = writes
            .iter()
            .filter_map(|it| split(it.0))
            .find(|it| !has_table(it.table & !SCRATCH_TABLES))
        {
            return lacks("table", key.table);
        }
    }
    Ok(logged_rows::copy(&writes, space)?)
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
            if events::apply(event, bytes, &mut rows).map_err(Failure::Bug)? {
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
