//! Checks a method for the build: against the tables, the request and the response.

use std::collections::BTreeSet;
use std::iter::zip;

use onebox_service::execute::without_rows;
use onebox_service::{Outcome, Refusal};
use prost_reflect::Kind;

use super::method::{Method, Select};
use super::parameters::{NEXT_PAGE_TOKEN, PAGE_FIELDS, Parameter};
use super::target::{Target, check_filled};
use super::{DeclaredQueries, prepare};
use crate::engine::exactness::with_exact_literals;
use crate::engine::row_decoder::Field;
use crate::engine::row_table::TableSchema;
use crate::personal_parts::PersonalParts;
use crate::rewrite;
use crate::shapes::Shapes;
use crate::sqlite::{Connection, ResultColumn, Session, invalid};
use crate::table::{Definition, Execution};
use crate::value::{Value, parse};

/// Precedes the number of a plan in `EXPLAIN QUERY PLAN`.
const PLAN_MARK: &str = "VIRTUAL TABLE INDEX ";

impl DeclaredQueries {
    /// Returns the warnings of a method.
    ///
    /// # Errors
    /// The first mistake of the method.
    pub fn check(&self, name: &str) -> Outcome<Vec<String>> {
        let method = self.method(name)?;
        let (mut targets, mut warnings) = (Vec::new(), Vec::new());
        for select in &method.selects {
            let place =
                select.field.as_ref().map_or(String::new(), |it| format!(" of `{}`", it.name()));
            let checked = without_rows(|reader| {
                self.with_tables(select, reader, |_, execution| {
                    Connection::default()
                        .enter(execution, |it| check(it, execution, &self.tables, (method, select)))
                })
            });
            let (target, scanned) = checked.map_err(|it| Refusal {
                message: format!("the SQL{place}: {}", it.message),
                ..it
            })?;
            targets.push(target);
            warnings.extend(scanned.into_iter().map(|table| {
                format!(
                    "the SQL{place} can read all rows of table {table}; add an index or a \
                     condition, or accept this with `full_scan: true`"
                )
            }));
        }
        let is_paged = method.selects.iter().any(|it| it.is_paged);
        let token = Vec::from_iter(method.response.get_field_by_name(NEXT_PAGE_TOKEN));
        let mut filled = Vec::from_iter(targets.iter().flat_map(Target::filled));
        filled.extend(is_paged.then_some(&token[..]));
        check_filled(&method.response, &filled, "")?;
        check_request(method, is_paged).map(|()| warnings)
    }
}

/// Also returns the tables that the statement reads whole.
fn check(
    session: &mut Session<'_>,
    execution: &Execution<'_>,
    tables: &[TableSchema],
    (method, select): (&Method, &Select),
) -> Outcome<(Target, BTreeSet<&'static str>)> {
    let (_, target) = prepare(session, execution, (method, select), 0)?;
    let definitions = Vec::from_iter(execution.tables.iter().map(|it| it.definition()));
    let statement = session.prepare(&with_exact_literals(&select.text.variant(0)))?;
    let shapes = marked_columns(tables, (method, select))?;
    check_marks(&session.columns(statement), &shapes, &target)?;
    let mut scanned = BTreeSet::new();
    // A request with several filters can use the index of any one of them.
    let filters = &select.text.filters;
    let only = |kept: Option<&Parameter>| {
        filters.iter().rev().fold(0, |bits, it| bits << 1 | u32::from(Some(it) != kept))
    };
    for absent in filters.iter().map(Some).chain([None]).map(only).filter(|_| !select.may_scan) {
        let text = select.text.variant(absent);
        let text =
            rewrite::by_value(&text, &definitions, &select.shapes, &|| Ok(()))?.unwrap_or(text);
        let explain =
            session.prepare(&format!("EXPLAIN QUERY PLAN {}", with_exact_literals(&text)))?;
        let mut steps = Vec::new();
        session.read(explain, &mut |row| {
            if let Some(Value::Text(step)) = row.last() {
                steps.push(String::from_utf8_lossy(step).into_owned());
            }
            Ok(true)
        })?;
        let sorts = steps.iter().any(|it| it.contains("TEMP B-TREE"));
        for step in &steps {
            let number = step.split_once(PLAN_MARK).and_then(|(_, it)| it.split_once(':'));
            let plan = number.and_then(|(digits, _)| session.plan(parse(digits.as_bytes())?));
            let Some((table, plan)) = plan else { continue };
            let ends_early = plan.order.is_some() && select.text.has_limit() && !sorts;
            if plan.conditions.is_empty() && !ends_early {
                scanned.insert(definitions[table].name);
            }
        }
    }
    Ok((target, scanned))
}

/// A feature can return the result, and the log would then keep a value without its mark in clear.
fn check_marks(columns: &[ResultColumn], shapes: &[Shapes], target: &Target) -> Outcome<()> {
    for ((column, shapes), field) in columns.iter().zip(shapes).zip(target.fields()) {
        if let Some(field) = shapes.personal.find_unmarked(field) {
            return Err(invalid(format!(
                "column `{}` is personal; mark the field `{}` of {} as personal, too",
                column.name,
                field.name(),
                field.parent_message().name()
            )));
        }
    }
    Ok(())
}

/// Returns the shapes of each column of a statement, with their personal parts.
fn marked_columns(
    tables: &[TableSchema],
    (method, select): (&Method, &Select),
) -> Outcome<Vec<Shapes>> {
    let marked = |shapes: &Shapes, field: &Field| {
        shapes.clone().with_personal(PersonalParts::of_field(&field.column.field))
    };
    let tables = Vec::from_iter(tables.iter().map(|TableSchema { definition, fields, .. }| {
        let shapes = zip(&definition.shapes, fields).map(|(shapes, field)| marked(shapes, field));
        Definition { shapes: shapes.collect(), ..definition.clone() }
    }));
    let parameters = zip(&select.shapes, &select.text.parameters).map(|(shapes, it)| match it {
        Parameter::Field(at) => marked(shapes, &method.fields[*at]),
        Parameter::Caller | Parameter::Now | Parameter::PageLimit | Parameter::PageOffset => {
            shapes.clone()
        }
    });
    rewrite::columns(&select.text.variant(0), &Vec::from_iter(&tables), &Vec::from_iter(parameters))
}

/// A filter that the statements ignored would return too many rows.
fn check_request(method: &Method, is_paged: bool) -> Outcome<()> {
    let mut fields = Vec::from_iter(method.request.fields());
    fields.sort_by_key(|field| field.number());
    for (position, field) in fields.iter().enumerate() {
        let (name, parameter) = (field.name(), Parameter::Field(position));
        if is_paged && PAGE_FIELDS.contains(&name) {
            let kinds: &[Kind] =
                if name == PAGE_FIELDS[0] { &[Kind::Int32, Kind::Uint32] } else { &[Kind::String] };
            let next = method.response.get_field_by_name(NEXT_PAGE_TOKEN);
            let has_next = next.is_some_and(|it| it.kind() == Kind::String && !it.is_list());
            if field.is_list() || !kinds.contains(&field.kind()) || !has_next {
                let wanted = "`int32 page_size`, `string page_token` and `string next_page_token`";
                return Err(invalid(format!("pages need the fields {wanted}")));
            }
        } else if method.selects.iter().all(|it| !it.text.parameters.contains(&parameter)) {
            return Err(invalid(format!(
                "the request's field `{name}` would have no effect; use :{name}, or remove it"
            )));
        }
    }
    Ok(())
}
