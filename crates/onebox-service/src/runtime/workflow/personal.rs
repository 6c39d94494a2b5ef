//! Opens the personal values of a journal for a replay.
//!
//! Invariant: an erasure changes neither the steps that a run has taken nor the idempotency keys of
//! its calls, and no key confirms a guess afterwards. A key is therefore drawn without the personal
//! values. The journal keeps it, because the retry of a compensation chooses by these values.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::draws::Purpose;
use crate::author::personal::envelope::{Header, is_envelope, open_stored};
use crate::author::personal::fields::PersonalFields;
use crate::person::person_of;
use crate::platform::journal::{Entry, EntryKind};
use crate::values::failure::or_abort;
use crate::{Format, Read, Tx, format};

/// The facts about sealed calls that a replay needs.
#[derive(Default)]
pub(super) struct SealedCalls {
    fields: Option<&'static PersonalFields>,
    /// The journal lacks values.
    is_erased: bool,
    /// The headers of the calls, by the numbers of their entries.
    headers: BTreeMap<u64, Header>,
}

impl SealedCalls {
    /// Replaces the data of each entry by its clear text.
    pub(super) fn open(tx: &Tx<'_>, workflow: &str, entries: &mut [Entry]) -> SealedCalls {
        let sealed = entries.iter().filter(|it| it.kind() == EntryKind::Call);
        let headers = sealed.filter_map(|it| Some((it.number, Header::split(&it.data)?.0)));
        let mut calls = SealedCalls { headers: headers.collect(), ..SealedCalls::default() };
        tx.with_sealer(|sealer, space| {
            let missing = sealer.missing;
            for entry in entries.iter_mut() {
                entry.data = sealer.open(space, &entry.data)?.into_owned();
                let name = sealer.fields.type_of_entry(workflow, entry);
                sealer.note(&name, &entry.data);
            }
            sealer.is_journal_erased = sealer.missing > missing;
            calls.is_erased = sealer.is_journal_erased;
            calls.fields = Some(sealer.fields);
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
        let purpose = Purpose::new(&call.name, &call.data);
        let sealed = tx.with_sealer(|sealer, space| {
            if !sealer.fields.has(&call.name) || format::active(space)? < Format::V5 {
                return Ok(None);
            }
            sealer.prefer(sealer.fields.persons(&call.name, &call.data));
            let sealed = sealer.seal_work(space, &call.name, call.data.clone());
            sealer.owners.preferred.clear();
            sealed.map(Some)
        });
        let Some(sealed) = sealed.flatten() else { return draw(purpose) };
        let blank = self.blank(&call.name, &call.data);
        let (header, message) = Header::split(&sealed).unwrap_or((Header::default(), &sealed));
        let persons = hash_of_persons(&header);
        let identity =
            draw(Purpose { blank: &blank, source: &blank, persons, is_personal: true, ..purpose });
        call.data = Header { identity, ..header }.wrap(message);
        identity
    }

    pub(super) fn is_same_request(&self, stored: &Entry, step: &Entry) -> bool {
        stored.data == step.data
            || (self.is_erased
                && self.blank(&stored.name, &stored.data) == self.blank(&step.name, &step.data))
    }
}

/// Returns `None` unless a call has values, each of one person. An erasure keeps the result.
fn hash_of_persons(header: &Header) -> Option<u64> {
    let persons = header.values.iter().map(|it| person_of(&it.token).filter(|_| it.layers <= 1));
    let persons = persons.collect::<Option<BTreeSet<_>>>().filter(|it| !it.is_empty())?;
    Some(persons.iter().fold(0, |hash, person| xxh3_64_with_seed(person.as_bytes(), hash)))
}
