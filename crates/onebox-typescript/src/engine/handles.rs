//! Selects the code that sees handles in place of personal values, and opens them for transactions.
//!
//! Invariant: no code that runs again later can read a stored token, except a version of `apply`
//! from before an upgrade.

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::{PersonErased, Tx};

use super::host::Arguments;
use super::operation::{Entry, Operation};
use super::session::Session;
use crate::schema::LoadedSchema;

impl LoadedSchema {
    pub(crate) fn has_handles(&self) -> bool {
        self.personal.is_some()
    }
}

impl Session {
    /// Runs `work`, in which each converted message has handles or not.
    pub(super) fn with_handles<T>(&self, has_handles: bool, work: impl FnOnce() -> T) -> T {
        /// A refusal can unwind to a caller that continues.
        struct Restore<'s>(&'s Session, bool);
        impl Drop for Restore<'_> {
            fn drop(&mut self) {
                self.0.shows_handles.set(self.1);
            }
        }
        let is_shown = has_handles && self.schema.has_handles();
        let _restore = Restore(self, self.shows_handles.replace(is_shown));
        work()
    }

    /// Returns true if a version of `apply` sees handles. An older one has received tokens as strings,
    /// and a handle could change its rows without an error.
    pub(super) fn applies_with_handles(&self, version: impl FnOnce() -> u32) -> bool {
        self.schema.has_handles() && !self.schema.ancestry.precedes_upgrade(version)
    }

    /// Returns the stored value in a handle, or `None` for any other value.
    pub(super) fn content_of_handle<'m>(
        &'m self,
        value: &Js<'m>,
    ) -> Result<Option<Js<'m>>, Stopped> {
        if value.kind() != JsKind::Object || !self.schema.has_handles() {
            return Ok(None);
        }
        Ok(Some(self.helper(Entry::FromHandle, [value])?).filter(|it| it.kind() != JsKind::Absent))
    }

    /// Returns true if code with handles selects rows by a personal field, and so would miss them.
    /// The types cannot forbid this in a helper that takes `Tables`.
    pub(super) fn is_personal_lookup<'m>(
        &'m self,
        operation: Operation,
        [table, index, values, ..]: &Arguments<'m>,
    ) -> Result<bool, Stopped> {
        if !self.shows_handles.get() {
            return Ok(false);
        }
        let layout = &self.schema.tables[self.unsigned(table)? as usize].layout;
        let key = &layout.keys[self.unsigned(index)? as usize];
        let given = if operation == Operation::Get { key.len() } else { values.items()?.len() };
        Ok(key.iter().take(given).any(|position| layout.row.fields[*position].is_personal))
    }

    pub(super) fn open_personal<'m>(
        &'m self,
        tx: &Tx<'_>,
        stored: &Js<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let machine = self.machine();
        let clear = match stored.kind() {
            JsKind::Uint8Array => {
                tx.open_handle_of_bytes(&stored.to_bytes()?).map(|it| machine.bytes(&it))
            }
            _ => tx.open_handle(&self.text(stored)?).map(|it| machine.string(&it)),
        };
        clear.unwrap_or_else(|| Ok(machine.undefined()))
    }

    /// Takes an id and a kind. A spec states no kind while the schema has only one.
    pub(super) fn erasure_of_spec<'m>(
        &'m self,
        arguments: &[Js<'m>],
    ) -> Result<PersonErased, Stopped> {
        let (id, kind) = (self.text(&arguments[0])?, self.optional(&arguments[1], Self::text)?);
        let Some(fields) = self.schema.personal else { return Ok(PersonErased::new(id)) };
        let person = fields.person(kind.as_deref(), &id).or_else(|it| self.fail(it.message))?;
        Ok(PersonErased::new(if fields.kinds().len() == 1 { id } else { person }))
    }
}
