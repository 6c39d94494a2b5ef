//! Runs a query: checks its text, offers the tables to SQLite, and collects the result.

mod declared;
mod event_table;
mod key_range;
mod output;
mod reads;
mod row_decoder;
mod row_table;
mod scan;

use std::cell::{Cell, RefCell};
use std::sync::OnceLock;

use onebox_service::{Outcome, TableInfo, added_index};
use prost_reflect::DescriptorPool;
use serde_json::{Value, json};

pub use self::declared::DeclaredQueries;
use self::event_table::EventTable;
use self::output::Output;
use self::reads::{Reads, Rejection, Rejections};
use self::row_table::{RowTable, TableSchema};
use self::scan::unreadable;
use crate::compile::{Environment, Program, compile};
use crate::errors::invalid;
use crate::limits::SQL_TEXT_BYTES_MAX;
use crate::sqlite::{Connection, memory};
use crate::table::{Definition, Execution, Table, TypedColumn};
use crate::types::Type;
use crate::{Query, is_blank, split_statement};

/// Runs queries over the tables of one schema. Threads can share it.
pub struct Engine {
    infos: &'static [TableInfo],
    descriptors: &'static [u8],
    /// The first query decodes the descriptors, so that the start of a node does not.
    tables: OnceLock<Tables>,
}

struct Tables {
    rows: Vec<TableSchema>,
    /// The table of events, under each name that the service does not use.
    events: Vec<Definition>,
}

impl Engine {
    /// Takes the tables and the descriptors of a schema. The first call configures the allocator of
    /// SQLite, so it belongs to the start of the process.
    pub fn new(infos: &'static [TableInfo], descriptors: &'static [u8]) -> Engine {
        memory::install();
        Engine { infos, descriptors, tables: OnceLock::new() }
    }

    /// Returns the `tables`, each with `name`, `columns`, `key` and `indexes`.
    pub fn describe(&self) -> Outcome<Value> {
        let tables = self.tables().rows.iter().map(|it| describe(&it.definition, &it.indexes));
        let events = self.tables().events.first().map(|it| describe(it, &[]));
        Ok(json!({ "tables": Value::from_iter(tables.chain(events)) }))
    }

    /// Runs a query on this thread. Returns JSON with `columns`, `rows`, `hasMore` and `rowsRead`.
    ///
    /// # Errors
    /// The query is invalid, exceeds a limit, is interrupted, or cannot read its rows.
    pub fn run(&self, query: &Query<'_>) -> Outcome<Vec<u8>> {
        check_text(query.text)?;
        let Tables { rows, events } = self.tables();
        let tables = &Vec::from_iter(rows.iter().map(|it| &it.definition).chain(events));
        let check_interrupt = query.check_interrupt;
        let environment =
            Environment { tables, parameters: None, absent: &[], is_paged: false, check_interrupt };
        let program = compile(query.text, &environment)?;
        if let Some(mistake) = program.facts.mistake {
            return Err(invalid(mistake));
        }
        let _limit = memory::Limit::set(query.memory_bytes_max);
        let is_complete = |table: &TableInfo, index| {
            added_index::is_complete(table, index, query.rows, query.tenant).map_err(unreadable)
        };
        // `EXPLAIN` opens no cursor, and must show the plan that would run.
        let mut rejections = Rejections::new();
        for table in self.infos.iter().filter(|it| !it.added_indexes.is_empty()) {
            for index in 1..=table.indexes.len() as u32 {
                if !is_complete(table, index)? {
                    rejections.insert(Rejection::Incomplete { table: table.id, index });
                }
            }
        }
        let reads = Reads {
            query,
            is_complete: &is_complete,
            rows: Cell::new(0),
            rejections: RefCell::new(rejections),
            has_count: false,
        };
        reads.until_accepted(|| self.execute(&program, &reads))
    }

    fn execute(&self, program: &Program, reads: &Reads<'_>) -> Outcome<Vec<u8>> {
        let rows =
            Vec::from_iter(self.tables().rows.iter().map(|schema| RowTable { schema, reads }));
        let events = Vec::from_iter(
            self.tables().events.iter().map(|definition| EventTable { definition, reads }),
        );
        let mut tables = Vec::from_iter(rows.iter().map(|table| table as &dyn Table));
        tables.extend(events.iter().map(|table| table as &dyn Table));
        let execution = Execution::new(&tables, None, reads.query.check_interrupt);
        Connection::default().enter(&execution, |session| {
            let statement = session.prepare(&program.sql)?;
            let untyped =
                |name| TypedColumn { name, kind: Type::Any, personal: Default::default() };
            let columns = match program.is_explanation {
                true => session.column_names(statement).into_iter().map(untyped).collect(),
                false => program.columns.clone(),
            };
            let mut output = Output::new(columns, reads.query.rows_max);
            session.read(statement, &program.operations, &mut |row| output.add(row))?;
            Ok(output.finish(reads.rows.get()))
        })
    }

    fn tables(&self) -> &Tables {
        self.tables.get_or_init(|| {
            let pool = DescriptorPool::decode(self.descriptors);
            let pool = pool.expect("the generated descriptors are valid");
            let is_free =
                |name: &&str| self.infos.iter().all(|it| !it.name.eq_ignore_ascii_case(name));
            let names = event_table::NAMES.into_iter().filter(is_free);
            Tables {
                rows: self.infos.iter().map(|info| TableSchema::new(&pool, info)).collect(),
                events: names.map(|name| event_table::definition(&pool, name)).collect(),
            }
        })
    }
}

fn check_text(text: &str) -> Outcome<()> {
    if text.len() > SQL_TEXT_BYTES_MAX {
        Err(invalid(format!("the query exceeds {} KiB; shorten it", SQL_TEXT_BYTES_MAX >> 10)))
    } else if is_blank(text) {
        Err(invalid("the query is empty; send a SELECT statement"))
    } else if split_statement(text).is_some_and(|(_, rest)| !is_blank(rest)) {
        Err(invalid("the query has several statements; send one at a time"))
    } else {
        Ok(())
    }
}

fn describe(table: &Definition, indexes: &[Vec<usize>]) -> Value {
    let names = |of: &Vec<usize>| Value::from_iter(of.iter().map(|at| &*table.columns[*at].name));
    let columns =
        table.columns.iter().map(|it| json!({ "name": it.name, "type": it.kind.to_string() }));
    json!({
        "name": table.name,
        "columns": Value::from_iter(columns),
        "key": names(&table.key),
        "indexes": Value::from_iter(indexes.iter().map(names)),
    })
}
