//! The `ORDER BY` of a compound. SQLite sorts a compound only by its columns, so a key needs an
//! outer query. The order of a recursive table steers the recursion, so its keys are columns.

use onebox_service::Outcome;

use super::comparison::{Test, make_sortable, split_term};
use super::expression::{self, Expression, joined};
use super::scope::{Column, ColumnNames, CommonTable, Scope};
use super::select::Select;
use super::syntax::{self, Input};
use crate::columns::quoted;
use crate::sqlite::invalid;
use crate::tokens::Token;

pub(super) struct Order<'o> {
    terms: Vec<Term<'o>>,
    columns: &'o [Column],
}

struct Term<'t> {
    position: usize,
    needs_key: bool,
    /// The collation and the direction.
    suffix: &'t str,
}

impl<'o> Order<'o> {
    /// Returns `None` if the clause can stay as it is.
    pub(super) fn read(
        input: Input<'o>,
        selects: &[Select<'_>],
        columns: &'o [Column],
    ) -> Outcome<Option<Order<'o>>> {
        let mut terms = Vec::new();
        for (term, suffix) in input.items().map(split_term) {
            let Some(position) = find_column(term, selects)?.filter(|it| *it < columns.len())
            else {
                if columns.iter().all(|it| it.shapes.is_sortable()) {
                    return Ok(None);
                }
                let term = term.text();
                return Err(invalid(format!(
                    "cannot sort by {term}; write the number of its column"
                )));
            };
            let needs_key = !columns[position].shapes.is_sortable();
            terms.push(Term { position, needs_key, suffix });
        }
        Ok(Some(Order { terms, columns }))
    }

    pub(super) fn is_plain(&self) -> bool {
        self.terms.iter().all(|it| !it.needs_key)
    }

    /// Returns the terms as numbers of columns. The keys follow the columns of the compound.
    pub(super) fn by_position(&self) -> String {
        let mut last = self.columns.len();
        let terms = self.terms.iter().map(|term| {
            last += usize::from(term.needs_key);
            format!("{} {}", if term.needs_key { last } else { term.position + 1 }, term.suffix)
        });
        Vec::from_iter(terms).join(", ")
    }

    /// Returns the terms for an outer query, which has these expressions for the columns.
    pub(super) fn by_key(&self, results: &[Expression]) -> String {
        let term = |it: &Term<'_>| format!("{} {}", self.key(it, results).sql, it.suffix);
        Vec::from_iter(self.terms.iter().map(term)).join(", ")
    }

    /// Returns a part of a recursive table, with the keys as further columns.
    pub(super) fn select_with_keys(&self, select: &Select<'_>) -> Outcome<String> {
        let references = select.rows.references();
        let results = if select.is_recursive() { &select.results } else { &references };
        let mut keys = Vec::new();
        for term in self.terms.iter().filter(|it| it.needs_key) {
            let key = self.key(term, results);
            select.scope.work.count(&key.sql, &key.shapes)?;
            keys.push(key);
        }
        if select.is_recursive() {
            return Ok(select.with_results(&keys));
        }
        Ok(format!(
            "SELECT * FROM (WITH onebox_rows({}) AS ({}) SELECT *, {} FROM onebox_rows)",
            joined(&references),
            select.rows.sql,
            joined(&keys)
        ))
    }

    /// Returns the definition of a recursive table. `body` has the keys, so it defines an inner
    /// table with the same name.
    pub(super) fn without_keys(&self, table: &CommonTable, body: &str) -> String {
        let mut names = ColumnNames::default();
        let columns = table.columns.iter().map(|it| quoted(&names.add(&it.name)));
        let columns = Vec::from_iter(columns).join(", ");
        let keys = self.terms.iter().enumerate().filter(|(_, it)| it.needs_key);
        let keys = Vec::from_iter(keys.map(|(at, _)| format!("onebox_key_{at}"))).join(", ");
        let name = quoted(&table.name);
        format!("WITH {name}({columns}, {keys}) AS ({body}) SELECT {columns} FROM {name}")
    }

    fn key(&self, term: &Term<'_>, results: &[Expression]) -> Expression {
        // In the first pass over a recursive table, `*` has no columns yet.
        let sql = results.get(term.position).map_or("NULL", |it| &it.sql);
        let mut key = Expression::new(sql.to_owned(), self.columns[term.position].shapes.clone());
        make_sortable(&mut key, Test::Order);
        key
    }
}

/// Returns the position of the column that a term names or repeats.
fn find_column(term: Input<'_>, selects: &[Select<'_>]) -> Outcome<Option<usize>> {
    let mut similar = None;
    let mut named = None;
    for select in selects {
        let Ok(term) = expression::whole(term, &select.scope) else { continue };
        let same = select.results.iter().position(|it| it.sql == term.sql);
        if let Some(position) = select.labelled(&term).or(same) {
            return Ok(Some(position));
        }
        let wanted = outline(&term, &select.scope)?;
        let mut candidates = Vec::new();
        for (position, result) in select.results.iter().enumerate() {
            let found = outline(result, &select.scope)?;
            if found == wanted {
                return Ok(Some(position));
            } else if ungrouped(&found).eq(ungrouped(&wanted)) {
                candidates.push(position);
            }
        }
        // SQLite has found a column, so a single candidate differs only in redundant parentheses.
        if let [only] = candidates[..] {
            similar = similar.or(Some(only));
        }
        let has_name = |it: &Expression| it.column.is_some() && it.column == term.column;
        named = named.or(select.results.iter().position(has_name));
    }
    Ok(similar.or(named))
}

/// Returns the words of an expression, with one spelling for each column and operator.
fn outline(expression: &Expression, scope: &Scope<'_>) -> Outcome<Vec<String>> {
    scope.work.count(&expression.sql, &expression.shapes)?;
    let mut words = Vec::new();
    add_words(Input(&syntax::parse(&expression.sql)?), scope, &mut words)?;
    Ok(words)
}

fn ungrouped(words: &[String]) -> impl Iterator<Item = &String> {
    words.iter().filter(|it| !matches!(it.as_str(), "(" | ")"))
}

fn add_words(mut input: Input<'_>, scope: &Scope<'_>, words: &mut Vec<String>) -> Outcome<()> {
    while !input.is_empty() {
        let node = input.take()?;
        if node.is_group() {
            words.push("(".to_owned());
            add_words(node.inner(), scope, words)?;
            words.push(")".to_owned());
        } else if node.is("collate") {
            input.take()?;
        } else if node.kind == Token::Text && !input.has(0, ".") {
            words.push(node.text().to_owned());
        } else {
            let mut table = None;
            let mut name = node.name();
            while input.eat(".") {
                table = Some(std::mem::replace(&mut name, input.take()?.name()));
            }
            match (scope.source_of(table.as_deref(), &name), table) {
                (Some(source), Some(_)) => words.push(source.qualified(&name)),
                (Some(source), None) => words.push(source.reference(&name)),
                (None, Some(table)) => words.push(format!("{}.{}", quoted(&table), quoted(&name))),
                (None, None) => words.extend(synonym(&name).split(' ').map(str::to_owned)),
            }
        }
    }
    Ok(())
}

fn synonym(word: &str) -> &str {
    match word {
        "==" => "=",
        "!=" => "<>",
        "isnull" => "is null",
        "notnull" => "is not null",
        other => other,
    }
}
