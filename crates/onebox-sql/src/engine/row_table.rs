//! A table of the service as a virtual table.
//!
//! Invariant: every key that a cursor reads begins with the query's tenant and the table.

use onebox_service::keyspace::{pack_head, unpack_first};
use onebox_service::migration::Origin;
use onebox_service::table::Absence;
use onebox_service::{Code, FieldInfo, Outcome, Refusal, TableInfo};
use prost_reflect::{DescriptorPool, Kind};

use super::key_range::{KeyRange, is_exact};
use super::reads::{Reads, Rejection};
use super::row_decoder::{Field, RowDecoder};
use super::scan::{Scan, unreadable};
use crate::Direction;
use crate::columns::{Layout, free_name, is_valid};
use crate::personal_parts::PersonalParts;
use crate::plan::{Index, IndexColumn, Operator, Plan};
use crate::sqlite::memory::Reservation;
use crate::table::{Cursor, Definition, Table, TypedColumn};
use crate::types::Type;
use crate::value::Value;
use crate::values::json;

/// The cost of beginning a scan. The unit is one row of a scan.
const SEEK_COST: f64 = 10.0;
/// The cost of a row that an index entry refers to.
const INDEXED_ROW_COST: f64 = 4.0;

/// The part of a table that all queries share.
pub(super) struct TableSchema {
    pub(super) info: &'static TableInfo,
    pub(super) fields: Vec<Field>,
    pub(super) definition: Definition,
    /// The declared columns of each secondary index.
    pub(super) indexes: Vec<Vec<usize>>,
}

impl TableSchema {
    pub(super) fn new(pool: &DescriptorPool, info: &'static TableInfo) -> TableSchema {
        let columns = Layout::new(pool, info).columns;
        let position = |field: &FieldInfo| {
            let position = columns.iter().position(|column| column.field.name() == field.name);
            position.expect("a key consists of fields of the row")
        };
        let positions = |fields: &[FieldInfo]| Vec::from_iter(fields.iter().map(position));
        // As in an export, no column has the name of the tenant, so no name is reserved.
        let mut taken = Vec::new();
        let typed = columns.iter().map(|it| TypedColumn {
            name: free_name(it.field.name(), it.field.number(), &mut taken),
            kind: Type::of_field(&it.field),
            personal: PersonalParts::of_field(&it.field),
        });
        let definition =
            Definition { name: info.name, columns: typed.collect(), key: positions(info.key) };
        let indexes = info.indexes.iter().map(|index| positions(index.fields)).collect();
        TableSchema {
            info,
            fields: columns.into_iter().map(Field::new).collect(),
            definition,
            indexes,
        }
    }

    /// Returns the columns in the keys of an index.
    fn columns_of(&self, index: u32) -> impl Iterator<Item = usize> {
        let key = &self.definition.key[..];
        let parts = match (index as usize).checked_sub(1) {
            None => [key, &[]],
            Some(at) if self.info.indexes[at].unique => [&self.indexes[at][..], &[]],
            Some(at) => [&self.indexes[at][..], key],
        };
        parts.into_iter().flatten().copied()
    }

    fn is_time(&self, column: usize) -> bool {
        self.fields[column].item == Type::Time
    }

    /// Fails for a table that a migration has yet to fill, or has replaced.
    fn check_version(&self, version: u32) -> Outcome<()> {
        let TableInfo { name, lifetime, .. } = self.info;
        let reason = match (lifetime.origin, lifetime.replaced_in) {
            (_, Some(end)) if version >= end => format!("is replaced in version {end}"),
            (Origin::Rebuilt(start), _) if version < start => format!("begins in version {start}"),
            _ => return Ok(()),
        };
        let message = format!(
            "table {name} {reason}, and this tenant uses version {version}; see `migrate status`"
        );
        Err(Refusal::platform(Code::FailedPrecondition, message))
    }

    /// Reads an unsigned integer of an encoded primary key, if it begins with such integers.
    fn integer_of_key(&self, mut key: &[u8], column: usize) -> Option<u64> {
        for at in &self.definition.key {
            let kind = &self.fields[*at].kind;
            matches!(kind, Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64)
                .then_some(())?;
            let number = unpack_first(&mut key)?;
            if *at == column {
                return Some(number);
            }
        }
        None
    }

    /// Requests of earlier releases could store any text in a decimal.
    #[cold]
    fn unreadable(&self, row: &[u8], column: usize) -> Refusal {
        let (Definition { name, columns, key }, mut decoder) =
            (&self.definition, RowDecoder::new(&self.fields));
        if columns[column].kind != Type::Decimal || decoder.load(row).is_none() {
            return self.corrupt();
        }
        let key = key.iter().map(|at| {
            let value = decoder.value(row, *at).and_then(|it| json::scalar(it, &columns[*at].kind));
            format!("{} = {}", columns[*at].name, value.unwrap_or_default())
        });
        let (key, column) = (Vec::from_iter(key).join(", "), &columns[column].name);
        let message = format!(
            "the row of {name} with {key} has a malformed decimal in {column}; correct that row"
        );
        Refusal::platform(Code::FailedPrecondition, message)
    }

    fn corrupt(&self) -> Refusal {
        let message =
            format!("a row of table {} is invalid or missing; use another node", self.info.name);
        Refusal::platform(Code::Internal, message)
    }
}

pub(super) struct RowTable<'t> {
    pub(super) schema: &'t TableSchema,
    pub(super) reads: &'t Reads<'t>,
}

impl RowTable<'_> {
    fn index(&self, number: u32, name: &'static str) -> Index {
        let info = number.checked_sub(1).map(|at| &self.schema.info.indexes[at as usize]);
        let has_ties = info.is_some_and(|it| it.unique && it.absence == Absence::Null);
        let columns = self.schema.columns_of(number).enumerate().map(|(position, column)| {
            // An entry ends with the key, which can repeat a field. SQLite passes a condition once.
            let is_first =
                self.schema.columns_of(number).position(|it| it == column) == Some(position);
            let (table, is_time) = (self.schema.info.id, self.schema.is_time(column));
            let is_trusted = !is_time || !self.reads.has(Rejection::TimeOrder);
            let is_exact = !is_time && !self.reads.has(Rejection::Inexact { table, column });
            let is_list = self.schema.fields[column].is_list;
            IndexColumn {
                column,
                has_equality: is_first && (is_exact || !is_list),
                is_exact,
                is_list,
                has_order: is_trusted,
                has_ties,
            }
        });
        let row_cost = if number == 0 { 1.0 } else { INDEXED_ROW_COST };
        let serves_counts =
            number != 0 && self.reads.has_count && !self.reads.has(Rejection::UsesColumn);
        Index {
            number,
            name,
            columns: columns.collect(),
            seek_cost: SEEK_COST,
            row_cost,
            serves_counts,
        }
    }
}

impl Table for RowTable<'_> {
    fn definition(&self) -> &Definition {
        &self.schema.definition
    }

    fn indexes(&self) -> Outcome<Vec<Index>> {
        self.schema.check_version(self.reads.query.version)?;
        let info = self.schema.info;
        let mut indexes = vec![self.index(0, "key")];
        // The entries of a personal field are tokens, which have neither its value nor its order.
        for (number, index) in (1..).zip(info.indexes).filter(|(_, index)| index.personal == 0) {
            if !self.reads.has(Rejection::Incomplete { table: info.id, index: number }) {
                indexes.push(self.index(number, index.name));
            }
        }
        Ok(indexes)
    }

    fn open(&self) -> Box<dyn Cursor + '_> {
        Box::new(RowCursor {
            schema: self.schema,
            reads: self.reads,
            scan: Scan::new(),
            decoder: RowDecoder::new(&self.schema.fields),
            is_loaded: false,
            index: 0,
            is_count: false,
            indexed_key: Vec::new(),
            indexed_row: Vec::new(),
            sorted_times: Vec::new(),
            memory: Reservation::default(),
        })
    }
}

struct RowCursor<'c> {
    schema: &'c TableSchema,
    reads: &'c Reads<'c>,
    scan: Scan,
    decoder: RowDecoder<'c>,
    /// The decoder has the current row. `count(*)` never needs it.
    is_loaded: bool,
    index: u32,
    is_count: bool,
    /// The key and the row that the current entry of a secondary index refers to.
    indexed_key: Vec<u8>,
    indexed_row: Vec<u8>,
    /// The columns with times whose order in the index SQLite relies on.
    sorted_times: Vec<usize>,
    memory: Reservation,
}

impl RowCursor<'_> {
    fn load(&mut self) -> Outcome<()> {
        if self.index != 0 {
            let (query, key) = (self.reads.query, &mut self.indexed_key);
            key.clear();
            pack_head(query.tenant, self.schema.info.id, 0, key);
            key.extend_from_slice(self.scan.value());
            if !query.rows.copy_value(key, &mut self.indexed_row).map_err(unreadable)? {
                return Err(self.schema.corrupt());
            }
            self.count_memory()?;
        }
        self.is_loaded = true;
        let row = if self.index == 0 { self.scan.value() } else { &self.indexed_row };
        self.decoder.load(row).ok_or_else(|| self.schema.corrupt())
    }

    fn count_memory(&mut self) -> Outcome<()> {
        let row_bytes = self.indexed_row.capacity() + self.decoder.memory_bytes();
        self.memory.resize(self.scan.memory_bytes() + row_bytes)
    }

    /// Fails if the plan would miss rows or return wrong ones. The query then gets another plan.
    fn check_plan(&self, plan: &Plan, arguments: &[Value<'_>]) -> Outcome<()> {
        let (schema, table) = (self.schema, self.schema.info.id);
        if !schema.info.added_indexes.is_empty()
            && !(self.reads.is_complete)(schema.info, plan.index)?
        {
            return self.reads.reject(Rejection::Incomplete { table, index: plan.index });
        }
        for (position, (condition, value)) in plan.conditions.iter().zip(arguments).enumerate() {
            let (column, operator) = (condition.column, condition.operator);
            let must_be_exact = position < plan.exact || operator == Operator::Contains;
            if must_be_exact && !is_exact(&schema.fields[column], *value) {
                return self.reads.reject(Rejection::Inexact { table, column });
            }
        }
        Ok(())
    }

    /// See [`Rejection::TimeOrder`].
    fn check_time_order(&mut self) -> Outcome<()> {
        self.load()?;
        let row = if self.index == 0 { self.scan.value() } else { &self.indexed_row };
        let mut times = self.sorted_times.iter().map(|column| self.decoder.time(row, *column));
        if times.all(|time| time.is_some_and(|time| time.seconds > 0 && is_valid(&time))) {
            return Ok(());
        }
        self.reads.reject(Rejection::TimeOrder)
    }
}

impl Cursor for RowCursor<'_> {
    fn start(&mut self, plan: &Plan, arguments: &[Value<'_>]) -> Outcome<()> {
        self.schema.check_version(self.reads.query.version)?;
        self.check_plan(plan, arguments)?;
        let (schema, mut head) = (self.schema, Vec::with_capacity(32));
        pack_head(self.reads.query.tenant, schema.info.id, plan.index, &mut head);
        let keys = KeyRange::of(head, &schema.fields, plan, arguments);
        self.scan.start(keys, plan.order.unwrap_or(Direction::Forward));
        self.index = plan.index;
        self.is_count = plan.is_count;
        self.sorted_times.clear();
        if plan.order.is_some() && !self.reads.has(Rejection::TimeOrder) {
            self.sorted_times
                .extend(schema.columns_of(plan.index).filter(|it| schema.is_time(*it)));
        }
        Ok(())
    }

    fn advance(&mut self) -> Outcome<bool> {
        self.is_loaded = false;
        if !self.scan.advance() {
            self.scan.read_batch(self.reads.query)?;
            self.count_memory()?;
            if !self.scan.advance() {
                return Ok(false);
            }
        }
        self.reads.rows.update(|rows| rows + 1);
        if !self.sorted_times.is_empty() {
            self.check_time_order()?;
        }
        Ok(true)
    }

    fn value(&mut self, column: usize) -> Outcome<Value<'_>> {
        if self.is_count {
            self.reads.reject(Rejection::UsesColumn)?;
        }
        if !self.is_loaded {
            // An index entry has the primary key, which a join often needs alone.
            if self.index != 0
                && let Some(number) = self.schema.integer_of_key(self.scan.value(), column)
            {
                return Ok(Value::unsigned(number.into()));
            }
            self.load()?;
        }
        let row = if self.index == 0 { self.scan.value() } else { &self.indexed_row };
        self.decoder.value(row, column).ok_or_else(|| self.schema.unreadable(row, column))
    }
}
