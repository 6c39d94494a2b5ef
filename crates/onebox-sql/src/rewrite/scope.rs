//! Resolves the names of tables and columns as SQLite does, and bounds the work of a rewrite.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use onebox_service::Outcome;

use super::syntax::too_complex;
use crate::columns::quoted;
use crate::limits::{SQL_NESTING_MAX, SQL_REWRITE_BYTES_MAX};
use crate::shapes::{Shape, Shapes};
use crate::table::Definition;

/// The state that all scopes of a query share.
pub(super) struct Work<'w> {
    pub(super) tables: &'w [&'w Definition],
    parameters: &'w [Shapes],
    check_interrupt: &'w dyn Fn() -> Outcome<()>,
    bytes: Cell<usize>,
    depth: Cell<usize>,
}

impl<'w> Work<'w> {
    pub(super) fn new(
        tables: &'w [&'w Definition],
        parameters: &'w [Shapes],
        check_interrupt: &'w dyn Fn() -> Outcome<()>,
    ) -> Work<'w> {
        Work { tables, parameters, check_interrupt, bytes: Cell::new(0), depth: Cell::new(0) }
    }

    /// Returns the shapes of a symbol like `?2`.
    pub(super) fn parameter(&self, symbol: &str) -> Option<Shapes> {
        let number: usize = symbol.strip_prefix('?')?.parse().ok()?;
        self.parameters.get(number.checked_sub(1)?).cloned()
    }

    /// Counts a copy. Some rewrites repeat an expression, so nested ones grow exponentially.
    pub(super) fn count(&self, sql: &str, shapes: &Shapes) -> Outcome<()> {
        let before = self.bytes.get();
        let bytes = size_of::<Column>() + sql.len() + shapes.iter().len() * size_of::<Shape>();
        self.bytes.set(before + bytes);
        match self.bytes.get() {
            total if total > SQL_REWRITE_BYTES_MAX => Err(too_complex()),
            total if total >> 14 > before >> 14 => (self.check_interrupt)(),
            _ => Ok(()),
        }
    }

    pub(super) fn nested<T>(&self, body: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
        let depth = self.depth.replace(self.depth.get() + 1);
        let result = if depth < SQL_NESTING_MAX { body() } else { Err(too_complex()) };
        self.depth.set(depth);
        result
    }
}

#[derive(Clone, PartialEq)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) shapes: Shapes,
}

/// A table in a `FROM` clause.
#[derive(Default)]
pub(super) struct Source {
    /// Can be empty for a subquery, and for a join in parentheses.
    pub(super) name: String,
    /// The name in the rewritten query, if `name` is empty or an earlier source has it.
    pub(super) new_name: Option<String>,
    pub(super) columns: Vec<Column>,
    /// The columns that `USING` or `NATURAL` shares with an earlier source.
    pub(super) joined: Vec<String>,
    pub(super) shared_side: SharedSide,
    /// The SQL for each column that a later source shares by `USING` or `NATURAL`.
    pub(super) merged: BTreeMap<String, String>,
    pub(super) is_recursive: bool,
    /// Empty, unless the source is a join in parentheses.
    pub(super) nested: NestedJoin,
}

/// The side of a join that supplies the value of a shared column.
#[derive(Clone, Copy, Default)]
pub(super) enum SharedSide {
    #[default]
    Left,
    Right,
    Either,
}

impl SharedSide {
    pub(super) fn select(self, left: &str, right: &str) -> String {
        match self {
            SharedSide::Left => left.to_owned(),
            SharedSide::Right => right.to_owned(),
            SharedSide::Either => format!("coalesce({left}, {right})"),
        }
    }
}

/// The content of a join in parentheses.
#[derive(Default)]
pub(super) struct NestedJoin {
    /// The tables at any depth. Their names are valid outside of the parentheses.
    pub(super) tables: Vec<Source>,
    /// The SQL for each column of the join, in terms of these tables.
    pub(super) definitions: BTreeMap<String, String>,
    /// The columns that `*` omits, because a shared column replaces them.
    pub(super) hidden: BTreeSet<String>,
}

impl Source {
    /// Returns the SQL for a column, as `*` selects it.
    pub(super) fn reference(&self, column: &str) -> String {
        self.merged.get(column).cloned().unwrap_or_else(|| self.qualified(column))
    }

    /// Returns the SQL for a column, as `table.column` selects it.
    pub(super) fn qualified(&self, column: &str) -> String {
        let table = self.new_name.as_ref().unwrap_or(&self.name);
        let own = || format!("{}.{}", quoted(table), quoted(column));
        self.nested.definitions.get(column).cloned().unwrap_or_else(own)
    }

    pub(super) fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|it| it.name == name)
    }

    pub(super) fn is_nested_join(&self) -> bool {
        !self.nested.tables.is_empty()
    }
}

/// Makes the names of a source's columns unique. SQLite names the second column `x` `x:1`.
#[derive(Default)]
pub(super) struct ColumnNames {
    taken: BTreeSet<String>,
    repeats: BTreeMap<String, usize>,
}

impl ColumnNames {
    pub(super) fn add(&mut self, name: &str) -> String {
        let stem = name.trim_end_matches(|it: char| it.is_ascii_digit()).strip_suffix(':');
        let stem = stem.unwrap_or(name);
        let mut unique = name.to_owned();
        while !self.taken.insert(unique.clone()) {
            let repeats = self.repeats.entry(stem.to_owned()).or_default();
            *repeats += 1;
            unique = format!("{stem}:{repeats}");
        }
        unique
    }
}

/// A table of a `WITH` clause.
#[derive(Default)]
pub(super) struct CommonTable {
    pub(super) name: String,
    /// Empty before the first pass over the definition.
    pub(super) columns: Vec<Column>,
    pub(super) is_being_defined: bool,
    pub(super) is_used: Cell<bool>,
}

pub(super) struct Scope<'s> {
    pub(super) work: &'s Work<'s>,
    pub(super) outer: Option<&'s Scope<'s>>,
    pub(super) common_tables: Vec<CommonTable>,
    pub(super) sources: Vec<Source>,
    pub(super) aliases: Vec<Column>,
    /// The names of the tables in the whole `FROM` clause, also beyond parentheses.
    pub(super) table_names: BTreeSet<String>,
    /// `ON` replaces each `USING` and `NATURAL`, because a shared column needs a conversion or two
    /// tables have one name.
    pub(super) expands_joins: bool,
    /// A window of this `SELECT` has a frame like `RANGE 5 PRECEDING`, and extends these windows.
    pub(super) measured_windows: Vec<String>,
}

impl<'s> Scope<'s> {
    pub(super) fn new(work: &'s Work<'s>) -> Scope<'s> {
        Scope {
            work,
            outer: None,
            common_tables: Vec::new(),
            sources: Vec::new(),
            aliases: Vec::new(),
            table_names: BTreeSet::new(),
            expands_joins: false,
            measured_windows: Vec::new(),
        }
    }

    pub(super) fn inner(&'s self) -> Scope<'s> {
        Scope { outer: Some(self), ..Scope::new(self.work) }
    }

    fn outwards(&self) -> impl Iterator<Item = &Scope<'s>> {
        std::iter::successors(Some(self), |it| it.outer)
    }

    pub(super) fn common_table(&self, name: &str) -> Option<&CommonTable> {
        self.outwards().flat_map(|it| &it.common_tables).find(|it| it.name == name)
    }

    /// Returns the sources in which SQLite searches a column with this qualifier.
    pub(super) fn sources_named(&self, table: Option<&str>) -> impl Iterator<Item = &Source> {
        let sources = self.sources.iter().flat_map(move |source| {
            source.nested.tables.iter().filter(move |_| table.is_some()).chain([source])
        });
        sources.filter(move |it| table.is_none_or(|table| it.name == table))
    }

    /// Returns the source of a column in this `SELECT`.
    pub(super) fn source_of(&self, table: Option<&str>, name: &str) -> Option<&Source> {
        self.sources_named(table).find(|it| it.column(name).is_some())
    }

    fn alias(&self, table: Option<&str>, name: &str) -> Option<&Column> {
        self.aliases.iter().find(|it| table.is_none() && it.name == name)
    }

    /// Returns the SQL for a column, if [`Scope::expands_joins`] changes the meaning of its name.
    pub(super) fn expanded(&self, table: Option<&str>, name: &str) -> Option<String> {
        let scope = self
            .outwards()
            .find(|it| it.source_of(table, name).is_some() || it.alias(table, name).is_some())?;
        let source = scope.source_of(table, name).filter(|_| scope.expands_joins)?;
        let Some(table) = table else {
            let is_replaced = source.is_nested_join() || source.merged.contains_key(name);
            return is_replaced.then(|| source.reference(name));
        };
        // A qualifier can fit both sides of `USING`, and then selects a column as the join does.
        let mut sides = scope.sources.iter().filter_map(|side| {
            let mut tables = side.nested.tables.iter().chain([side]);
            let found = tables.find(|it| it.name == table && it.column(name).is_some())?;
            Some((side.shared_side, found.qualified(name)))
        });
        let (_, first) = sides.next()?;
        Some(sides.fold(first, |left, (side, right)| side.select(&left, &right)))
    }

    pub(super) fn column(&self, table: Option<&str>, name: &str) -> Option<Shapes> {
        let is_undefined = |source: &Source| {
            source.nested.tables.iter().chain([source]).any(|it| it.columns.is_empty())
        };
        self.outwards().find_map(|scope| {
            let found = scope.sources_named(table).find_map(|it| it.column(name));
            let found = found.or_else(|| scope.alias(table, name)).map(|it| it.shapes.clone());
            found.or_else(|| scope.sources_named(table).any(is_undefined).then(Shapes::default))
        })
    }
}
