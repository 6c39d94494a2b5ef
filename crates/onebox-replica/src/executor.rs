//! Executes requests into the open entry, and applies entries that other replicas executed. The
//! turns of the replica call this code. `onebox_node::turn_scheduler` schedules the turns.
//!
//! Invariant: executing the requests of an entry writes the same rows, in the same order, as
//! applying the entry on another replica. FORMAT.md lists the order.
//!
//! This module does not depend on the consensus or on callers. Specs run services with it, without
//! a replica.

mod by_record;
mod delivery;
mod format;
mod migration;
pub mod prefetch;
mod removal;
mod tenant_move;
mod time_reset;
mod usage;

use std::borrow::Cow;
use std::sync::Arc;

use onebox_service::added_index::{self, AddedIndex, FillStep};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::function::registry::{self, FunctionCommand};
use onebox_service::function::{self};
use onebox_service::mutant::mutant;
use onebox_service::timer::{self, DueTimer, Timer, TimerFailed, TimerId};
use onebox_service::usage::Quota;
use onebox_service::{
    ANONYMOUS, Caller, Code, Event, EventId, Fault, FaultKind, Format, MethodId, Refusal, Service,
    TenantId, Time, version,
};
use onebox_store::LogIndex;
use onebox_store::state::{Chain, Savepoint, State};
use prost::Message;

pub(crate) use self::removal::RemovalChange;
use crate::capabilities::api_keys::{self, ApiKey};
use crate::capabilities::erasure::Erasures;
use crate::capabilities::migrations::comparison::Comparison;
use crate::capabilities::migrations::recent_events::RecentEvents;
use crate::capabilities::moves::export::Export;
use crate::capabilities::moves::{Batch, import};
use crate::capabilities::timelines::{self, EndedTimeline, Fence};
use crate::limits::Limits;
use crate::log::encryption::{decrypt_entry, encrypt_entry};
use crate::log::entry::{
    Entry, EntryHeader, EntryWriter, LoggedEvent, NewRecord, Private, Record, Retention,
};
use crate::log::record_kind::RecordKind;
use crate::log::refusal_message::RefusalMessage;
use crate::log::row_changes::RowChanges;
use crate::log::row_hashes::{self, GroupedWrites, HashKey};
use crate::protocol::slow_requests::SlowRequests;
use crate::protocol::stop_reason::StopReason;
use crate::requests::idempotency_keys::KnownKey;
use crate::requests::{self, EffectiveRequest, KnownRequest, REFUSED, RequestTable, WITHDRAWN};
use crate::tenants::activity::Activity;
use crate::tenants::{bounds, directory, tenant_removal};
use crate::writer::reexecution::{self, Reexecution};
use crate::writer::samples::{Sampler, Unlogged};
use crate::writer::watchdog::RunningRequest;

/// A service, its state, and the open entry.
pub struct Executor {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) limits: Limits,
    pub(crate) state: State,
    pub(crate) requests: RequestTable,
    open: OpenEntry,
    /// The copy of a tenant that leaves this partition.
    export: Option<Export>,
    rows_used: u64,
    /// The cost of bytes, script steps and fuel.
    other_cost: u64,
    pub(crate) activity: Activity,
    pub(crate) slow_requests: SlowRequests,
    pub(crate) running: Arc<RunningRequest>,
    pub(crate) reexecution: Reexecution,
    pub(crate) sampler: Sampler,
    /// The rows of the last call whose feature ran.
    pub(crate) call_rows: onebox_service::RowCounts,
    /// Replaces the seed of each call, for specs.
    fixed_seed: Option<u64>,
    /// The first difference between the entry that is being applied and its leader's result.
    difference: Option<String>,
    /// All timers up to this one have fired. Log time has reached it, so no new timer comes before
    /// it.
    timers_fired: DueTimer,
    /// No timer is due at this time. Only valid until the next entry.
    timers_checked: Time,
    /// False if the state has no fence, which saves a read per request. Exact in an open entry.
    may_be_fenced: bool,
    pub(crate) erasures: Erasures,
    /// The state was [partial](crate::capabilities::erasure) before the entry that is being applied.
    is_entry_partial: bool,
    /// The key at which the removal of a tenant continues. It only saves reads.
    removed_until: Vec<u8>,
    pub(crate) recent_events: RecentEvents,
    pub(crate) comparison: Comparison,
    /// The newest format that this executor applies.
    pub(crate) format_max: Format,
    /// This node does no outgoing work until an entry after this one resumes it.
    pub(crate) paused_after: Option<LogIndex>,
}

/// The entry that collects executed requests until it is sealed.
#[derive(Default)]
struct OpenEntry {
    writer: EntryWriter,
    /// Events of the last executed request.
    recorded: RecordedEvents,
    time: Time,
    /// A random number that is not in the log.
    secret: u64,
    /// The seed of the requests' random numbers, derived from the secret.
    seed: u64,
    /// The bytes of [`State::write_hashes`] that the records contain.
    hashed: usize,
    /// The part of [`State::growth`] that the rows of tenants contain.
    counted: i64,
    /// The active version of the service's apply functions when the entry began.
    service_version: u32,
    /// The active format, including an activation in this entry.
    format: Format,
    /// The savepoint before the first request. `None` if no entry has begun.
    start: Option<Savepoint>,
}

/// The result of executing an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutionOutcome {
    /// The request is in the open entry. The reply must wait for its commit.
    TookEffect(Reply),
    /// The request wrote nothing. The reply must wait for the commit of the entries it read from.
    NoEffect(Reply),
    /// The service's code panicked, and the request wrote nothing. The reply must wait as for
    /// `NoEffect`.
    Bug {
        /// The refusal for the caller.
        reply: Reply,
        /// Name of the method.
        method: &'static str,
        /// The panic message.
        message: String,
    },
}

fn refuse(code: Code, message: impl Into<String>) -> ExecutionOutcome {
    ExecutionOutcome::NoEffect(Reply::refused(code, message))
}

fn deadline_exceeded() -> ExecutionOutcome {
    refuse(
        Code::DeadlineExceeded,
        "the deadline passed before the request was executed; it changed nothing",
    )
}

fn done(response: Vec<u8>, repeated: bool) -> Reply {
    Reply::Done { response, repeated }
}

impl Executor {
    /// Creates an executor without an open entry.
    pub fn new(service: Arc<dyn Service>, limits: Limits, state: State) -> Executor {
        Executor {
            service,
            limits,
            state,
            requests: RequestTable::new(limits),
            open: OpenEntry::default(),
            export: None,
            rows_used: 0,
            other_cost: 0,
            activity: Activity::default(),
            slow_requests: SlowRequests::default(),
            running: Arc::default(),
            reexecution: Reexecution::default(),
            sampler: Sampler::default(),
            call_rows: Default::default(),
            fixed_seed: None,
            difference: None,
            timers_fired: DueTimer::end_of(Time(0)),
            timers_checked: Time(0),
            may_be_fenced: true,
            erasures: Erasures::default(),
            is_entry_partial: false,
            removed_until: Vec::new(),
            recent_events: RecentEvents::default(),
            comparison: Comparison::default(),
            format_max: Format::NEWEST,
            paused_after: None,
        }
    }

    /// Like [`Executor::new`], for a state that may have erased tenants.
    ///
    /// # Errors
    /// The state has rows whose key is destroyed, or cannot be read.
    pub fn open(
        service: Arc<dyn Service>,
        limits: Limits,
        state: State,
    ) -> Result<Executor, Fault> {
        let erasures = Erasures::read(&state)?;
        Ok(Executor { erasures, ..Executor::new(service, limits, state) })
    }

    /// Returns true if the state [lacks the rows](crate::capabilities::erasure) of tenants that are erased later.
    pub fn is_partial(&self) -> bool {
        self.erasures.is_state_partial()
    }

    /// Returns the number of rows that all requests so far have read, scanned and written.
    pub fn rows_used(&self) -> u64 {
        self.rows_used
    }

    /// Returns the state, including the open entry.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the state, to commit and publish sealed entries.
    pub fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// Returns true if the open entry has no requests.
    pub fn is_empty(&self) -> bool {
        self.open.writer.is_empty()
    }

    /// Returns the size of the open entry's records in bytes.
    pub fn open_bytes(&self) -> usize {
        self.open.writer.len()
    }

    /// Returns the open entry's time.
    pub fn entry_time(&self) -> Time {
        self.open.time
    }

    /// Returns the events that the last executed request recorded. They are valid only if it took
    /// effect.
    pub fn recorded(&self) -> &RecordedEvents {
        &self.open.recorded
    }

    /// Returns true if nothing was ever written to this state.
    pub fn is_new(&self) -> bool {
        self.state.chain() == Chain::default() && self.is_empty()
    }

    /// Sets the seed of `random()` in the following calls of a spec. `None` derives each seed.
    pub fn set_fixed_seed(&mut self, seed: Option<u64>) {
        self.fixed_seed = seed;
    }

    // ---- the open entry ----

    /// Begins an entry. If the open entry is empty, it is replaced. `secret` is a random number.
    /// The seeds of all random numbers and the hash keys of new tenants are derived from it.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn begin_entry(&mut self, time: Time, secret: u64) -> Result<(), Fault> {
        self.open.time = time;
        self.open.secret = secret;
        self.open.seed = entry_seed(secret);
        self.open.service_version = version::active(&self.state)?;
        self.open.format = self.active_format()?;
        self.is_fenced()?;
        self.open.start = Some(self.state.savepoint());
        self.timers_checked = Time(0);
        Ok(())
    }

    /// Replaces the seed of the open entry, whose requests were executed elsewhere.
    pub(crate) fn set_entry_seed(&mut self, seed: u64) {
        self.open.seed = seed;
    }

    fn assert_entry_has_begun(&self) {
        assert!(self.open.start.is_some(), "begin_entry() is called before anything is executed");
    }

    /// Activates a version of the service's apply functions, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn activate_version(&mut self, version: u32) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        added_index::activate_version(self.service.schema(), &mut self.state, version)?;
        self.add_platform_record(RecordKind::ActivateVersion, &version.to_be_bytes());
        Ok(())
    }

    /// Adds the next rows of a tenant to an index, in the open entry. Returns the number of rows.
    pub(crate) fn fill_index(
        &mut self,
        index: &AddedIndex,
        tenant: TenantId,
    ) -> Result<usize, Fault> {
        self.assert_entry_has_begun();
        let step = index.step(self.limits.index_fill_rows_max, self.limits.index_fill_bytes_max);
        let rows = index.fill(&mut self.state, tenant, step)?;
        self.count_bytes(tenant)?;
        let (request, key) = (step.encode_to_vec(), self.hash_key(tenant)?);
        let record = platform_record(RecordKind::FillIndex, &self.without_session());
        let record = NewRecord { tenant, request: &request, ..record };
        self.push_record(record, key.as_ref(), &RecordedEvents::default());
        Ok(rows)
    }

    /// Begins a timeline that continues `ended`, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn begin_timeline(&mut self, ended: EndedTimeline) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        timelines::begin(&mut self.state, ended)?;
        requests::skip_sessions(&mut self.state)?;
        self.is_fenced()?;
        self.add_platform_record(RecordKind::BeginTimeline, &ended.encode());
        self.erase_unreadable_tenants()
    }

    /// Fences the current timeline, in the open entry.
    pub(crate) fn fence(&mut self, fence: Fence) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        self.may_be_fenced = true;
        timelines::fence(&mut self.state, &fence.encode())?;
        self.add_platform_record(RecordKind::Fence, &fence.encode());
        Ok(())
    }

    /// Returns true if the state has a fence, which may not be committed yet.
    pub(crate) fn is_fenced(&mut self) -> Result<bool, Fault> {
        self.may_be_fenced = self.may_be_fenced && timelines::fenced(&self.state)?.is_some();
        Ok(self.may_be_fenced)
    }

    /// Resumes outgoing work, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn resume_outgoing(&mut self) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        self.paused_after = None;
        timelines::resume(&mut self.state)?;
        self.add_platform_record(RecordKind::ResumeOutgoing, &[]);
        Ok(())
    }

    /// Pauses outgoing work, in the open entry.
    pub(crate) fn pause_outgoing(&mut self) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        timelines::pause(&mut self.state)?;
        self.add_platform_record(RecordKind::PauseOutgoing, &[]);
        Ok(())
    }

    /// Creates or removes an API key, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn set_api_key(&mut self, key: &ApiKey) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        api_keys::set(&mut self.state, key)?;
        self.add_platform_record(RecordKind::SetApiKey, &key.encode_to_vec());
        Ok(())
    }

    /// Stores, activates or deactivates a module, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn change_functions(&mut self, command: &FunctionCommand) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        registry::apply(&mut self.state, command, self.open.time)?;
        self.add_platform_record(RecordKind::Function, &command.encode_to_vec());
        Ok(())
    }

    /// Adds a record that belongs to no session.
    fn add_platform_record(&mut self, kind: RecordKind, request: &[u8]) {
        let record = NewRecord { request, ..platform_record(kind, &self.without_session()) };
        self.push_record(record, None, &RecordedEvents::default());
    }

    // ---- timers ----

    /// Returns the first timer that is due at this time.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn next_due_timer(&mut self, at: Time) -> Result<Option<DueTimer>, Fault> {
        let after = self.timers_fired.max(DueTimer::end_of(self.timers_checked));
        let first = timer::first_due(&self.state, after, at)?;
        if first.is_none() {
            self.timers_checked = at;
        }
        Ok(first)
    }

    /// Executes the request of the first timer that is due, in the open entry. Returns what it did,
    /// or `None` if no timer is due at the time of the entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn fire_timer(&mut self) -> Result<Option<FiredTimer>, Fault> {
        self.assert_entry_has_begun();
        let now = self.open.time;
        let Some(due) = self.next_due_timer(now)? else {
            self.timers_fired = DueTimer::end_of(now);
            return Ok(None);
        };
        self.timers_fired = due;
        let DueTimer { tenant, id, .. } = due;
        if tenant_removal::is_removed(&self.state, tenant)? || self.are_timers_paused(tenant)? {
            return Ok(Some(FiredTimer { tenant, method: "", failure: None }));
        }
        let timer = timer::get(&self.state, tenant, id)?.ok_or_else(|| {
            let detail = "the row of a timer is missing";
            Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
        })?;
        let savepoint = self.state.savepoint();
        let mut recorded = std::mem::take(&mut self.open.recorded);
        let held = self.slow_timer(tenant, &timer);
        let (method, result) = match held.clone() {
            Some((method, refusal)) => (method, Err(Failure::Refused(refusal))),
            None => self.run_timer(tenant, &timer, id, &mut recorded),
        };
        let mut inputs = Vec::new();
        let failure = match result {
            Err(Failure::Fault(fault)) => return Err(fault),
            Err(Failure::Bug(message)) => Some(Refusal::platform(Code::Internal, message)),
            Err(Failure::Refused(refusal)) => Some(refusal),
            Ok(encoded) => {
                inputs = encoded;
                None
            }
        };
        if let Some(refusal) = &failure {
            self.state.rollback_to(savepoint);
            recorded.clear();
            let failed = match held {
                Some(_) if !mutant("endless timer retried") => timer.held(now, refusal),
                Some(_) | None => timer.failed(now, refusal, !method.is_empty()),
            };
            recorded.push_encoded(TimerFailed::ID, &failed.encode_to_vec());
            self.apply_timer_events(tenant, &recorded)?;
        }
        let record = NewRecord {
            tenant,
            method,
            request: timer.request.as_ref().map_or(&[][..], |request| &request.value),
            inputs: &inputs,
            ..platform_record(RecordKind::Timer, &self.without_session())
        };
        let added = self.add_record(record, &recorded);
        self.open.recorded = recorded;
        added?;
        Ok(Some(FiredTimer { tenant, method, failure }))
    }

    /// Records an event of a timer that an operator has changed, in the open entry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub(crate) fn record_timer_event(
        &mut self,
        tenant: TenantId,
        id: EventId,
        event: &[u8],
    ) -> Result<(), Fault> {
        let mut recorded = RecordedEvents::default();
        recorded.push_encoded(id, event);
        self.apply_timer_events(tenant, &recorded)?;
        let record = platform_record(RecordKind::Timer, &self.without_session());
        self.add_record(NewRecord { tenant, ..record }, &recorded)
    }

    fn apply_timer_events(
        &mut self,
        tenant: TenantId,
        recorded: &RecordedEvents,
    ) -> Result<(), Fault> {
        let (events, now) = (recorded.iter(), self.open.time);
        let applied = execute::apply(&*self.service, events, &mut self.state, tenant, now);
        applied.map_err(|failure| match failure {
            Failure::Fault(fault) => fault,
            Failure::Bug(_) | Failure::Refused(_) => {
                panic!("the events of timers can always be applied: {failure:?}")
            }
        })
    }

    /// Returns the method and the refusal of a timer whose request runs too long on some node.
    fn slow_timer(&self, tenant: TenantId, timer: &Timer) -> Option<(&'static str, Refusal)> {
        let (schema, request) = (self.service.schema(), timer.request.as_ref()?);
        let name = schema.methods.iter().find(|method| method.request == request.name())?.name;
        // The reports of timers have the id of their tenant instead of its name.
        let refusal =
            match self.slow_requests.reply_to(&tenant.to_string(), name, &request.value)? {
                Reply::Refused(Refusal { code, message, .. }) => {
                    Refusal::platform(code, format!("parked until `timers retry`: {message}"))
                }
                _ => Refusal::platform(Code::Unavailable, "another node still runs the request"),
            };
        Some((name, refusal))
    }

    /// Runs the request of a timer. Returns the name of its method, and the failure or the encoded
    /// inputs for a re-execution.
    fn run_timer(
        &mut self,
        tenant: TenantId,
        timer: &Timer,
        id: TimerId,
        recorded: &mut RecordedEvents,
    ) -> (&'static str, Result<Vec<u8>, Failure>) {
        let schema = self.service.schema();
        let request = timer.request.clone().unwrap_or_default();
        let found = schema.methods.iter().position(|method| method.request == request.name());
        let Some(position) = found else {
            let message = format!("this build has no method with the request {}", request.name());
            return ("", Err(Failure::Bug(message)));
        };
        let method = MethodId(position as u16);
        let name = schema.info(method).name;
        let tenant_name = tenant.to_string();
        let seed = timer_seed(self.open.seed, id, self.open_bytes());
        let sequence = Sequence(id.0 as u64);
        let id = RequestId { session: SessionId(0), sequence, not_after: self.open.time };
        let context = Context {
            tenant,
            now: self.open.time,
            seed,
            budget: self.limits.budget,
            caller: &ANONYMOUS,
        };
        self.running.begin(&tenant_name, name, &request.value, Some(id));
        let result =
            execute::fire(&*self.service, method, timer, &mut self.state, &context, recorded);
        self.running.end();
        self.rows_used += recorded.rows_used();
        (name, result.map(|_| self.reexecution.inputs(&tenant_name, &context, recorded)))
    }

    /// Searches all timers again, because an entry was undone.
    fn forget_fired_timers(&mut self) {
        self.timers_fired = DueTimer::end_of(Time(0));
        self.timers_checked = Time(0);
    }

    // ---- attempts ----

    /// Executes an attempt into the open entry. With `disk_is_low`, requests that would write are
    /// refused.
    ///
    /// # Errors
    /// The fault of reading a row. The replica must stop.
    pub fn execute(
        &mut self,
        attempt: &Attempt,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        self.assert_entry_has_begun();
        if attempt.command != Command::OpenSession
            && let Some(reply) = self.reply_to_known_request(attempt)?
        {
            return Ok(ExecutionOutcome::NoEffect(reply));
        }
        match &attempt.command {
            Command::Call { tenant, method, body, key, caller } => {
                let call = (&tenant[..], *method, &body[..], key.as_deref(), caller);
                self.call(attempt, call, disk_is_low)
            }
            Command::Delivery { tenant, body } => {
                self.execute_delivery(attempt, (tenant, body), disk_is_low)
            }
            Command::CreateTenant { name } => self.create_tenant(attempt, name, disk_is_low),
            Command::PlaceTenant { name, partition } => {
                self.place_tenant(attempt, name, *partition, disk_is_low)
            }
            Command::OpenSession | Command::TouchSession
                if attempt.id.not_after < self.open.time =>
            {
                Ok(deadline_exceeded())
            }
            Command::OpenSession => self.open_session(),
            Command::TouchSession => {
                let record = platform_record(RecordKind::TouchSession, attempt);
                self.add_record(record, &RecordedEvents::default())?;
                Ok(ExecutionOutcome::TookEffect(done(Vec::new(), false)))
            }
            // A request can be withdrawn even after its deadline, because the clock of the next
            // leader may be behind. Only the withdrawal in the log then prevents the next leader
            // from executing the request.
            Command::Withdraw => {
                let record = NewRecord {
                    method: WITHDRAWN,
                    ..platform_record(RecordKind::Withdraw, attempt)
                };
                self.add_record(record, &RecordedEvents::default())?;
                Ok(ExecutionOutcome::TookEffect(Reply::Withdrawn))
            }
        }
    }

    /// Returns the reply to a request that must not be executed (again).
    fn reply_to_known_request(&mut self, attempt: &Attempt) -> Result<Option<Reply>, Fault> {
        let acknowledged_below = attempt.acknowledged_below.0;
        let known = self.requests.known_request(
            &self.state,
            attempt.id,
            acknowledged_below,
            self.open.time,
        )?;
        Ok(match known {
            KnownRequest::New => None,
            KnownRequest::Answered(retained) if retained.method == WITHDRAWN => {
                Some(Reply::Withdrawn)
            }
            KnownRequest::Answered(retained) if retained.method == REFUSED => {
                Some(match attempt.command {
                    Command::Withdraw => Reply::Withdrawn,
                    _ => self.stored_refusal(&retained.response),
                })
            }
            KnownRequest::Answered(retained) => Some(done(retained.response, true)),
            KnownRequest::Acknowledged => Some(Reply::refused(
                Code::Aborted,
                "the client has acknowledged the response to this request; it is not retained \
                 anymore",
            )),
            KnownRequest::SessionGone => Some(Reply::SessionGone),
            KnownRequest::WindowFull => Some(Reply::Overloaded),
        })
    }

    /// Applies events without running a feature, as request `id` of `tenant`. Specs use it for
    /// given events.
    ///
    /// # Errors
    /// The bug or fault. Undo the open entry before going on.
    pub fn apply_events<'e>(
        &mut self,
        id: RequestId,
        tenant: TenantId,
        events: impl Iterator<Item = (EventId, &'e [u8])> + Clone,
    ) -> Result<(), Failure> {
        self.assert_entry_has_begun();
        execute::apply(&*self.service, events.clone(), &mut self.state, tenant, self.open.time)?;
        let mut recorded = std::mem::take(&mut self.open.recorded);
        recorded.clear();
        events.for_each(|(event, bytes)| recorded.push_encoded(event, bytes));
        let attempt =
            Attempt { id, acknowledged_below: Sequence(0), command: Command::TouchSession };
        let record = NewRecord { tenant, ..platform_record(RecordKind::Call, &attempt) };
        let added = self.add_record(record, &recorded);
        self.open.recorded = recorded;
        added.map_err(Failure::Fault)
    }

    /// Seals the open entry and returns its encoding.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn seal_entry(&mut self) -> Result<Vec<u8>, Fault> {
        let (time, retention) = (self.open.time, self.retention());
        if let Some(export) = &mut self.export {
            export.end_entry(&self.state);
        }
        let rows_hash = self.finish_entry(time, retention)?;
        let (data, chain) = self.open.writer.seal(&EntryHeader {
            time,
            format: self.open.format,
            service_version: self.open.service_version,
            seed: self.open.seed,
            retention,
            chain_before: self.state.chain().0,
            rows_hash,
        });
        self.close_entry(chain);
        self.sampler.seal(Chain(chain));
        Ok(encrypt_entry(self.state.keys(), data))
    }

    /// Writes the rows at the end of an entry and returns their hash.
    fn finish_entry(&mut self, time: Time, retention: Retention) -> Result<u128, Fault> {
        let mut writes = GroupedWrites::new(&mut self.state, self.open.hashed);
        self.requests.finish_entry(&mut writes, time, retention)?;
        let groups = writes.into_groups();
        let mut hashes = Vec::with_capacity(groups.len());
        for (tenant, range) in groups {
            let key = self.hash_key(tenant)?;
            hashes.push(row_hashes::rows_hash(key.as_ref(), &self.state.write_hashes()[range]));
        }
        Ok(row_hashes::groups_hash(&hashes))
    }

    fn close_entry(&mut self, chain: u128) {
        self.state.seal_entry(Chain(chain));
        self.open.start = None;
        self.open.hashed = 0;
        self.open.counted = 0;
    }

    /// Undoes everything in the open entry.
    pub fn undo_open_entry(&mut self) {
        if let Some(start) = self.open.start.take() {
            self.state.rollback_to(start);
        }
        self.open.writer.clear();
        self.export = None;
        self.recent_events.set_active(false);
        self.sampler.undo();
        self.open.hashed = 0;
        self.open.counted = 0;
        self.forget_fired_timers();
        self.requests.clear_cache();
    }

    /// Undoes the newest sealed entry. There must be no open entry.
    pub fn undo_sealed_entry(&mut self) {
        self.state.undo_entry();
        self.export = None;
        self.recent_events.set_active(false);
        self.sampler.undo();
        if !mutant("undone timers are lost") {
            self.forget_fired_timers();
        }
        self.requests.clear_cache();
    }

    // ---- entries of other replicas ----

    /// Applies and seals an entry that another replica executed. Returns the entry's time.
    ///
    /// # Errors
    /// The reason why the replica must stop: the entry cannot be applied, or the state diverged.
    pub fn apply_entry(&mut self, index: LogIndex, data: &[u8]) -> Result<Time, StopReason> {
        match self.apply_and_compare(index, data)? {
            (time, None) => Ok(time),
            (_, Some(what)) => Err(StopReason::Diverged { at: index, what }),
        }
    }

    /// Applies and seals an entry that another replica executed. Returns the entry's time, and the
    /// first difference between the rows written here and those written at the entry's leader.
    ///
    /// # Errors
    /// The reason why the replica must stop: the entry cannot be applied.
    pub(crate) fn apply_and_compare(
        &mut self,
        index: LogIndex,
        data: &[u8],
    ) -> Result<(Time, Option<String>), StopReason> {
        self.timers_checked = Time(0);
        let data = self.begin_applying(index, data)?;
        let entry =
            Entry::decode(&data).map_err(|what| StopReason::CannotApply { at: index, what })?;
        let header = entry.header;
        let chain = self.state.chain().0;
        self.compare(header.chain_before == chain, || {
            format!(
                "the hash chain before the entry is {chain:032x}, and {:032x} at its leader",
                header.chain_before
            )
        });
        self.check_versions(index, &entry)?;
        let undecodable = |what| StopReason::CannotApply { at: index, what };
        let chain = entry.chain_after().map_err(undecodable)?;
        match self.apply_records(index, &entry) {
            // In a state that differs, an apply function may fail.
            Err(StopReason::CannotApply { .. }) if self.difference.is_some() => {}
            applied => applied?,
        }
        self.close_entry(chain);
        Ok((header.time, self.difference.take()))
    }

    /// Returns the decrypted entry.
    fn begin_applying<'e>(
        &mut self,
        index: LogIndex,
        data: &'e [u8],
    ) -> Result<Cow<'e, [u8]>, StopReason> {
        self.is_entry_partial = self.is_partial();
        decrypt_entry(self.state.keys(), data).map_err(|what| {
            StopReason::Fault(Fault::new(
                FaultKind::Keyring,
                "read",
                format!("entry {index}"),
                what,
            ))
        })
    }

    /// Records the first difference between this replica and the leader of an entry. The rest of
    /// the entry is applied nevertheless: the replica needs the complete state after the entry to
    /// compare it with those of its peers.
    fn compare(&mut self, is_equal: bool, difference: impl FnOnce() -> String) {
        if !is_equal && self.difference.is_none() && !mutant("hashes not compared") {
            self.difference = Some(difference());
        }
    }

    /// Writes the rows of an entry, and compares them with those of its leader.
    fn apply_records(&mut self, index: LogIndex, entry: &Entry<'_>) -> Result<(), StopReason> {
        let header = entry.header;
        let undecodable = |what| StopReason::CannotApply { at: index, what };
        for record in entry.records() {
            let record = record.map_err(undecodable)?;
            let private = record.private().map_err(undecodable)?;
            self.apply_record(index, header, &record, &private)?;
        }
        self.apply_entry_end(header)
    }

    /// Writes the rows after the last record, and compares them with those of the leader.
    fn apply_entry_end(&mut self, header: EntryHeader) -> Result<(), StopReason> {
        let rows_hash =
            self.finish_entry(header.time, header.retention).map_err(StopReason::Fault)?;
        self.compare(rows_hash == header.rows_hash || self.is_entry_partial, || {
            "the rows at the end of the entry differ from those of its leader".to_owned()
        });
        Ok(())
    }

    fn check_versions(&self, index: LogIndex, entry: &Entry<'_>) -> Result<(), StopReason> {
        let header = entry.header;
        self.check_format(index, entry)?;
        // A new partition begins with version 1, and activates its real version in its first record.
        let activates = |record: Record<'_>| record.kind == RecordKind::ActivateVersion;
        if header.chain_before != 0
            || !entry.records().next().is_some_and(|it| it.is_ok_and(activates))
        {
            self.check_is_supported(index, header.service_version)?;
        }
        let active = version::active(&self.state).map_err(StopReason::Fault)?;
        if header.service_version != active {
            let what = format!(
                "it was executed with version {} of apply, and version {active} is active",
                header.service_version
            );
            return Err(StopReason::CannotApply { at: index, what });
        }
        Ok(())
    }

    fn check_is_supported(&self, index: LogIndex, version: u32) -> Result<(), StopReason> {
        let supported = self.service.versions();
        if supported.contains(&version) {
            return Ok(());
        }
        let what = format!(
            "it needs version {version} of apply, and this build supports {} to {}",
            supported.start(),
            supported.end()
        );
        Err(StopReason::CannotApply { at: index, what })
    }

    fn apply_record(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), StopReason> {
        if self.skip_if_erased(record) {
            return Ok(());
        }
        let times = (header.time, header.retention);
        let mut has_session = true;
        match record.kind {
            RecordKind::Call | RecordKind::Refuse => {
                self.apply_call(index, times, record, private)?
            }
            RecordKind::Delivery => {
                let changes = RowChanges::decode(private.request)
                    .map_err(|_| cannot_apply(index, "the rows of a delivery are invalid"))?;
                changes.apply(&mut self.state).map_err(StopReason::Fault)?;
                self.apply_call(index, times, record, private)?;
            }
            RecordKind::Timer | RecordKind::Received => {
                has_session = false;
                self.apply_call(index, times, record, private)?;
            }
            RecordKind::MoveTenant => {
                has_session = false;
                let changes = RowChanges::decode(private.request)
                    .map_err(|_| cannot_apply(index, "the rows of a move are invalid"))?;
                changes.apply(&mut self.state).map_err(StopReason::Fault)?;
            }
            RecordKind::ImportRows => {
                has_session = false;
                let batch = Batch::decode(private.request)
                    .map_err(|_| cannot_apply(index, "a batch of a move is invalid"))?;
                import::apply(&mut self.state, &mut self.requests.tenants, record.tenant, &batch)
                    .map_err(StopReason::Fault)?;
                self.apply_call(index, times, record, private)?;
            }
            RecordKind::CreateTenant => {
                let name = decode_name(index, private.request)?;
                let tenant = TenantId(decode_number(index, private.response)?);
                directory::apply_tenant(&mut self.state, name, tenant)
                    .and_then(|()| bounds::note_creation(&mut self.state, tenant, private.inputs))
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::PlaceTenant => {
                let name = decode_name(index, private.request)?;
                let partition = u32::try_from(decode_number(index, private.response)?)
                    .map_err(|_| cannot_apply(index, "a partition number exceeds 32 bits"))?;
                directory::apply_placement(&mut self.state, name, partition)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::OpenSession => {
                has_session = false;
                let session = SessionId(decode_number(index, private.response)?);
                self.requests
                    .apply_session(&mut self.state, session, times.0, times.1)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::ActivateVersion => {
                has_session = false;
                let version = private.request.try_into().map(u32::from_be_bytes);
                let version =
                    version.map_err(|_| cannot_apply(index, "a version is not 4 bytes"))?;
                self.check_is_supported(index, version)?;
                added_index::activate_version(self.service.schema(), &mut self.state, version)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::FillIndex => {
                has_session = false;
                let step = FillStep::decode(private.request)
                    .map_err(|_| cannot_apply(index, "a step of an index fill is invalid"))?;
                let added = added_index::find(self.service.schema(), step).ok_or_else(|| {
                    cannot_apply(index, "it fills an index that this build lacks")
                })?;
                added.fill(&mut self.state, record.tenant, step).map_err(StopReason::Fault)?;
            }
            RecordKind::BeginTimeline => {
                has_session = false;
                let ended = EndedTimeline::decode(private.request)
                    .ok_or_else(|| cannot_apply(index, "an ended timeline is not 12 bytes"))?;
                timelines::begin(&mut self.state, ended)
                    .and_then(|()| requests::skip_sessions(&mut self.state))
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::ResetTime => {
                has_session = false;
                self.apply_time_reset(record.tenant, times).map_err(StopReason::Fault)?;
            }
            RecordKind::Fence => {
                has_session = false;
                self.may_be_fenced = true;
                timelines::fence(&mut self.state, private.request).map_err(StopReason::Fault)?;
            }
            RecordKind::ResumeOutgoing => {
                has_session = false;
                self.paused_after.take_if(|last| index > *last);
                timelines::resume(&mut self.state).map_err(StopReason::Fault)?;
            }
            RecordKind::PauseOutgoing => {
                has_session = false;
                timelines::pause(&mut self.state).map_err(StopReason::Fault)?;
            }
            RecordKind::ActivateFormat => {
                has_session = false;
                self.apply_activation(index, header, private.request)?;
            }
            RecordKind::SetApiKey => {
                has_session = false;
                let key = ApiKey::decode(private.request)
                    .map_err(|_| cannot_apply(index, "an API key is invalid"))?;
                api_keys::set(&mut self.state, &key).map_err(StopReason::Fault)?;
            }
            RecordKind::Function => {
                has_session = false;
                let command = FunctionCommand::decode(private.request)
                    .map_err(|_| cannot_apply(index, "a command for functions is invalid"))?;
                registry::apply(&mut self.state, &command, header.time)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::SetQuota => {
                has_session = false;
                let quota = Quota::decode(private.request)
                    .map_err(|_| cannot_apply(index, "a quota is invalid"))?;
                self.requests
                    .tenants
                    .set_quota(&mut self.state, record.tenant, quota)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::Removal => {
                has_session = false;
                let change = Message::decode(private.request)
                    .map_err(|_| cannot_apply(index, "the removal of a tenant is invalid"))?;
                self.apply_removal(&change, header.time).map_err(StopReason::Fault)?;
            }
            RecordKind::RemoveRows => {
                has_session = false;
                let range = Message::decode(private.request)
                    .map_err(|_| cannot_apply(index, "a range of rows is invalid"))?;
                tenant_removal::delete_range(&mut self.state, &range).map_err(StopReason::Fault)?;
            }
            RecordKind::Migrate => {
                has_session = false;
                self.apply_migration_step(index, record.tenant, private.request)?;
            }
            RecordKind::TouchSession | RecordKind::Withdraw => {}
        }
        self.count_bytes(record.tenant).map_err(StopReason::Fault)?;
        let key = self.hash_key(record.tenant).map_err(StopReason::Fault)?;
        let rows_hash = self.take_rows_hash(key.as_ref());
        self.compare(rows_hash == record.rows_hash || !self.must_match(record), || {
            format!(
                "request {} of session {} wrote other rows than at its leader",
                record.sequence, record.session
            )
        });
        if has_session {
            self.requests.retain_response(&EffectiveRequest {
                tenant: record.tenant,
                session: record.session,
                sequence: record.sequence,
                acknowledged_below: record.acknowledged_below,
                method: record.method,
                response: private.response,
            });
        }
        Ok(())
    }

    fn apply_call(
        &mut self,
        index: LogIndex,
        times: (Time, Retention),
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), StopReason> {
        reexecution::check(self, times.0, record, private).map_err(StopReason::Fault)?;
        let tenant = record.tenant;
        let events = private.events().map(|LoggedEvent { id, data, .. }| (id, data));
        execute::apply(&*self.service, events, &mut self.state, tenant, times.0)
            .map_err(|failure| stop_reason(index, failure))?;
        if let Some(key) = private.hash_key {
            self.requests.tenants.create(tenant, key);
        }
        let has_hash_key = self.hash_key(tenant).map_err(StopReason::Fault)?.is_some();
        self.compare(has_hash_key, || {
            format!("{tenant} has no hash key here, but has one at its leader")
        });
        let first_event =
            self.count_events(tenant, record.event_count).map_err(StopReason::Fault)?;
        self.compare(first_event == record.first_event, || {
            format!(
                "the next event of {tenant} has the number {first_event}, and {} at its leader",
                record.first_event
            )
        });
        if private.idempotency_key.is_empty() {
            return Ok(());
        }
        let key = (tenant, private.idempotency_key);
        let response = (private.response, record.kind == RecordKind::Refuse);
        self.requests
            .apply_key(&mut self.state, key, private.fingerprint, response, times)
            .map_err(StopReason::Fault)
    }

    /// Returns true if this command must not run, because it runs too long.
    pub(crate) fn is_slow(&self, command: &Command) -> bool {
        let Command::Call { tenant, method, body, .. } = command else { return false };
        let method = self.service.schema().info(*method).name;
        self.slow_requests.reply_to(tenant, method, body).is_some()
    }

    /// Corrupts the state, for simulations of memory errors.
    pub(crate) fn corrupt_state(&mut self) -> Result<(), Fault> {
        onebox_service::KeyspaceMut::put(&mut self.state, b"\x01 no entry wrote this", b"")
    }

    // ---- commands ----

    /// Returns the refusal if a new write request cannot be executed now.
    ///
    /// Callers first check that neither the request id nor the idempotency key is known. A request
    /// that already took effect gets its response, even after its deadline or with a full disk.
    fn check_admission(&self, attempt: &Attempt, disk_is_low: bool) -> Option<ExecutionOutcome> {
        if self.may_be_fenced {
            return Some(refuse(Code::Unavailable, timelines::FENCED));
        }
        if disk_is_low {
            let message = "the disk is nearly full: writes are refused until space is free again; \
                           reads are served";
            return Some(refuse(Code::ResourceExhausted, message));
        }
        (attempt.id.not_after < self.open.time).then(deadline_exceeded)
    }

    fn call(
        &mut self,
        attempt: &Attempt,
        (tenant_name, method, body, key, caller): Call<'_>,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        let Some(tenant) = directory::tenant(&self.state, tenant_name)? else {
            let refusal = directory::absent_tenant(&self.state, tenant_name)?;
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        };
        if let Some(redirect) = self.check_pause(tenant, tenant_name) {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(redirect)));
        }
        let method_name = self.service.schema().info(method).name;
        let logged_request = self.service.redact_request(method, body);
        let fingerprint = key.map_or(0, |_| match self.service.preparation(method) {
            Some(steps) => {
                fingerprint(caller, method_name, &steps.public_part(&*self.service, body))
            }
            None => fingerprint(caller, method_name, &logged_request),
        });
        if let Some(key) = key
            && let Some(outcome) = self.check_key((tenant, tenant_name), key, fingerprint)?
        {
            return Ok(outcome);
        }
        if let Some(reply) = self.slow_requests.reply_to(tenant_name, method_name, body) {
            return Ok(ExecutionOutcome::NoEffect(reply));
        }
        if let Some(refusal) = self.check_admission(attempt, disk_is_low) {
            return Ok(refusal);
        }
        if let Some(refusal) = self.check_rate(tenant, tenant_name)? {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        }
        let context = Context {
            tenant,
            now: self.open.time,
            seed: self.fixed_seed.unwrap_or_else(|| request_seed(self.open.seed, attempt.id)),
            budget: self.limits.budget,
            caller,
        };
        if self.comparison.selects(false) {
            self.compare_versions((tenant_name, method, body), &context)?;
        }
        let savepoint = self.state.savepoint();
        let mut recorded = std::mem::take(&mut self.open.recorded);
        self.running.begin(tenant_name, method_name, body, Some(attempt.id));
        let result = execute::execute(
            &*self.service,
            method,
            body,
            &mut self.state,
            &context,
            &mut recorded,
        );
        self.running.end();
        self.rows_used += recorded.rows_used();
        self.call_rows = recorded.row_counts();
        self.other_cost += recorded.other_cost();
        if result.is_err() || (recorded.is_empty() && key.is_none()) {
            let write = Unlogged { method, body, context: &context, result: &result };
            self.sampler.offer(&*self.service, write, &self.state, self.open.writer.len());
        }
        let outcome = match result {
            // This refusal is not sampled, because a replay has no quotas. It is not stored under
            // the idempotency key, because a retry should succeed once the tenant has room.
            Ok(_) if let Some(refusal) = self.check_growth(tenant, tenant_name, &recorded)? => {
                self.state.rollback_to(savepoint);
                ExecutionOutcome::NoEffect(Reply::Refused(refusal))
            }
            Ok(mut response) => {
                // A service copies a message only to remove its secret fields.
                let has_secrets = matches!(logged_request, Cow::Owned(_));
                let mut logged_response = self.service.redact_response(method, &response);
                let mut inputs = Vec::new();
                if !has_secrets && matches!(logged_response, Cow::Borrowed(_)) {
                    inputs = self.reexecution.inputs(tenant_name, &context, &recorded);
                    if !inputs.is_empty() {
                        self.reexecution.buggify_response(&mut response);
                    }
                    logged_response = Cow::Borrowed(&response);
                }
                let record = NewRecord {
                    tenant,
                    method: method_name,
                    request: &logged_request,
                    response: &logged_response,
                    idempotency_key: key.unwrap_or(""),
                    fingerprint,
                    caller: &caller.name,
                    roles: caller,
                    inputs: &inputs,
                    ..platform_record(RecordKind::Call, attempt)
                };
                match self.record_call(record, &recorded, savepoint)? {
                    CallRecord::Added => ExecutionOutcome::TookEffect(done(response, false)),
                    CallRecord::NoEvents => ExecutionOutcome::NoEffect(Reply::NoChange(response)),
                    CallRecord::TooLarge(message) => refuse(Code::ResourceExhausted, message),
                }
            }
            Err(failure) => {
                self.state.rollback_to(savepoint);
                match (key, failure) {
                    // After a temporary refusal, the caller tries again under the same key.
                    (Some(key), Failure::Refused(refusal))
                        if !refusal.is_temporary() && !mutant("refusal not stored") =>
                    {
                        self.refuse_key(attempt, tenant, (key, fingerprint), refusal)?
                    }
                    (_, failure) => failed_call(method_name, failure)?,
                }
            }
        };
        self.open.recorded = recorded;
        Ok(outcome)
    }

    /// Stores the refusal of a call under its idempotency key. Otherwise another attempt with the
    /// same key could succeed after its caller has received the refusal.
    fn refuse_key(
        &mut self,
        attempt: &Attempt,
        tenant: TenantId,
        (idempotency_key, fingerprint): (&str, u128),
        refusal: Refusal,
    ) -> Result<ExecutionOutcome, Fault> {
        let response = RefusalMessage::from(refusal.clone()).encode_to_vec();
        let record = NewRecord {
            tenant,
            method: REFUSED,
            response: &response,
            idempotency_key,
            fingerprint,
            ..platform_record(RecordKind::Refuse, attempt)
        };
        self.add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(Reply::Refused(refusal)))
    }

    /// Returns the reply for a refusal in the request table.
    fn stored_refusal(&self, encoded: &[u8]) -> Reply {
        let refusal = RefusalMessage::decode(encoded).unwrap_or_default();
        Reply::Refused(refusal.refusal(self.service.schema()))
    }

    /// Returns the outcome if the idempotency key decides it.
    fn check_key(
        &mut self,
        (tenant, name): (TenantId, &str),
        key: &str,
        fingerprint: u128,
    ) -> Result<Option<ExecutionOutcome>, Fault> {
        let now = self.open.time;
        let tenant = match mutant("tenants share idempotency keys") {
            true => TenantId::DEFAULT,
            false => tenant,
        };
        Ok(match self.requests.known_key(&self.state, tenant, key, fingerprint, now)? {
            KnownKey::New => None,
            KnownKey::Answered(response) => Some(ExecutionOutcome::NoEffect(done(response, true))),
            KnownKey::Refused(refusal) => {
                Some(ExecutionOutcome::NoEffect(self.stored_refusal(&refusal)))
            }
            KnownKey::DifferentRequest => Some(refuse(
                Code::Aborted,
                "this Idempotency-Key was used for a different request; use a new key for each \
                 request",
            )),
            KnownKey::TableFull(max) => {
                self.activity.count_rejection(name);
                let message = format!(
                    "tenant {name:?} has too many idempotency keys: its quota is {max}; retry \
                     when some have expired"
                );
                Some(refuse(Code::ResourceExhausted, message))
            }
        })
    }

    /// Adds a successful call to the open entry, unless it recorded no events or its response is
    /// too large to retain.
    fn record_call(
        &mut self,
        record: NewRecord<'_>,
        recorded: &RecordedEvents,
        savepoint: Savepoint,
    ) -> Result<CallRecord, Fault> {
        let (bytes, bytes_max) = (record.response.len(), self.limits.response_bytes_max);
        if bytes > bytes_max {
            self.state.rollback_to(savepoint);
            return Ok(CallRecord::TooLarge(format!(
                "the response has {bytes} bytes, and the limit is {bytes_max}; nothing was \
                 changed; request less data at once"
            )));
        }
        // With an idempotency key, the response is stored. Otherwise a later attempt could change
        // something after its caller has received this response.
        if recorded.is_empty() && record.idempotency_key.is_empty() {
            return Ok(CallRecord::NoEvents);
        }
        self.add_record(record, recorded)?;
        Ok(CallRecord::Added)
    }

    fn create_tenant(
        &mut self,
        attempt: &Attempt,
        name: &str,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        if let Some(refusal) = self.check_admission(attempt, disk_is_low) {
            return Ok(refusal);
        }
        if let Some(erased) = directory::erased_refusal(&self.state, name)? {
            return Ok(refuse(Code::FailedPrecondition, erased.message));
        }
        if directory::tenant(&self.state, name)?.is_some() {
            return Ok(refuse(Code::AlreadyExists, format!("tenant {name:?} exists already")));
        }
        if let Some(partition) = directory::placement(&self.state, name)? {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(Refusal::wrong_partition(
                name, partition,
            ))));
        }
        let Some(tenant) = self.requests.create_tenant(&mut self.state, name)? else {
            let max = self.limits.tenants_max;
            let message = format!("the partition has the maximum of {max} tenants");
            return Ok(refuse(Code::ResourceExhausted, message));
        };
        let response = tenant.0.to_be_bytes();
        let inputs = bounds::creation_inputs(self.open.format, self.state.applied().index);
        bounds::note_creation(&mut self.state, tenant, &inputs)?;
        let record = NewRecord {
            inputs: &inputs,
            method: "CreateTenant",
            request: name.as_bytes(),
            response: &response,
            ..platform_record(RecordKind::CreateTenant, attempt)
        };
        self.add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(done(response.to_vec(), false)))
    }

    /// Assigns a tenant to another partition.
    ///
    /// The partition to which a tenant's name hashes executes both `CreateTenant` and `PlaceTenant`
    /// for that name, one after the other. So the tenant cannot be created here and also be
    /// assigned to another partition.
    fn place_tenant(
        &mut self,
        attempt: &Attempt,
        name: &str,
        partition: u32,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        if let Some(refusal) = self.check_admission(attempt, disk_is_low) {
            return Ok(refusal);
        }
        if let Some(erased) = directory::erased_refusal(&self.state, name)? {
            return Ok(refuse(Code::FailedPrecondition, erased.message));
        }
        if directory::tenant(&self.state, name)?.is_some() {
            let message = format!("tenant {name:?} exists already, in its default partition");
            return Ok(refuse(Code::AlreadyExists, message));
        }
        let response = u64::from(partition).to_be_bytes();
        match directory::placement(&self.state, name)? {
            Some(current) if current == partition => {
                return Ok(ExecutionOutcome::NoEffect(done(response.to_vec(), false)));
            }
            Some(current) => {
                let message = format!(
                    "tenant {name:?} is assigned to partition {current}; create it there, \
                     or omit the partition"
                );
                return Ok(refuse(Code::FailedPrecondition, message));
            }
            None => {}
        }
        if !self.requests.place_tenant(&mut self.state, name, partition)? {
            let max = self.limits.tenants_max;
            let message = format!("the maximum of {max} tenants is assigned to other partitions");
            return Ok(refuse(Code::ResourceExhausted, message));
        }
        let record = NewRecord {
            method: "PlaceTenant",
            request: name.as_bytes(),
            response: &response,
            ..platform_record(RecordKind::PlaceTenant, attempt)
        };
        self.add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(done(response.to_vec(), false)))
    }

    fn open_session(&mut self) -> Result<ExecutionOutcome, Fault> {
        let (now, retention) = (self.open.time, self.retention());
        let Some(session) = self.requests.open_session(&mut self.state, now, retention)? else {
            let max = self.limits.sessions_max;
            let message = format!("the maximum of {max} sessions is open");
            return Ok(refuse(Code::ResourceExhausted, message));
        };
        let response = session.0.to_be_bytes();
        let record = NewRecord {
            response: &response,
            ..platform_record(RecordKind::OpenSession, &self.without_session())
        };
        self.push_record(record, None, &RecordedEvents::default());
        Ok(ExecutionOutcome::TookEffect(Reply::Opened(session)))
    }

    /// Returns the attempt of a record that belongs to no session.
    fn without_session(&self) -> Attempt {
        let id =
            RequestId { session: SessionId(0), sequence: Sequence(0), not_after: self.open.time };
        Attempt { id, acknowledged_below: id.sequence, command: Command::TouchSession }
    }

    /// Adds a record to the open entry, writes the rows of its idempotency key, and retains its
    /// response.
    pub(crate) fn add_record(
        &mut self,
        mut record: NewRecord<'_>,
        recorded: &RecordedEvents,
    ) -> Result<(), Fault> {
        let tenant = record.tenant;
        let mut key = self.hash_key(tenant)?;
        if key.is_none() && tenant != TenantId::PLATFORM {
            let new = HashKey::derive(self.open.secret, tenant);
            self.requests.tenants.create(tenant, new);
            key = Some(new);
            record.hash_key = key;
        }
        self.count_bytes(tenant)?;
        record.first_event = self.count_events(tenant, recorded.iter().len() as u32)?;
        self.keep_recent_events(&record, recorded)?;
        if !record.idempotency_key.is_empty() {
            let times = (self.open.time, self.retention());
            let key = (tenant, record.idempotency_key);
            let response = (record.response, record.kind == RecordKind::Refuse);
            let fingerprint = record.fingerprint;
            self.requests.apply_key(&mut self.state, key, fingerprint, response, times)?;
        }
        if !matches!(record.kind, RecordKind::Timer | RecordKind::Received | RecordKind::ImportRows)
        {
            self.requests.retain_response(&EffectiveRequest {
                tenant,
                session: record.session,
                sequence: record.sequence,
                acknowledged_below: record.acknowledged_below,
                method: record.method,
                response: record.response,
            });
        }
        self.push_record(record, key.as_ref(), recorded);
        Ok(())
    }

    /// Adds a record to the open entry, with the hash of all rows since the previous record.
    pub(crate) fn push_record(
        &mut self,
        mut record: NewRecord<'_>,
        key: Option<&HashKey>,
        recorded: &RecordedEvents,
    ) {
        self.assert_format_has(record.kind);
        record.rows_hash = self.take_rows_hash(key);
        self.open.writer.push(&record, recorded);
    }

    /// Returns the hash of all rows that were written since the previous record.
    fn take_rows_hash(&mut self, key: Option<&HashKey>) -> u128 {
        let hashes = self.state.write_hashes();
        let from = std::mem::replace(&mut self.open.hashed, hashes.len());
        row_hashes::rows_hash(key, &hashes[from..])
    }

    /// Returns the key of a tenant's row hashes. `None` for the platform, and for tenants without
    /// records.
    fn hash_key(&mut self, tenant: TenantId) -> Result<Option<HashKey>, Fault> {
        if tenant == TenantId::PLATFORM {
            return Ok(None);
        }
        Ok(self.requests.tenants.get(&self.state, tenant)?.map(|row| row.hash_key))
    }

    /// Assigns the next numbers to the events of a request. Returns the first, or 0 if there are no
    /// events.
    fn count_events(&mut self, tenant: TenantId, count: u32) -> Result<u64, Fault> {
        if count == 0 {
            return Ok(0);
        }
        let row = self.requests.tenants.get_mut(&self.state, tenant)?;
        let first = row.last_event + 1;
        row.last_event += u64::from(count);
        Ok(first)
    }

    fn retention(&self) -> Retention {
        Retention {
            session_idle_micros: self.limits.session_idle_max,
            idempotency_micros: self.limits.idempotency_retention,
        }
    }
}

/// Tenant name, method, encoded request, idempotency key and caller.
type Call<'a> = (&'a str, MethodId, &'a [u8], Option<&'a str>, &'a Caller);

/// A timer whose request was executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FiredTimer {
    /// The tenant of the timer.
    pub tenant: TenantId,
    /// The name of the method. Empty if this build does not have it, or if the timer was skipped.
    pub method: &'static str,
    /// The reason if the request was refused or has failed.
    pub failure: Option<Refusal>,
}

/// Whether a successful call was added to the open entry.
enum CallRecord {
    Added,
    NoEvents,
    TooLarge(String),
}

/// Returns a record of the platform's own tenant, with an empty method, request and response.
pub(crate) fn platform_record<'r>(kind: RecordKind, attempt: &Attempt) -> NewRecord<'r> {
    NewRecord {
        kind,
        tenant: TenantId::PLATFORM,
        session: attempt.id.session.0,
        sequence: attempt.id.sequence.0,
        acknowledged_below: attempt.acknowledged_below.0,
        caller: "",
        method: "",
        first_event: 0,
        rows_hash: 0,
        request: &[],
        response: &[],
        idempotency_key: "",
        fingerprint: 0,
        hash_key: None,
        inputs: &[],
        roles: &ANONYMOUS,
    }
}

fn failed_call(method: &'static str, failure: Failure) -> Result<ExecutionOutcome, Fault> {
    match failure {
        Failure::Refused(refusal) if function::is_compiling(&refusal) => {
            Ok(ExecutionOutcome::NoEffect(Reply::Retry(function::COMPILING)))
        }
        Failure::Refused(refusal) => Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal))),
        Failure::Bug(message) => {
            let reply = Reply::refused(
                Code::Internal,
                format!("the code of {method} failed; the request changed nothing: {message}"),
            );
            Ok(ExecutionOutcome::Bug { reply, method, message })
        }
        Failure::Fault(fault) => Err(fault),
    }
}

/// Derives the seed of an entry, which is in the log. It does not reveal the secret.
fn entry_seed(secret: u64) -> u64 {
    let hash = blake3::hash(&secret.to_le_bytes());
    let (first, _) = hash.as_bytes().split_first_chunk().expect("the hash has 32 bytes");
    u64::from_le_bytes(*first)
}

/// Derives the seed of a request's `random()` from its entry's seed and its id. Both are in the
/// log.
pub(crate) fn request_seed(entry_seed: u64, id: RequestId) -> u64 {
    let id = [id.session.0.to_le_bytes(), id.sequence.0.to_le_bytes()];
    xxhash_rust::xxh3::xxh3_64_with_seed(id.as_flattened(), entry_seed)
}

/// Derives the seed of a timer. A timer can fire several times in an entry, so the seed depends on
/// the offset of its record.
pub(crate) fn timer_seed(entry_seed: u64, timer: TimerId, offset: usize) -> u64 {
    let (session, sequence) = (SessionId(0), Sequence(timer.0 as u64));
    let id = RequestId { session, sequence, not_after: Time(0) };
    request_seed(entry_seed, id).wrapping_add(offset as u64)
}

/// Hashes a request and the name of its caller, to recognize a different request with the same
/// idempotency key. The response to one caller must not be repeated to another.
pub(crate) fn fingerprint(caller: &Caller, method: &str, request: &[u8]) -> u128 {
    let mut hash = xxhash_rust::xxh3::Xxh3::new();
    hash.update(&(caller.name.len() as u64).to_le_bytes());
    hash.update(caller.name.as_bytes());
    hash.update(&(method.len() as u64).to_le_bytes());
    hash.update(method.as_bytes());
    hash.update(request);
    hash.digest128()
}

fn decode_name(index: LogIndex, request: &[u8]) -> Result<&str, StopReason> {
    std::str::from_utf8(request).map_err(|_| cannot_apply(index, "a tenant's name is not UTF-8"))
}

fn decode_number(index: LogIndex, response: &[u8]) -> Result<u64, StopReason> {
    let bytes = response.try_into().map_err(|_| cannot_apply(index, "a number is not 8 bytes"))?;
    Ok(u64::from_be_bytes(bytes))
}

fn cannot_apply(index: LogIndex, what: &str) -> StopReason {
    StopReason::CannotApply { at: index, what: what.to_owned() }
}

fn stop_reason(index: LogIndex, failure: Failure) -> StopReason {
    match failure {
        Failure::Bug(message) => StopReason::CannotApply { at: index, what: message },
        Failure::Refused(refusal) => StopReason::CannotApply { at: index, what: refusal.message },
        Failure::Fault(fault) => StopReason::Fault(fault),
    }
}
