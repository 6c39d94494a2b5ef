//! A table with a field of each kind, in a keyspace and in an ordinary SQLite database.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use onebox_service::keyspace::{EachRow, key, pack_onto};
use onebox_service::migration::Origin;
use onebox_service::{
    AddedIndex, Bytes, Fault, FieldInfo, IndexInfo, Keyspace, Lifetime, Outcome, Row, TableInfo,
    TenantId, Timestamp,
};
use onebox_sql::columns::{Cell, Column, Layout, sortable, type_name};
use onebox_sql::{Direction, Engine, Event, EventBatches, Events, Query};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};
use rusqlite::types::Value as Sql;
use serde_json::{Value, json};

pub(crate) const TENANT: TenantId = TenantId(2);

macro_rules! index {
    ($name:literal, $unique:literal, $($field:literal),+) => {
        IndexInfo {
            name: $name,
            unique: $unique,
            personal: 0, list: None,
            absence: onebox_service::table::Absence::Never,
            fields: &[$(FieldInfo { name: $field }),+],
        }
    };
}

pub(crate) const THINGS: TableInfo = TableInfo {
    id: 1,
    name: "things",
    row: "test.Thing",
    key: &[FieldInfo { name: "shelf" }, FieldInfo { name: "id" }],
    indexes: &[
        index!("by_id", true, "id"),
        index!("by_name", false, "name"),
        index!("by_colour_at", false, "colour", "at"),
        index!("by_sold_code", false, "sold", "code"),
        index!("by_low", false, "low"),
    ],
    // The version of this index is not active, so it has no entries.
    added_indexes: &[AddedIndex::of::<Unwritten>(5, "by_low", 9)],
    lifetime: Lifetime::UNLIMITED,
    is_canvas: false,
};
static TABLES: [TableInfo; 3] = [
    THINGS,
    TableInfo {
        id: 2,
        name: "replaced",
        lifetime: Lifetime { replaced_in: Some(2), ..Lifetime::UNLIMITED },
        ..THINGS
    },
    TableInfo {
        id: 3,
        name: "rebuilt",
        lifetime: Lifetime { origin: Origin::Rebuilt(3), ..Lifetime::UNLIMITED },
        ..THINGS
    },
];
pub(crate) static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/queries");
    DescriptorPool::from_file_descriptor_set(protox::compile(["things.proto"], [folder]).unwrap())
        .unwrap()
});
static ENGINE: LazyLock<Engine> =
    LazyLock::new(|| Engine::new(&TABLES, POOL.encode_to_vec().leak()));

#[derive(Message)]
struct Unwritten {}

impl Row for Unwritten {
    const TABLE: u32 = 1;
    const NAME: &str = "things";
    const INDEXED: bool = true;
    fn pack_key(&self, _: &mut Vec<u8>) {}
    fn pack_indexes(&self, _: &mut dyn FnMut(u32, bool, Vec<u8>)) {}
}

pub(crate) struct Things {
    pub(crate) rows: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(crate) copy: rusqlite::Connection,
}

impl Things {
    pub(crate) fn new(rows: impl IntoIterator<Item = Value>) -> Things {
        // The engine must configure SQLite before its first use.
        LazyLock::force(&ENGINE);
        let (layout, copy) =
            (Layout::new(&POOL, &TABLES[0]), rusqlite::Connection::open_in_memory().unwrap());
        // The enum sorts by its number.
        let kind = |it: &Column| if it.name == "colour" { "INTEGER" } else { type_name(it.kind) };
        let columns = layout.columns.iter().map(|it| format!("{} {}", it.name, kind(it)));
        copy.execute_batch(&format!("create table things ({})", Vec::from_iter(columns).join(",")))
            .unwrap();
        copy.execute_batch("pragma automatic_index = off").unwrap();
        let insert =
            format!("insert into things values (?{})", ",?".repeat(layout.columns.len() - 1));
        let mut things = Things { rows: BTreeMap::new(), copy };
        for json in rows {
            let message = POOL.get_message_by_name(THINGS.row).unwrap();
            let row = DynamicMessage::deserialize(message, json).unwrap();
            let mut cells = layout.cells(&row.encode_to_vec()).unwrap();
            cells[3] = Cell::Integer(
                row.get_field_by_name("colour").unwrap().as_enum_number().unwrap().into(),
            );
            let cells = cells.into_iter().map(sql_value);
            things.copy.execute(&insert, rusqlite::params_from_iter(cells)).unwrap();
            // A scan that leaves its tenant would return a row twice.
            (TENANT.0 - 1..=TENANT.0 + 1).for_each(|tenant| things.put(TenantId(tenant), &row));
        }
        things
    }

    fn put(&mut self, tenant: TenantId, row: &DynamicMessage) {
        let primary = pack(row, THINGS.key);
        self.rows.insert([key(tenant, 1, 0, &()), primary.clone()].concat(), row.encode_to_vec());
        for (number, index) in (1..5).zip(THINGS.indexes) {
            let end = if index.unique { Vec::new() } else { primary.clone() };
            let entry = [key(tenant, 1, number, &()), pack(row, index.fields), end].concat();
            self.rows.insert(entry, primary.clone());
        }
    }

    pub(crate) fn run(&self, text: &str) -> Outcome<Value> {
        self.run_with(text, 32 << 20, &|| Ok(()))
    }

    pub(crate) fn run_with(
        &self,
        text: &str,
        memory_bytes_max: usize,
        check_interrupt: &dyn Fn() -> Outcome<()>,
    ) -> Outcome<Value> {
        let (rows, events, tenant, version, rows_max) = (self, self, TENANT, 2, usize::MAX);
        let query = Query {
            text,
            rows,
            tenant,
            version,
            events,
            rows_max,
            memory_bytes_max,
            check_interrupt,
        };
        Ok(serde_json::from_slice(&ENGINE.run(&query)?).unwrap())
    }

    /// Returns the rows of a query in the ordinary database.
    pub(crate) fn expected(&self, text: &str) -> Value {
        let text = text.replace("'RED'", "0").replace("'GREEN'", "1").replace("'BLUE'", "2");
        let mut statement = self.copy.prepare(&text).unwrap();
        let columns = 0..statement.column_count();
        let cell = |value| match value {
            Sql::Null => Value::Null,
            Sql::Integer(number) => json!(number),
            Sql::Real(number) => json!(number),
            Sql::Text(text) => json!(text),
            Sql::Blob(bytes) => {
                json!(base64::Engine::encode(&base64::prelude::BASE64_STANDARD, bytes))
            }
        };
        let rows = statement.query_map([], |row| {
            Ok(Value::from_iter(columns.clone().map(|at| cell(row.get_unwrap(at)))))
        });
        rows.unwrap().map(Result::unwrap).collect()
    }
}

fn pack(row: &DynamicMessage, fields: &[FieldInfo]) -> Vec<u8> {
    use prost_reflect::Value;
    let mut key = Vec::new();
    for field in fields {
        match &*row.get_field_by_name(field.name).unwrap() {
            Value::I32(it) | Value::EnumNumber(it) => pack_onto(it, &mut key),
            Value::U64(it) => pack_onto(it, &mut key),
            Value::Bool(it) => pack_onto(it, &mut key),
            Value::String(it) => pack_onto(it, &mut key),
            Value::Bytes(it) => pack_onto(&&it[..], &mut key),
            Value::Message(it) => pack_onto(&it.transcode_to::<Timestamp>().unwrap(), &mut key),
            other => panic!("{other:?} is in no key"),
        }
    }
    key
}

fn sql_value(cell: Cell) -> Sql {
    match cell {
        Cell::Null => Sql::Null,
        Cell::Bool(it) => it.into(),
        Cell::Integer(it) => it.into(),
        Cell::Unsigned(it) => i64::try_from(it).ok().into(),
        Cell::Real(it) => it.into(),
        Cell::Text(it) => it.into(),
        Cell::Bytes(it) => it.into(),
        Cell::Time(it) => sortable(it).into(),
        Cell::Json(it) => it.to_string().into(),
    }
}

impl Keyspace for Things {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.rows.get(key).map(|value| value[..].into()))
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let _ = self.rows.range(from.to_vec()..to.to_vec()).try_for_each(|(k, v)| each(k, v));
        Ok(())
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let _ = self.rows.range(from.to_vec()..to.to_vec()).rev().try_for_each(|(k, v)| each(k, v));
        Ok(())
    }
}

/// The system tests read events. Here they stand for a callback with a bug.
impl Events for Things {
    fn scan(&self, _: RangeInclusive<u64>, _: Direction) -> Outcome<EventBatches<'_>> {
        panic!("a bug in a callback")
    }

    fn format(&self, _: &Event) -> Option<(String, String)> {
        None
    }
}
