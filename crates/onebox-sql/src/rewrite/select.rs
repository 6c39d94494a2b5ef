//! Rewrites the clauses of one `SELECT` or `VALUES`.

use std::ops::Range;

use onebox_service::Outcome;

use super::calls;
use super::comparison::{Test, position, terms};
use super::compound::Statement;
use super::expression::{self, Expression, joined};
use super::scope::{Column, Scope};
use super::sources;
use super::syntax::Input;
use crate::columns::quoted;
use crate::shapes::Shapes;

pub(super) struct Select<'s> {
    pub(super) rows: Statement,
    /// The expression of each column.
    pub(super) results: Vec<Expression>,
    pub(super) scope: Scope<'s>,
    /// The names that a term of `ORDER BY` prefers to the columns of tables, with their positions.
    labels: Vec<(String, usize)>,
    /// The place of the results in the SQL of a `SELECT`.
    results_range: Range<usize>,
}

impl<'s> Select<'s> {
    pub(super) fn read(mut input: Input<'_>, outer: &'s Scope<'s>) -> Outcome<Select<'s>> {
        let start = input;
        let is_values = input.take()?.is("values");
        input.eat("distinct all");
        let rows = Statement { sql: input.since(start).to_owned(), columns: Vec::new() };
        let mut select = Select {
            rows,
            results: Vec::new(),
            scope: outer.inner(),
            labels: Vec::new(),
            results_range: 0..0,
        };
        if is_values { select.add_values(input) } else { select.add_clauses(input) }?;
        Ok(select)
    }

    /// Returns the position of the column that a term of `ORDER BY` names by number or alias.
    pub(super) fn labelled(&self, term: &Expression) -> Option<usize> {
        let name = term.column.as_ref().filter(|_| !term.is_qualified);
        let label = self.labels.iter().find(|it| Some(&it.0) == name);
        label.map(|it| it.1).or_else(|| position(term))
    }

    pub(super) fn is_recursive(&self) -> bool {
        self.scope.sources.iter().any(|it| it.is_recursive)
    }

    /// Returns the SQL of a `SELECT` with further results, and with the columns in place of `*`.
    pub(super) fn with_results(&self, further: &[Expression]) -> String {
        let results = format!("{}, {}", self.named_results(0), joined(further));
        let mut sql = self.rows.sql.clone();
        sql.replace_range(self.results_range.clone(), &results);
        sql
    }

    fn named_results(&self, first: usize) -> String {
        let results = self.results.iter().zip(&self.rows.columns).skip(first);
        let results = results.map(|(it, column)| format!("{} AS {}", it.sql, quoted(&column.name)));
        Vec::from_iter(results).join(", ")
    }

    fn add_values(&mut self, input: Input<'_>) -> Outcome<()> {
        let mut rows = Vec::new();
        for mut item in input.items() {
            let row = expression::list(item.take()?.inner(), &self.scope)?;
            rows.push(format!("({})", joined(&row)));
            for (at, value) in row.into_iter().enumerate() {
                match self.rows.columns.get_mut(at) {
                    Some(column) => column.shapes = Shapes::union([&column.shapes, &value.shapes]),
                    None => self.add_column(format!("column{}", at + 1), value),
                }
            }
        }
        self.rows.sql += &rows.join(", ");
        Ok(())
    }

    fn add_clauses(&mut self, mut input: Input<'_>) -> Outcome<()> {
        find_measured_windows(input, &mut self.scope.measured_windows);
        let results = clause(&mut input);
        let [from, filter, mut groups, having, windows] =
            ["from", "where", "group", "having", "window"]
                .map(|keyword| if input.eat(keyword) { clause(&mut input) } else { Input(&[]) });
        input.end()?;
        let pieces = sources::from(from, filter, &mut self.scope)?;
        let results = results.items().map(|it| self.add_result(it));
        let mut parts = vec![results.collect::<Outcome<Vec<_>>>()?.join(", ")];
        let start = self.rows.sql.len() + 1;
        self.results_range = start..start + parts[0].len();
        let aliases = self.labels.iter().map(|it| self.rows.columns[it.1].clone());
        self.scope.aliases = aliases.collect();
        let scope = &self.scope;
        let condition = |keyword: &str, input: Input<'_>| match input.is_empty() {
            true => Ok(String::new()),
            false => expression::condition(input, scope).map(|it| format!("{keyword} {it}")),
        };
        parts.extend((!from.is_empty()).then(|| "FROM".to_owned()));
        parts.push(sources::write(pieces, scope)?);
        parts.push(condition("WHERE", filter)?);
        if groups.eat("by") {
            let selected = |it: &Expression| self.results.get(position(it)?);
            parts.push(format!("GROUP BY {}", terms(groups, Test::Equality, scope, selected)?));
        }
        parts.push(condition("HAVING", having)?);
        for (at, mut item) in windows.items().enumerate() {
            let name = item.take()?;
            item.eat("as");
            let window = calls::window(&name.name(), item.take()?.inner(), scope)?;
            let separator = if at == 0 { "WINDOW" } else { "," };
            parts.push(format!("{separator} {} AS ({window})", name.text()));
        }
        self.rows.sql += &format!(" {}", parts.join(" "));
        Ok(())
    }

    /// Adds an item of the result, and returns its SQL.
    fn add_result(&mut self, item: Input<'_>) -> Outcome<String> {
        if item.has(item.0.len() - 1, "*") {
            let first = self.results.len();
            self.add_star(item.0.iter().nth_back(2).map(|it| it.name()))?;
            if self.scope.expands_joins {
                return Ok(self.named_results(first));
            }
            return Ok(item.text().to_owned());
        }
        let mut rest = item;
        let result = expression::next(&mut rest, &self.scope)?;
        rest.eat("as");
        let (name, sql) = if !rest.is_empty() {
            let alias = rest.take()?;
            self.labels.push((alias.name(), self.results.len()));
            (alias.name(), format!("{} AS {}", result.sql, alias.text()))
        } else if let Some(name) = &result.column {
            // An alias that the query lacks could capture a term of `ORDER BY`.
            match result.is_expanded && !result.sql.ends_with(&quoted(name)) {
                true => (name.clone(), format!("{} AS {}", result.sql, quoted(name))),
                false => (name.clone(), result.sql.clone()),
            }
        } else {
            // An outer query can name the column by its original text.
            (item.text().to_ascii_lowercase(), format!("{} AS {}", result.sql, quoted(item.text())))
        };
        self.add_column(name, result);
        rest.end().map(|()| sql)
    }

    fn add_star(&mut self, table: Option<String>) -> Outcome<()> {
        let mut found = Vec::new();
        for source in self.scope.sources_named(table.as_deref()) {
            for Column { name, shapes } in &source.columns {
                let sql = match table {
                    Some(_) if source.is_nested_join() => continue,
                    Some(_) => source.qualified(name),
                    None if source.joined.contains(name) => continue,
                    None if source.nested.hidden.contains(name) => continue,
                    None => source.reference(name),
                };
                self.scope.work.count(&sql, shapes)?;
                found.push((name.clone(), Expression::new(sql, shapes.clone())));
            }
        }
        for (name, result) in found {
            self.labels.push((name.clone(), self.results.len()));
            self.add_column(name, result);
        }
        Ok(())
    }

    fn add_column(&mut self, name: String, result: Expression) {
        self.rows.columns.push(Column { name, shapes: result.shapes.clone() });
        self.results.push(result);
    }
}

/// Takes the nodes before the keyword of the next clause.
fn clause<'t>(input: &mut Input<'t>) -> Input<'t> {
    let mut is_after_distinct = false;
    input.until(|it| {
        let is_operator = std::mem::replace(&mut is_after_distinct, it.has(0, "distinct"));
        !is_operator && it.has(0, "from where group having")
            || it.has(0, "window") && it.has(2, "as") && it.0.get(3).is_some_and(|it| it.is_group())
    })
}

fn find_measured_windows(input: Input<'_>, names: &mut Vec<String>) {
    for group in input.0.iter().map(|it| it.inner()).filter(|it| !it.is_select()) {
        if calls::is_measured(group) {
            names.push(group.0[0].name());
        }
        find_measured_windows(group, names);
    }
}
