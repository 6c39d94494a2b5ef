//! The rows and events of workflows: a [`Run`], and the [`Entry`] rows of its journal.
//!
//! Invariant: the journal of a run has exactly the entries `first..next`. All rows belong to the
//! run's tenant, and contain no id of the tenant, so they move with it unchanged.

use prost::{Enumeration, Message};

use crate::delivery::delivery_rows::DeliveryRow;
use crate::storage::row_numbers;
use crate::values::identifiers::PLATFORM_EVENT_ID_MIN;
use crate::{
    Apply, Caller, Cause, Event, EventId, Fault, Keyspace, KeyspaceMut, Payload, Read, Reason,
    Rows, Sealed, TenantId,
};

/// Entries in the journal of a workflow's run. Compensations may use as many again.
pub const JOURNAL_ENTRIES_MAX: u64 = 2_000;
/// Bytes in the journal of a workflow's run. Compensations may use as many again.
pub const JOURNAL_BYTES_MAX: u64 = 2 << 20;

/// The part of a journal's limits that each kind of entry may fill, in percent. A flood of signals
/// must leave room for the steps that handle them.
#[derive(Clone, Copy)]
pub(crate) enum Room {
    Signals = 25,
    Steps = 100,
    Compensations = 200,
}

/// The state of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum RunState {
    /// The function waits for a step.
    Running = 0,
    /// The function has failed or was cancelled, and a compensation waits for a step.
    Compensating = 1,
    /// The run waits for an operator. See [`Run::problem`].
    Parked = 2,
    /// The function has returned a response.
    Completed = 3,
    /// The run has ended with a refusal.
    Failed = 4,
}

/// The row of one execution of a workflow.
#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "crate::values::sealed::prost_with_payload")]
pub struct Run<P: Payload = Vec<u8>> {
    /// An id of the tenant, as from `tx.new_id()`.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The full name of the workflow's request.
    #[prost(string, tag = "2")]
    pub workflow: String,
    /// A [`RunState`].
    #[prost(enumeration = "RunState", tag = "3")]
    pub state: i32,
    /// The name of the caller that started the run.
    #[prost(string, tag = "4")]
    pub caller: String,
    /// The roles of that caller.
    #[prost(string, repeated, tag = "5")]
    pub roles: Vec<String>,
    /// True if that caller had all roles.
    #[prost(bool, tag = "6")]
    pub has_all_roles: bool,
    /// The log time of the start, in microseconds.
    #[prost(uint64, tag = "7")]
    pub started_at: u64,
    /// The number of the first entry. It grows when the run continues as a new one.
    #[prost(uint64, tag = "8")]
    pub first: u64,
    /// The number of the next entry.
    #[prost(uint64, tag = "9")]
    pub next: u64,
    /// The size of the entries.
    #[prost(uint64, tag = "10")]
    pub bytes: u64,
    /// The number of inputs to which the function has reacted.
    #[prost(uint64, tag = "11")]
    pub consumed: u64,
    /// The encoded result of a completed run.
    #[prost(bytes = "vec", tag = "12")]
    pub response: P,
    /// The full name or the code of the refusal with which the function has failed.
    #[prost(string, tag = "13")]
    pub refusal: String,
    /// The text of that refusal. Without a refusal, see [`Run::is_parked_by_erasure`].
    #[prost(string, tag = "14")]
    pub reason: String,
    /// The reason why the run is parked.
    #[prost(string, tag = "15")]
    pub problem: String,
    /// True if the run is parked because a compensation has failed.
    #[prost(bool, tag = "16")]
    pub has_failed_compensation: bool,
    /// The source of the run's random numbers.
    #[prost(fixed64, tag = "17")]
    pub seed: u64,
    /// The format in which the run began, or 0 if it has only taken steps under the rules of release
    /// 0.2.0.
    #[prost(uint32, tag = "18")]
    pub format: u32,
    /// The compensations that the function has registered.
    #[prost(uint32, tag = "19")]
    pub compensations: u32,
    /// True if the run is parked because a restore or an erasure may have swapped its steps' persons.
    #[prost(bool, tag = "20")]
    pub has_uncertain_keys: bool,
    /// The time of the restore after which an operator has accepted these keys, in microseconds.
    #[prost(uint64, tag = "21")]
    pub accepted_restore: u64,
    /// 2027 for a run in TypeScript. Only release 0.4.0 reads it, and applies older rules without it.
    #[prost(uint32, tag = "22")]
    pub edition: u32,
    /// False if an older release has shown clear personal values to the function, and not handles.
    #[prost(bool, tag = "23")]
    pub has_handles: bool,
    /// The source of the keys of its calls. A run from before format 7 derives them from `seed`.
    #[prost(message, optional, tag = "24")]
    pub cause: Option<Cause>,
    /// The cause of the request that has started the run, if it had an idempotency key.
    #[prost(message, optional, tag = "25")]
    pub keyed_request: Option<Cause>,
}

/// The kind of an entry. An *input* comes from outside, and a *step* from the function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum EntryKind {
    /// Input: `data` is the request.
    Start = 0,
    /// Input: the call or sleep `step` has ended, with `data` or `refusal`.
    Result = 1,
    /// Input: `data` is the event with the id `event`.
    Signal = 2,
    /// Input: the function is cancelled.
    Cancel = 3,
    /// Input: the failed compensation runs again.
    Retry = 4,
    /// Input: the failed compensation is given up.
    Skip = 5,
    /// Step: `data` is a request of the type `name`.
    Call = 6,
    /// Step: a sleep up to the time `until`.
    Sleep = 7,
    /// Step: the transaction `name` has returned `data` or `refusal`.
    Transaction = 8,
    /// Step: a wait for a signal with the id `event`.
    Wait = 9,
    /// Step: the run takes the new branch of the change `name`.
    Change = 10,
    /// Step: a compensation begins. `name` is its number in the order of registration.
    Compensation = 11,
    /// Neither: `data` has the new results of lookups, such as the offset of a time zone.
    Lookups = 12,
}

/// A row of a journal. [`EntryKind`] explains the fields.
#[derive(Clone, PartialEq, Message)]
#[expect(missing_docs, reason = "the meaning of a field depends on the kind")]
#[prost(prost_path = "crate::values::sealed::prost_with_payload")]
pub struct Entry<P: Payload = Vec<u8>> {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    #[prost(enumeration = "EntryKind", tag = "2")]
    pub kind: i32,
    /// The log time, in microseconds.
    #[prost(uint64, tag = "3")]
    pub time: u64,
    #[prost(string, tag = "4")]
    pub name: String,
    #[prost(bytes = "vec", tag = "5")]
    pub data: P,
    #[prost(string, tag = "6")]
    pub refusal: String,
    #[prost(string, tag = "7")]
    pub reason: String,
    #[prost(uint64, tag = "8")]
    pub step: u64,
    #[prost(uint32, tag = "9")]
    pub event: u32,
    #[prost(uint64, tag = "10")]
    pub until: u64,
    /// The tenant that receives a call, unless it has the name of the run's tenant.
    #[prost(string, tag = "11")]
    pub tenant: String,
    /// The number of inputs that the function had received before a step.
    #[prost(uint64, tag = "12")]
    pub inputs: u64,
    /// The endpoint at which a call can change something. Empty in a run from before format 7.
    #[prost(string, tag = "13")]
    pub endpoint: String,
    /// See [`HttpCall::needs_undo`](crate::outside_call::HttpCall::needs_undo).
    #[prost(bool, tag = "14")]
    pub needs_undo: bool,
}

/// A row of the index of the runs that have not ended. Its key is `(is_parked, id)`.
#[derive(Clone, PartialEq, Message)]
pub struct OpenRun {
    /// The id of the run.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// The row that finds a run by its [`Run::keyed_request`], for as long as the run exists.
#[derive(Clone, PartialEq, Message)]
pub struct RunOfKey {
    /// The id of the run.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// See [`Cause::fingerprint`].
    #[prost(fixed64, tag = "2")]
    pub fingerprint: u64,
}

impl DeliveryRow for RunOfKey {
    const INDEX: u32 = row_numbers::RUN_OF_KEY;
}

impl RunOfKey {
    /// Returns the row for the cause of a request.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn find(space: &dyn Keyspace, tenant: TenantId, of: Cause) -> Result<Option<Self>, Fault> {
        RunOfKey::get(space, tenant, &RunOfKey::key(of))
    }

    fn key(cause: Cause) -> (u64, u64) {
        ((cause.id() >> 64) as u64, cause.id() as u64)
    }
}

/// The event that stores a run, and appends to its journal.
#[derive(Clone, PartialEq, Message)]
pub struct WorkflowAdvanced {
    /// The new row.
    #[prost(message, required, tag = "1")]
    pub run: Run,
    /// The new entries.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
    /// The ids that the run has created, and that no other event contains.
    #[prost(uint64, repeated, tag = "3")]
    pub new_ids: Vec<u64>,
}

/// The event that deletes an ended run and its journal.
#[derive(Clone, PartialEq, Message)]
pub struct WorkflowExpired {
    /// The id of the run.
    #[prost(uint64, tag = "1")]
    pub run: u64,
}

impl DeliveryRow for Run<Sealed> {
    const INDEX: u32 = row_numbers::WORKFLOW_RUN;
}

impl DeliveryRow for Entry<Sealed> {
    const INDEX: u32 = row_numbers::WORKFLOW_ENTRY;
}

impl DeliveryRow for OpenRun {
    const INDEX: u32 = row_numbers::OPEN_WORKFLOW_RUN;
}

impl Run<Sealed> {
    /// Returns a run that has not ended. It has no result to open.
    #[must_use]
    pub fn unless_ended(self) -> Option<Run> {
        (!self.has_ended()).then(|| self.map(Sealed::into_stored))
    }
}

impl<P: Payload> Run<P> {
    /// Converts the field `response`.
    #[must_use]
    pub fn map<Q: Payload>(self, convert: impl FnOnce(P) -> Q) -> Run<Q> {
        Run {
            id: self.id,
            workflow: self.workflow,
            state: self.state,
            caller: self.caller,
            roles: self.roles,
            has_all_roles: self.has_all_roles,
            started_at: self.started_at,
            first: self.first,
            next: self.next,
            bytes: self.bytes,
            consumed: self.consumed,
            response: convert(self.response),
            refusal: self.refusal,
            reason: self.reason,
            problem: self.problem,
            has_failed_compensation: self.has_failed_compensation,
            seed: self.seed,
            format: self.format,
            compensations: self.compensations,
            has_uncertain_keys: self.has_uncertain_keys,
            accepted_restore: self.accepted_restore,
            edition: self.edition,
            has_handles: self.has_handles,
            cause: self.cause,
            keyed_request: self.keyed_request,
        }
    }

    /// Returns true if the run has completed or failed.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        matches!(self.state(), RunState::Completed | RunState::Failed)
    }

    /// Returns true if the run is parked only because its failure would harm other persons. A
    /// cancellation lets it fail.
    #[must_use]
    pub fn is_parked_by_erasure(&self) -> bool {
        self.refusal.is_empty() && self.reason == Reason::CallOfErasedPerson.name()
    }

    /// Reads the journal.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn journal(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Vec<Entry<Sealed>>, Fault> {
        Entry::range(space, tenant, (&(self.id, self.first), &(self.id, self.next)), usize::MAX)
    }

    pub(crate) fn starter(&self) -> Caller {
        let (name, roles) = (self.caller.clone(), self.roles.clone());
        Caller { name, roles, has_all_roles: self.has_all_roles }
    }

    pub(crate) fn exceeds(&self, room: Room) -> bool {
        self.next - self.first > JOURNAL_ENTRIES_MAX * room as u64 / 100
            || self.bytes > JOURNAL_BYTES_MAX * room as u64 / 100
    }

    fn index_key(&self) -> Option<(bool, u64)> {
        (!self.has_ended()).then_some((self.state() == RunState::Parked, self.id))
    }
}

impl Entry {
    pub(crate) fn new(kind: EntryKind, name: &str) -> Entry {
        Entry { kind: kind.into(), name: name.to_owned(), ..Entry::default() }
    }
}

impl<P: Payload> Entry<P> {
    /// Converts the field `data`.
    #[must_use]
    pub fn map<Q: Payload>(self, convert: impl FnOnce(P) -> Q) -> Entry<Q> {
        Entry {
            number: self.number,
            kind: self.kind,
            time: self.time,
            name: self.name,
            data: convert(self.data),
            refusal: self.refusal,
            reason: self.reason,
            step: self.step,
            event: self.event,
            until: self.until,
            tenant: self.tenant,
            inputs: self.inputs,
            endpoint: self.endpoint,
            needs_undo: self.needs_undo,
        }
    }

    /// Returns true for an input, and false for a step.
    #[must_use]
    pub fn is_input(&self) -> bool {
        use EntryKind as Kind;
        match self.kind() {
            Kind::Start | Kind::Result | Kind::Signal | Kind::Cancel | Kind::Retry | Kind::Skip => {
                true
            }
            Kind::Call
            | Kind::Sleep
            | Kind::Transaction
            | Kind::Wait
            | Kind::Change
            | Kind::Compensation
            | Kind::Lookups => false,
        }
    }
}

impl WorkflowAdvanced {
    pub(crate) fn of(run: Run) -> WorkflowAdvanced {
        WorkflowAdvanced { run, entries: Vec::new(), new_ids: Vec::new() }
    }

    pub(crate) fn append(&mut self, now: crate::Time, entry: Entry) {
        let entry = Entry { number: self.run.next, time: now.0, ..entry };
        self.run.next += 1;
        self.run.bytes += entry.encoded_len() as u64;
        self.entries.push(entry);
    }

    pub(crate) fn write(self, space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        let (id, run) = (self.run.id, self.run.map(Sealed::from_stored));
        let before = Run::get(space, tenant, &id)?;
        if let Some(cause) = run.keyed_request.filter(|_| before.is_none()) {
            let row = RunOfKey { id, fingerprint: cause.fingerprint };
            row.put(space, tenant, &RunOfKey::key(cause))?;
        }
        let mut dropped = before.as_ref().map_or(0..0, |it| it.first..it.next.min(run.first));
        dropped.try_for_each(|number| Entry::delete(space, tenant, &(id, number)))?;
        let (old_key, new_key) = (before.and_then(|it| it.index_key()), run.index_key());
        if old_key != new_key {
            old_key.iter().try_for_each(|key| OpenRun::delete(space, tenant, key))?;
            new_key.iter().try_for_each(|key| OpenRun { id }.put(space, tenant, key))?;
        }
        let mut entries = self.entries.into_iter().map(|it| it.map(Sealed::from_stored));
        entries.try_for_each(|it| it.put(space, tenant, &(id, it.number)))?;
        run.put(space, tenant, &id)
    }
}

impl Event for WorkflowAdvanced {
    const ID: EventId = EventId(PLATFORM_EVENT_ID_MIN + 15);
    const NAME: &'static str = "onebox.WorkflowAdvanced";
    fn new_ids(&self, each: &mut dyn FnMut(u64)) {
        self.new_ids.iter().copied().for_each(each);
    }
}

impl Apply for WorkflowAdvanced {
    fn apply(self, rows: &mut Rows<'_>) {
        let tenant = rows.tenant();
        rows.write_directly(self.entries.len() + 3, |space| self.write(space, tenant));
    }
}

impl Apply for WorkflowExpired {
    fn apply(self, rows: &mut Rows<'_>) {
        let Some(Run { id, first, next, keyed_request, .. }) = find_run(rows, self.run) else {
            return;
        };
        let tenant = rows.tenant();
        rows.write_directly((next - first + 1) as usize, |space| {
            (first..next).try_for_each(|number| Entry::delete(space, tenant, &(id, number)))?;
            if let Some(cause) = keyed_request {
                RunOfKey::delete(space, tenant, &RunOfKey::key(cause))?;
            }
            Run::delete(space, tenant, &id)
        });
    }
}

/// Reads a run within the budget of a request.
pub(crate) fn find_run(rows: &dyn Read, id: u64) -> Option<Run<Sealed>> {
    find(rows, &id)
}

/// Reads these entries of a run within the budget of a request.
pub(crate) fn find_entries(
    rows: &dyn Read,
    run: u64,
    numbers: std::ops::Range<u64>,
) -> Vec<Entry<Sealed>> {
    numbers.map(|number| find(rows, &(run, number)).expect("a journal has no gaps")).collect()
}

fn find<R: DeliveryRow>(rows: &dyn Read, key: &impl crate::Key) -> Option<R> {
    use crate::storage::keyspace::{PLATFORM_TABLE, pack_onto};
    let row = rows.get(PLATFORM_TABLE, R::INDEX, &|out| pack_onto(key, out))?;
    Some(R::decode(&row[..]).expect("the rows of workflows are valid"))
}
