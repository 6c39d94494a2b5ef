//! Fingerprints of `apply`: for each event in the specs, a hash of the rows that it finds and a
//! hash of the rows that it leaves. If the second hash changes for the same first one, then `apply`
//! gives old events another meaning.
//!
//! Events are applied with their personal values in clear text. An erasure frees no such value, so
//! a spec that uses it again gets a second run, with sealed events.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow};

use onebox_service::dialogue::SpecStep;
use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::keyspace::{self, EachRow, PLATFORM_TABLE, tenant_of};
use onebox_service::row_numbers::WORKFLOW_RUN;
use onebox_service::spec::{Given, Then};
use onebox_service::{
    Budget, Bytes, EncodedEvent, Event, Fault, Format, Keyspace, KeyspaceMut, PersonErased,
    Service, Spec, TenantId, format, journal, person, version,
};
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use crate::{Catalogue, lock_formats, older_event, personal};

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
            let mut rows = Rows::default();
            // The hashes include rows of the platform, so a later format would change the lock.
            let oldest = if service.personal_fields().is_some() { Format::V5 } else { Format::V4 };
            let _ = format::set_active(&mut rows, oldest);
            let _ = version::set_active(&mut rows, version);
            for clear_values in [Some(BTreeMap::new()), None] {
                let mut rows = rows.clone();
                let mut kinds = service.personal_fields().into_iter().flat_map(|it| it.kinds());
                // Format 5 seals no value for another kind.
                if clear_values.is_none() && kinds.any(|kind| kind != person::FIRST_KIND) {
                    let _ = format::set_active(&mut rows, Format::V6);
                }
                let mut run = Run { service, spec: &spec, version, catalogue, rows, clear_values };
                if run.apply_all(budget, &mut fingerprints) != Err(Stop::NeedsSealing) {
                    break;
                }
            }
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
    /// Each personal value of the applied events, with its persons. `None` if events are sealed.
    clear_values: Option<BTreeMap<Vec<u8>, BTreeSet<String>>>,
}

/// The reason why a run has ended early.
#[derive(PartialEq)]
enum Stop {
    /// An event or a request has failed, or needs timers.
    Failed,
    /// The clear value of an erased person may be in the way.
    NeedsSealing,
}

impl Run<'_> {
    /// Applies the given events, then the expected ones. Stops at the first failure.
    fn apply_all(
        &mut self,
        budget: Budget,
        into: &mut BTreeMap<EventInState, Fingerprint>,
    ) -> Result<(), Stop> {
        let tenant = TenantId::DEFAULT;
        let context = Context {
            tenant,
            now: self.spec.at,
            seed: 1,
            budget,
            caller: &onebox_service::ANONYMOUS,
            trigger: onebox_service::Trigger::None,
        };
        for (position, given) in self.spec.given.iter().enumerate() {
            match given {
                // The timers that would fire here are not part of this run.
                Given::Wait(_) => return Err(Stop::Failed),
                Given::Event(event) => self.apply(event, into)?,
                Given::Request(method, request) => {
                    let caller = &self.spec.sender_at(position);
                    let (service, context) = (self.service, &Context { caller, ..context });
                    let run = |rows: &mut Rows| {
                        let events = &mut RecordedEvents::default();
                        execute::execute(service, *method, request, rows, context, events)
                            .map_err(drop)?;
                        let needed = lock_formats::needed(service, events);
                        if format::active(rows).is_ok_and(|it| it >= needed) {
                            Ok(())
                        } else {
                            Err(())
                        }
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
                    if result.is_err() {
                        self.rows = before;
                        let mut owners = self.clear_values.iter().flatten().map(|(_, it)| it);
                        let is_blocked = owners.any(|persons| self.blocks_value(persons));
                        return Err(if is_blocked { Stop::NeedsSealing } else { Stop::Failed });
                    }
                }
            }
        }
        if let Then::Returns { events, .. } = &self.spec.then {
            events.iter().try_for_each(|event| self.apply(event, into))?;
        }
        Ok(())
    }

    fn apply(
        &mut self,
        event: &EncodedEvent,
        into: &mut BTreeMap<EventInState, Fingerprint>,
    ) -> Result<(), Stop> {
        // A given result is not delivered. The first hash identifies the rows without its effect.
        if SpecStep::of(event).is_some() {
            return Ok(());
        }
        let recorded = match self.catalogue {
            Some(catalogue) => older_event::in_version(catalogue, event, self.version),
            None => Some(event.clone()),
        };
        let Some(event) = recorded else { return Ok(()) };
        let bytes = self.stored_form(&event)?;
        let mut before = self.rows.hash();
        before.update(&bytes);
        let facts = std::iter::once((event.event, &bytes[..]));
        execute::apply(self.service, facts, &mut self.rows, TenantId::DEFAULT, self.spec.at)
            .map_err(|_| Stop::Failed)?;
        let events = self.service.schema().events;
        // The events of timers belong to onebox.
        if let Some(info) = events.iter().find(|info| info.id == event.event) {
            into.entry((info.name.to_owned(), self.version, before.digest()))
                .or_insert_with(|| (self.rows.hash().digest(), self.spec.name.clone()));
        }
        Ok(())
    }

    fn stored_form<'e>(&mut self, event: &'e EncodedEvent) -> Result<Cow<'e, [u8]>, Stop> {
        let clear = Cow::Borrowed(&event.bytes[..]);
        let Some(fields) = self.service.personal_fields() else { return Ok(clear) };
        // An erasure gets the kind of its person, which a spec may omit.
        let known = self.clear_values.as_ref().filter(|_| event.event != PersonErased::ID);
        let Some(known) = known else {
            let sealed =
                personal::sealed(self.service, &self.rows, TenantId::DEFAULT, (event.event, clear));
            return sealed.map(|(_, bytes)| bytes).map_err(|_| Stop::Failed);
        };
        let mut values = Vec::new();
        fields.visit(fields.event_name(event.event).unwrap_or_default(), &clear, &mut |found| {
            values.extend(found.person.map(|person| (found.value.to_vec(), person.to_owned())));
        });
        if values.iter().filter_map(|(value, _)| known.get(value)).any(|it| self.blocks_value(it)) {
            return Err(Stop::NeedsSealing);
        }
        let known = self.clear_values.get_or_insert_default();
        for (value, person) in values {
            known.entry(value).or_default().insert(person);
        }
        Ok(clear)
    }

    /// Returns true if one of the persons is erased, and a unique index may keep its clear value.
    fn blocks_value(&self, persons: &BTreeSet<String>) -> bool {
        let is_erased = |id: &String| {
            matches!(person::erased_at(&self.rows, TenantId::DEFAULT, id), Ok(Some(_)))
        };
        let mut indexes = self.service.schema().tables.iter().flat_map(|table| table.indexes);
        persons.iter().any(is_erased) && indexes.any(|index| index.unique && index.personal != 0)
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
                for part in [&key[..], &as_in_locks(key, value)] {
                    hash.update(&(part.len() as u64).to_le_bytes());
                    hash.update(part);
                }
            }
        }
        hash
    }
}

/// Returns a row as the fingerprints in released locks cover it. There, a run has only the fields
/// that the format of its start had.
fn as_in_locks<'r>(key: &[u8], row: &'r [u8]) -> Cow<'r, [u8]> {
    let is_run = keyspace::split(key)
        .is_some_and(|key| (key.table, key.index) == (PLATFORM_TABLE, WORKFLOW_RUN));
    let Some(mut run) = is_run.then(|| <journal::Run>::decode(row).ok()).flatten() else {
        return Cow::Borrowed(row);
    };
    run.has_handles &= Format(run.format) >= Format::V6;
    if Format(run.format) == Format::V4 {
        (run.format, run.compensations) = (0, 0);
    }
    Cow::Owned(run.encode_to_vec())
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
