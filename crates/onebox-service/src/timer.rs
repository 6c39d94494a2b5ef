//! Timers: requests that onebox executes at a later time.
//!
//! [`Tx::schedule`](crate::Tx::schedule) records the event [`TimerSet`]. `apply` of this event
//! writes two rows: the timer under its tenant, and its due time under the platform, sorted by
//! time. When log time reaches the due time, the leader executes the request. The same log entry
//! contains [`TimerFired`], which removes the rows. The request therefore executes exactly once,
//! also if the leader fails.
//!
//! The *identity* of a timer is its request, reduced to the fields of the declared key. Steps of large
//! work, and timers of release 0.3.0, need no key, and then have their whole request as the identity.
//! A tenant has at most one timer for each identity, so that a service can cancel or move a timer
//! without storing an id.

pub mod calendar;
pub(crate) mod personal_timers;
mod steps;

use std::ops::ControlFlow;

use foundationdb_tuple::unpack;
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use crate::author::spec::{Request, Spec};
use crate::author::tx::{Rows, Tx, abort_with};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::person::envelope;
pub use crate::storage::row_numbers::{DUE, TIMER};
use crate::values::encoding;
pub use crate::values::identifiers::PLATFORM_EVENT_ID_MIN;
use crate::{
    Apply, Backoff, Calendar, Cause, Code, Duration, Fault, FaultKind, Feature, Keyspace, Outcome,
    Payload, Read, Reason, Refusal, Sealed, TenantId, Time, Timestamp,
};

/// The prefix of type names in `google.protobuf.Any`.
const TYPE_URL: &str = "type.googleapis.com/";
/// The start of the message of a timer whose request does not end. [`TimerFailed`] has no reason.
pub const PARKED: &str = "parked until `timers retry`";
/// The advice for a timer whose method lacks the option `timer`.
pub const DECLARE_KEY: &str = "name the fields that identify a timer: give its method `option \
    (onebox.method) = { timer: { key: ['FIELD'] } };`";
/// Microseconds until the first retry of a request that failed, and at most between two retries.
const RETRY_AFTER: Backoff = Backoff { first: 1_000_000, max: 3_600_000_000 };
/// Microseconds between two retries while this build does not have the method. Another node may
/// have it.
const RETRY_WITHOUT_METHOD: u64 = 10_000_000;

/// An encoded message with its type: `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "crate::values::sealed::prost_with_payload")]
pub struct AnyRequest<P: Payload = Vec<u8>> {
    /// The prefix `type.googleapis.com/` and the full name of the message.
    #[prost(string, tag = "1")]
    pub type_url: String,
    /// The encoded message.
    #[prost(bytes = "vec", tag = "2")]
    pub value: P,
}

impl<P: Payload> AnyRequest<P> {
    /// Returns the full name of the message.
    #[must_use]
    pub fn name(&self) -> &str {
        self.type_url.strip_prefix(TYPE_URL).unwrap_or(&self.type_url)
    }

    /// Converts the encoded message.
    #[must_use]
    pub fn map<Q: Payload>(self, convert: impl FnOnce(P) -> Q) -> AnyRequest<Q> {
        AnyRequest { type_url: self.type_url, value: convert(self.value) }
    }
}

impl AnyRequest {
    /// Encodes a request.
    pub fn of<R: Request>(request: &R) -> AnyRequest {
        AnyRequest::new(R::NAME, request.encode_to_vec())
    }

    /// Combines the full name of a message with its encoding.
    #[must_use]
    pub fn new(name: &str, value: Vec<u8>) -> AnyRequest {
        AnyRequest { type_url: format!("{TYPE_URL}{name}"), value }
    }

    /// Returns the identity of a timer with this request. `key` is a [`Request::TIMER_KEY`].
    #[must_use]
    pub fn identity(self, key: Option<&[u32]>) -> AnyRequest {
        match key {
            Some(numbers) => AnyRequest { value: encoding::select(&self.value, numbers), ..self },
            None => self,
        }
    }
}

/// The event that sets a timer, or replaces the timer with the same identity.
#[derive(Clone, PartialEq, Message)]
pub struct TimerSet {
    /// The time at which the request is due.
    #[prost(message, optional, tag = "1")]
    pub at: Option<Timestamp>,
    /// The request.
    #[prost(message, optional, tag = "2")]
    pub request: Option<AnyRequest>,
    /// Microseconds until the request is due again; 0 for a request that executes once.
    #[prost(uint64, tag = "3")]
    pub every_micros: u64,
    /// After a time without a leader, the request executes once for each missed time, and not only
    /// once.
    #[prost(bool, tag = "4")]
    pub catches_up: bool,
    /// The times at which the request is due again, instead of an interval.
    #[prost(message, optional, boxed, tag = "5")]
    pub calendar: Option<Box<Calendar>>,
    /// The identity, unless it equals the request.
    #[prost(message, optional, boxed, tag = "6")]
    pub key: Option<Box<AnyRequest>>,
    /// Absent before format 7, and for the wake of a run.
    #[prost(message, optional, tag = "7")]
    pub cause: Option<Cause>,
}

/// The event that removes a timer before it is due.
#[derive(Clone, PartialEq, Message)]
pub struct TimerCancelled {
    /// The identity of the timer.
    #[prost(message, optional, tag = "1")]
    pub request: Option<AnyRequest>,
}

/// The event of a timer whose request has succeeded. It comes before the events of the request,
/// which can set the timer again.
#[derive(Clone, PartialEq, Message)]
pub struct TimerFired {
    /// The identity of the timer.
    #[prost(message, optional, tag = "1")]
    pub request: Option<AnyRequest>,
    /// The next time of a repeating timer. 0 if the timer ends.
    #[prost(fixed64, tag = "2")]
    pub planned: u64,
}

/// The event of a timer whose request was refused or has failed.
#[derive(Clone, PartialEq, Message)]
pub struct TimerFailed {
    /// The identity of the timer.
    #[prost(message, optional, tag = "1")]
    pub request: Option<AnyRequest>,
    /// The number of the gRPC code.
    #[prost(int32, tag = "2")]
    pub code: i32,
    /// The reason.
    #[prost(string, tag = "3")]
    pub message: String,
    /// The time of the next attempt. 0 if the timer waits for an operator.
    #[prost(fixed64, tag = "4")]
    pub due: u64,
    /// See [`Timer::planned`].
    #[prost(fixed64, tag = "5")]
    pub planned: u64,
}

/// The event of an operator who retries a request that has failed.
#[derive(Clone, PartialEq, Message)]
pub struct TimerRetried {
    /// The identity of the timer.
    #[prost(message, optional, tag = "1")]
    pub request: Option<AnyRequest>,
}

/// The row of a timer.
#[derive(Clone, PartialEq, Message)]
pub struct Timer {
    /// Log time in microseconds at which the request is due. 0 if it was refused and waits for an
    /// operator.
    #[prost(fixed64, tag = "1")]
    pub due: u64,
    /// The request.
    #[prost(message, optional, tag = "2")]
    pub request: Option<AnyRequest<Sealed>>,
    /// See [`TimerSet::every_micros`].
    #[prost(uint64, tag = "3")]
    pub every_micros: u64,
    /// See [`TimerSet::catches_up`].
    #[prost(bool, tag = "4")]
    pub catches_up: bool,
    /// The number of failed attempts since the last success.
    #[prost(uint32, tag = "5")]
    pub failures: u32,
    /// The gRPC code of the last failure; 0 for none.
    #[prost(int32, tag = "6")]
    pub code: i32,
    /// The reason of the last failure.
    #[prost(string, tag = "7")]
    pub message: String,
    /// The time at which the request should have executed first. Retries do not change it.
    #[prost(fixed64, tag = "8")]
    pub planned: u64,
    /// See [`TimerSet::calendar`].
    #[prost(message, optional, boxed, tag = "9")]
    pub calendar: Option<Box<Calendar>>,
    /// See [`TimerSet::key`].
    #[prost(message, optional, boxed, tag = "10")]
    pub key: Option<Box<AnyRequest<Sealed>>>,
    /// See [`TimerSet::cause`].
    #[prost(message, optional, tag = "11")]
    pub cause: Option<Cause>,
    /// A timer with a cause has passed its first time.
    #[prost(bool, tag = "12")]
    pub has_repeated: bool,
}

/// Identifies a timer within its tenant: a hash of its identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimerId(pub u128);

impl TimerId {
    /// Returns the id of the timer with this identity.
    #[must_use]
    pub fn of<P: Payload>(request: &AnyRequest<P>) -> TimerId {
        let mut hash = Xxh3::new();
        hash.update(&(request.type_url.len() as u64).to_le_bytes());
        hash.update(request.type_url.as_bytes());
        hash.update(request.value.content());
        match envelope::identity(request.value.content()) {
            None => TimerId(hash.digest128()),
            Some(identity) => TimerId(u128::from(identity) << 64 | u128::from(hash.digest())),
        }
    }

    fn fields(self) -> Vec<u8> {
        let mut fields = Vec::with_capacity(20);
        keyspace::pack_onto(&self.0.to_be_bytes().as_slice(), &mut fields);
        fields
    }
}

/// A timer that is due. Timers fire in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueTimer {
    /// The time at which it is due.
    pub due: Time,
    /// Its tenant.
    pub tenant: TenantId,
    /// Its id.
    pub id: TimerId,
}

impl DueTimer {
    /// Returns a value after all timers that are due at this time.
    #[must_use]
    pub fn end_of(due: Time) -> DueTimer {
        DueTimer { due, tenant: TenantId(u64::MAX), id: TimerId(u128::MAX) }
    }

    fn fields(self) -> Vec<u8> {
        let mut fields = Vec::with_capacity(40);
        let id = self.id.0.to_be_bytes();
        keyspace::pack_onto(&(self.due.0, self.tenant.0, id.as_slice()), &mut fields);
        fields
    }
}

/// Returns the first timer after `after` that is due at `until`. A search over timers that have
/// fired would be slow, because their deleted rows still cost time.
///
/// # Errors
/// The fault of reading a row.
pub fn first_due(
    space: &dyn Keyspace,
    after: DueTimer,
    until: Time,
) -> Result<Option<DueTimer>, Fault> {
    Ok(due_after(space, after, until, 1)?.pop())
}

/// Like [`first_due`], for up to `count` timers, which is at least 1.
///
/// # Errors
/// The fault of reading a row.
pub fn due_after(
    space: &dyn Keyspace,
    after: DueTimer,
    until: Time,
    count: usize,
) -> Result<Vec<DueTimer>, Fault> {
    if after >= DueTimer::end_of(until) {
        return Ok(Vec::new());
    }
    let mut head = Vec::new();
    keyspace::pack_head(TenantId::PLATFORM, PLATFORM_TABLE, DUE, &mut head);
    let key = |due: DueTimer| [&head[..], &due.fields()].concat();
    let mut found = Vec::new();
    // The end of the range is exclusive, and so is `after`.
    let start = [&key(after)[..], &[0]].concat();
    space.scan(&start, &key(DueTimer::end_of(until)), &mut |key, _| {
        found.push(decode_due(&key[head.len()..]));
        if found.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    found.into_iter().collect()
}

/// Returns false if a timer was cancelled or moved, or has fired.
///
/// # Errors
/// The fault of reading a row.
pub fn is_still_due(space: &dyn Keyspace, due: DueTimer) -> Result<bool, Fault> {
    let key = keyspace::join(TenantId::PLATFORM, PLATFORM_TABLE, DUE, &due.fields());
    Ok(space.get(&key)?.is_some())
}

fn decode_due(fields: &[u8]) -> Result<DueTimer, Fault> {
    let corrupt = || {
        let detail = "the row of a due time is invalid";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    };
    let (due, tenant, id): (u64, u64, Vec<u8>) = unpack(fields).map_err(|_| corrupt())?;
    let id = id.try_into().map_err(|_| corrupt())?;
    let id = TimerId(u128::from_be_bytes(id));
    Ok(DueTimer { due: Time(due), tenant: TenantId(tenant), id })
}

/// Returns a timer.
///
/// # Errors
/// The fault of reading the row.
pub fn get(space: &dyn Keyspace, tenant: TenantId, id: TimerId) -> Result<Option<Timer>, Fault> {
    let row =
        space.get(&keyspace::key(tenant, PLATFORM_TABLE, TIMER, &id.0.to_be_bytes().as_slice()))?;
    row.map(|row| decode(&row)).transpose()
}

fn decode(row: &[u8]) -> Result<Timer, Fault> {
    Timer::decode(row).map_err(|_| {
        let detail = "the row of a timer is invalid";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}

/// Calls `each` with the timers of a tenant, sorted by id, from `from` on.
///
/// # Errors
/// The fault of reading a row.
pub fn list(
    space: &dyn Keyspace,
    tenant: TenantId,
    from: TimerId,
    each: &mut dyn FnMut(Timer) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let first = keyspace::key(tenant, PLATFORM_TABLE, TIMER, &from.0.to_be_bytes().as_slice());
    let mut head = Vec::new();
    keyspace::pack_head(tenant, PLATFORM_TABLE, TIMER, &mut head);
    let mut fault = None;
    space.scan(&first, &keyspace::end_of_prefix(head), &mut |_, row| match decode(row) {
        Ok(timer) => each(timer),
        Err(error) => {
            fault = Some(error);
            ControlFlow::Break(())
        }
    })?;
    fault.map_or(Ok(()), Err)
}

/// Returns the key of a timer's due time, if the row is a timer.
pub fn due_key_of_row(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let tenant = keyspace::tenant_of(key)?;
    let id = key.strip_prefix(&keyspace::key(tenant, PLATFORM_TABLE, TIMER, &())[..])?;
    let fields = (decode(value).ok()?.due, tenant.0);
    Some([&keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, DUE, &fields), id].concat())
}

impl TimerSet {
    /// Returns the event of a timer that fires once. `key` is a [`Request::TIMER_KEY`].
    #[must_use]
    pub fn new(at: Timestamp, request: AnyRequest, key: Option<&[u32]>) -> TimerSet {
        let identity = key.is_some().then(|| request.clone().identity(key));
        let key = identity.filter(|it| *it != request).map(Box::new);
        TimerSet { at: Some(at), request: Some(request), key, ..TimerSet::default() }
    }

    pub(crate) fn of<R: Request>(at: impl Into<Timestamp>, request: &R) -> TimerSet {
        TimerSet::new(at.into(), AnyRequest::of(request), R::TIMER_KEY)
    }

    /// Returns the identity of the timer.
    #[must_use]
    pub fn identity(&self) -> AnyRequest {
        self.key.as_deref().or(self.request.as_ref()).cloned().unwrap_or_default()
    }

    /// Records the event.
    pub fn record(self, tx: &mut Tx<'_>) {
        let delay = self.planned().saturating_sub(tx.now().0);
        let name = self.request.as_ref().map_or("", AnyRequest::name);
        let cause = tx.next_cause("timer", name).map(|it| it.delayed(delay));
        tx.record(TimerSet { cause, ..self });
    }

    fn planned(&self) -> u64 {
        self.at.and_then(Timestamp::to_log_time).unwrap_or_default().0
    }

    /// Records the timer of [`Tx::continue_with`]. With a declared key, even a step with another
    /// request could replace the repeating timer that has begun the work.
    pub fn record_step(self, tx: &mut Tx<'_>, has_declared_key: bool) {
        if has_declared_key
            && find(&tx.rows(), TimerId::of(&self.identity())).is_some_and(|it| it.repeats())
        {
            let message = format!(
                "a step with {} would replace the repeating timer that has the same key; continue \
                 with another method",
                self.identity().name()
            );
            abort_with(Refusal::platform(Code::Internal, message));
        }
        self.record(tx);
    }

    /// Returns the event that sets the timer in this row, if the row is a timer.
    pub fn of_row(key: &[u8], value: &[u8]) -> Option<TimerSet> {
        let head = keyspace::key(keyspace::tenant_of(key)?, PLATFORM_TABLE, TIMER, &());
        let Timer { request, every_micros, catches_up, planned, calendar, key, .. } =
            key.starts_with(&head).then(|| decode(value))?.ok()?;
        Some(TimerSet {
            at: Some(Time(planned).into()),
            request: request.map(|it| it.map(Sealed::into_stored)),
            every_micros,
            catches_up,
            calendar,
            key: key.map(|it| Box::new(it.map(Sealed::into_stored))),
            cause: None,
        })
    }
}

impl Timer {
    /// Returns the identity in its stored form, by which events name the timer.
    #[must_use]
    pub fn stored_identity(&self) -> AnyRequest {
        let identity = self.key.as_deref().or(self.request.as_ref());
        identity.cloned().unwrap_or_default().map(Sealed::into_stored)
    }

    /// Returns the id of the row.
    #[must_use]
    pub fn id(&self) -> TimerId {
        TimerId::of(&self.stored_identity())
    }

    /// Returns true if the timer has an interval or a calendar.
    #[must_use]
    pub fn repeats(&self) -> bool {
        self.every_micros > 0 || self.calendar.is_some()
    }

    /// Returns the cause of the next execution, unless the timer has none. The first time of a timer
    /// can depend on the clock, so it is no part of the cause.
    #[must_use]
    pub fn cause_of_execution(&self) -> Option<Cause> {
        let mut cause = self.cause?;
        if !self.has_repeated && self.calendar.is_none() {
            return Some(cause);
        }
        cause.due = self.planned;
        Some(cause.child(&[&self.planned.to_le_bytes()]))
    }

    /// Returns this timer with its next planned time.
    fn planned_for(self, planned: u64) -> Timer {
        let has_repeated = self.has_repeated || (self.cause.is_some() && planned != self.planned);
        Timer { planned, has_repeated, ..self }
    }

    /// Takes over the cause of the timer that this one replaces, because a restore can lose the
    /// replacement. A time that the former timer may have had needs the new cause.
    fn replacing(self, former: Option<&Timer>, now: Time) -> Timer {
        let former = former.filter(|it| !it.has_repeated || self.planned > now.0);
        let (Some(new), Some(&Timer { cause: Some(mut kept), has_repeated, .. })) =
            (self.cause, former)
        else {
            return self;
        };
        kept.due = new.due;
        kept.may_be_resent |= new.may_be_resent;
        Timer { cause: Some(kept), has_repeated, ..self }
    }

    /// Returns the event for a success at the log time `now`.
    ///
    /// # Errors
    /// A temporary refusal if only a later build has the time zone of the timer.
    pub fn fired(&self, now: Time) -> Outcome<TimerFired> {
        let planned = if self.repeats() { self.next_time(now)? } else { 0 };
        Ok(TimerFired { request: Some(self.stored_identity()), planned })
    }

    /// Returns the event for a refusal or a failure at the log time `now`. `has_method` is false if
    /// this build does not have the method.
    #[must_use]
    pub fn failed(&self, now: Time, refusal: &Refusal, has_method: bool) -> TimerFailed {
        // Unlike a message, a timer has no sender that could react to an exceeded limit.
        let is_failure = refusal.kind.is_empty()
            && matches!(refusal.code, Code::Internal | Code::ResourceExhausted);
        // The feature has not chosen the refusal of a unique index, so no period may be skipped.
        let is_failure = is_failure || Reason::ValueTaken.explains(refusal);
        let is_refused = !is_failure && !refusal.is_temporary();
        let (due, planned) = if is_refused
            && self.repeats()
            && let Ok(next) = self.next_time(now)
        {
            (next, next)
        } else if is_refused {
            (0, self.planned)
        } else {
            let delay = RETRY_AFTER.delay(self.failures);
            let delay = if has_method { delay } else { RETRY_WITHOUT_METHOD };
            (now.0.saturating_add(delay), self.planned)
        };
        let (code, message) = (refusal.code as i32, refusal.message.clone());
        TimerFailed { request: Some(self.stored_identity()), code, message, due, planned }
    }

    /// Returns the event for a request that must not run, because it does not end on some node.
    /// The timer waits for an operator if the request is refused. Otherwise it is due again soon.
    #[must_use]
    pub fn held(&self, now: Time, refusal: &Refusal) -> TimerFailed {
        let due = if refusal.is_temporary() { now.0.saturating_add(RETRY_AFTER.first) } else { 0 };
        TimerFailed { due, planned: self.planned, ..self.failed(now, refusal, true) }
    }

    /// Returns the next time of a repeating timer.
    fn next_time(&self, now: Time) -> Outcome<u64> {
        if let Some(calendar) = &self.calendar {
            let skipped = if self.catches_up { Time(0) } else { now };
            return match calendar.next_time(Time(self.planned), skipped) {
                Ok(next) => Ok(next.0),
                Err(refusal) => Err(Refusal::platform(Code::Unavailable, refusal.message)),
            };
        }
        let next = self.planned.saturating_add(self.every_micros);
        if self.catches_up || next > now.0 {
            return Ok(next);
        }
        let missed = (now.0 - next) / self.every_micros + 1;
        Ok(next.saturating_add(missed.saturating_mul(self.every_micros)))
    }
}

impl Apply for TimerSet {
    fn apply(mut self, rows: &mut Rows<'_>) {
        if mutant("key of a timer ignored") {
            self.key = None;
        }
        let planned = self.planned();
        let id = TimerId::of(&self.identity());
        let before = find(rows, id);
        let timer = Timer {
            due: planned.max(1),
            planned,
            request: self.request.map(|it| it.map(Sealed::from_stored)),
            every_micros: self.every_micros,
            catches_up: self.catches_up,
            calendar: self.calendar,
            key: self.key.map(|it| Box::new(it.map(Sealed::from_stored))),
            cause: self.cause,
            ..Timer::default()
        };
        let timer = timer.replacing(before.as_ref(), rows.now());
        replace(rows, id, before.as_ref(), Some(timer));
    }
}

impl Apply for TimerCancelled {
    fn apply(self, rows: &mut Rows<'_>) {
        update(rows, self.request, |_| None);
    }
}

impl Apply for TimerFired {
    fn apply(self, rows: &mut Rows<'_>) {
        let planned = self.planned;
        update(rows, self.request, |timer| match planned {
            0 if mutant("timer fires twice") => Some(timer),
            0 => None,
            due => {
                let next = timer.planned_for(planned);
                Some(Timer { due, failures: 0, code: 0, message: String::new(), ..next })
            }
        });
    }
}

impl Apply for TimerFailed {
    fn apply(self, rows: &mut Rows<'_>) {
        let TimerFailed { request, code, message, due, planned } = self;
        update(rows, request, |timer| {
            let failures = timer.failures.saturating_add(1);
            Some(Timer { due, failures, code, message, ..timer.planned_for(planned) })
        });
    }
}

impl Apply for TimerRetried {
    fn apply(self, rows: &mut Rows<'_>) {
        let due = rows.now().0;
        update(rows, self.request, |timer| Some(Timer { due, ..timer }));
    }
}

/// Returns true if the tenant has a timer with this identity.
fn exists(rows: &Rows<'_>, request: &AnyRequest) -> bool {
    find(rows, TimerId::of(request)).is_some()
}

fn find(rows: &Rows<'_>, id: TimerId) -> Option<Timer> {
    let fields = id.fields();
    let row = rows.get(PLATFORM_TABLE, TIMER, &|out| out.extend_from_slice(&fields))?;
    Some(Timer::decode(&row[..]).expect("the rows of timers are valid"))
}

/// Changes or removes the timer with this identity, if it exists.
fn update(
    rows: &mut Rows<'_>,
    request: Option<AnyRequest>,
    change: impl FnOnce(Timer) -> Option<Timer>,
) {
    let id = TimerId::of(&request.unwrap_or_default());
    let Some(before) = find(rows, id) else { return };
    let after = change(before.clone());
    replace(rows, id, Some(&before), after);
}

/// Writes or removes the row of a timer and that of its due time.
fn replace(rows: &mut Rows<'_>, id: TimerId, before: Option<&Timer>, after: Option<Timer>) {
    let due =
        |rows: &Rows<'_>, due| DueTimer { due: Time(due), tenant: rows.tenant(), id }.fields();
    if let Some(before) = before.filter(|before| before.due > 0) {
        let fields = due(rows, before.due);
        rows.delete_platform_row(DUE, &fields);
    }
    let Some(mut timer) = after else {
        return rows.delete_raw(PLATFORM_TABLE, TIMER, &id.fields());
    };
    if timer.due > 0 {
        // No timer is due at the time of the entry that sets it: `first_due` may have passed that
        // time.
        timer.due = timer.due.max(rows.now().0 + 1);
        let fields = due(rows, timer.due);
        rows.put_platform_row(DUE, &fields);
    }
    rows.put_raw(PLATFORM_TABLE, TIMER, &id.fields(), &timer.encode_to_vec());
}

impl Tx<'_> {
    /// Executes a request at a later time, exactly once, also if nodes fail. The caller of this
    /// request has no name and all roles. If the service refuses the request, the command `timers`
    /// lists it, and can retry it. After any other failure, onebox retries it.
    ///
    /// The timer replaces one with the same key, which the option `timer` of the method declares.
    pub fn schedule<R: Request<Method: Feature>>(&mut self, at: impl Into<Timestamp>, request: &R) {
        const { assert!(!R::HAS_SECRETS, "the log would store the secret fields of the request") };
        const { assert!(!R::FORBIDS_TIMERS, "{}", DECLARE_KEY) };
        TimerSet::of(at, request).record(self);
    }

    /// Executes a request at a later time and then again and again, with this interval.
    ///
    /// # Panics
    /// If the interval is shorter than a second.
    pub fn schedule_every<R: Request<Method: Feature>>(
        &mut self,
        first: impl Into<Timestamp>,
        interval: Duration,
        missed: Missed,
        request: &R,
    ) {
        const { assert!(!R::HAS_SECRETS, "the log would store the secret fields of the request") };
        const { assert!(!R::FORBIDS_TIMERS, "{}", DECLARE_KEY) };
        let every_micros = interval.to_micros();
        assert!(every_micros >= 1_000_000, "the interval of a timer must be at least a second");
        let catches_up = missed == Missed::CatchUp;
        TimerSet { every_micros, catches_up, ..TimerSet::of(first, request) }.record(self);
    }

    /// Cancels the timer with the key of this request. Does nothing if there is none.
    pub fn cancel<R: Request>(&mut self, request: &R) {
        const { assert!(!R::FORBIDS_TIMERS, "{}", DECLARE_KEY) };
        self.cancel_encoded(AnyRequest::of(request).identity(R::TIMER_KEY));
    }

    /// Returns the time for which a timer has planned this request, or `None` if no timer has sent
    /// it. Unlike `now()`, the time stays the same after a delay or a retry.
    pub fn planned_for(&self) -> Option<Timestamp> {
        self.planned.map(Timestamp::from)
    }

    pub(crate) fn cancel_encoded(&mut self, request: AnyRequest) {
        personal_timers::cancel_equal(self, &request, &request);
        if exists(&self.rows(), &request) {
            self.record(TimerCancelled { request: Some(request) });
        }
    }
}

/// The policy of a repeating timer for times at which the service was down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missed {
    /// The request executes once for all of them.
    Skip,
    /// The request executes once for each of them.
    CatchUp,
}

impl Spec {
    /// Expects that the request schedules another one, after the events expected so far.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal.
    #[must_use]
    pub fn schedules<R: Request>(self, at: impl Into<Timestamp>, request: R) -> Spec {
        self.records([TimerSet::of(at, &request)])
    }

    /// Expects that the request cancels a scheduled one, after the events expected so far.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal.
    #[must_use]
    pub fn cancels<R: Request>(self, request: R) -> Spec {
        self.records([TimerCancelled {
            request: Some(AnyRequest::of(&request).identity(R::TIMER_KEY)),
        }])
    }
}
