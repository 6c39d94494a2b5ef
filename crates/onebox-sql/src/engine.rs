//! Runs a query: checks its text, offers the tables to SQLite, and collects the result.

mod event_table;
mod exactness;
mod key_range;
mod output;
mod row_decoder;
mod row_table;
mod scan;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::OnceLock;

use onebox_service::{Outcome, TableInfo};
use prost_reflect::DescriptorPool;
use serde_json::{Value, json};

use self::event_table::EventTable;
use self::output::Output;
use self::row_table::{RowTable, TableSchema};
use crate::limits::SQL_TEXT_BYTES_MAX;
use crate::sqlite::{self, invalid, memory};
use crate::table::{Definition, Execution, Table};
use crate::{Query, is_blank, rewrite, split_statement};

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
        let text = exactness::with_exact_literals(query.text);
        let _limit = memory::Limit::set(query.memory_bytes_max);
        let reads = Reads {
            query,
            rows: Cell::new(0),
            trusts_time_order: Cell::new(true),
            coerced_texts: RefCell::default(),
            hides_comparisons: rewrite::hides_comparisons(query.text),
        };
        loop {
            let rejections = reads.rejections();
            let result = self.execute(&text, &reads);
            if reads.rejections() == rejections {
                return result;
            }
        }
    }

    fn execute(&self, text: &str, reads: &Reads<'_>) -> Outcome<Vec<u8>> {
        let rows =
            Vec::from_iter(self.tables().rows.iter().map(|schema| RowTable { schema, reads }));
        let events = Vec::from_iter(
            self.tables().events.iter().map(|definition| EventTable { definition, reads }),
        );
        let mut tables = Vec::from_iter(rows.iter().map(|table| table as &dyn Table));
        tables.extend(events.iter().map(|table| table as &dyn Table));
        let execution = Execution::new(reads.query.check_interrupt);
        let mut output = Output::new(reads.query.rows_max);
        let rewrite = || {
            let definitions = Vec::from_iter(tables.iter().map(|it| it.definition()));
            let text =
                rewrite::by_value(reads.query.text, &definitions, reads.query.check_interrupt)?;
            Ok(text.map(|it| exactness::with_exact_literals(&it)))
        };
        let columns = sqlite::run(text, &rewrite, &tables, &execution, &mut |row| output.add(row));
        // A large integer also explains errors, such as that of a JSON function about a blob.
        exactness::check(text, &tables, &execution.take_large_sources())?;
        Ok(output.finish(&columns?, reads.rows.get()))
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

/// The state that the cursors of a query share.
struct Reads<'r> {
    query: &'r Query<'r>,
    /// The rows and events that the cursors have passed to SQLite.
    rows: Cell<u64>,
    /// Edition 2026 stores an absent time as 1970, but SQL sorts NULL first. A sorted scan
    /// that meets such a time clears this flag and fails. SQLite then sorts in a second execution.
    trusts_time_order: Cell<bool>,
    /// The tables and positions of text columns that the query compares with numbers. '1' and '01'
    /// can then be equal, so the next execution passes no condition on them to an index.
    coerced_texts: RefCell<BTreeSet<(u32, usize)>>,
    /// See [`rewrite::hides_comparisons`].
    hides_comparisons: bool,
}

impl Reads<'_> {
    /// Counts the reasons for which scans have rejected an index.
    fn rejections(&self) -> usize {
        usize::from(!self.trusts_time_order.get()) + self.coerced_texts.borrow().len()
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
    let names = |of: &Vec<usize>| Value::from_iter(of.iter().map(|at| &*table.columns[*at].0));
    let columns = table.columns.iter().map(|(name, kind)| json!({ "name": name, "type": kind }));
    json!({
        "name": table.name,
        "columns": Value::from_iter(columns),
        "key": names(&table.key),
        "indexes": Value::from_iter(indexes.iter().map(names)),
    })
}
