//! Finds the rows that a request needs, for its export as a spec, and the erasures that it meets.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::{Executor, Limits};
use onebox_service::execute::RecordedEvents;
use onebox_service::keyspace::{self, EachRow};
use onebox_service::person::{self, Persons};
use onebox_service::token_map::TokenSource;
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, MethodId, PersonKeys, Service};
use onebox_store::state::State;
use prost::Message;

use super::Case;
use super::recorded::Recorded;

/// Runs a request, and returns its results with the earlier values of all rows that it has read.
pub(super) fn export(
    executor: &mut Executor,
    method: MethodId,
    recorded: &Recorded<'_>,
) -> Result<Case, Fault> {
    let (service, limits) = (&*executor.writer.service, &executor.writer.limits);
    let mut events = RecordedEvents::default();
    let (got, Trace { keys, .. }) = trace(&mut executor.writer.state, |state| {
        recorded.run(service, method, limits, state, &mut events)
    });
    let got = got?;
    let mut case = recorded.case(service, method, got, &events);
    // A timer without an interval is removed before its feature runs.
    let fired = recorded.timer.as_ref().filter(|timer| !timer.repeats());
    let fired = fired.map(|timer| Bytes::from(timer.encode_to_vec()));
    for key in keys {
        let value = executor.writer.state.get(&key)?.filter(|value| Some(value) != fired.as_ref());
        case.rows.extend(value.map(|value| (key, value)));
    }
    super::personal::open_case(service, &executor.writer.state, &mut case)?;
    Ok(case)
}

/// Returns true if a request finds a person erased only because the keyring is newer than the rows.
pub(super) fn meets_later_erasure(
    (service, limits): (&dyn Service, &Limits),
    state: &mut State,
    method: MethodId,
    recorded: &Recorded<'_>,
) -> Result<bool, Fault> {
    if state.person_keys().is_none() {
        return Ok(false);
    }
    let keys = of_request((service, limits), state, method, recorded)?.keys;
    for (tenant, id) in keys.iter().filter_map(|key| person::erased_by_key(key)) {
        if person::erased_at(state, tenant, &id)?.is_none()
            && Persons::of(state, tenant)?.is_erased(state, &id)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Runs a request again, and undoes it.
pub(super) fn of_request(
    (service, limits): (&dyn Service, &Limits),
    state: &mut State,
    method: MethodId,
    recorded: &Recorded<'_>,
) -> Result<Trace, Fault> {
    let mut events = RecordedEvents::default();
    let (got, trace) =
        trace(state, |state| recorded.run(service, method, limits, state, &mut events));
    got.map(|_| trace)
}

/// Runs some work, and undoes its writes.
pub(super) fn trace<T>(
    state: &mut State,
    work: impl FnOnce(&mut dyn KeyspaceMut) -> T,
) -> (T, Trace) {
    state.with_rollback(|state| {
        let mut traced = Traced { state, trace: RefCell::default() };
        (work(&mut traced), traced.trace.into_inner())
    })
}

/// The use that some work has made of a state.
#[derive(Default)]
pub(super) struct Trace {
    /// The keys of all reads.
    keys: BTreeSet<Vec<u8>>,
    /// The ids of the tables that it has read or written, even if they are empty.
    pub(super) tables: BTreeSet<u32>,
    /// The last value of each written key. `None` for a deletion.
    pub(super) writes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

struct Traced<'t> {
    state: &'t mut State,
    trace: RefCell<Trace>,
}

impl Traced<'_> {
    fn note_table(&self, key: &[u8]) {
        self.trace.borrow_mut().tables.extend(keyspace::split(key).map(|parts| parts.table));
    }

    fn note_read(&self, key: &[u8]) {
        self.trace.borrow_mut().keys.insert(key.to_vec());
    }

    fn note_write(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.note_table(key);
        self.trace.get_mut().writes.insert(key.to_vec(), value.map(<[u8]>::to_vec));
    }
}

impl Keyspace for Traced<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.note_table(key);
        self.note_read(key);
        self.state.get(key)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.note_table(head);
        self.state.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.note_table(from);
        self.state.scan(from, to, &mut |key, value| {
            self.note_read(key);
            each(key, value)
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.note_table(from);
        self.state.scan_backward(from, to, &mut |key, value| {
            self.note_read(key);
            each(key, value)
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.state.person_keys()
    }
}

impl KeyspaceMut for Traced<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.note_write(key, Some(value));
        self.state.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.note_write(key, None);
        self.state.delete(key)
    }
}
