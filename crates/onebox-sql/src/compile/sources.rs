//! Translates `FROM`. Each table gets a name of its own, and `USING` becomes a comparison.

use std::collections::BTreeSet;

use onebox_service::Outcome;
use sqlite3_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, JoinType, LikeOperator, Operator,
    QualifiedName, SelectTable,
};

use super::scope::{Column, Scope, unknown};
use super::statement::column_alias;
use super::syntax::{alias_of, text_of, unquoted, without_parentheses};
use super::{Compiler, Typed};
use crate::columns::quoted;
use crate::errors::{invalid, read_only};
use crate::table::TypedColumn;
use crate::types::{Shape, Type};
use crate::value::Value;
use crate::values::{Call, patterns};

/// The text of some tables, and their columns.
pub(super) type Source = (String, Vec<Column>);

impl Compiler<'_> {
    pub(super) fn new_alias(&mut self, name: &str) -> String {
        let mut alias = name.to_owned();
        let mut number = self.aliases.len();
        while !self.aliases.insert(alias.to_ascii_lowercase()) {
            number += 1;
            alias = format!("{name} {number}");
        }
        quoted(&alias)
    }

    /// `filter` is the condition of `WHERE`, which can tell the types of the events.
    pub(super) fn from(
        &mut self,
        from: Option<&FromClause<'_>>,
        filter: Option<&Expr<'_>>,
        outer: &Scope<'_>,
    ) -> Outcome<Source> {
        let Some(from) = from else { return Ok(Source::default()) };
        let (sql, columns) = self.joins(from, &Vec::from_iter(filter), outer)?;
        Ok((format!(" FROM {sql}"), columns))
    }

    fn joins<'a>(
        &mut self,
        from: &'a FromClause<'a>,
        filters: &[&'a Expr<'a>],
        outer: &Scope<'_>,
    ) -> Outcome<Source> {
        let first = from.select.ok_or_else(|| invalid("FROM needs a table"))?;
        let joins = from.joins.as_deref().unwrap_or(&[]);
        let kind_of = |operator| match operator {
            JoinOperator::TypedJoin(Some(kind)) => kind,
            JoinOperator::TypedJoin(None) | JoinOperator::Comma => JoinType::INNER,
        };
        // The rows of the other side of an outer join remain without its condition.
        let filters_of = |position: usize| {
            let conditions = joins.iter().enumerate().filter_map(|(at, join)| {
                let kind = kind_of(join.operator);
                let is_right = at + 1 == position && !kind.contains(JoinType::RIGHT);
                match &join.constraint {
                    Some(JoinConstraint::On(it)) if is_right || !kind.contains(JoinType::OUTER) => {
                        Some(it)
                    }
                    _ => None,
                }
            });
            Vec::from_iter(filters.iter().copied().chain(conditions))
        };
        let (first, mut columns) = self.source(first, &filters_of(0), (outer, &[]))?;
        let (mut texts, mut postponed) = (vec![first], Vec::new());
        for (at, join) in joins.iter().enumerate() {
            let kind = kind_of(join.operator);
            let (table, mut own) =
                self.source(&join.table, &filters_of(at + 1), (outer, &columns))?;
            let shared = match &join.constraint {
                Some(JoinConstraint::Using(names)) => {
                    names.iter().map(|it| unquoted(it.0)).collect()
                }
                _ if kind.contains(JoinType::NATURAL) => shared_names(&columns, &own),
                _ => Vec::new(),
            };
            let mut conditions = Vec::new();
            for name in shared {
                conditions.push(self.merge(&name, kind, (&mut columns, &mut own))?);
            }
            columns.extend(own);
            if let Some(JoinConstraint::On(condition)) = &join.constraint {
                // SQLite lets a condition use later tables.
                match self.condition(condition, &Scope { columns: &columns, ..outer.inner() }) {
                    Ok(condition) => conditions.push(condition),
                    Err(_) => postponed.push((texts.len(), condition)),
                }
            }
            let on = if conditions.is_empty() { "" } else { " ON " };
            texts.push(format!(" {}JOIN {table}{on}{}", keyword(kind), conditions.join(" AND ")));
        }
        for (at, condition) in postponed {
            let scope = Scope { columns: &columns, ..outer.inner() };
            texts[at] += &format!(" ON {}", self.condition(condition, &scope)?);
        }
        Ok((texts.concat(), columns))
    }

    /// Returns the condition for a name of `USING`, and adds the column that has this name.
    fn merge(
        &mut self,
        name: &str,
        kind: JoinType,
        (left, right): (&mut Vec<Column>, &mut [Column]),
    ) -> Outcome<String> {
        let find = |columns: &[Column]| {
            let position =
                columns.iter().position(|it| !it.is_merged && it.name.eq_ignore_ascii_case(name));
            position.ok_or_else(|| invalid(format!("USING needs the column {name} on both sides")))
        };
        let (at, other) = (find(left)?, find(right)?);
        (left[at].is_merged, right[other].is_merged) = (true, true);
        let pair = [left[at].value.clone(), right[other].value.clone()];
        let condition = self.compare_values("=", pair.clone());
        self.place_mistake(|| format!("USING ({name})"));
        let value = match (kind.contains(JoinType::LEFT), kind.contains(JoinType::RIGHT)) {
            (true, true) => self.choice("coalesce", pair.into()),
            (false, true) => pair[1].clone(),
            (_, false) => pair[0].clone(),
        };
        self.count(value.sql.len())?;
        left.insert(
            at,
            Column { table: None, name: left[at].name.clone(), value, is_merged: false },
        );
        Ok(condition)
    }

    fn source<'a>(
        &mut self,
        table: &'a SelectTable<'a>,
        filters: &[&'a Expr<'a>],
        (outer, earlier): (&Scope<'_>, &[Column]),
    ) -> Outcome<Source> {
        match table {
            SelectTable::Table(name, alias, _) => {
                self.table(name, alias_of(alias.as_ref()), filters, outer)
            }
            SelectTable::TableCall(name, arguments, alias) => {
                let scope = Scope { columns: earlier, ..outer.inner() };
                let arguments = self.expressions(arguments.unwrap_or(&[]), &scope)?;
                let function = unquoted(name.name.0).to_ascii_lowercase();
                let name = alias_of(alias.as_ref()).unwrap_or_else(|| function.clone());
                let source = self.json_table(&function, arguments, &name);
                self.place_mistake(|| format!("{function}(...)"));
                source
            }
            SelectTable::Select(select, alias) => {
                let statement = self.select(select, outer, None)?;
                let unnamed = format!("subquery {}", self.aliases.len());
                let name = alias_of(alias.as_ref()).unwrap_or(unnamed);
                self.subquery(format!("({})", statement.sql()), statement.columns(), &name)
            }
            SelectTable::Sub(inner, alias) => {
                let (sql, mut columns) = self.nested(|it| it.joins(inner, filters, outer))?;
                if let Some(name) = alias_of(alias.as_ref()) {
                    let renamed = |it: &Column| Column { table: Some(name.clone()), ..it.clone() };
                    let own =
                        Vec::from_iter(columns.iter().filter(|it| !it.is_merged).map(renamed));
                    columns.iter_mut().for_each(|it| it.is_merged = true);
                    columns.retain(|it| it.table.as_ref().is_some_and(|it| *it != name));
                    columns.extend(own);
                }
                // SQLite forgets the name of a single table in parentheses.
                let is_join = inner.joins.as_ref().is_some_and(|it| !it.is_empty());
                Ok((if is_join { format!("({sql})") } else { sql }, columns))
            }
        }
    }

    fn subquery(&mut self, sql: String, columns: Vec<TypedColumn>, name: &str) -> Outcome<Source> {
        let alias = self.new_alias(name);
        self.count(sql.len() + 64 * columns.len())?;
        let columns = columns.into_iter().enumerate().map(|(at, it)| {
            let sql = format!("{alias}.{}", column_alias(at));
            let value = Typed { sql, kind: it.kind, personal: it.personal };
            Column { table: Some(name.to_owned()), name: it.name, value, is_merged: false }
        });
        Ok((format!("{sql} AS {alias}"), columns.collect()))
    }

    pub(super) fn table(
        &mut self,
        name: &QualifiedName<'_>,
        alias: Option<String>,
        filters: &[&Expr<'_>],
        scope: &Scope<'_>,
    ) -> Outcome<Source> {
        let own = unquoted(name.name.0);
        let name_in_query = alias.unwrap_or_else(|| own.clone());
        if let Some((table, columns)) = scope.common_table(&own).filter(|_| name.db_name.is_none())
        {
            table.is_used.set(true);
            return self.subquery(table.alias.clone(), columns, &name_in_query);
        }
        let Some(table) =
            self.environment.tables.iter().find(|it| it.name.eq_ignore_ascii_case(&own))
        else {
            return Err(if own.starts_with("pragma_") {
                read_only()
            } else {
                unknown("table", &own)
            });
        };
        let alias = self.new_alias(&name_in_query);
        self.count(64 * table.columns.len())?;
        let columns = table.columns.iter().map(|column| {
            let kind = match &column.kind {
                Type::Json(Shape::OneOf(events)) => of_events(events, filters, &name_in_query),
                other => other.clone(),
            };
            let sql = format!("{alias}.{}", quoted(&column.name));
            let value = Typed { sql, kind, personal: column.personal.clone() };
            let table = Some(name_in_query.clone());
            Column { table, name: column.name.clone(), value, is_merged: false }
        });
        Ok((format!("{} AS {alias}", quoted(table.name)), columns.collect()))
    }
}

fn keyword(kind: JoinType) -> &'static str {
    match (kind.contains(JoinType::LEFT), kind.contains(JoinType::RIGHT)) {
        (true, true) => "FULL ",
        (true, false) => "LEFT ",
        (false, true) => "RIGHT ",
        (false, false) if kind.contains(JoinType::CROSS) => "CROSS ",
        (false, false) => "",
    }
}

fn shared_names(left: &[Column], right: &[Column]) -> Vec<String> {
    let names = |columns: &[Column]| {
        let visible = columns.iter().filter(|it| !it.is_merged);
        BTreeSet::from_iter(visible.map(|it| it.name.to_ascii_lowercase()))
    };
    names(left).intersection(&names(right)).cloned().collect()
}

/// Returns the type of the column `data`. Two events can have fields with the same name and different
/// types, so `WHERE type = '...'` determines the type of `data ->> 'id'`.
fn of_events(events: &[Shape], filters: &[&Expr<'_>], table: &str) -> Type {
    let is_admitted = |event: &&Shape| match event {
        Shape::Message(it) => filters.iter().all(|filter| admits(filter, table, it.full_name(), 0)),
        _ => true,
    };
    // The schema lacks the events of onebox itself.
    let admitted = Vec::from_iter(events.iter().filter(is_admitted).cloned());
    Type::Json(if admitted.is_empty() { Shape::Unknown } else { Shape::OneOf(admitted.into()) })
}

/// Returns false if no event with this full name meets the condition. A condition of another form
/// admits all events.
fn admits(condition: &Expr<'_>, table: &str, event: &str, depth: usize) -> bool {
    const DEPTH_MAX: usize = 32;
    let is_type = |expression: &Expr<'_>| match without_parentheses(expression) {
        Expr::Id(name) => unquoted(name.0).eq_ignore_ascii_case("type"),
        Expr::Qualified(own, name) => {
            unquoted(own.0).eq_ignore_ascii_case(table)
                && unquoted(name.0).eq_ignore_ascii_case("type")
        }
        _ => false,
    };
    let may_equal = |expression: &Expr<'_>| text_of(expression).is_none_or(|it| it == event);
    let inner = |it| admits(it, table, event, depth + 1);
    match without_parentheses(condition) {
        _ if depth == DEPTH_MAX => true,
        Expr::Binary(left, Operator::And, right) => inner(left) && inner(right),
        Expr::Binary(left, Operator::Or, right) => inner(left) || inner(right),
        Expr::Binary(left, Operator::Equals | Operator::Is, right) if is_type(left) => {
            may_equal(right)
        }
        Expr::Binary(left, Operator::Equals | Operator::Is, right) if is_type(right) => {
            may_equal(left)
        }
        Expr::InList { lhs, not: false, rhs: Some(items) } if is_type(lhs) => {
            items.iter().any(may_equal)
        }
        Expr::Like { lhs, not: false, op, rhs, escape: None } if is_type(lhs) => {
            let Some(pattern) = text_of(rhs) else { return true };
            let arguments = &[event, &pattern].map(|it| Value::Text(it.as_bytes()));
            let call = Call { arguments, from: &Type::TEXT, to: &Type::Bool, charge: &|_| Ok(()) };
            let function = if *op == LikeOperator::Glob { patterns::glob } else { patterns::like };
            function(&call) != Ok(false.into())
        }
        _ => true,
    }
}
