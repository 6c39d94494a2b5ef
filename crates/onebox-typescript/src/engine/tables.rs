//! The operations on tables. Their first two arguments are the table and the index.
//!
//! Invariant: a script passes only the values of fields, so it cannot name a row of another tenant.

use std::collections::BTreeMap;
use std::ops::Bound;

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::amount_keys::append_message;
use onebox_service::keyspace::Direction;
use onebox_service::table::NumberEncoding;
use onebox_service::{PageTokens, Read, Rows, untyped};

use super::host::Arguments;
use super::operation::Operation;
use super::session::Session;
use super::values::natural;
use crate::message::shape::{Encoding, Field, Integer, Kind, Label};
use crate::schema::method::Body;
use crate::schema::table::Table;

/// The scans that have begun, by table and number. The budget of a request bounds them.
#[derive(Default)]
pub(super) struct Scans {
    pub(super) open: BTreeMap<u32, BTreeMap<u64, untyped::Scan>>,
    pub(super) count: u64,
}

impl Session {
    pub(super) fn read_table<'m>(
        &'m self,
        read: &dyn Read,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let (machine, (table, index)) = (self.machine(), self.index(arguments)?);
        let row = match operation {
            Operation::Get => {
                read.note_table(table.info.id);
                let key = match arguments[2..].get(..table.layout.keys[index as usize].len()) {
                    Some(fields) => self.pack((table, index), 0, fields.iter().map(Ok))?,
                    None => self.whole_key(arguments)?,
                };
                let mut object = Ok(machine.undefined());
                untyped::with_row(read, table.info, index, &key, &mut |row| {
                    object = self.decode(&table.layout.row, row);
                });
                self.spare_key.set(key);
                return object;
            }
            Operation::Next => {
                let (number, mut scans) = (self.unsigned(&arguments[2])?, self.scans.borrow_mut());
                let Some(scan) =
                    scans.open.get_mut(&table.info.id).and_then(|it| it.get_mut(&number))
                else {
                    return self.fail(format!(
                        "table {} has changed during a scan; call toArray() before the loop",
                        table.name
                    ));
                };
                scan.next(read)
            }
            Operation::Scan => {
                let (scan, mut scans) = (self.scan(read, arguments)?, self.scans.borrow_mut());
                scans.count += 1;
                let number = scans.count;
                scans.open.entry(table.info.id).or_default().insert(number, scan);
                return Ok(self.number(number as usize));
            }
            Operation::Page => {
                let size = self.item(
                    "the size of a page",
                    &Kind::Integer(Integer { bits: 64, ..Integer::I32 }),
                    &arguments[6],
                )?;
                let page = self.scan(read, arguments)?.page(
                    read,
                    size.integer() as i64,
                    &self.text(&arguments[7])?,
                );
                let page = page.unwrap_or_else(|refusal| untyped::abort(refusal));
                let rows =
                    machine.array(page.rows.iter().map(|row| self.decode(&table.layout.row, row)));
                return machine.array([rows, machine.string(&page.next_page_token)]);
            }
            Operation::Count => return Ok(self.number(self.scan(read, arguments)?.count(read))),
            Operation::Sum => return self.sum(read, arguments),
            Operation::IsComplete => {
                return Ok(machine.boolean(untyped::is_complete(read, table.info, index)));
            }
            other => unreachable!("{other:?} reads no table"),
        };
        row.map_or(Ok(machine.undefined()), |row| self.decode(&table.layout.row, &row))
    }

    /// Takes a scan and the name of a field. A sum of 64-bit integers is a `bigint`.
    fn sum<'m>(&'m self, read: &dyn Read, arguments: &Arguments<'m>) -> Result<Js<'m>, Stopped> {
        let (table, name) = (self.index(arguments)?.0, self.text(&arguments[6])?);
        let mut fields = table.layout.row.fields.iter();
        let field = fields.find(|it| self.schema.shapes.properties[it.property] == name);
        let Some((field, encoding)) = field.and_then(|it| Some((it, number_encoding(it)?))) else {
            return self
                .fail(format!("cannot sum {name}: it is no number of table {}", table.name));
        };
        let total = self.scan(read, arguments)?.sum(read, field.number, encoding);
        match field.kind {
            Kind::Integer(Integer { bits: 64, .. }) => self.machine().bigint(total.integer),
            Kind::Integer(_) => Ok(self.machine().number(total.integer as f64)),
            _ => Ok(self.machine().number(total.real)),
        }
    }

    /// Takes a method with the option `sql`, and its request. Returns the response, or else the code
    /// and the text of a refusal.
    pub(super) fn select<'m>(
        &'m self,
        access: &dyn untyped::RequestAccess,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let (id, machine) = (self.own_method(&arguments[0])?, self.machine());
        let method = &self.schema.methods[usize::from(id.0)];
        if !matches!(method.body, Body::Sql) {
            return self.fail(format!("cannot select {}: it lacks the option sql", method.name));
        }
        match self.schema.run_sql(id, access, &self.encode(&method.request, &arguments[1])?) {
            Ok(response) => machine.array([self.decode(&method.response, &response)]),
            Err(it) => machine.array([it.code.name(), &it.message].map(|it| machine.string(it))),
        }
    }

    pub(super) fn write_table<'m>(
        &'m self,
        rows: &mut Rows<'_>,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let (table, _) = self.index(arguments)?;
        // A scan reads ahead, and would return old rows. Rust rejects such code at compile time.
        self.scans.borrow_mut().open.remove(&table.info.id);
        if operation == Operation::Delete {
            untyped::delete(rows, table, &self.whole_key(arguments)?);
            return Ok(self.machine().undefined());
        }
        let mut keys = self.spare_row_keys.take();
        if operation == Operation::Put {
            let row = self.whole_row(table, &arguments[2])?;
            table.fill_keys(|position| row.span(position), &mut keys);
            untyped::put(rows, table, &keys, &row.bytes);
            self.spare_message.set(row.bytes);
        } else {
            let row = self.updated_row(rows, table, arguments, &mut keys)?;
            untyped::put(rows, table, &keys, &row);
            self.spare_row.set(row);
        }
        self.spare_row_keys.set(keys);
        Ok(self.machine().undefined())
    }

    pub(super) fn encode_token<'m>(
        &'m self,
        [list, position, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let position: Vec<u64> =
            position.items()?.map(|it| self.unsigned(&it?)).collect::<Result<_, _>>()?;
        self.machine().string(&PageTokens::new(self.text(list)?).encode(&position))
    }

    pub(super) fn decode_token<'m>(
        &'m self,
        [list, token, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let position = PageTokens::new(self.text(list)?).decode(&self.text(token)?);
        let position = position.unwrap_or_else(|refusal| untyped::abort(refusal));
        self.machine().array(position.into_iter().map(|it| self.machine().bigint(it.into())))
    }

    /// Ends all scans, for a session that outlives their rows.
    pub(crate) fn close_scans(&self) {
        self.scans.borrow_mut().open.clear();
    }

    #[inline(always)]
    fn index<'m>(
        &'m self,
        [table, index, ..]: &Arguments<'m>,
    ) -> Result<(&'static Table, u32), Stopped> {
        Ok((&self.schema.tables[self.unsigned(table)? as usize], self.unsigned(index)? as u32))
    }

    fn scan<'m>(
        &'m self,
        read: &dyn Read,
        arguments: &Arguments<'m>,
    ) -> Result<untyped::Scan, Stopped> {
        let ((table, index), [_, _, values, range, is_reversed, after, ..]) =
            (self.index(arguments)?, arguments);
        let count = values.items()?.len();
        let is_range = range.kind() != JsKind::Absent;
        let bound = |position: u32| -> Result<_, Stopped> {
            if !is_range {
                return Ok(Bound::Unbounded);
            }
            let packed = |at| {
                self.optional(&range.item(at)?, |_, _| {
                    self.pack((table, index), count, [range.item(at)])
                })
            };
            match (packed(position)?, packed(position + 1)?) {
                (Some(_), Some(_)) => self.fail("a range has two beginnings or two ends"),
                (Some(key), None) => Ok(Bound::Included(key)),
                (None, key) => Ok(key.map_or(Bound::Unbounded, Bound::Excluded)),
            }
        };
        let direction = if is_reversed.kind() == JsKind::Boolean(true) {
            Direction::Backward
        } else {
            Direction::Forward
        };
        let prefix = self.pack((table, index), 0, values.items()?)?;
        let mut scan =
            untyped::Scan::new(read, (table, index), &prefix, &(bound(0)?, bound(2)?), direction);
        if is_range {
            scan.require_next_field(read);
        }
        if let Some(row) = self.optional(after, |_, row| self.encode(&table.layout.row, row))? {
            scan.skip_past(read, &row);
        }
        self.spare_key.set(prefix);
        Ok(scan)
    }

    pub(super) fn whole_key<'m>(&'m self, arguments: &Arguments<'m>) -> Result<Vec<u8>, Stopped> {
        let (table, index) = self.index(arguments)?;
        let count = table.layout.keys[index as usize].len() as u32;
        self.pack((table, index), 0, (0..count).map(|position| arguments[2].item(position)))
    }

    /// Encodes the values of the fields of an index, from the field at a position on.
    fn pack<'m>(
        &'m self,
        (table, index): (&Table, u32),
        first: usize,
        values: impl IntoIterator<Item = Result<impl std::borrow::Borrow<Js<'m>>, Stopped>>,
    ) -> Result<Vec<u8>, Stopped> {
        let mut key = self.spare_key.take();
        key.clear();
        key.reserve(32);
        for (position, value) in table.layout.keys[index as usize][first..].iter().zip(values) {
            let field = &table.layout.row.fields[*position];
            let value = value?;
            let value = value.borrow();
            if let (Kind::Integer(_), Some(number)) = (&field.kind, natural(value)) {
                onebox::private::pack(&number, &mut key);
            } else if index > 0 && field.has_presence() && value.kind() == JsKind::Absent {
                key.extend_from_slice(field.kind.absent_key());
            } else if let Kind::Message(shape) = &field.kind {
                let amount = self.encode_fields(shape, value, None)?.bytes;
                append_message(&shape.public_full_name, Some(&amount), &mut key);
            } else {
                self.item(&field.name, &field.kind, value)?.pack(&field.kind, &mut key);
            }
        }
        Ok(key)
    }
}

fn number_encoding(field: &Field) -> Option<NumberEncoding> {
    Some(match field.kind {
        _ if matches!(field.label, Label::List | Label::PackedList | Label::Map) => return None,
        Kind::Integer(Integer { encoding: Encoding::Zigzag, .. }) => NumberEncoding::Zigzag,
        Kind::Integer(Integer { is_signed: false, .. }) => NumberEncoding::Unsigned,
        Kind::Integer(Integer { bits: 64, .. }) => NumberEncoding::Signed64,
        Kind::Integer(_) => NumberEncoding::Signed32,
        Kind::Float => NumberEncoding::Float,
        Kind::Double => NumberEncoding::Double,
        _ => return None,
    })
}
