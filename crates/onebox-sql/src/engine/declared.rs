//! Runs the methods with the option `sql`, on the thread and within the budget of their request.
//!
//! Each thread keeps a connection with its prepared statements. A request binds its values to them.
//!
//! Invariant: neither the result nor the cost of a request depends on the statements that its thread
//! has prepared before.

mod check;
mod fields;
mod method;
mod pages;
mod parameters;
mod request_rows;
mod target;
mod views;

use std::cell::{Cell, RefCell};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::atomic::{AtomicU64, Ordering};

use onebox_service::untyped::RequestAccess;
use onebox_service::{Code, Outcome, Refusal, TableInfo, untyped};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

use self::method::{Method, Select};
use self::pages::{NEXT_PAGE_TOKEN, Page, PageRequest};
use self::parameters::Values;
use self::request_rows::{NoEvents, RequestRows};
use self::target::{Rows, Target};
use super::reads::{Reads, Rejections};
use super::row_table::{RowTable, TableSchema};
use crate::Query;
use crate::compile::Program;
use crate::limits::{
    SQL_INSTRUCTIONS_PER_CHECK, SQL_INSTRUCTIONS_PER_STEP, SQL_METHOD_MEMORY_BYTES_MAX,
    SQL_STATEMENTS_MAX,
};
use crate::sqlite::{Connection, Session, Statement, memory};
use crate::table::{Execution, Table};
use crate::value::Value;

/// The schemas whose statements a thread keeps. A push has two at once.
const SCHEMAS_MAX: usize = 4;

thread_local! {
    /// The most recently used one is the last.
    static PREPARED: RefCell<Vec<Prepared>> = const { RefCell::new(Vec::new()) };
}

/// The methods in SQL of one schema. Threads can share it.
pub struct DeclaredQueries {
    /// Distinguishes the schemas of a process.
    id: u64,
    tables: Vec<TableSchema>,
    methods: BTreeMap<String, Outcome<Method>>,
}

/// The statements of one schema on one thread.
struct Prepared {
    schema: u64,
    connection: Connection,
    statements: BTreeMap<Variant, Translation>,
}

struct Translation {
    program: Program,
    target: Target,
    /// SQLite sorts all rows for each page.
    is_sorted: bool,
    /// A paged query has one statement for each form of [range](Page::ranges).
    statements: BTreeMap<String, Statement>,
}

/// One form of a statement.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Variant {
    /// The address of the [`Select`].
    select: usize,
    /// The parameters whose optional filters are left out.
    absent: Vec<usize>,
    rejections: Rejections,
}

impl DeclaredQueries {
    /// Reads the options of a service, which has this full name.
    pub fn new(infos: &'static [TableInfo], descriptors: &[u8], service: &str) -> DeclaredQueries {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        memory::install();
        let pool = DescriptorPool::decode(descriptors).expect("the descriptors are valid");
        let service = pool.get_service_by_name(service).expect("the schema has its service");
        let tables = Vec::from_iter(infos.iter().map(|info| TableSchema::new(&pool, info)));
        let definitions = Vec::from_iter(tables.iter().map(|it| &it.definition));
        let methods = service.methods();
        let methods = methods
            .filter_map(|it| Some((it.name().into(), Method::of(&it, &definitions)?)))
            .collect();
        DeclaredQueries { id: COUNT.fetch_add(1, Ordering::Relaxed), tables, methods }
    }

    /// Returns the encoded response to an encoded request. Unwinds at the end of the budget.
    ///
    /// # Errors
    /// A single row is missing, or a value does not fit its field.
    pub fn run(&self, name: &str, access: &dyn RequestAccess, request: &[u8]) -> Outcome<Vec<u8>> {
        let method = self.method(name)?;
        let _limit = memory::Limit::set(SQL_METHOD_MEMORY_BYTES_MAX);
        let mut values = Values::of(method, access, request)?;
        let mut response = DynamicMessage::new(method.response.clone());
        for select in &method.selects {
            let page =
                select.is_paged.then(|| PageRequest::of(name, method, request)).transpose()?;
            let run = Run { method, select, access, page: page.as_ref() };
            self.with_tables(select, access, |reads, execution| {
                reads.until_accepted(|| {
                    let result = self.with_prepared(|prepared| {
                        run.execute(prepared, (reads, execution), &mut values, &mut response)
                    });
                    execution.resume_panic();
                    result
                })
            })?;
        }
        Ok(response.encode_to_vec())
    }

    fn method(&self, name: &str) -> Outcome<&Method> {
        let missing = || Refusal::platform(Code::Internal, format!("{name} lacks the option sql"));
        self.methods.get(name).ok_or_else(missing)?.as_ref().map_err(Refusal::clone)
    }

    fn with_tables<T>(
        &self,
        select: &Select,
        access: &dyn RequestAccess,
        work: impl FnOnce(&Reads<'_>, &Execution<'_>) -> T,
    ) -> T {
        let charge = || {
            let steps = SQL_INSTRUCTIONS_PER_CHECK / SQL_INSTRUCTIONS_PER_STEP;
            (0..steps).for_each(|_| access.charge_scanned(0));
            Ok(())
        };
        let has_versions = |it: &TableSchema| {
            it.info.lifetime.replaced_in.is_some() || it.info.lifetime.filled_in().is_some()
        };
        let query = Query {
            text: "",
            rows: &RequestRows(access),
            tenant: access.tenant(),
            version: if self.tables.iter().any(has_versions) { access.version() } else { 1 },
            events: &NoEvents,
            rows_max: usize::MAX,
            memory_bytes_max: SQL_METHOD_MEMORY_BYTES_MAX,
            check_interrupt: &charge,
        };
        let reads = &Reads {
            query: &query,
            is_complete: &|table, index| Ok(untyped::is_complete(access, table, index)),
            rows: Cell::new(0),
            rejections: RefCell::default(),
            has_count: select.facts.has_count,
        };
        let tables = Vec::from_iter(self.tables.iter().map(|schema| RowTable { schema, reads }));
        let tables = Vec::from_iter(tables.iter().map(|table| table as &dyn Table));
        work(reads, &Execution::new(&tables, Some(access), &charge))
    }

    fn with_prepared<T>(&self, work: impl FnOnce(&mut Prepared) -> T) -> T {
        PREPARED.with_borrow_mut(|all| {
            all.retain(|it| it.connection.statement_count() < SQL_STATEMENTS_MAX);
            match all.iter().position(|it| it.schema == self.id) {
                Some(position) => all[position..].rotate_left(1),
                None => {
                    all.drain(..all.len().saturating_sub(SCHEMAS_MAX - 1));
                    let (connection, statements) = Default::default();
                    all.push(Prepared { schema: self.id, connection, statements });
                }
            }
            work(all.last_mut().expect("the schema has a connection"))
        })
    }
}

/// One statement of one request.
struct Run<'r> {
    method: &'r Method,
    select: &'r Select,
    access: &'r dyn RequestAccess,
    page: Option<&'r PageRequest>,
}

impl Run<'_> {
    fn execute(
        &self,
        Prepared { connection, statements, .. }: &mut Prepared,
        (reads, execution): (&Reads<'_>, &Execution<'_>),
        values: &mut Values<'_>,
        response: &mut DynamicMessage,
    ) -> Outcome<()> {
        let variant = Variant {
            select: std::ptr::from_ref(self.select).addr(),
            absent: values.absent(&self.select.facts.filters)?,
            rejections: reads.rejections.borrow().clone(),
        };
        connection.enter(execution, |session| {
            let Translation { program, target, is_sorted, statements } = match statements
                .entry(variant)
            {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let translation = self.translate(session, execution, &place.key().absent)?;
                    place.insert(translation)
                }
            };
            let keys = program.template.as_ref().map_or(&[][..], |it| &it.keys);
            let mut page = self.page.map(|it| it.begin(keys, self.access)).transpose()?;
            let mut rows = target.begin(self.page.map_or(usize::MAX, |it| it.size));
            let limit = self.limit_number();
            let ranges = page.as_ref().map(|it| it.ranges(limit + 1, *is_sorted));
            for range in ranges.unwrap_or_else(|| vec![String::new()]) {
                let statement = match (statements.entry(range), &program.template) {
                    (Entry::Occupied(known), _) => *known.get(),
                    (Entry::Vacant(place), None) => *place.insert(session.prepare(&program.sql)?),
                    (Entry::Vacant(place), Some(template)) => {
                        let sql =
                            format!("{} LIMIT ?{limit}", template.with_condition(place.key()));
                        *place.insert(session.prepare(&sql)?)
                    }
                };
                for position in &program.facts.parameters {
                    session.bind(statement, position + 1, values.get(*position)?)?;
                }
                self.read(session, (statement, program), page.as_mut(), &mut rows)?;
                if rows.has_more {
                    break;
                }
            }
            if let Some(page) = page.filter(|_| rows.has_more) {
                let token = prost_reflect::Value::String(page.next_token(self.access));
                response.set_field_by_name(NEXT_PAGE_TOKEN, token);
            }
            rows.finish(response)
        })
    }

    /// Returns the number of the parameter with the `LIMIT` of a page. Its start follows.
    fn limit_number(&self) -> usize {
        self.method.parameters.len() + 1
    }

    fn translate(
        &self,
        session: &mut Session<'_>,
        execution: &Execution<'_>,
        absent: &[usize],
    ) -> Outcome<Translation> {
        let Run { method, select, .. } = self;
        let definitions = Vec::from_iter(execution.tables.iter().map(|it| it.definition()));
        let program = select.compile(&definitions, &method.parameters, absent)?;
        let target = Target::new(&method.response, select.field.as_ref(), &program.columns)?;
        let steps = if select.is_paged { plan_steps(session, &program)? } else { Vec::new() };
        let is_sorted = steps.last().is_some_and(|it| it.contains("TEMP B-TREE FOR ORDER BY"));
        Ok(Translation { program, target, is_sorted, statements: BTreeMap::new() })
    }

    fn read(
        &self,
        session: &mut Session<'_>,
        (statement, program): (Statement, &Program),
        mut page: Option<&mut Page<'_>>,
        rows: &mut Rows<'_>,
    ) -> Outcome<()> {
        if let Some((page, request)) = page.as_deref().zip(self.page) {
            // One more row shows whether another page follows.
            let limit = Value::Integer(request.size as i64 + 1 + i64::from(page.repeated));
            let values = [limit].into_iter().chain(page.start.iter().map(|it| it.view()));
            (self.limit_number()..)
                .zip(values)
                .try_for_each(|(at, it)| session.bind(statement, at, it))?;
        }
        session.read(statement, &program.operations, &mut |row| {
            self.access.charge_scanned(row.iter().map(|value| value.bytes()).sum());
            let Some(page) = &mut page else { return rows.add(row) };
            let is_passed = page.is_repeated(row) || rows.add(row)?;
            if is_passed {
                page.pass(row);
            }
            Ok(is_passed)
        })
    }
}

/// Returns the lines of `EXPLAIN QUERY PLAN`.
fn plan_steps(session: &mut Session<'_>, program: &Program) -> Outcome<Vec<String>> {
    let explain = session.prepare(&format!("EXPLAIN QUERY PLAN {}", program.sql))?;
    let mut steps = Vec::new();
    session.read(explain, &program.operations, &mut |row| {
        steps.extend(row.last().and_then(|it| it.text()).map(str::to_owned));
        Ok(true)
    })?;
    Ok(steps)
}
