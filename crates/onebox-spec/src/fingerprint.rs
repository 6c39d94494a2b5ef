//! Fingerprints of `apply`: for each event in the specs, a hash of the rows that it finds and a
//! hash of the rows that it leaves. If the second hash changes for the same first one, then `apply`
//! gives old events another meaning.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use onebox_service::dialogue::SpecStep;
use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::keyspace::{EachRow, tenant_of};
use onebox_service::spec::{Given, Then};
use onebox_service::{
    Budget, Bytes, EncodedEvent, Fault, Format, Keyspace, KeyspaceMut, Service, Spec, TenantId,
    format, version,
};
use xxhash_rust::xxh3::Xxh3;

use crate::{Catalogue, older_event};

/// An event in a state: the name of the event, the version of `apply`, and a hash of the event and
/// of all rows of the tenant before it.
pub type EventInState = (String, u32, u64);

/// What an event leaves: a hash of all rows of the tenant, and the name of a spec with the event.
pub type Fingerprint = (u64, String);

/// Returns the fingerprints of all events in the specs, for each version of `apply`. Events that
/// fail to apply have none.
pub fn fingerprints(service: &dyn Service, budget: Budget) -> BTreeMap<EventInState, Fingerprint> {
    collect(service, budget, u32::MAX, None)
}

/// Like [`fingerprints`], for the versions up to `released`. Each version gets the events as it can
/// record them: without the events and the fields of later versions.
pub fn released_fingerprints(
    service: &dyn Service,
    budget: Budget,
    released: u32,
) -> BTreeMap<EventInState, Fingerprint> {
    collect(service, budget, released, Some(&Catalogue::new(service.schema())))
}

fn collect(
    service: &dyn Service,
    budget: Budget,
    version_max: u32,
    catalogue: Option<&Catalogue>,
) -> BTreeMap<EventInState, Fingerprint> {
    let mut fingerprints = BTreeMap::new();
    for spec in service.specs() {
        for version in service.versions().filter(|version| *version <= version_max) {
            let mut run = Run { service, spec: &spec, version, catalogue, rows: Rows::default() };
            // The hashes include rows of the platform, so a later format would change apply.lock.
            let oldest = if service.personal_fields().is_some() { Format::V5 } else { Format::V4 };
            let _ = format::set_active(&mut run.rows, oldest);
            let _ = version::set_active(&mut run.rows, version);
            run.apply_all(budget, &mut fingerprints);
        }
    }
    fingerprints
}

struct Run<'s> {
    service: &'s dyn Service,
    spec: &'s Spec,
    version: u32,
    /// With a catalogue, the run leaves out the events and fields of later versions.
    catalogue: Option<&'s Catalogue>,
    rows: Rows,
}

impl Run<'_> {
    /// Applies the given events, then the expected ones. Stops at the first failure.
    fn apply_all(&mut self, budget: Budget, into: &mut BTreeMap<EventInState, Fingerprint>) {
        let tenant = TenantId::DEFAULT;
        let context = Context {
            tenant,
            now: self.spec.at,
            seed: 1,
            budget,
            caller: &onebox_service::ANONYMOUS,
        };
        for (position, given) in self.spec.given.iter().enumerate() {
            let result = match given {
                // The timers that would fire here are not part of this run.
                Given::Wait(_) => return,
                Given::Event(event) => self.apply(event, into),
                Given::Request(method, request) => {
                    let caller = &self.spec.sender_at(position);
                    let (service, context) = (self.service, &Context { caller, ..context });
                    let run = |rows: &mut Rows| {
                        let events = &mut RecordedEvents::default();
                        execute::execute(service, *method, request, rows, context, events)
                            .map(drop)
                            .map_err(drop)
                    };
                    let before = self.rows.clone();
                    // The request may need a later format, for example to set a calendar timer.
                    let mut result = run(&mut self.rows);
                    for later in [Format::V5, Format::V6] {
                        if result.is_err() {
                            self.rows = before.clone();
                            let _ = format::set_active(&mut self.rows, later);
                            result = run(&mut self.rows);
                        }
                    }
                    result
                }
            };
            if result.is_err() {
                return;
            }
        }
        if let Then::Returns { events, .. } = &self.spec.then {
            let _ = events.iter().try_for_each(|event| self.apply(event, into));
        }
    }

    fn apply(
        &mut self,
        event: &EncodedEvent,
        into: &mut BTreeMap<EventInState, Fingerprint>,
    ) -> Result<(), ()> {
        // A given result is not delivered. The first hash identifies the rows without its effect.
        if SpecStep::of(event).is_some() {
            return Ok(());
        }
        let recorded = match self.catalogue {
            Some(catalogue) => older_event::in_version(catalogue, event, self.version),
            None => Some(event.clone()),
        };
        let Some(event) = recorded else { return Ok(()) };
        let mut before = self.rows.hash();
        before.update(&event.bytes);
        let facts = std::iter::once((event.event, &event.bytes[..]));
        execute::apply(self.service, facts, &mut self.rows, TenantId::DEFAULT, self.spec.at)
            .map_err(drop)?;
        let events = self.service.schema().events;
        // The events of timers belong to onebox.
        if let Some(info) = events.iter().find(|info| info.id == event.event) {
            into.entry((info.name.to_owned(), self.version, before.digest()))
                .or_insert_with(|| (self.rows.hash().digest(), self.spec.name.clone()));
        }
        Ok(())
    }
}

/// Rows in memory.
#[derive(Clone, Default)]
pub(crate) struct Rows(BTreeMap<Vec<u8>, Bytes>);

impl Rows {
    /// Hashes the rows of the tenant.
    fn hash(&self) -> Xxh3 {
        let mut hash = Xxh3::new();
        for (key, value) in &self.0 {
            if tenant_of(key) != Some(TenantId::PLATFORM) {
                for part in [&key[..], value] {
                    hash.update(&(part.len() as u64).to_le_bytes());
                    hash.update(part);
                }
            }
        }
        hash
    }
}

impl Keyspace for Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from < to {
            for (key, value) in
                self.0.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
            {
                if let ControlFlow::Break(()) = each(key, value) {
                    break;
                }
            }
        }
        Ok(())
    }
}

impl KeyspaceMut for Rows {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.0.insert(key.to_vec(), Bytes::from(value));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.0.remove(key);
        Ok(())
    }
}
