//! Opens the personal values of a journal for a replay.
//!
//! Invariant: an erasure changes neither the steps that a run has taken nor the idempotency keys of
//! its calls. Both are therefore determined without the personal values.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::author::personal::envelope::{self, is_envelope, open_stored};
use crate::author::personal::fields::PersonalFields;
use crate::platform::journal::{Entry, EntryKind};
use crate::values::failure::or_abort;
use crate::{Read, Tx};

/// The facts about sealed calls that a replay needs.
#[derive(Default)]
pub(super) struct SealedCalls {
    fields: Option<&'static PersonalFields>,
    /// The journal lacks values.
    is_erased: bool,
    /// The requests without their sealed values, by the numbers of their entries.
    blanks: BTreeMap<u64, Vec<u8>>,
}

impl SealedCalls {
    /// Replaces the data of each entry by its clear text.
    pub(super) fn open(tx: &Tx<'_>, workflow: &str, entries: &mut [Entry]) -> SealedCalls {
        let sealed = entries.iter().filter(|it| it.kind() == EntryKind::Call);
        let sealed = sealed.filter(|it| is_envelope(&it.data));
        let blanks = sealed.map(|it| (it.number, envelope::blank(&it.data))).collect();
        let mut calls = SealedCalls { blanks, ..SealedCalls::default() };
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
    pub(super) fn blank<'d>(&self, name: &str, data: &'d [u8]) -> Cow<'d, [u8]> {
        self.fields.map_or(Cow::Borrowed(data), |fields| fields.blank(name, data))
    }

    /// Returns the bytes from which a stored call has drawn its key, with the marks of that time.
    pub(super) fn drawn_from<'c>(&'c self, call: &'c Entry) -> &'c [u8] {
        self.blanks.get(&call.number).unwrap_or(&call.data)
    }

    pub(super) fn is_same_request(&self, stored: &Entry, step: &Entry) -> bool {
        stored.data == step.data
            || (self.is_erased
                && self.blank(&stored.name, &stored.data) == self.blank(&step.name, &step.data))
    }
}
