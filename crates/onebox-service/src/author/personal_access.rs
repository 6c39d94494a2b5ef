//! Opens the rows that features and queries read, and checks the rows that `apply` writes.
//!
//! Invariant: `apply` and migrations only copy personal values, and only into personal fields of
//! the same person. The check needs no key. The leader runs it before it logs an event, so followers skip it for the
//! serving version of `apply`.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use crate::person::{self, FIRST_KIND, MARK, is_sealed, kind_and_id, owner_of_value};
use crate::storage::keyspace;
use crate::storage::person::fields::{PersonalFields, PersonalValue};
use crate::storage::person::handles::other_owner;
use crate::storage::person::respelling::Respelling;
use crate::storage::person::sealer::{AfterErasure, Sealer};
use crate::values::failure::{or_abort, or_fail};
use crate::{EventId, Failure, Fault, Keyspace, Schema, Service, TenantId, Tx};

/// Returns the stored form of an event that a request records, unless it is the event itself.
type SealEvent = fn(&mut Tx<'_>, EventId, &[u8]) -> Option<Vec<u8>>;

/// Takes the place of the person in `Sealer::misplaced`, for the text of a field without the mark.
/// No person has this id.
const UNMARKED: &str = "";

/// The sealer of a request, which its nested transactions share.
#[derive(Clone)]
pub(crate) struct PersonalAccess {
    pub(crate) sealer: Rc<RefCell<Sealer>>,
    /// The events of the platform belong to a higher layer.
    pub(crate) seal_event: SealEvent,
    /// Skips the check of rows until the code has received a token.
    pub(crate) allows_clear_values: bool,
    /// Gives `apply` the rows in the current spelling. Only a leader has it.
    pub(crate) respelling: Option<Rc<Respelling>>,
}

/// The code that reads a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowUser {
    Query,
    Feature,
    Apply,
    /// The platform, which computes the stored index entries of the row.
    Index,
}

impl RowUser {
    pub(crate) fn has_clear_values(self) -> bool {
        matches!(self, RowUser::Query | RowUser::Feature)
    }
}

impl PersonalAccess {
    /// Guards the code of a migration. That code also meets values from before their mark, which a
    /// build without the mark has migrated unchecked.
    pub(crate) fn of_migration(
        fields: &'static PersonalFields,
        tenant: TenantId,
    ) -> PersonalAccess {
        let sealer = Rc::new(RefCell::new(Sealer::new(fields, tenant)));
        let seal_event: SealEvent = |_, _, _| None;
        PersonalAccess { sealer, seal_event, allows_clear_values: true, respelling: None }
    }

    /// Guards the conversion of a row that has the `stored` fields of another module.
    pub(crate) fn of_conversion(
        fields: &'static PersonalFields,
        tenant: TenantId,
        (stored, table, row): (Option<&PersonalFields>, u32, &[u8]),
    ) -> PersonalAccess {
        let guard = PersonalAccess::of_migration(fields, tenant);
        if let Some((stored, name)) = stored.and_then(|it| Some((it, it.row_name(table)?))) {
            accept_message(&mut guard.sealer.borrow_mut(), stored, name, row);
        }
        PersonalAccess { allows_clear_values: false, ..guard }
    }

    /// Lets the code copy the personal values of a stored message.
    pub(crate) fn accept(&self, name: &str, stored: &[u8]) {
        let sealer = &mut *self.sealer.borrow_mut();
        let fields = sealer.fields;
        accept_message(sealer, fields, name, stored);
    }

    /// Like [`PersonalAccess::accept`], for an event.
    pub(crate) fn accept_event(&self, id: EventId, event: &[u8]) {
        let fields = self.sealer.borrow().fields;
        self.accept(fields.event_name(id).unwrap_or_default(), event);
    }

    /// Returns a stored value as its user sees it.
    pub(crate) fn read<'v>(
        &self,
        user: RowUser,
        space: &dyn Keyspace,
        key: &[u8],
        value: &'v [u8],
    ) -> Cow<'v, [u8]> {
        if user == RowUser::Apply
            && let Cow::Owned(row) = self.respelled_row(space, key, value)
        {
            return Cow::Owned(self.read(RowUser::Index, space, key, &row).into_owned());
        }
        let sealer = &mut *self.sealer.borrow_mut();
        let Some(name) = row_name(sealer, key) else { return Cow::Borrowed(value) };
        if user.has_clear_values() {
            return or_abort(sealer.open_fields(space, name, value, user == RowUser::Feature));
        }
        let fields = sealer.fields;
        accept_message(sealer, fields, name, value);
        Cow::Borrowed(value)
    }

    /// Returns a stored row as the background sealing would write it.
    pub(crate) fn respelled_row<'v>(
        &self,
        space: &dyn Keyspace,
        key: &[u8],
        row: &'v [u8],
    ) -> Cow<'v, [u8]> {
        let Some(respelling) = &self.respelling else { return Cow::Borrowed(row) };
        let sealer = &mut *self.sealer.borrow_mut();
        let name = row_name(sealer, key).filter(|name| sealer.fields.has(name));
        let Some(name) = name else { return Cow::Borrowed(row) };
        let persons = or_abort(sealer.keys(space));
        or_abort(respelling.respell((persons, space), name, key, row)).message
    }

    /// Ends the request if a written row has a changed or a misplaced personal value.
    pub(crate) fn check_write(&self, key: &[u8], row: &[u8]) {
        let Some(name) = row_name(&self.sealer.borrow(), key) else { return };
        self.check_row("apply", name, row);
    }

    /// Like [`PersonalAccess::check_write`], for a row that the function `writer` has computed.
    pub(crate) fn check_row(&self, writer: &str, name: &str, row: &[u8]) {
        let sealer = self.sealer.borrow();
        if self.allows_clear_values && !sealer.copyable.iter().any(|it| is_sealed(it)) {
            return;
        }
        or_fail(sealer.fields.edit(name, row, &mut |leaf| {
            let field = &leaf.field.full_name;
            if leaf.is_personal() && !sealer.copyable.contains(leaf.value) {
                return Err(Failure::Bug(format!(
                    "{writer} has written a value into the personal field {field} that is no copy \
                     of a personal field; mark the field of the event `personal`, and compute the \
                     value in the feature"
                )));
            }
            if leaf.is_personal()
                && let Some(owner) = other_person(leaf.public())
                // The rows of an upgraded service need not name their person.
                && (leaf.person.is_some() || kind_and_id(&owner).0 != FIRST_KIND)
                && !sealer.misplaced.contains(&(leaf.person.map(str::to_owned), leaf.value.into()))
            {
                return Err(other_owner(writer, field, &owner, leaf.person));
            }
            if !leaf.is_personal() && has_token(&sealer, leaf.value) {
                return Err(Failure::Bug(format!(
                    "{writer} has copied a personal value into {field}; mark that field \
                     `(onebox.field).personal`"
                )));
            }
            Ok(crate::values::encoding::Edit::Keep)
        }));
    }

    /// Returns true if the row with this key has one of these clear values for an erased person.
    pub(crate) fn has_erased_value(
        &self,
        space: &dyn Keyspace,
        key: &[u8],
        values: &[Vec<u8>],
    ) -> Result<bool, Fault> {
        let fields = self.sealer.borrow().fields;
        let name = keyspace::split(key).and_then(|key| fields.row_name(key.table));
        let (Some(name), Some(row)) = (name, space.get(key)?) else { return Ok(false) };
        // Two persons of one row can have an equal value, and the living one keeps it.
        let mut owners = Vec::new();
        fields.visit(name, &row, &mut |it| {
            let position = values.iter().position(|value| value == it.value);
            let position = position.filter(|_| !is_sealed(it.value));
            owners.extend(position.map(|position| (position, it.person.map(str::to_owned))));
        });
        let mut is_erased = vec![None; values.len()];
        for (position, person) in owners {
            let own = self.sealer.borrow_mut().is_erased(space, person.as_deref())?;
            *is_erased[position].get_or_insert(true) &= own;
        }
        Ok(is_erased.contains(&Some(true)))
    }
}

impl PersonalFields {
    /// Returns `None` for a schema without personal fields. Unlike
    /// [`Service::personal_fields`](crate::Service::personal_fields), this takes a lock.
    pub fn of(schema: &Schema) -> Option<&'static PersonalFields> {
        type Cache = BTreeMap<(usize, usize), Option<&'static PersonalFields>>;
        static BY_DESCRIPTORS: Mutex<Cache> = Mutex::new(BTreeMap::new());
        let mut cache = BY_DESCRIPTORS.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (schema.descriptors.as_ptr().addr(), schema.descriptors.len());
        *cache.entry(key).or_insert_with(|| Some(&*Box::leak(Box::new(Self::of_schema(schema)?))))
    }

    fn of_schema(schema: &Schema) -> Option<PersonalFields> {
        let (package, _) = schema.service.rsplit_once('.').unwrap_or_default();
        let events = schema.events.iter().map(|it| (it.id.0, format!("{package}.{}", it.name)));
        let events = events.collect();
        let rows = schema.tables.iter().map(|table| (table.id, table.row)).collect();
        let mut indexes = schema.tables.iter().flat_map(|table| table.indexes);
        let has_index = indexes.any(|index| index.personal != 0);
        PersonalFields::read((schema.descriptors, schema.service), events, rows, has_index)
    }
}

/// Returns the personal fields of the version of a service that is active in a state.
///
/// # Errors
/// A row cannot be read, or the active module cannot be loaded.
#[inline]
pub fn active_fields(
    service: &dyn Service,
    space: &dyn Keyspace,
) -> Result<Option<&'static PersonalFields>, Fault> {
    let Some(pushed) = service.pushed() else { return Ok(service.personal_fields()) };
    Ok(pushed.active(space)?.personal_fields())
}

/// Lets the code copy the values of a stored message.
fn accept_message(sealer: &mut Sealer, fields: &PersonalFields, name: &str, stored: &[u8]) {
    fields.visit(name, stored, &mut |it| accept(sealer, it));
    accept_lookalikes(sealer, fields, name, stored);
}

/// Notes the unmarked texts that look like tokens. A caller has sent them, so they are no copies.
fn accept_lookalikes(sealer: &mut Sealer, fields: &PersonalFields, name: &str, message: &[u8]) {
    if !contains(message, MARK.as_bytes()) {
        return;
    }
    let Ok(_) = fields.edit::<Infallible>(name, message, &mut |leaf| {
        if !leaf.is_personal() && contains(leaf.value, MARK.as_bytes()) {
            sealer.misplaced.insert((Some(UNMARKED.to_owned()), leaf.value.to_vec()));
        }
        Ok(crate::values::encoding::Edit::Keep)
    });
}

/// Lets the code copy a stored value. A row from before the check of owners may stay as it is.
fn accept(sealer: &mut Sealer, stored: PersonalValue<'_>) {
    sealer.copyable.insert(stored.value.to_vec());
    if other_person(stored).is_some() {
        sealer.misplaced.insert((stored.person.map(str::to_owned), stored.value.to_vec()));
    }
}

/// Returns the owner of a value, unless its message names that person.
fn other_person(stored: PersonalValue<'_>) -> Option<String> {
    owner_of_value(stored.value).filter(|owner| Some(&owner[..]) != stored.person)
}

fn row_name(sealer: &Sealer, key: &[u8]) -> Option<&'static str> {
    sealer.fields.row_name(keyspace::split(key).filter(|key| key.index == 0)?.table)
}

/// Only tokens of this request count, and none that the code has also received as unmarked text.
fn has_token(sealer: &Sealer, value: &[u8]) -> bool {
    let mark = MARK.as_bytes();
    let Some(start) = value.windows(mark.len()).position(|it| it == mark) else { return false };
    let is_received = |token: &[u8]| {
        let mut texts = sealer.misplaced.iter().filter(|it| it.0.as_deref() == Some(UNMARKED));
        texts.any(|it| contains(&it.1, token))
    };
    sealer.copyable.iter().filter(|it| it.starts_with(mark)).any(|it| {
        value[start..].get(..it.len()).is_some_and(|own| own.eq_ignore_ascii_case(it))
            && !is_received(it)
    })
}

/// Ignores the case of ASCII letters. `part` begins with the mark of a token.
fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|it| it[0] == part[0] && it.eq_ignore_ascii_case(part))
}

impl Tx<'_> {
    /// Runs `work` if the schema has personal fields. A failure ends the request.
    #[inline]
    pub(crate) fn with_sealer<T>(
        &self,
        work: impl FnOnce(&mut Sealer, &dyn Keyspace) -> Result<T, Failure>,
    ) -> Option<T> {
        let personal = self.access().personal.as_ref()?;
        Some(or_fail(work(&mut personal.sealer.borrow_mut(), self.keyspace())))
    }

    /// Changes the sealer if the schema has personal fields.
    #[inline]
    pub(crate) fn configure_sealer(&self, change: impl FnOnce(&mut Sealer)) {
        if let Some(personal) = &self.access().personal {
            change(&mut personal.sealer.borrow_mut());
        }
    }

    /// Marks the request as a timer or a wake. No caller could react to its refusal.
    pub(crate) fn begin_stored_work(&self) {
        self.configure_sealer(|sealer| sealer.after_erasure = AfterErasure::Omit);
    }

    /// Returns the stored form of an event, unless it is the event itself.
    pub(crate) fn seal_event(&mut self, id: EventId, clear: &[u8]) -> Option<Vec<u8>> {
        let seal = self.access().personal.as_ref()?.seal_event;
        self.configure_sealer(|sealer| {
            let fields = sealer.fields;
            accept_lookalikes(sealer, fields, fields.event_name(id).unwrap_or_default(), clear);
        });
        seal(self, id, clear)
    }

    /// Lets `apply` copy the personal values of an event that is sealed already.
    pub(crate) fn accept_sealed_event(&self, id: EventId, event: &[u8]) {
        if let Some(personal) = &self.access().personal {
            personal.accept_event(id, event);
        }
    }

    /// Returns true if an erased person has this id. That happens to an unused id after a restore.
    #[inline]
    pub(crate) fn is_id_erased(&self, id: u64) -> bool {
        let is_erased = self.with_sealer(|sealer, space| {
            let fields = sealer.fields;
            for kind in fields.kinds() {
                if sealer.is_erased(space, Some(&person::of_kind(kind, &id.to_string())))? {
                    return Ok(true);
                }
            }
            Ok(false)
        });
        is_erased.unwrap_or(false)
    }

    /// Like [`Tx::open_handle_of_bytes`], for a text.
    #[doc(hidden)]
    pub fn open_handle(&self, handle: &str) -> Option<String> {
        let clear = self.open_handle_of_bytes(handle.as_bytes())?;
        Some(String::from_utf8_lossy(&clear).into_owned())
    }

    /// Returns the bytes behind a personal field that the body of a workflow has received, or `None`
    /// if its person is erased.
    #[doc(hidden)]
    pub fn open_handle_of_bytes(&self, handle: &[u8]) -> Option<Vec<u8>> {
        let opened =
            self.with_sealer(|sealer, space| Ok(or_abort(sealer.open_handle(space, handle))));
        opened.unwrap_or_else(|| Some(handle.to_vec()))
    }
}
