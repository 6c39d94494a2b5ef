//! Finds the types of the data in a journal, and opens a run for its readers.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::storage::person::envelope::{is_envelope, open_stored};
use crate::storage::person::fields::PersonalFields;
use crate::storage::person::older::Unnamed;
use crate::storage::person::sealer::Sealer;
use crate::values::encoding::{self, Value};
use crate::workflow::journal::{Entry, EntryKind, Run};
use crate::{EventId, Fault, Keyspace, Payload, Sealed, TenantId};

/// Returns a run and its journal in clear text.
pub(crate) fn open_run(
    sealer: Option<&mut Sealer>,
    (space, tenant): (&dyn Keyspace, TenantId),
    unnamed: Unnamed,
    (run, journal): (Run<Sealed>, Vec<Entry<Sealed>>),
) -> Result<(Run, Vec<Entry>), Fault> {
    let mut run = run.map(Sealed::into_stored);
    let mut entries = Vec::from_iter(journal.into_iter().map(|it| it.map(Sealed::into_stored)));
    if let Some(sealer) = sealer {
        sealer.hide_in_run(space, (&mut run, &mut entries), unnamed)?;
    }
    for data in entries.iter_mut().map(|entry| &mut entry.data).chain([&mut run.response]) {
        *data = open_stored(space, tenant, std::mem::take(data))?;
    }
    Ok((run, entries))
}

impl Sealer {
    /// Like [`Sealer::hide_older`], for a run and its journal.
    fn hide_in_run(
        &mut self,
        space: &dyn Keyspace,
        (run, entries): (&mut Run, &mut [Entry]),
        unnamed: Unnamed,
    ) -> Result<(), Fault> {
        let name = self.fields.output_name(&run.workflow);
        run.response = self.hide_older(space, name, &run.response, unnamed)?.into_owned();
        self.hide_in_journal(space, &run.workflow, entries, unnamed)
    }

    pub(super) fn hide_in_journal(
        &mut self,
        space: &dyn Keyspace,
        workflow: &str,
        entries: &mut [Entry],
        unnamed: Unnamed,
    ) -> Result<(), Fault> {
        let names = self.fields.types_in_journal(workflow, entries);
        let mut has_erased_person = false;
        for (name, entry) in names.iter().zip(&*entries).filter(|_| unnamed == Unnamed::Hide) {
            for person in self.fields.persons(name, &entry.data) {
                has_erased_person |= self.keys(space)?.is_erased(space, &person)?;
            }
        }
        let mut has_marks = false;
        for (name, entry) in names.iter().zip(entries) {
            has_marks |= is_envelope(&entry.data);
            // The result of a transaction has no known type, and may precede the marks.
            if unnamed == Unnamed::Hide
                && !has_marks
                && name.is_empty()
                && encoding::fields(&entry.data).any(|it| matches!(it.1, Value::Delimited(_)))
                && (has_erased_person || self.may_have_erased_value(space, &entry.data)?)
            {
                entry.data.clear();
            }
            if let Cow::Owned(hidden) = self.hide_older(space, name, &entry.data, unnamed)? {
                entry.data = hidden;
            }
        }
        Ok(())
    }

    /// Returns true if a message of unknown type has a value of an erased person under any type.
    fn may_have_erased_value(&mut self, space: &dyn Keyspace, data: &[u8]) -> Result<bool, Fault> {
        let fields = self.fields;
        for name in fields.messages() {
            if let Cow::Owned(_) = self.hide_older(space, name, data, Unnamed::Show)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl PersonalFields {
    /// Returns the full name of the data of each entry, or an empty name.
    pub fn types_in_journal<P: Payload>(
        &self,
        workflow: &str,
        entries: &[Entry<P>],
    ) -> Vec<String> {
        let calls = entries.iter().filter(|it| it.kind() == EntryKind::Call);
        let calls = BTreeMap::from_iter(calls.map(|it| (it.number, &it.name[..])));
        let type_of = |entry: &Entry<P>| match calls.get(&entry.step) {
            Some(call) if entry.kind() == EntryKind::Result && entry.refusal.is_empty() => {
                self.result_name(call).to_owned()
            }
            _ if !entry.refusal.is_empty() => entry.refusal.clone(),
            Some(_) | None => self.type_of_entry(workflow, entry),
        };
        entries.iter().map(type_of).collect()
    }

    /// Returns the full name of the result of a run, or an empty name.
    pub fn type_of_result<P: Payload>(&self, run: &Run<P>) -> &str {
        self.output_name(&run.workflow)
    }

    /// Returns the full name of the data of an entry, or an empty name.
    pub(crate) fn type_of_entry<P: Payload>(&self, workflow: &str, entry: &Entry<P>) -> String {
        match entry.kind() {
            EntryKind::Start => workflow.to_owned(),
            EntryKind::Call => entry.name.clone(),
            EntryKind::Signal => self.event_name(EventId(entry.event)).unwrap_or("").to_owned(),
            _ => String::new(),
        }
    }
}
