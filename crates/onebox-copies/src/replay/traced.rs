//! Finds the rows that a request needs, for its export as a spec, and the erasures that it meets.

use std::cell::RefCell;
use std::collections::BTreeSet;

use onebox_replica::{Executor, Limits};
use onebox_service::execute::RecordedEvents;
use onebox_service::keyspace::EachRow;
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
    let (keys, mut events) = (RefCell::default(), RecordedEvents::default());
    let got = executor.writer.state.with_rollback(|state| {
        recorded.run(service, method, limits, &mut Traced { state, keys: &keys }, &mut events)
    })?;
    let mut case = recorded.case(service, method, got, &events);
    // A timer without an interval is removed before its feature runs.
    let fired = recorded.timer.as_ref().filter(|timer| !timer.repeats());
    let fired = fired.map(|timer| Bytes::from(timer.encode_to_vec()));
    for key in keys.into_inner() {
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
    let (keys, mut events) = (RefCell::default(), RecordedEvents::default());
    state.with_rollback(|state| {
        let mut traced = Traced { state, keys: &keys };
        recorded.run(service, method, limits, &mut traced, &mut events).map(drop)
    })?;
    for (tenant, id) in keys.into_inner().iter().filter_map(|key| person::erased_by_key(key)) {
        if person::erased_at(state, tenant, &id)?.is_none()
            && Persons::of(state, tenant)?.is_erased(state, &id)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A state that notes the keys of all reads.
struct Traced<'t> {
    state: &'t mut State,
    keys: &'t RefCell<BTreeSet<Vec<u8>>>,
}

impl Keyspace for Traced<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.keys.borrow_mut().insert(key.to_vec());
        self.state.get(key)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.state.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.state.scan(from, to, &mut |key, value| {
            self.keys.borrow_mut().insert(key.to_vec());
            each(key, value)
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.state.scan_backward(from, to, &mut |key, value| {
            self.keys.borrow_mut().insert(key.to_vec());
            each(key, value)
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.state.person_keys()
    }
}

impl KeyspaceMut for Traced<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.state.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.state.delete(key)
    }
}
