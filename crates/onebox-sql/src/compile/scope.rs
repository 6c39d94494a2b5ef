//! Resolves the names of columns and tables, as SQLite does.

use std::cell::{Cell, RefCell};

use onebox_service::{Outcome, Refusal};
use sqlite3_parser::ast::WindowDef;

use super::Typed;
use crate::errors::invalid;
use crate::table::TypedColumn;

/// A column of a table in `FROM`.
#[derive(Clone)]
pub(super) struct Column {
    /// Absent for the column into which `USING` merges two.
    pub(super) table: Option<String>,
    pub(super) name: String,
    pub(super) value: Typed,
    /// `USING` has merged it, so it needs the name of its table.
    pub(super) is_merged: bool,
}

/// A table of `WITH`.
pub(super) struct CommonTable {
    pub(super) name: String,
    /// Its name in the translation.
    pub(super) alias: String,
    /// The names that `WITH` gives to its columns.
    pub(super) names: Vec<String>,
    /// Absent until its first `SELECT` is translated.
    pub(super) columns: RefCell<Option<Vec<TypedColumn>>>,
    pub(super) is_used: Cell<bool>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Scope<'s> {
    pub(super) columns: &'s [Column],
    /// The columns of the result that have an `AS`.
    pub(super) aliases: &'s [(String, Typed)],
    pub(super) windows: &'s [WindowDef<'s>],
    pub(super) tables: &'s [CommonTable],
    pub(super) outer: Option<&'s Scope<'s>>,
}

impl<'s> Scope<'s> {
    /// Returns an empty scope within this one.
    pub(super) fn inner(&'s self) -> Scope<'s> {
        Scope { outer: Some(self), ..Scope::default() }
    }

    fn levels(&self) -> impl Iterator<Item = &Scope<'s>> {
        std::iter::successors(Some(self), |it| it.outer)
    }

    pub(super) fn column(&self, table: Option<&str>, name: &str) -> Outcome<Option<Typed>> {
        for level in self.levels() {
            let is_visible = |it: &Column| match table {
                Some(table) => it.table.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(table)),
                None => !it.is_merged,
            };
            let mut found = (level.columns.iter())
                .filter(|it| it.name.eq_ignore_ascii_case(name) && is_visible(it));
            if let Some(first) = found.next() {
                // Of two columns of a subquery, the first one has the name.
                if found.any(|it| it.table != first.table) {
                    return Err(invalid(format!("ambiguous column name: {name}; name its table")));
                }
                return Ok(Some(first.value.clone()));
            }
            let mut aliases = level.aliases.iter().filter(|_| table.is_none());
            if let Some((_, value)) = aliases.find(|it| it.0.eq_ignore_ascii_case(name)) {
                return Ok(Some(value.clone()));
            }
        }
        Ok(None)
    }

    pub(super) fn common_table(&self, name: &str) -> Option<(&CommonTable, Vec<TypedColumn>)> {
        let tables = self.levels().flat_map(|it| it.tables);
        let mut named = tables.filter(|it| it.name.eq_ignore_ascii_case(name));
        named.find_map(|table| Some((table, table.columns.borrow().clone()?)))
    }
}

pub(super) fn unknown(what: &str, name: &str) -> Refusal {
    invalid(format!("no such {what}: {name}; `sql .tables` lists the tables and their columns"))
}
