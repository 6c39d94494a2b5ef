//! Computes the rows that `put`, `update` and conversions write.
//!
//! Invariant: a check depends only on the event and the rows, so a replay has the same result.

use std::cell::RefCell;

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::{Rows, untyped};

use super::host::Arguments;
use super::operation::of_property;
use super::session::Session;
use crate::message::shape::{Field, Kind};
use crate::message::{Message, Value};
use crate::schema::table::Table;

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
    /// Reads a row. It may omit fields if the `version` of `apply` precedes edition 2027.
    pub(super) fn whole_row<'m>(
        &'m self,
        table: &Table,
        object: &Js<'m>,
        version: impl FnOnce() -> u32,
    ) -> Result<Message, Stopped> {
        let row = self.fields_of_row(table, object)?;
        let may_omit = match self.schema.edition_since_version {
            1 => false,
            u32::MAX => true,
            since => version() < since,
        };
        if may_omit {
            return Ok(row);
        }
        for (field, value) in table.layout.row.fields.iter().zip(&row) {
            if matches!(value, Value::Absent) && self.omits(object, field)? {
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

    /// Encodes a row that either direction of the conversion of `source` has returned.
    pub(super) fn converted_row<'m>(
        &'m self,
        source: &Table,
        table: &Table,
        object: &Js<'m>,
    ) -> Result<Vec<u8>, Stopped> {
        let version = || source.info.lifetime.replaced_in.expect("a converted table is replaced");
        Ok(table.layout.row.encode(&self.whole_row(table, object, version)?))
    }

    /// Returns the stored row with the changes of an `update`.
    pub(super) fn updated_row<'m>(
        &'m self,
        rows: &Rows<'_>,
        table: &Table,
        arguments: &Arguments<'m>,
    ) -> Result<Message, Stopped> {
        let [_, _, key, object, names, ..] = arguments;
        let shape = table.layout.row;
        let key_fields = &table.layout.keys[0];
        let fail = |why: &str| self.fail(format!("cannot update table {}: {why}", table.name));
        if key.items()?.len() != key_fields.len() {
            return fail("pass each field of the key, and then an object with the changes");
        }
        let mut changes = self.fields_of_row(table, object)?;
        let Some(stored) = untyped::get(rows, table.info, 0, &self.whole_key(arguments)?) else {
            return fail("no row has this key; insert the row with put()");
        };
        let mut row = table.decode(&stored);
        for name in names.items()? {
            let name = self.text(&name?)?;
            let Some(at) = shape.fields.iter().position(|it| self.name_in_script(it) == name)
            else {
                return fail(&format!(
                    "it has no field {name}; pass only fields of {}",
                    shape.name
                ));
            };
            let field = &shape.fields[at];
            let value = std::mem::take(&mut changes[at]);
            let is_absent = matches!(value, Value::Absent);
            if is_absent && !field.has_presence() && !self.sets(object, field)? {
                return fail(&format!("{name} cannot be undefined; pass a value, or omit it"));
            }
            if key_fields.contains(&at) && packed(field, &value) != packed(field, &row[at]) {
                return fail(&format!("{name} is in the key; delete the row, and put a new one"));
            }
            if !is_absent && let Some(rival) = shape.rival(&row, at) {
                row[rival] = Value::Absent;
            }
            row[at] = value;
        }
        Ok(row)
    }

    fn fields_of_row<'m>(&'m self, table: &Table, object: &Js<'m>) -> Result<Message, Stopped> {
        let shape = table.layout.row;
        let Value::Message(fields) = self.item(&shape.name, &Kind::Message(shape), object)? else {
            unreachable!("a row is a message")
        };
        Ok(fields)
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

fn packed(field: &Field, value: &Value) -> Vec<u8> {
    let mut key = Vec::new();
    value.pack(&field.kind, &mut key);
    key
}
