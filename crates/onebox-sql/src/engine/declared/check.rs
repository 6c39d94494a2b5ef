//! Checks a method for the build: against the tables, the request and the response.

use std::collections::BTreeSet;

use onebox_service::Outcome;
use onebox_service::execute::without_rows;
use prost_reflect::Kind;

use super::method::{Method, Select};
use super::pages::{NEXT_PAGE_TOKEN, PAGE_FIELDS};
use super::target::{Target, check_filled};
use super::{DeclaredQueries, plan_steps};
use crate::errors::invalid;
use crate::sqlite::{Connection, Session};
use crate::table::Execution;
use crate::value::parse;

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
            let checked = without_rows(|reader| {
                self.with_tables(select, reader, |_, execution| {
                    Connection::default()
                        .enter(execution, |it| check(it, execution, (method, select)))
                })
            });
            let (target, scanned) = checked.map_err(|it| select.located(it))?;
            targets.push(target);
            warnings.extend(scanned.into_iter().map(|table| {
                format!(
                    "{} can read all rows of table {table}; add an index or a condition, or accept \
                     this with `full_scan: true`",
                    select.name()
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
    (method, select): (&Method, &Select),
) -> Outcome<(Target, BTreeSet<&'static str>)> {
    if let Some(mistake) = &select.facts.mistake {
        return Err(invalid(mistake));
    }
    let definitions = Vec::from_iter(execution.tables.iter().map(|it| it.definition()));
    let program = select.compile(&definitions, &method.parameters, &[])?;
    if program.is_explanation {
        return Err(invalid("EXPLAIN is for operators; remove it"));
    }
    session.prepare(&program.sql)?;
    let target = Target::new(&method.response, select.field.as_ref(), &program.columns)?;
    target.check(&program.columns)?;
    let mut scanned = BTreeSet::new();
    // A request with several filters can use the index of any one of them.
    let filters = &select.facts.filters;
    let only = |kept| Vec::from_iter(filters.iter().copied().filter(|it| Some(it) != kept));
    for absent in filters.iter().map(Some).chain([None]).map(only).filter(|_| !select.may_scan) {
        let program = select.compile(&definitions, &method.parameters, &absent)?;
        let steps = plan_steps(session, &program)?;
        let sorts = steps.iter().any(|it| it.contains("TEMP B-TREE"));
        for step in &steps {
            let number = step.split_once(PLAN_MARK).and_then(|(_, it)| it.split_once(':'));
            let plan = number.and_then(|(digits, _)| session.plan(parse(digits.as_bytes())?));
            let Some((table, plan)) = plan else { continue };
            let ends_early =
                plan.order.is_some() && (select.facts.has_limit || select.is_paged) && !sorts;
            if plan.conditions.is_empty() && !ends_early {
                scanned.insert(definitions[table].name);
            }
        }
    }
    Ok((target, scanned))
}

/// A filter that the statements ignored would return too many rows.
fn check_request(method: &Method, is_paged: bool) -> Outcome<()> {
    let mut fields = Vec::from_iter(method.request.fields());
    fields.sort_by_key(|field| field.number());
    for (position, field) in fields.iter().enumerate() {
        let name = field.name();
        if is_paged && PAGE_FIELDS.contains(&name) {
            let kinds: &[Kind] =
                if name == PAGE_FIELDS[0] { &[Kind::Int32, Kind::Uint32] } else { &[Kind::String] };
            let next = method.response.get_field_by_name(NEXT_PAGE_TOKEN);
            let has_next = next.is_some_and(|it| it.kind() == Kind::String && !it.is_list());
            if field.is_list() || !kinds.contains(&field.kind()) || !has_next {
                let wanted = "`int32 page_size`, `string page_token` and `string next_page_token`";
                return Err(invalid(format!("pages need the fields {wanted}")));
            }
        } else if method.selects.iter().all(|it| {
            !it.facts.parameters.contains(&position) && !it.facts.filters.contains(&position)
        }) {
            return Err(invalid(format!(
                "the request's field `{name}` would have no effect; use :{name}, or remove it"
            )));
        }
    }
    Ok(())
}
