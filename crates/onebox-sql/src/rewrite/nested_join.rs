//! Lists the columns of a join in parentheses, which SQLite treats as a subquery.
//!
//! Invariant: names and order are those of SQLite's `selectExpander`. For `(a JOIN b USING (x))`,
//! the shared `x` precedes the columns of `a`, and `*` omits both `a.x` and `b.x`.

use std::collections::BTreeSet;

use onebox_service::Outcome;

use super::scope::{Column, ColumnNames, Scope, Source};

/// Returns one source for all sources of the scope within the parentheses.
pub(super) fn source(inner: Scope<'_>) -> Outcome<Source> {
    let mut join = Source::default();
    let mut names = ColumnNames::default();
    let mut add = |column: &Column, sql: String, is_hidden: bool| -> Outcome<()> {
        inner.work.count(&sql, &column.shapes)?;
        let name = names.add(&column.name);
        join.nested.hidden.extend(is_hidden.then(|| name.clone()));
        join.nested.definitions.insert(name.clone(), sql);
        join.columns.push(Column { name, shapes: column.shapes.clone() });
        Ok(())
    };
    let mut shared = BTreeSet::new();
    for (at, source) in inner.sources.iter().enumerate() {
        for name in inner.sources.get(at + 1).into_iter().flat_map(|next| &next.joined) {
            if let Some(first) = inner.source_of(None, name)
                && let Some(column) = first.column(name)
            {
                let is_repeated = !shared.insert(name);
                add(column, first.reference(name), is_repeated)?;
            }
        }
        for column in &source.columns {
            let name = &column.name;
            let is_hidden = shared.contains(name) || source.nested.hidden.contains(name);
            add(column, source.qualified(name), is_hidden)?;
        }
    }
    for source in inner.sources {
        match source.is_nested_join() {
            true => join.nested.tables.extend(source.nested.tables),
            false => join.nested.tables.push(source),
        }
    }
    Ok(join)
}
