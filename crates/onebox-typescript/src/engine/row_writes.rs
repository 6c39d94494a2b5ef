//! Computes the rows that `put`, `update` and conversions write.
//!
//! Invariant: a check depends only on the event and the rows, so a replay has the same result.

use std::cell::RefCell;

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::Rows;
use onebox_service::untyped::{self, RowKeys};
use smallvec::SmallVec;

use super::host::Arguments;
use super::operation::{Entry, of_property};
use super::session::Session;
use super::values::Encoded;
use crate::message::shape::Field;
use crate::message::spans::INLINE_FIELDS;
use crate::schema::table::Table;

type Positions = SmallVec<[usize; INLINE_FIELDS]>;

/// The names of the absent fields in the messages that one `apply` or conversion has received.
///
/// An absent field has no property, so that `{ ...row, ...event }` keeps the value of the row. A
/// whole row may therefore lack these properties, and no others.
#[derive(Default)]
pub(super) struct AbsentFields(RefCell<Vec<bool>>);

impl AbsentFields {
    pub(super) fn clear(&self) {
        self.0.borrow_mut().clear();
    }

    pub(super) fn insert(&self, field: &Field) {
        let mut by_property = self.0.borrow_mut();
        if by_property.len() <= field.property {
            by_property.resize(field.property + 1, false);
        }
        by_property[field.property] = true;
    }

    fn contains(&self, field: &Field) -> bool {
        self.0.borrow().get(field.property) == Some(&true)
    }
}

impl Session {
    /// Reads a row that names each field.
    pub(super) fn whole_row<'m>(
        &'m self,
        table: &Table,
        object: &Js<'m>,
    ) -> Result<Encoded, Stopped> {
        let row = self.encode_fields(&table.layout.row, object, None)?;
        for (position, field) in table.layout.row.fields.iter().enumerate() {
            if row.span(position).is_empty() && self.omits(object, field)? {
                return self.fail(format!(
                    "the row for table {} lacks {}; name every field, or change only some with \
                     update()",
                    table.name,
                    self.name_in_script(field)
                ));
            }
        }
        Ok(row)
    }

    /// Returns the stored row with the changes of an `update`, and fills its keys. The other fields
    /// keep their bytes.
    pub(super) fn updated_row<'m>(
        &'m self,
        rows: &Rows<'_>,
        table: &Table,
        arguments: &Arguments<'m>,
        keys: &mut RowKeys,
    ) -> Result<Vec<u8>, Stopped> {
        let (shape, key_fields) = (&*table.layout.row, table.layout.keys[0].len());
        if arguments[2].items()?.len() != key_fields + 1 {
            let why = "pass each field of the key, and then an object with the changes";
            return self.refuse_update(table, why);
        }
        let object = &arguments[2].item(key_fields as u32)?;
        let mut changed = Positions::new();
        let unknown = self.find_changed(table, object, &mut changed)?;
        // Without own properties, the check of all fields names the problem.
        let only = Some(&changed[..]).filter(|it| !it.is_empty());
        let changes = self.encode_fields(shape, object, only)?;
        let (key, mut row) = (self.whole_key(arguments)?, self.spare_row.take());
        let mut patch = |old: &[&[u8]]| {
            if let Some(name) = &unknown {
                let why = format!("it has no field {name}; pass only fields of {}", shape.name);
                return self.refuse_update(table, &why);
            }
            let mut spans = SmallVec::<[&[u8]; INLINE_FIELDS]>::new();
            spans.extend_from_slice(old);
            for &position in &changed {
                let new = changes.span(position);
                self.check_change(table, object, position, [old[position], new])?;
                shape.rivals(position).filter(|_| !new.is_empty()).for_each(|at| spans[at] = &[]);
                spans[position] = new;
            }
            join(shape.wire_order.iter().map(|at| spans[*at]), &mut row);
            table.fill_keys(|position| spans[position], keys);
            Ok(())
        };
        let mut patched = None;
        untyped::with_row(rows, table.info, 0, &key, &mut |stored| {
            patched = Some(table.read(stored, &mut patch));
        });
        let why = "no row has this key; insert the row with put()";
        patched.unwrap_or_else(|| self.refuse_update(table, why))?;
        self.spare_key.set(key);
        self.spare_message.set(changes.bytes);
        Ok(row)
    }

    /// Lists the fields that an object names. Returns its first name that is no field.
    fn find_changed<'m>(
        &'m self,
        table: &Table,
        object: &Js<'m>,
        changed: &mut Positions,
    ) -> Result<Option<String>, Stopped> {
        let shape = &*table.layout.row;
        let names = || shape.fields.iter().map(|it| of_property(it.property));
        if object.find_names(names, |position| changed.push(position)) {
            return Ok(None);
        }
        changed.clear();
        let mut unknown = None;
        let hidden = self.helper(Entry::HiddenKeysOf, [object])?;
        if hidden.kind() == onebox_quickjs::Kind::Absent {
            return self
                .refuse_update(table, "pass the changes as an object, like { field: value }");
        }
        // A class may have further getters and methods.
        for (names, must_be_fields) in
            [(self.helper(Entry::KeysOf, [object])?, true), (hidden, false)]
        {
            for name in names.items()? {
                self.with_text(&name?, |name| {
                    match shape.fields.iter().position(|it| self.name_in_script(it) == name) {
                        Some(position) => changed.push(position),
                        None if must_be_fields => {
                            unknown.get_or_insert_with(|| name.to_owned());
                        }
                        None => {}
                    }
                })?;
            }
        }
        Ok(unknown)
    }

    /// `spans` has the old and the new value of the field at the position.
    fn check_change<'m>(
        &'m self,
        table: &Table,
        object: &Js<'m>,
        position: usize,
        spans: [&[u8]; 2],
    ) -> Result<(), Stopped> {
        let field = &table.layout.row.fields[position];
        let name = self.name_in_script(field);
        if spans[1].is_empty() && !field.has_presence() && !self.sets(object, field)? {
            let why = format!("{name} cannot be undefined; pass a value, or omit it");
            return self.refuse_update(table, &why);
        }
        if table.layout.keys[0].contains(&position)
            && let [old, new] = spans.map(|span| packed(field, span))
            && old != new
        {
            let why = format!("{name} is in the key; delete the row, and put a new one");
            return self.refuse_update(table, &why);
        }
        Ok(())
    }

    fn refuse_update<T>(&self, table: &Table, why: &str) -> Result<T, Stopped> {
        self.fail(format!("cannot update table {}: {why}", table.name))
    }

    fn omits<'m>(&'m self, object: &Js<'m>, field: &Field) -> Result<bool, Stopped> {
        if field.has_presence() {
            Ok(!self.absent_fields.contains(field) && !object.has(of_property(field.property))?)
        } else {
            Ok(!self.sets(object, field)?)
        }
    }

    fn name_in_script(&self, field: &Field) -> &str {
        &self.schema.shapes.properties[field.property]
    }
}

fn packed(field: &Field, span: &[u8]) -> Vec<u8> {
    let mut key = Vec::new();
    field.decode(span).unwrap_or_default().pack(&field.kind, &mut key);
    key
}

fn join<'b>(spans: impl Iterator<Item = &'b [u8]>, row: &mut Vec<u8>) {
    row.clear();
    row.reserve(512);
    spans.for_each(|span| row.extend_from_slice(span));
}
