//! Prepares the personal values of a journal for a replay, and seals those of new steps.
//!
//! Invariant: an erasure changes neither the steps that a run has taken nor the idempotency keys of
//! its calls, and no key confirms a guess afterwards. A key is therefore drawn from the call with its
//! owner, but without its personal values. The journal keeps it, because the retry of a compensation
//! chooses by these values.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::draws::Purpose;
use super::erased_calls::doubtful_call;
use crate::person::person_of;
use crate::storage::person::envelope::{Header, is_envelope, open_stored};
use crate::storage::person::fields::PersonalFields;
use crate::storage::person::older::Unnamed;
use crate::values::failure::or_abort;
use crate::workflow::journal::{Entry, EntryKind, Run, WorkflowAdvanced};
use crate::{Read, Sealed, Tx};

/// The facts about sealed calls that a replay needs.
#[derive(Default)]
pub(super) struct SealedCalls {
    fields: Option<&'static PersonalFields>,
    /// The headers of the calls, by the numbers of their entries.
    headers: BTreeMap<u64, Header>,
    /// The entry of a call that needs an operator before the function receives its result.
    pub(super) doubtful: Option<u64>,
}

impl SealedCalls {
    /// Returns the stored entries, and then those of the event, in the form that the function sees.
    pub(super) fn open(
        tx: &Tx<'_>,
        event: &WorkflowAdvanced,
        stored: Vec<Entry<Sealed>>,
    ) -> (SealedCalls, Vec<Entry>) {
        let count = stored.len();
        let stored = stored.into_iter().map(|entry| entry.map(Sealed::into_stored));
        let mut entries = Vec::from_iter(stored.chain(event.entries.iter().cloned()));
        (SealedCalls::open_in_place(tx, &event.run, &mut entries, count), entries)
    }

    /// The entries from the position `stored` on are new, and can be clear.
    fn open_in_place(tx: &Tx<'_>, run: &Run, entries: &mut [Entry], stored: usize) -> SealedCalls {
        let sealed = entries.iter().filter(|it| it.kind() == EntryKind::Call);
        let headers = sealed.filter_map(|it| Some((it.number, Header::split(&it.data)?.0)));
        let mut calls = SealedCalls { headers: headers.collect(), ..SealedCalls::default() };
        tx.with_sealer(|sealer, space| {
            sealer.hide_in_journal(space, &run.workflow, entries, Unnamed::Show)?;
            calls.fields = Some(sealer.fields);
            if !sealer.has_accepted_doubts {
                calls.doubtful = doubtful_call(sealer, space, run, entries)?;
            }
            for (position, entry) in entries.iter_mut().enumerate() {
                let mut data = std::mem::take(&mut entry.data);
                if position >= stored {
                    let name = sealer.fields.type_of_entry(&run.workflow, entry);
                    data = sealer.seal_work(space, &name, data)?.into_stored();
                }
                entry.data = sealer.handles.hand_out(data);
            }
            Ok(())
        });
        // A build without the marks continues the runs of a newer one.
        for entry in entries.iter_mut().filter(|it| is_envelope(&it.data)) {
            entry.data = or_abort(open_stored(tx.keyspace(), tx.tenant(), entry.data.clone()));
        }
        calls
    }

    /// Returns a request without its personal values.
    fn blank<'d>(&self, name: &str, data: &'d [u8]) -> Cow<'d, [u8]> {
        self.fields.map_or(Cow::Borrowed(data), |fields| fields.blank(name, data))
    }

    /// Repeats the draw of a stored call.
    pub(super) fn draw_stored(&self, call: &Entry, draw: impl FnOnce(Purpose<'_>) -> u64) -> u64 {
        let blank = self.blank(&call.name, &call.data);
        let header = self.headers.get(&call.number);
        let (stored, persons) = (header.map(|it| it.identity), header.and_then(hash_of_persons));
        draw(Purpose { blank: &blank, persons, stored, ..Purpose::new(&call.name, &call.data) })
    }

    /// Draws the number of a new call. With personal fields, its data becomes an envelope.
    pub(super) fn draw_new(
        &self,
        tx: &Tx<'_>,
        call: &mut Entry,
        draw: impl FnOnce(Purpose<'_>) -> u64,
    ) -> u64 {
        let sealed = tx.with_sealer(|sealer, space| {
            if !sealer.fields.has(&call.name) {
                return Ok(None);
            }
            let sealed = sealer.seal_step(space, &call.name, &call.data)?;
            // A replay draws from the stored call, in which a constant has become a handle, too.
            let replayed = sealer.handles.hand_out(sealed.clone());
            Ok(Some((sealed, replayed)))
        });
        let Some((sealed, replayed)) = sealed.flatten() else {
            return draw(Purpose::new(&call.name, &call.data));
        };
        let blank = self.blank(&call.name, &call.data);
        let (header, message) = Header::split(&sealed).unwrap_or((Header::default(), &sealed));
        let identity = draw(Purpose {
            blank: &blank,
            source: &blank,
            persons: hash_of_persons(&header),
            is_personal: true,
            ..Purpose::new(&call.name, &replayed)
        });
        call.data = Header { identity, ..header }.wrap(message);
        identity
    }
}

/// Returns true if the function has repeated a stored call, apart from erased values.
pub(super) fn is_same_request(tx: &Tx<'_>, stored: &Entry, step: &Entry) -> bool {
    let is_same = tx.with_sealer(|sealer, space| {
        Ok(sealer.readable(space, &stored.name, &stored.data)?
            == sealer.readable(space, &step.name, &step.data)?)
    });
    is_same.unwrap_or(false)
}

/// Returns a request of the function with clear values, or `None` if it has no handles.
pub(super) fn open_request(tx: &Tx<'_>, name: &str, request: &[u8]) -> Option<Vec<u8>> {
    let opened = tx.with_sealer(|sealer, space| sealer.open_handles(space, name, request))?;
    match opened {
        Cow::Owned(clear) => Some(clear),
        Cow::Borrowed(_) => None,
    }
}

/// Returns the result of a transaction as its entry keeps it. `name` is the full name of its type.
pub(super) fn seal_result(tx: &Tx<'_>, name: &str, result: Vec<u8>) -> Vec<u8> {
    tx.with_sealer(|sealer, space| sealer.seal_step(space, name, &result)).unwrap_or(result)
}

/// Returns the persons of the sealed values in an entry or a call. `None` stands for an omitted value.
pub(super) fn owners_in(header: &Header) -> impl Iterator<Item = Option<String>> {
    header.values.iter().map(|value| person_of(&value.token))
}

/// Returns `None` unless a call has values, each of one person. An erasure keeps the result.
fn hash_of_persons(header: &Header) -> Option<u64> {
    let persons = owners_in(header).collect::<Option<BTreeSet<_>>>().filter(|it| !it.is_empty())?;
    Some(persons.iter().fold(0, |hash, person| xxh3_64_with_seed(person.as_bytes(), hash)))
}
