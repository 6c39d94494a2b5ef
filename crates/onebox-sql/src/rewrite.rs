//! Rewrites a query, so that it compares numbers and times by value although JSON has them as texts.
//!
//! SQLite's operators have no hook, and a value cannot carry its type. This module therefore derives
//! the type of each expression from the schema, and inserts a [`crate::conversion`] where the query
//! compares, sorts or computes. Selected values stay as they are.
//!
//! SQLite has accepted the query before, so the parser checks no syntax.

mod calls;
mod comparison;
mod compound;
mod compound_order;
mod event_filter;
mod expression;
mod nested_join;
mod scope;
mod select;
mod shared_columns;
mod sources;
mod syntax;

use onebox_service::Outcome;

use self::scope::{Scope, Work};
use self::syntax::{Input, Node};
use crate::conversion;
use crate::shapes::Shapes;
use crate::table::Definition;

/// `:caller` is cast to this type, which SQLite takes for a text.
pub(crate) const CALLER_TYPE: &str = "ONEBOX_CALLER_TEXT";

/// Returns the new text, or `None` if the query needs no conversion. `parameters` has the shapes of
/// `?1` and the following ones.
pub(crate) fn by_value(
    text: &str,
    tables: &[&Definition],
    parameters: &[Shapes],
    check_interrupt: &dyn Fn() -> Outcome<()>,
) -> Outcome<Option<String>> {
    let nodes = syntax::parse(text)?;
    let mut input = Input(&nodes);
    let explain = input.until(Input::is_select).text();
    let work = Work::new(tables, parameters, check_interrupt);
    let sql = compound::statement(input, &Scope::new(&work))?.sql;
    let is_changed = sql.contains(conversion::FUNCTION) || sql.contains(calls::DECIMAL_SUM);
    Ok(is_changed.then(|| format!("{explain} {sql}")))
}

/// Returns the shapes of each column of a `SELECT`.
pub(crate) fn columns(
    text: &str,
    tables: &[&Definition],
    parameters: &[Shapes],
) -> Outcome<Vec<Shapes>> {
    let nodes = syntax::parse(text)?;
    let work = Work::new(tables, parameters, &|| Ok(()));
    let columns = compound::statement(Input(&nodes), &Scope::new(&work))?.columns;
    Ok(columns.into_iter().map(|it| it.shapes).collect())
}

/// Returns true if the query may compare a text with a collation or an affinity that SQLite does not
/// report to a virtual table. SQLite omits the collations of `IN (SELECT ...)` and of row values.
/// A compound subquery can return a text with the affinity of a number.
pub(crate) fn hides_comparisons(text: &str) -> bool {
    fn has_collation(nodes: &[Node<'_>]) -> bool {
        nodes.iter().any(|it| it.is("collate") || has_collation(it.inner().0))
    }
    fn hides(nodes: &[Node<'_>], is_collated: bool) -> bool {
        nodes.iter().enumerate().filter(|(_, it)| it.is_group()).any(|(at, node)| {
            let neighbours = &nodes[at.saturating_sub(1)..nodes.len().min(at + 2)];
            let is_beside = |words| neighbours.iter().any(|it| it.is(words));
            let is_compound =
                node.inner().0.iter().any(|it| it.is("union intersect except values"));
            let is_operand = is_beside("= == < <= > >= between and");
            is_operand && is_compound
                || is_collated && (is_operand || is_beside("in"))
                || hides(node.inner().0, is_collated)
        })
    }
    syntax::parse(text).is_ok_and(|nodes| hides(&nodes, has_collation(&nodes)))
}
