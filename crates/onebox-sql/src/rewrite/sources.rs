//! Reads a `FROM` clause, and adds its tables to a scope.

use std::mem::{replace, take};

use onebox_service::Outcome;

use super::expression::{self, joined};
use super::scope::{Column, ColumnNames, Scope, Source};
use super::syntax::{Input, Node};
use super::{compound, event_filter, nested_join, shared_columns};
use crate::shapes::{Shape, Shapes};

const JOIN_KINDS: &str = "natural left right full outer inner cross";
const JSON_COLUMNS: [&str; 8] = ["key", "value", "type", "atom", "id", "parent", "fullkey", "path"];

/// A part of the clause.
pub(super) enum Piece<'t> {
    Sql(String),
    /// A part that depends on [`Scope::expands_joins`].
    Shared {
        written: String,
        expanded: String,
    },
    /// A condition can name later tables and the aliases of the result, so it is rewritten last.
    On(Input<'t>),
}

/// `filter` is the condition after `WHERE`.
pub(super) fn from<'t>(
    mut input: Input<'t>,
    filter: Input<'_>,
    scope: &mut Scope<'_>,
) -> Outcome<Vec<Piece<'t>>> {
    let mut pieces = Vec::new();
    while !input.is_empty() {
        let length = join_length(input).unwrap_or(0);
        let join = Input(&input.0[..length]);
        let join_has = |words| join.0.iter().any(|it| it.is(words));
        input.0 = &input.0[length..];
        let mut constraint = until_join(&mut input);
        let table = constraint.until(|it| it.has(0, "on using"));
        let has_condition = constraint.eat("on");
        let is_filtered = has_condition && !join_has("right full");
        let filters = [filter, if is_filtered { constraint } else { Input(&[]) }];
        let words = join.0.iter().filter(|it| !it.is("natural")).map(Node::text);
        let expanded = Vec::from_iter(words).join(" ");
        pieces.push(Piece::Shared { written: join.text().to_owned(), expanded });
        pieces.extend(add(table, filters, scope)?);
        if has_condition {
            pieces.push(Piece::On(constraint));
            continue;
        }
        let expanded = shared_columns::merge(join, constraint, scope)?;
        pieces.push(Piece::Shared { written: constraint.text().to_owned(), expanded });
    }
    Ok(pieces)
}

/// Returns the SQL of a clause, after its scope has received all names.
pub(super) fn write(pieces: Vec<Piece<'_>>, scope: &Scope<'_>) -> Outcome<String> {
    let mut parts = Vec::new();
    for piece in pieces {
        parts.push(match piece {
            Piece::Shared { expanded, .. } if scope.expands_joins => expanded,
            Piece::Sql(sql) | Piece::Shared { written: sql, .. } => sql,
            Piece::On(input) => format!("ON {}", expression::condition(input, scope)?),
        });
    }
    Ok(parts.join(" "))
}

/// Takes the nodes before the next join operator.
fn until_join<'t>(input: &mut Input<'t>) -> Input<'t> {
    let mut is_after_dot = false;
    input.until(|it| !replace(&mut is_after_dot, it.has(0, ".")) && join_length(it).is_some())
}

/// Returns the nodes of the join operator with which the input begins.
fn join_length(input: Input<'_>) -> Option<usize> {
    let kinds = input.0.iter().take_while(|it| it.is(JOIN_KINDS)).count();
    (input.has(0, ",") || input.has(kinds, "join")).then_some(kinds + 1)
}

/// Adds a table with its alias. Its rows must meet both filters.
fn add<'t>(
    mut input: Input<'t>,
    filters: [Input<'_>; 2],
    scope: &mut Scope<'_>,
) -> Outcome<Vec<Piece<'t>>> {
    let mut table = take_table(&mut input);
    // SQLite ignores the parentheses around the first tables, unless they have an alias.
    if let Some(inner) = in_parentheses(table)
        && scope.sources.is_empty()
        && input.is_empty()
    {
        return from(inner, filters[0], scope);
    }
    // It also ignores those around a single table, together with the alias inside.
    while let Some(mut inner) = in_parentheses(table) {
        let mut first = until_join(&mut inner);
        if !inner.is_empty() {
            break;
        }
        table = take_table(&mut first);
    }
    let (sql, mut source) = read_table(table, filters[0], scope)?;
    let is_events = scope.common_table(&source.name).is_none()
        && scope.work.tables.iter().any(|it| it.has_events && it.name == source.name);
    let mut alias = input.text().to_owned();
    if input.eat("as") || !input.is_empty() && !input.has(0, "indexed not") {
        source.name = input.take()?.name();
    }
    // Another source can have a column with the same name, so each table needs its own name.
    let is_repeated = !source.name.is_empty() && !scope.table_names.insert(source.name.clone());
    if is_repeated || source.name.is_empty() && !source.is_nested_join() {
        let name = format!("onebox_source_{}", scope.table_names.len());
        alias = format!("AS {name}");
        scope.expands_joins |= is_repeated;
        scope.table_names.insert(name.clone());
        source.new_name = Some(name);
    }
    let mut names = ColumnNames::default();
    for column in &mut source.columns {
        column.name = names.add(&column.name);
        if is_events && column.name == "data" {
            let admits = |event: &str| {
                filters.iter().all(|it| event_filter::admits(*it, &source.name, event))
            };
            let is_admitted =
                |it: &Shape| matches!(it, Shape::Message(it) if admits(it.full_name()));
            let admitted = Shapes::from_iter(column.shapes.iter().filter(is_admitted));
            column.shapes = if admitted.are_all(&[]) { Shape::Unknown.into() } else { admitted };
        }
        scope.work.count(&column.name, &column.shapes)?;
    }
    scope.sources.push(source);
    Ok(vec![Piece::Sql(format!("{sql} {alias}"))])
}

/// Takes the nodes before the alias of a table.
fn take_table<'t>(input: &mut Input<'t>) -> Input<'t> {
    let mut awaits_name = true;
    input.until(|it| {
        let is_dot = it.has(0, ".");
        !(replace(&mut awaits_name, is_dot) || is_dot || it.0[0].is_group())
    })
}

/// Returns the content of parentheses that contain tables.
fn in_parentheses(mut table: Input<'_>) -> Option<Input<'_>> {
    table.group().filter(|it| !it.is_select())
}

fn read_table(
    mut table: Input<'_>,
    filter: Input<'_>,
    scope: &mut Scope<'_>,
) -> Outcome<(String, Source)> {
    match table.group() {
        Some(inner) if inner.is_select() => {
            let rows = compound::statement(inner, scope.outer.unwrap_or(scope))?;
            Ok((format!("({})", rows.sql), Source { columns: rows.columns, ..Source::default() }))
        }
        Some(inner) => {
            let mut nested = Scope { outer: scope.outer, ..Scope::new(scope.work) };
            nested.table_names = take(&mut scope.table_names);
            let pieces = from(inner, filter, &mut nested)?;
            let sql = format!("({})", write(pieces, &nested)?);
            scope.table_names = take(&mut nested.table_names);
            scope.expands_joins |= nested.expands_joins;
            Ok((sql, nested_join::source(nested)?))
        }
        None => {
            // The arguments of a function must stay valid if a later join needs a conversion.
            let before = replace(&mut scope.expands_joins, true);
            let result = named(&mut table, scope);
            scope.expands_joins = before;
            result
        }
    }
}

/// Reads the name of a table, or a call of `json_each` or `json_tree`.
pub(super) fn named(input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<(String, Source)> {
    let start = *input;
    let mut name = input.take()?.name();
    let mut common = scope.common_table(&name);
    if input.eat(".") {
        (name, common) = (input.take()?.name(), None);
    }
    let mut sql = input.since(start).to_owned();
    let arguments = input.group().map(|it| expression::list(it, scope)).transpose()?;
    sql.extend(arguments.iter().map(|it| format!("({})", joined(it))));
    let table = scope.work.tables.iter().find(|it| it.name.eq_ignore_ascii_case(&name));
    let column = |name: &str, shapes| Column { name: name.to_ascii_lowercase(), shapes };
    let columns = if let Some(common) = common {
        common.is_used.set(true);
        common.columns.clone()
    } else if let Some(table) = table {
        let columns = table.columns.iter().zip(&table.shapes);
        columns.map(|((name, _), shapes)| column(name, shapes.clone())).collect()
    } else {
        let json = match arguments.as_deref() {
            Some([json]) => json.shapes.clone(),
            Some([json, path]) => json.shapes.at(path.path()),
            _ => Shape::Unknown.into(),
        };
        let has_only_texts = match arguments.as_deref() {
            Some([list]) => list
                .literal
                .as_ref()
                .is_some_and(|it| serde_json::from_str::<Vec<String>>(it).is_ok()),
            _ => false,
        };
        let shapes = |column| match column {
            "value" | "atom" if has_only_texts => Shape::Literal.into(),
            "value" | "atom" if name.ends_with("each") => json.members(None),
            "value" | "atom" => json.rearranged().with_personal(json.personal.as_whole()),
            "key" => json.iter().map(Shape::key).collect(),
            _ => Shape::Other.into(),
        };
        JSON_COLUMNS.map(|it| column(it, shapes(it))).into()
    };
    let is_recursive = common.is_some_and(|it| it.is_being_defined);
    Ok((sql, Source { name, columns, is_recursive, ..Source::default() }))
}
