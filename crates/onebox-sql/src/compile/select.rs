//! Translates a `SELECT`, with its common tables, its compound and its order.

use onebox_service::Outcome;
use sqlite3_parser::ast::{
    CommonTableExpr, CompoundOperator, Distinctness, Expr, Literal, Materialized, NullsOrder,
    OneSelect, ResultColumn as Item, Select, SortOrder, SortedColumn,
};

use super::scope::{CommonTable, Scope, unknown};
use super::statement::{Arm, Sort, Statement, clause, column_alias, term};
use super::syntax::{alias_of, column_name, unquoted, without_parentheses};
use super::{Compiler, Typed};
use crate::errors::invalid;
use crate::table::TypedColumn;
use crate::types::Type;

/// The translations of a recursive table within which its types must settle.
const PASSES_MAX: usize = 12;

impl Compiler<'_> {
    /// `own` is the common table that the statement defines.
    pub(super) fn select(
        &mut self,
        select: &Select<'_>,
        outer: &Scope<'_>,
        own: Option<&CommonTable>,
    ) -> Outcome<Statement> {
        self.select_depth += 1;
        let result = self.nested(|compiler| {
            let definitions = select.with.as_ref().map_or(&[][..], |it| it.ctes);
            let tables = Vec::from_iter(definitions.iter().map(|it| compiler.declare(it)));
            let scope = &Scope { tables: &tables, ..outer.inner() };
            let with = compiler.common_tables(definitions, scope)?;
            let (arms, order) = compiler.compound(select, scope, own)?;
            let mut limit = String::new();
            if let Some(clause) = select.limit {
                compiler.facts.has_limit = true;
                let parts = [(" LIMIT ", Some(&clause.expr)), (" OFFSET ", clause.offset.as_ref())];
                for (keyword, count) in parts.into_iter().filter_map(|it| Some((it.0, it.1?))) {
                    let count = compiler.expression(count, scope)?;
                    limit += &format!("{keyword}{}", compiler.narrow(count).sql);
                }
            }
            Ok(Statement { with, arms, order, limit })
        });
        self.select_depth -= 1;
        result
    }

    fn declare(&mut self, definition: &CommonTableExpr<'_>) -> CommonTable {
        let name = unquoted(definition.tbl_name.0);
        let names = definition.columns.unwrap_or(&[]).iter().map(|it| unquoted(it.col_name.0));
        let alias = self.new_alias(&format!("{name} table"));
        let (columns, is_used) = Default::default();
        CommonTable { name, alias, names: names.collect(), columns, is_used }
    }

    /// A table can use a later one, so each pass translates those whose names are known.
    fn common_tables(
        &mut self,
        definitions: &[CommonTableExpr<'_>],
        scope: &Scope<'_>,
    ) -> Outcome<String> {
        let (mut waiting, mut texts) =
            (Vec::from_iter(definitions.iter().zip(scope.tables)), vec![]);
        while !waiting.is_empty() {
            let (count, mut failure) = (waiting.len(), None);
            for (definition, table) in std::mem::take(&mut waiting) {
                match self.select(definition.select, scope, Some(table)) {
                    Ok(statement) => {
                        let columns = table.define(statement.columns())?;
                        let names = Vec::from_iter((0..columns).map(column_alias)).join(", ");
                        let kind = match definition.materialized {
                            Materialized::Any => "",
                            Materialized::Yes => "MATERIALIZED ",
                            Materialized::No => "NOT MATERIALIZED ",
                        };
                        texts.push(format!(
                            "{}({names}) AS {kind}({})",
                            table.alias,
                            statement.sql()
                        ));
                    }
                    Err(refusal) => {
                        self.count(0)?;
                        table.columns.take();
                        failure.get_or_insert(refusal);
                        waiting.push((definition, table));
                    }
                }
            }
            if let Some(refusal) = failure.filter(|_| waiting.len() == count) {
                return Err(refusal);
            }
        }
        Ok(if texts.is_empty() { String::new() } else { format!("WITH {} ", texts.join(", ")) })
    }

    fn compound(
        &mut self,
        select: &Select<'_>,
        scope: &Scope<'_>,
        own: Option<&CommonTable>,
    ) -> Outcome<(Vec<Arm>, Vec<Sort>)> {
        let terms = select.order_by.unwrap_or(&[]);
        let Some(others) = select.body.compounds.as_ref().filter(|it| !it.is_empty()) else {
            let (arm, order) = self.arm(&select.body.select, scope, (terms, false))?;
            let mut arms = vec![arm];
            self.align(&mut arms);
            return Ok((arms, order));
        };
        let mut arms = vec![self.arm(&select.body.select, scope, (terms, true))?.0];
        let (mut known, earlier) = (self.common_columns(&arms), self.facts.mistake.clone());
        for pass in 1.. {
            if let Some(table) = own {
                table.define(known.clone())?;
                table.is_used.set(false);
            }
            arms.truncate(1);
            for other in others {
                let operator = format!(" {} ", other.operator);
                let arm = Arm { operator, ..self.arm(&other.select, scope, (terms, true))?.0 };
                if arm.names.len() != known.len() {
                    let operator = &other.operator;
                    return Err(invalid(format!("both sides of {operator} need as many columns")));
                }
                arms.push(arm);
            }
            let found = self.common_columns(&arms);
            let is_same = |(old, new): (&TypedColumn, &TypedColumn)| {
                old.kind == new.kind && old.personal == new.personal
            };
            if own.is_none_or(|it| !it.is_used.get()) || known.iter().zip(&found).all(is_same) {
                known = found;
                break;
            } else if pass == PASSES_MAX {
                self.mistake("the types of a recursive table keep changing; cast its columns");
                break;
            }
            (known, self.facts.mistake) = (found, earlier.clone());
        }
        self.align(&mut arms);
        if others.iter().any(|it| it.operator != CompoundOperator::UnionAll) {
            known
                .iter()
                .filter(|it| it.kind == Type::Mixed)
                .for_each(|it| self.check_order(&it.kind));
        }
        let mut order = Vec::new();
        for (at, term) in terms.iter().enumerate() {
            let position = position_of(&term.expr, &arms[0].names).filter(|at| *at < known.len());
            let position = position.or_else(|| arms.iter().find_map(|arm| *arm.matches.get(at)?));
            let position = position.ok_or_else(|| {
                invalid("a term of ORDER BY is no column of the compound; write its position")
            })?;
            let mut sort = self.sort(term, Some(position), arms[0].rows[0][position].clone());
            if let Expr::Collate(_, name) = without_parentheses(&term.expr) {
                sort.value = self.collate(sort.value, name)?;
                sort.has_own_collation = true;
            }
            order.push(sort);
        }
        Ok((arms, order))
    }

    fn common_columns(&mut self, arms: &[Arm]) -> Vec<TypedColumn> {
        let rows = Vec::from_iter(arms.iter().flat_map(|arm| &arm.rows));
        let columns = arms[0].names.iter().enumerate().map(|(at, name)| {
            let kind = self.common_type(rows.iter().map(|row| &row[at].kind));
            self.place_mistake(|| format!("column {}", at + 1));
            let personal = rows.iter().map(|row| row[at].personal.clone()).collect();
            TypedColumn { name: name.clone(), kind, personal }
        });
        columns.collect()
    }

    /// Converts the values of each column to one type.
    fn align(&mut self, arms: &mut [Arm]) {
        let columns = self.common_columns(arms);
        for row in arms.iter_mut().flat_map(|arm| &mut arm.rows) {
            for (value, column) in row.iter_mut().zip(&columns) {
                *value = self.convert(value.clone(), &column.kind);
            }
        }
    }

    fn arm(
        &mut self,
        body: &OneSelect<'_>,
        outer: &Scope<'_>,
        (terms, is_compound): (&[SortedColumn<'_>], bool),
    ) -> Outcome<(Arm, Vec<Sort>)> {
        let OneSelect::Select {
            distinctness,
            columns: items,
            from,
            where_clause,
            group_by,
            having,
            window_clause,
        } = body
        else {
            return Ok((self.values(body, outer)?, Vec::new()));
        };
        let (from, columns) = self.from(from.as_ref(), *where_clause, outer)?;
        let windows = window_clause.unwrap_or(&[]);
        let scope = &Scope { columns: &columns, windows, ..outer.inner() };
        let is_distinct = *distinctness == Some(Distinctness::Distinct);
        let mut arm = Arm { is_distinct, from, ..Arm::default() };
        let (mut row, mut aliases) = (Vec::new(), Vec::new());
        for item in *items {
            for (name, value) in self.item(item, scope)? {
                if matches!(item, Item::Expr(_, Some(_))) {
                    aliases.push((name.clone(), value.clone()));
                }
                arm.names.push(name);
                row.push(value);
            }
        }
        let scope = &Scope { aliases: &aliases, ..*scope };
        for (text, keyword, condition) in
            [(&mut arm.filter, "WHERE", where_clause), (&mut arm.having, "HAVING", having)]
        {
            *text = clause(keyword, condition.map(|it| self.condition(it, scope)).transpose()?);
        }
        let mut groups = Vec::new();
        for group in group_by.unwrap_or(&[]) {
            groups.push(term(&self.term(group, scope, (&[], &row))?));
        }
        arm.grouping = clause("GROUP BY", groups);
        let mut order = Vec::new();
        for term in terms {
            if is_compound {
                // The term can belong to another arm.
                let earlier = self.facts.mistake.clone();
                let value = self.term(&term.expr, scope, (&arm.names, &row)).ok();
                arm.matches
                    .push(value.and_then(|value| row.iter().position(|it| it.sql == value.sql)));
                self.facts.mistake = earlier;
                continue;
            }
            let value = self.term(&term.expr, scope, (&arm.names, &row))?;
            let position = row.iter().position(|it| it.sql == value.sql && it.kind == value.kind);
            if is_distinct && row.iter().all(|it| it.sql != value.sql) {
                self.mistake("DISTINCT sorts only by its own columns; select it, or use GROUP BY");
            }
            order.push(self.sort(term, position, value));
        }
        self.has_inner_clock |= self.select_depth > 1 && row.iter().any(|it| self.reads_clock(it));
        arm.rows.push(row);
        Ok((arm, order))
    }

    fn values(&mut self, body: &OneSelect<'_>, scope: &Scope<'_>) -> Outcome<Arm> {
        let mut rows = Vec::new();
        if let OneSelect::Values(all) = body {
            for row in all {
                rows.push(self.expressions(row, scope)?);
            }
        }
        if rows.iter().any(|it| it.len() != rows[0].len()) {
            return Err(invalid("all rows of VALUES need as many columns"));
        }
        let names = (0..rows[0].len()).map(column_alias).collect();
        Ok(Arm { is_values: true, names, rows, ..Arm::default() })
    }

    fn item(&mut self, item: &Item<'_>, scope: &Scope<'_>) -> Outcome<Vec<(String, Typed)>> {
        let table = match item {
            Item::Expr(expression, alias) => {
                let value = self.expression(expression, scope)?;
                // A column keeps the spelling of its table.
                let own = column_name(expression).map(|name| {
                    let mut names = scope.columns.iter().map(|it| &it.name);
                    names.find(|it| it.eq_ignore_ascii_case(&name)).cloned().unwrap_or(name)
                });
                let name = alias_of(alias.as_ref()).or(own);
                return Ok(vec![(name.unwrap_or_else(|| expression.to_string()), value)]);
            }
            Item::Star => None,
            Item::TableStar(table) => Some(unquoted(table.0)),
        };
        let columns = scope.columns.iter().filter(|column| match (&table, &column.table) {
            (None, _) => !column.is_merged,
            (Some(wanted), own) => own.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(wanted)),
        });
        let columns = Vec::from_iter(columns.map(|it| (it.name.clone(), it.value.clone())));
        self.count(columns.iter().map(|it| it.1.sql.len() + 64).sum())?;
        match columns.is_empty() {
            true => Err(unknown("table", table.as_deref().unwrap_or("*"))),
            false => Ok(columns),
        }
    }

    /// Translates a term of `ORDER BY` or `GROUP BY`, which can be a position or one of `names`.
    fn term(
        &mut self,
        term: &Expr<'_>,
        scope: &Scope<'_>,
        (names, row): (&[String], &[Typed]),
    ) -> Outcome<Typed> {
        if let Expr::Collate(inner, name) = without_parentheses(term) {
            let value = self.nested(|it| it.term(inner, scope, (names, row)))?;
            return self.collate(value, name);
        }
        if let (Expr::Id(name), [_, ..]) = (without_parentheses(term), names)
            && let Some((_, value)) =
                scope.aliases.iter().find(|it| it.0.eq_ignore_ascii_case(&unquoted(name.0)))
        {
            return self.count(value.sql.len()).map(|()| value.clone());
        }
        let Some(position) = position_of(term, names) else { return self.expression(term, scope) };
        let value = row.get(position).cloned().ok_or_else(|| {
            invalid(format!("a position in ORDER BY or GROUP BY is not from 1 to {}", row.len()))
        })?;
        self.count(value.sql.len()).map(|()| value)
    }

    pub(super) fn sort(
        &mut self,
        term: &SortedColumn<'_>,
        position: Option<usize>,
        value: Typed,
    ) -> Sort {
        self.check_order(&value.kind);
        self.place_mistake(|| format!("ORDER BY {}", term.expr));
        let is_descending = term.order == Some(SortOrder::Desc);
        let has_nulls_first = term.nulls.map_or(!is_descending, |it| it == NullsOrder::First);
        let text = term.expr.to_string();
        Sort { text, position, value, is_descending, has_nulls_first, has_own_collation: false }
    }

    pub(super) fn check_order(&mut self, kind: &Type) {
        match kind {
            Type::Json(_) => self.mistake(format!("a {kind} has no order; use one of its members")),
            Type::Mixed => self.mistake(
                "the schema gives this value no single type; select one event with WHERE type = \
                 '...' and name the field in the path, or write decimal(x) or cast(x as text)",
            ),
            _ => {}
        }
    }
}

impl CommonTable {
    /// Returns the number of the columns.
    fn define(&self, mut columns: Vec<TypedColumn>) -> Outcome<usize> {
        let (count, name) = (columns.len(), &self.name);
        if !self.names.is_empty() && self.names.len() != count {
            return Err(invalid(format!("the table {name} has {count} columns; name each one")));
        }
        columns.iter_mut().zip(&self.names).for_each(|(it, name)| it.name.clone_from(name));
        self.columns.replace(Some(columns));
        Ok(count)
    }
}

fn position_of(term: &Expr<'_>, names: &[String]) -> Option<usize> {
    match without_parentheses(term) {
        Expr::Literal(Literal::Numeric(digits)) => {
            digits.parse::<usize>().ok().map(|it| it.wrapping_sub(1))
        }
        Expr::Id(name) => names.iter().position(|it| it.eq_ignore_ascii_case(&unquoted(name.0))),
        _ => None,
    }
}
