//! Runs the methods with the option `sql`, on the thread and within the budget of their request.
//!
//! Each thread keeps a connection with its prepared statements. A request binds its values to them.
//!
//! Invariant: neither the result nor the cost of a request depends on the statements that its thread
//! has prepared before.

mod check;
mod fields;
mod method;
mod parameters;
mod request_rows;
mod target;
mod text;

use std::cell::{Cell, RefCell};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::atomic::{AtomicU64, Ordering};

use onebox_service::untyped::RequestAccess;
use onebox_service::{Code, Outcome, Refusal, TableInfo, untyped};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

use self::method::{Method, Select};
use self::parameters::{Page, Values};
use self::request_rows::{NoEvents, RequestRows};
use self::target::Target;
use super::exactness;
use super::reads::{Reads, Rejections};
use super::row_table::{RowTable, TableSchema};
use crate::limits::{SQL_INSTRUCTIONS_PER_STEP, SQL_METHOD_MEMORY_BYTES_MAX, SQL_STATEMENTS_MAX};
use crate::sqlite::{Connection, PROGRESS_INSTRUCTIONS, Session, Statement, memory};
use crate::table::{Execution, Table};
use crate::value::Value;
use crate::{Query, rewrite};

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
    statements: BTreeMap<Variant, (Statement, Target)>,
}

/// One form of a statement.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Variant {
    /// The address of the [`Select`].
    select: usize,
    /// Has a bit for each optional filter whose parameter is absent.
    absent: u32,
    rejections: Rejections,
}

impl DeclaredQueries {
    /// Reads the options of a service, which has this full name.
    pub fn new(infos: &'static [TableInfo], descriptors: &[u8], service: &str) -> DeclaredQueries {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        memory::install();
        let pool = DescriptorPool::decode(descriptors).expect("the descriptors are valid");
        let service = pool.get_service_by_name(service).expect("the schema has its service");
        let methods = service.methods().filter_map(|it| Some((it.name().into(), Method::of(&it)?)));
        DeclaredQueries {
            id: COUNT.fetch_add(1, Ordering::Relaxed),
            tables: infos.iter().map(|info| TableSchema::new(&pool, info)).collect(),
            methods: methods.collect(),
        }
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
            let page = select.is_paged.then(|| Page::of(name, method, request)).transpose()?;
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
            let steps = PROGRESS_INSTRUCTIONS as usize / SQL_INSTRUCTIONS_PER_STEP;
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
            hides_comparisons: select.hides_comparisons,
            has_count: select.has_count,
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
    page: Option<&'r Page>,
}

impl Run<'_> {
    fn execute(
        &self,
        Prepared { connection, statements, .. }: &mut Prepared,
        (reads, execution): (&Reads<'_>, &Execution<'_>),
        values: &mut Values<'_>,
        response: &mut DynamicMessage,
    ) -> Outcome<()> {
        let Run { method, select, access, page } = *self;
        let variant = Variant {
            select: std::ptr::from_ref(select).addr(),
            absent: values.absent(&select.text.filters)?,
            rejections: reads.rejections.borrow().clone(),
        };
        let result = connection.enter(execution, |session| {
            let absent = variant.absent;
            let (statement, target) = match statements.entry(variant) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    place.insert(prepare(session, execution, (method, select), absent)?)
                }
            };
            for (number, parameter) in (1..).zip(&select.text.parameters) {
                let value = values.get(*parameter, page)?;
                if matches!(value, Value::Large(_)) {
                    execution.observe(&text::large_name(number), value);
                }
                session.bind(*statement, number, value)?;
            }
            let mut rows = target.begin(page.map_or(usize::MAX, |it| it.size));
            session.read(*statement, &mut |row| {
                access.charge_scanned(row.iter().map(|value| value.bytes()).sum());
                rows.add(row)
            })?;
            let has_more = rows.finish(response)?;
            page.inspect(|page| page.finish(has_more, response));
            Ok(())
        });
        let sources = execution.take_large_sources();
        if !sources.is_empty() {
            let text = select.text.with_names(|number| values.stand_in(select, number, page));
            exactness::check(&text, execution.tables, &sources)?;
        }
        result
    }
}

/// Prepares a statement without the optional filters that have a bit in `absent`.
fn prepare(
    session: &mut Session<'_>,
    execution: &Execution<'_>,
    (method, select): (&Method, &Select),
    absent: u32,
) -> Outcome<(Statement, Target)> {
    let text = select.text.variant(absent);
    let mut statement = session.prepare(&exactness::with_exact_literals(&text))?;
    let target = Target::new(&method.response, select.field.as_ref(), &session.columns(statement))?;
    let definitions = Vec::from_iter(execution.tables.iter().map(|it| it.definition()));
    if let Some(text) = rewrite::by_value(&text, &definitions, &select.shapes, &|| Ok(()))? {
        statement = session.prepare(&exactness::with_exact_literals(&text))?;
    }
    Ok((statement, target))
}
