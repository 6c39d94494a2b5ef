//! Rewrites a whole statement: `WITH`, the operators between its `SELECT`s, `ORDER BY` and `LIMIT`.

use onebox_service::Outcome;

use super::comparison::{Test, terms};
use super::compound_order::Order;
use super::expression::{self, Expression, joined};
use super::scope::{Column, CommonTable, Scope};
use super::select::Select;
use super::syntax::Input;
use crate::columns::quoted;
use crate::conversion::{Conversion, Domain};
use crate::shapes::{Class, Form, Shape, Shapes};
use crate::sqlite::invalid;

const OPERATORS: &str = "union intersect except";

#[derive(Clone)]
pub(super) struct Statement {
    pub(super) sql: String,
    pub(super) columns: Vec<Column>,
}

impl Statement {
    /// Returns the columns as [`Statement::project`] names them.
    pub(super) fn references(&self) -> Vec<Expression> {
        let columns = self.columns.iter().enumerate();
        columns.map(|(at, it)| Expression::new(format!("onebox_{at}"), it.shapes.clone())).collect()
    }

    /// Returns a statement that selects one expression in place of each column.
    pub(super) fn project(&self, results: &[Expression]) -> String {
        let results = results.iter().zip(&self.columns);
        let results = results.map(|(it, column)| format!("{} AS {}", it.sql, quoted(&column.name)));
        format!(
            "WITH onebox_rows({}) AS ({}) SELECT {} FROM onebox_rows",
            joined(&self.references()),
            self.sql,
            Vec::from_iter(results).join(", ")
        )
    }

    /// Selects conversions of [`Statement::references`] in place of the columns.
    fn replace_results(&mut self, results: Vec<Expression>) {
        if joined(&results) != joined(&self.references()) {
            self.sql = format!("SELECT * FROM ({})", self.project(&results));
            for (column, result) in self.columns.iter_mut().zip(results) {
                column.shapes = result.shapes;
            }
        }
    }
}

pub(super) fn statement(mut input: Input<'_>, outer: &Scope<'_>) -> Outcome<Statement> {
    let mut scope = outer.inner();
    let mut with = common_tables(input.until(|it| it.has(0, "select values")), &mut scope)?;
    let mut body = input.until(|it| it.has(0, "order limit"));
    let mut order = input.until(|it| it.has(0, "limit"));
    let is_ordered = order.eat("order") && order.eat("by");
    let limit = limit(input, &scope)?;
    let mut selects = Vec::new();
    let mut operators = Vec::new();
    let mut compared = 0;
    while selects.is_empty() || !body.is_empty() {
        let start = body;
        if body.eat(OPERATORS) && !body.eat("all") {
            compared = selects.len() + 1;
        }
        operators.push(body.since(start));
        selects.push(Select::read(body.until(|it| it.has(0, OPERATORS)), &scope)?);
    }
    // SQLite permits no subquery around the recursive part of a table.
    let is_recursive = selects.iter().any(Select::is_recursive);
    let table = outer.common_tables.iter().find(|it| is_recursive && it.is_being_defined);
    align_callers(&mut selects);
    if !is_recursive && compared > 0 {
        align(&mut selects[..compared])?;
    }
    let parts =
        operators.iter().zip(&selects).map(|(before, it)| format!(" {before} {}", it.rows.sql));
    let mut rows = Statement { sql: parts.collect(), columns: columns_of(&selects) };
    match &selects[..] {
        _ if !is_ordered => rows.sql += &limit,
        [only] => {
            let selected = |it: &Expression| only.results.get(only.labelled(it)?);
            let terms = terms(order, Test::Order, &only.scope, selected)?;
            rows.sql += &format!(" ORDER BY {terms}{limit}");
        }
        _ => match (Order::read(order, &selects, &rows.columns)?, table) {
            (None, _) => rows.sql += &format!(" ORDER BY {}{limit}", order.text()),
            (Some(order), _) if order.is_plain() => {
                rows.sql += &format!(" ORDER BY {}{limit}", order.by_position());
            }
            (Some(order), Some(table)) => {
                let mut body = std::mem::take(&mut with);
                for (operator, select) in operators.iter().zip(&selects) {
                    body += &format!(" {operator} {}", order.select_with_keys(select)?);
                }
                body += &format!(" ORDER BY {}{limit}", order.by_position());
                rows.sql = order.without_keys(table, &body);
            }
            (Some(order), None) => {
                let terms = order.by_key(&rows.references());
                rows.sql = format!("{} ORDER BY {terms}{limit}", rows.project(&rows.references()));
                if !with.is_empty() {
                    rows.sql = rows.sql.replacen("WITH", ",", 1);
                }
            }
        },
    }
    rows.sql.insert_str(0, &with);
    scope.work.count(&rows.sql, &Shapes::default())?;
    Ok(rows)
}

fn limit(mut input: Input<'_>, scope: &Scope<'_>) -> Outcome<String> {
    let mut sql = String::new();
    while !input.is_empty() {
        let keyword = input.take()?.text();
        sql += &format!(" {keyword} {}", expression::next(&mut input, scope)?.sql);
    }
    Ok(sql)
}

/// Adds the tables of a `WITH` to the scope. A table can use itself and later tables, so the passes
/// repeat until no used table gains a shape.
fn common_tables(mut input: Input<'_>, scope: &mut Scope<'_>) -> Outcome<String> {
    let start = input;
    input.eat("with");
    input.eat("recursive");
    let table = |it: Input<'_>| CommonTable { name: it.0[0].name(), ..CommonTable::default() };
    scope.common_tables = input.items().map(table).collect();
    loop {
        let mut definitions = Vec::new();
        let mut is_settled = true;
        for (at, mut item) in input.items().enumerate() {
            let head = item.until(|it| it.0.len() == 1);
            scope.common_tables[at].is_being_defined = true;
            let Statement { sql, mut columns } = statement(item.take()?.inner(), scope)?;
            let names = head.0.get(1).into_iter().flat_map(|it| it.inner().items());
            for (column, name) in columns.iter_mut().zip(names) {
                column.name = name.0[0].name();
            }
            let table = &mut scope.common_tables[at];
            for (column, known) in columns.iter_mut().zip(&table.columns) {
                column.shapes = Shapes::union([&known.shapes, &column.shapes]);
            }
            is_settled &= !table.is_used.get() || table.columns == columns;
            table.columns = columns;
            table.is_being_defined = false;
            definitions.push(format!(" {} ({sql})", head.text()));
        }
        if is_settled {
            return Ok(input.since(start).to_owned() + &definitions.join(","));
        }
    }
}

fn columns_of(selects: &[Select<'_>]) -> Vec<Column> {
    let column = |(at, first): (usize, &Column)| {
        let all = selects.iter().filter_map(|it| Some(&it.rows.columns.get(at)?.shapes));
        Column { name: first.name.clone(), shapes: Shapes::union(all) }
    };
    selects[0].rows.columns.iter().enumerate().map(column).collect()
}

/// Turns the name `7` into the id 7, in each column that has both the caller and possibly numbers.
fn align_callers(selects: &mut [Select<'_>]) {
    let columns = if selects.len() > 1 { columns_of(selects) } else { return };
    // SQLite permits no subquery around a recursive part.
    for select in selects.iter_mut().filter(|it| !it.is_recursive()) {
        let mut results = select.rows.references();
        for (result, Column { shapes: all, .. }) in results.iter_mut().zip(&columns) {
            let can_have_ids = !all.are_all(&[Shape::Text, Shape::Literal]);
            if all.has_caller && can_have_ids && !result.shapes.is(Shape::IntegerColumn) {
                result.convert(Conversion::IdOfName, Domain::Number);
                result.shapes = result.shapes.map(|_| Shape::Other);
            }
        }
        select.rows.replace_results(results);
    }
}

/// Gives the values of each column one spelling, that of the first `SELECT` if possible, because
/// `UNION`, `INTERSECT` and `EXCEPT` compare without a conversion.
fn align(selects: &mut [Select<'_>]) -> Outcome<()> {
    let columns = columns_of(selects);
    let firsts = selects[0].rows.columns.clone();
    let untyped = Vec::from_iter((0..columns.len()).map(|at| untyped_spelling(selects, at)));
    for Select { rows, .. } in selects {
        let mut results = rows.references();
        for (result, conversion) in results.iter_mut().zip(&untyped) {
            if let Some(conversion) = conversion {
                result.convert(*conversion, Domain::Number);
                result.shapes = result.shapes.computed();
            }
        }
        for ((result, all), first) in results.iter_mut().zip(&columns).zip(&firsts) {
            let Class::Typed(domain) = all.shapes.class() else { continue };
            let printed = [Shape::Scalar(domain, Form::Printed), Shape::Literal];
            if all.shapes.has_one_spelling() || all.shapes.are_native_numbers() {
                continue;
            }
            let conversion = match domain {
                Domain::Number if all.shapes.are_all(&printed) => continue,
                Domain::Number | Domain::Time if first.shapes.are_all(&printed) => {
                    Conversion::Printed
                }
                Domain::Number => Conversion::Unquoted,
                Domain::Time => Conversion::Key,
                Domain::Duration if all.shapes.iter().len() == 1 => continue,
                Domain::Decimal | Domain::Duration => Conversion::Printed,
                Domain::Money | Domain::Date => {
                    return Err(invalid(format!(
                        "UNION, INTERSECT and EXCEPT cannot compare the JSON in column {}; select \
                         date(x) for a Date or decimal(x) for a Money, or use UNION ALL",
                        all.name
                    )));
                }
            };
            result.convert(conversion, domain);
            result.shapes = Shape::Scalar(domain, Form::Any).into();
        }
        rows.replace_results(results);
    }
    Ok(())
}

/// Returns the conversion that lets integers equal their digits in a column without a single type.
fn untyped_spelling(selects: &[Select<'_>], at: usize) -> Option<Conversion> {
    let sides =
        Vec::from_iter(selects.iter().filter_map(|it| Some(&it.rows.columns.get(at)?.shapes)));
    let all = Shapes::union(sides.iter().copied());
    let has_numbers = |it: &&Shapes| {
        it.is(Shape::IntegerColumn) || it.class() == Class::Typed(Domain::Number) && !it.are_texts()
    };
    if all.class() != Class::Ambiguous || all.are_texts() {
        None
    } else if sides.iter().all(|it| it.class() != Class::Ambiguous) {
        // A text field meets the integer that `min` or `max` has made of digits.
        sides
            .iter()
            .any(|it| it.is(Shape::Scalar(Domain::Number, Form::Any)))
            .then_some(Conversion::Digits)
    } else if sides[0].are_texts() {
        Some(Conversion::Digits)
    } else {
        sides.iter().any(has_numbers).then_some(Conversion::Integer)
    }
}
