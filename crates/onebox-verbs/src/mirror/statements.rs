//! The statements of a mirror. PostgreSQL and SQLite share them.
//!
//! Invariant: a copy never replaces a live table, because views, grants and indexes belong to the
//! table. The swap moves the differing rows instead. The mirror changes only its own tables.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use onebox_service::{Schema, TenantId, Time};
use onebox_spec::Catalogue;
use onebox_sql::columns::ColumnType::{Int32, Int64, Json, Text};
use onebox_sql::columns::{Cell, ColumnType, TENANT, free_name, quoted};
use onebox_tools::mirror::{
    Commit, Database, Header, LogIndex, Owner, Position, Row, Target, Tenants, TimelineId,
};
use prost_reflect::Kind;
use prost_reflect::prost_types::Timestamp;

use crate::exports::columns::ExportedType::{self, Basic};
use crate::exports::columns::{ExportedColumn, ExportedTable, FieldPart};

/// A connection to a database, and its dialect. After an error, the next `begin` connects again.
pub(crate) trait Connection: Send {
    /// Fails if no retry could connect. A mirror checks this once, at its start.
    fn check(&mut self) -> Result<(), String> {
        Ok(())
    }
    /// Abandons an open transaction, and begins one that excludes all other mirrors.
    fn begin(&mut self) -> Result<(), String>;
    fn commit(&mut self) -> Result<(), String>;
    /// Executes a statement. Returns its rows as text, with NULL as an empty string.
    fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>, String>;
    /// Executes a statement that contains [`Connection::parameters`], for some rows.
    fn execute(&mut self, sql: &str, rows: Vec<Vec<Cell>>) -> Result<(), String>;
    /// Returns the names and types of a table's columns; none if the table does not exist.
    fn columns(&mut self, table: &str) -> Result<Vec<Vec<String>>, String>;
    /// Returns the quoted schema of the live or the shadow tables.
    fn schema(&self, target: Target) -> String;
    /// Returns the name of a type as [`Connection::columns`] reports it.
    fn type_name(&self, kind: ExportedType) -> &'static str;
    /// Returns a `SELECT` that yields the rows of [`Connection::execute`].
    fn parameters(&self, types: &[ExportedType]) -> String;
    /// Returns the end of a condition that compares a row value with these rows.
    fn is_parameter(&self, types: &[ExportedType]) -> String;
}

/// The database of a mirror.
pub(crate) struct SqlDatabase {
    service: &'static str,
    connection: Box<dyn Connection>,
    /// By the id of the table.
    tables: BTreeMap<u32, Mirrored>,
    own: OwnTables,
    has_schema: bool,
    /// The last transaction has committed, so the own tables exist.
    has_committed: bool,
    /// The open transaction has created the shadow tables.
    has_shadows: bool,
}

/// A table of the schema.
struct Mirrored {
    exported: ExportedTable,
    live: Table,
    shadow: Table,
}

/// The tables in which a mirror records its state. FORMAT.md of `onebox-replica` describes them.
struct OwnTables {
    mirror: Table,
    positions: Table,
    tenants: Table,
    tables: Table,
    /// The tenants of a swap.
    swapped: Table,
}

#[derive(Clone)]
struct Table {
    target: Target,
    name: String,
    columns: Vec<(String, ExportedType)>,
    key: Vec<(String, ExportedType)>,
}

/// The description of each column that a mirror has last used, by name.
type Descriptions = BTreeMap<String, String>;

impl SqlDatabase {
    pub(crate) fn new(service: &'static str, connection: Box<dyn Connection>) -> SqlDatabase {
        let (tables, own) = (BTreeMap::new(), OwnTables::new());
        SqlDatabase {
            service,
            connection,
            tables,
            own,
            has_schema: false,
            has_committed: false,
            has_shadows: false,
        }
    }

    pub(crate) fn set_tables(&mut self, catalogue: &Catalogue) {
        let mut taken: Vec<String> = self.own.live().map(|table| table.name.clone()).into();
        let tables = catalogue.schema.tables.iter().map(|info| {
            let exported = ExportedTable::new(catalogue.pool(), info);
            let tenant = || std::iter::once((TENANT.to_owned(), Basic(Text)));
            // SQLite rejects names with this prefix.
            let prefix = if info.name.starts_with("sqlite_") { "_" } else { "" };
            let live = Table {
                target: Target::Live,
                name: free_name(&format!("{prefix}{}", info.name), info.id, &mut taken),
                columns: tenant()
                    .chain(exported.columns.iter().map(|it| (it.name.clone(), it.kind)))
                    .collect(),
                key: tenant().chain(exported.key().map(|it| (it.name.clone(), it.kind))).collect(),
            };
            let name = format!("onebox_shadow_{}", info.id);
            let shadow = Table { target: Target::Shadow, name, ..live.clone() };
            (info.id, Mirrored { exported, live, shadow })
        });
        (self.tables, self.has_schema) = (tables.collect(), true);
    }

    fn create_shadows(&mut self) -> Result<(), String> {
        if !std::mem::replace(&mut self.has_shadows, true) {
            let shadows = self.tables.values().map(|table| &table.shadow);
            shadows
                .chain([&self.own.swapped])
                .try_for_each(|it| it.create(&mut *self.connection))?;
        }
        Ok(())
    }

    /// Adapts the tables to the schema. Returns true if any existing rows need a copy.
    fn adapt_tables(&mut self) -> Result<bool, String> {
        let (sql, mut has_changed) = (&mut *self.connection, false);
        let mut known = BTreeMap::new();
        for [name, key, columns] in self.own.tables.select(sql)? {
            let columns: Descriptions = serde_json::from_str(&columns).unwrap_or_default();
            known.insert(name, (key, columns));
        }
        let row = |name: &str, key: String, columns: &Descriptions| {
            let columns = serde_json::to_string(columns).expect("strings can be encoded");
            vec![vec![Cell::Text(name.to_owned()), Cell::Text(key), Cell::Text(columns)]]
        };
        for Mirrored { exported, live, .. } in self.tables.values() {
            let (own, last) =
                ((names(&live.key), descriptions(exported, sql)), known.remove(&live.name));
            if live.adapt(sql, last.as_ref())? || last.as_ref() != Some(&own) {
                self.own.tables.upsert(sql, row(&live.name, own.0, &own.1))?;
                has_changed = true;
            }
        }
        // The rows of a former table would otherwise outlast the erasure of their tenant.
        for (name, (key, _)) in known.into_iter().filter(|(_, (_, columns))| !columns.is_empty()) {
            if !sql.columns(&name)?.is_empty() {
                tracing::info!(table = name, "emptying a table that the schema no longer has");
                sql.query(&format!("DELETE FROM {}.{}", sql.schema(Target::Live), quoted(&name)))?;
            }
            self.own.tables.upsert(sql, row(&name, key, &Descriptions::new()))?;
        }
        Ok(has_changed)
    }

    fn finish(&mut self) -> Result<(), String> {
        self.connection.commit().map(|()| self.has_committed = true)
    }
}

impl Database for SqlDatabase {
    fn begin(&mut self) -> Result<Header, String> {
        let (sql, mut header) = (&mut *self.connection, Header::default());
        let has_tables = std::mem::take(&mut self.has_committed);
        self.has_shadows = false;
        sql.begin()?;
        if !has_tables {
            self.own.live().into_iter().try_for_each(|table| table.create(sql))?;
        }
        for [service, writer] in self.own.mirror.select(sql)? {
            if service != self.service {
                return Err(format!("it mirrors {service}; choose another --to or --schema"));
            }
            header.writer = parsed(&writer)?;
        }
        for [partition, timeline, entry, chain, _] in self.own.positions.select(sql)? {
            let invalid = |_| "onebox_positions has an invalid row; delete it".to_owned();
            let timeline = TimelineId(u32::from_str_radix(&timeline, 16).map_err(invalid)?);
            let chain = u128::from_str_radix(&chain, 16).map_err(invalid)?;
            let position = Position { timeline, entry: LogIndex(parsed(&entry)?), chain };
            header.positions.insert(parsed(&partition)?, position);
        }
        Ok(header)
    }

    fn set_schema(&mut self, schema: &'static Schema) {
        self.set_tables(&Catalogue::new(schema));
    }

    fn claim(&mut self, writer: u64) -> Result<Tenants, String> {
        let has_changed = self.has_schema && self.adapt_tables()?;
        let (sql, mut tenants) = (&mut *self.connection, Tenants::new());
        let row = vec![Cell::Text(self.service.to_owned()), Cell::Unsigned(writer)];
        self.own.mirror.upsert(sql, vec![row])?;
        if has_changed {
            let table = self.own.tenants.path(sql);
            sql.query(&format!("UPDATE {table} SET \"partition\" = NULL, id = NULL"))?;
            // New tables and columns are empty until the copy commits. `min` would skip a NULL.
            let table = self.own.positions.path(sql);
            sql.query(&format!("UPDATE {table} SET complete_until = '1970-01-01T00:00:00Z'"))?;
        }
        for [name, partition, id] in self.own.tenants.select(sql)? {
            let owner = partition.parse().ok().zip(id.parse().ok().map(TenantId));
            tenants.insert(name, owner.map(|(partition, tenant)| Owner { partition, tenant }));
        }
        self.finish().map(|()| tenants)
    }

    fn write(&mut self, target: Target, table: u32, rows: &[Row]) -> Result<(), String> {
        if target == Target::Shadow {
            self.create_shadows()?;
        }
        let Mirrored { exported, live, shadow } = &self.tables[&table];
        let (mut written, mut deleted) = (Vec::new(), Vec::new());
        for Row { tenant, key, value } in rows {
            let (list, cells) = match value {
                Some(value) => (&mut written, exported.convert(exported.layout.cells(value)?)),
                None => (&mut deleted, exported.layout.key_cells(key)?),
            };
            list.push(std::iter::once(Cell::Text(tenant.to_string())).chain(cells).collect());
        }
        let (sql, table) =
            (&mut *self.connection, if target == Target::Live { live } else { shadow });
        let result = table.delete(sql, deleted).and_then(|()| table.upsert(sql, written));
        result.map_err(|error| format!("cannot write to the table {}: {error}", live.name))
    }

    fn swap(&mut self, tenants: &[String]) -> Result<(), String> {
        self.create_shadows()?;
        let sql = &mut *self.connection;
        self.own.swapped.upsert(sql, text_rows(tenants))?;
        let swapped = self.own.swapped.path(sql);
        sql.query(&format!("ANALYZE {swapped}"))?;
        for Mirrored { live, shadow, .. } in self.tables.values() {
            let (table, shadow) = (live.path(sql), shadow.path(sql));
            let same_key = joined(&live.key, " AND ", |it| format!("shadow.{it} = live.{it}"));
            let statements = [
                format!("ANALYZE {shadow}"),
                format!(
                    "DELETE FROM {table} AS live WHERE {TENANT} IN (SELECT name FROM {swapped}) \
                     AND NOT EXISTS (SELECT 1 FROM {shadow} AS shadow WHERE {same_key})"
                ),
                live.upsert_from(sql, &format!("SELECT {} FROM {shadow}", names(&live.columns))),
                format!("DROP TABLE {shadow}"),
            ];
            statements.iter().try_for_each(|statement| sql.query(statement).map(drop))?;
        }
        self.has_shadows = false;
        sql.query(&format!("DROP TABLE {swapped}")).map(drop)
    }

    fn commit(&mut self, Commit { positions, changed, removed }: &Commit) -> Result<(), String> {
        let sql = &mut *self.connection;
        let tenants = changed.iter().map(|(name, owner)| {
            let partition = owner.map_or(Cell::Null, |it| Cell::Integer(it.partition.into()));
            let id = owner.map_or(Cell::Null, |it| Cell::Unsigned(it.tenant.0));
            vec![Cell::Text(name.clone()), partition, id]
        });
        self.own.tenants.upsert(sql, tenants.collect())?;
        self.own.tenants.delete(sql, text_rows(removed))?;
        let (table, count) = (self.own.positions.path(sql), positions.len());
        sql.query(&format!("DELETE FROM {table} WHERE \"partition\" >= {count}"))?;
        let rows = (0..).zip(positions).map(|(partition, (position, Time(micros)))| {
            let (seconds, nanos) =
                ((micros / 1_000_000) as i64, (micros % 1_000_000) as i32 * 1_000);
            vec![
                Cell::Integer(partition),
                Cell::Text(position.timeline.to_string()),
                Cell::Unsigned(position.entry.0),
                Cell::Text(format!("{:032x}", position.chain)),
                Cell::Time(Timestamp { seconds, nanos }),
            ]
        });
        self.own.positions.upsert(sql, rows.collect())?;
        self.finish()
    }
}

impl OwnTables {
    fn new() -> OwnTables {
        let table = |target, name: &str, columns: &[(&str, ColumnType)]| {
            let columns = columns.iter().map(|(it, kind)| (it.to_string(), Basic(*kind)));
            let columns = Vec::from_iter(columns);
            Table { target, name: format!("onebox_{name}"), key: columns[..1].to_vec(), columns }
        };
        let (name, partition) = (("name", Text), ("partition", Int32));
        let time = ("complete_until", ColumnType::Time);
        let positions = [partition, ("timeline", Text), ("entry", Int64), ("chain", Text), time];
        OwnTables {
            mirror: table(Target::Live, "mirror", &[("service", Text), ("writer", Int64)]),
            positions: table(Target::Live, "positions", &positions),
            tenants: table(Target::Live, "tenants", &[name, partition, ("id", Int64)]),
            tables: table(Target::Live, "tables", &[name, ("key", Text), ("columns", Text)]),
            swapped: table(Target::Shadow, "swapped", &[name]),
        }
    }

    fn live(&self) -> [&Table; 4] {
        [&self.mirror, &self.positions, &self.tenants, &self.tables]
    }
}

impl Table {
    fn path(&self, sql: &dyn Connection) -> String {
        format!("{}.{}", sql.schema(self.target), quoted(&self.name))
    }

    fn create(&self, sql: &mut dyn Connection) -> Result<(), String> {
        let column =
            |(name, kind): &(String, _)| format!("{} {}, ", quoted(name), sql.type_name(*kind));
        let columns: String = self.columns.iter().map(column).collect();
        let (table, key) = (self.path(sql), names(&self.key));
        sql.query(&format!("CREATE TABLE IF NOT EXISTS {table} ({columns}PRIMARY KEY ({key}))"))?;
        Ok(())
    }

    /// Creates the table or its new columns. `last` has the key and the columns that a mirror has
    /// last used. Returns true if the table has changed.
    fn adapt(
        &self,
        sql: &mut dyn Connection,
        last: Option<&(String, Descriptions)>,
    ) -> Result<bool, String> {
        let (table, found) = (self.path(sql), sql.columns(&self.name)?);
        let type_of = |name: &str| Some(&found.iter().find(|row| row[0] == name)?[1]);
        if found.is_empty() {
            return self.create(sql).map(|()| true);
        }
        let (key, columns) = last.ok_or_else(|| {
            format!("no mirror has created the table {table}; choose another --to or --schema")
        })?;
        let has_other_type = |(name, kind): &&(String, ExportedType)| {
            type_of(name).is_some_and(|found| found != sql.type_name(*kind))
        };
        let (numbers, others): (Vec<_>, Vec<_>) =
            self.columns.iter().filter(has_other_type).partition(|(name, kind)| {
                *kind == ExportedType::Decimal && type_of(name).is_some_and(|it| it == "jsonb")
            });
        if *key != names(&self.key)
            || self.key.iter().any(|(name, _)| type_of(name).is_none())
            || !others.is_empty()
        {
            let dropped = sql.query(&format!("DROP TABLE {table}"));
            dropped
                .map_err(|error| format!("the key or a type of {table} has changed: {error}"))?;
            tracing::warn!(table, "the key or a type has changed; create grants and indexes again");
            return self.create(sql).map(|()| true);
        }
        // A mirror of 0.4.0 has decimals as JSON. Its grants, indexes and other columns stay.
        for name in numbers.iter().map(|(name, _)| quoted(name)) {
            sql.query(&format!("ALTER TABLE {table} ALTER COLUMN {name} TYPE numeric USING NULL"))
                .map_err(|error| {
                    format!(
                        "cannot change the column {name} of {table} to numeric: {error}; drop the \
                         views and indexes that use the column, and create them again afterwards"
                    )
                })?;
        }
        let added = Vec::from_iter(self.columns.iter().filter(|(name, _)| type_of(name).is_none()));
        for (name, kind) in &added {
            let (name, kind) = (quoted(name), sql.type_name(*kind));
            sql.query(&format!("ALTER TABLE {table} ADD COLUMN {name} {kind}"))
                .map_err(|error| format!("cannot add the column {name} to {table}: {error}"))?;
        }
        // A view may use a former column, so the column stays.
        for name in columns.keys().filter(|name| type_of(name).is_some()) {
            if self.columns.iter().all(|(own, _)| own != name) {
                sql.query(&format!("UPDATE {table} SET {} = NULL", quoted(name)))?;
            }
        }
        Ok(!added.is_empty() || !numbers.is_empty())
    }

    fn select<const N: usize>(&self, sql: &mut dyn Connection) -> Result<Vec<[String; N]>, String> {
        let rows =
            sql.query(&format!("SELECT {} FROM {}", names(&self.columns), self.path(sql)))?;
        Ok(rows.into_iter().map(|row| row.try_into().expect("the table has N columns")).collect())
    }

    fn upsert(&self, sql: &mut dyn Connection, rows: Vec<Vec<Cell>>) -> Result<(), String> {
        if rows.is_empty() {
            return Ok(());
        }
        sql.execute(&self.upsert_from(sql, &sql.parameters(&types(&self.columns))), rows)
    }

    /// Returns the statement that writes the rows of a `SELECT`, except those that are unchanged.
    fn upsert_from(&self, sql: &dyn Connection, select: &str) -> String {
        let mut values = self.columns.clone();
        values.retain(|column| !self.key.contains(column));
        let set = joined(&values, ", ", |it| format!("{it} = excluded.{it}"));
        let differs =
            joined(&values, " OR ", |it| format!("live.{it} IS DISTINCT FROM excluded.{it}"));
        let action = match values.is_empty() {
            true => "NOTHING".to_owned(),
            false => format!("UPDATE SET {set} WHERE {differs}"),
        };
        let (table, columns, key) = (self.path(sql), names(&self.columns), names(&self.key));
        // Without a WHERE, SQLite takes ON for a part of a join.
        format!(
            "INSERT INTO {table} AS live ({columns}) {select} WHERE true \
             ON CONFLICT ({key}) DO {action}"
        )
    }

    fn delete(&self, sql: &mut dyn Connection, keys: Vec<Vec<Cell>>) -> Result<(), String> {
        if keys.is_empty() {
            return Ok(());
        }
        let (table, is_listed) = (self.path(sql), sql.is_parameter(&types(&self.key)));
        sql.execute(&format!("DELETE FROM {table} WHERE ({}) {is_listed}", names(&self.key)), keys)
    }
}

/// Describes everything on which the cells of each column depend.
fn descriptions(table: &ExportedTable, sql: &dyn Connection) -> Descriptions {
    let describe = |ExportedColumn { field, kind: column_type, part, .. }: &ExportedColumn| {
        let kind = describe_kind(&field.kind(), &mut BTreeSet::new());
        // A mirror of e124071 has times with fewer digits, and needs a new copy.
        let is_time = field.kind().as_message().is_some_and(|it| it.name() == "Timestamp");
        let is_text = sql.type_name(*column_type) == sql.type_name(Basic(Text));
        let digits = if is_time && is_text { " with nine digits" } else { "" };
        // A mirror whose JSON omits default values lacks these words, and needs a new copy, too.
        let defaults = if *column_type == Basic(Json) { " with defaults" } else { "" };
        let part = if *part == FieldPart::Whole { String::new() } else { format!(" as {part:?}") };
        format!(
            "{}.{} {:?} {kind}{digits}{defaults}{part}",
            table.layout.info.id,
            field.number(),
            field.cardinality()
        )
    };
    table.columns.iter().map(|column| (column.name.clone(), describe(column))).collect()
}

fn describe_kind(kind: &Kind, seen: &mut BTreeSet<String>) -> String {
    let members: Vec<String> = match kind {
        Kind::Enum(kind) => {
            kind.values().map(|it| format!("{}={}", it.name(), it.number())).collect()
        }
        Kind::Message(message) if seen.insert(message.full_name().to_owned()) => {
            let fields = message.fields().map(|it| (describe_kind(&it.kind(), seen), it));
            fields.map(|(kind, it)| format!("{}={} {kind}", it.json_name(), it.number())).collect()
        }
        Kind::Message(message) => return message.name().to_owned(),
        scalar => return format!("{scalar:?}"),
    };
    format!("({})", members.join(", "))
}

fn joined(columns: &[(String, ExportedType)], by: &str, each: impl Fn(&str) -> String) -> String {
    columns.iter().map(|(name, _)| each(&quoted(name))).collect::<Vec<_>>().join(by)
}

fn names(columns: &[(String, ExportedType)]) -> String {
    joined(columns, ", ", str::to_owned)
}

fn types(columns: &[(String, ExportedType)]) -> Vec<ExportedType> {
    columns.iter().map(|(_, kind)| *kind).collect()
}

fn text_rows(names: &[String]) -> Vec<Vec<Cell>> {
    names.iter().map(|name| vec![Cell::Text(name.clone())]).collect()
}

fn parsed<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("a table onebox_* has the invalid number {text:?}; delete it"))
}
