//! Translates each construct that compares: the operators, `BETWEEN`, `IN`, and `CASE` with a value.

use onebox_service::Outcome;
use sqlite3_parser::ast::{Expr, Select};

use super::conversions::{explain_literal, unfit_literal};
use super::scope::Scope;
use super::statement::column_alias;
use super::syntax::without_parentheses;
use super::{Compiler, Typed};
use crate::errors::invalid;
use crate::types::Type;
use crate::values::times::{self, DATE_BYTES};
use crate::values::{arithmetic, casts};

/// One value, or a row of them.
pub(super) struct Operand {
    values: Vec<Typed>,
    /// The table that has the values, if they are the columns of a subquery.
    from: Option<String>,
}

impl From<Typed> for Operand {
    fn from(value: Typed) -> Operand {
        Operand { values: vec![value], from: None }
    }
}

impl Operand {
    pub(super) fn of_table(values: Vec<Typed>, from: String) -> Operand {
        Operand { values, from: Some(from) }
    }

    fn sql(&self) -> String {
        let values = Vec::from_iter(self.values.iter().map(Typed::keyed)).join(", ");
        match &self.from {
            Some(from) => format!("(SELECT {values} FROM {from})"),
            None if self.values.len() == 1 => values,
            None => format!("({values})"),
        }
    }
}

/// Returns true for a date, and for a literal without a zone.
pub(super) fn is_local(kind: &Type) -> bool {
    match kind {
        Type::Literal(texts) => texts.iter().all(|it| times::is_without_zone(it)),
        other => *other == Type::Date,
    }
}

impl Compiler<'_> {
    /// Returns the comparison of an operand with one other, or with the two of `BETWEEN`. Money is
    /// neither less nor more than that of another currency.
    pub(super) fn comparison(
        &mut self,
        mut operands: Vec<Operand>,
        operator: &str,
    ) -> Outcome<String> {
        let operators = if operands.len() == 3 { &[">=", "<="][..] } else { &[operator] };
        let texts = self.align_operands(&mut operands, operators)?;
        let mut sql = format!("{} {operator} {}", texts[0], texts[1..].join(" AND "));
        if !matches!(operator, "=" | "<>" | "IS" | "IS NOT")
            && operands[0].values.iter().any(|it| it.kind == Type::Money)
        {
            if operands[0].values.len() > 1 {
                self.mistake("a row with money has no order; compare its values one by one");
            }
            let values = Vec::from_iter(texts.into_iter().map(|it| Typed::new(it, Type::Money)));
            for other in values[1..].iter().filter(|_| operands[0].values.len() == 1) {
                sql += &format!(
                    " AND {}",
                    self.apply(arithmetic::has_same_currency, &[&values[0], other], Type::Bool).sql
                );
            }
        }
        Ok(format!("({sql})"))
    }

    pub(super) fn operand(&mut self, expression: &Expr<'_>, scope: &Scope<'_>) -> Outcome<Operand> {
        match without_parentheses(expression) {
            Expr::Parenthesized(items) => {
                Ok(Operand { values: self.expressions(items, scope)?, from: None })
            }
            Expr::Subquery(select) => self.subquery_operand(select, scope),
            _ => self.expression(expression, scope).map(Operand::from),
        }
    }

    pub(super) fn subquery_operand(
        &mut self,
        select: &Select<'_>,
        scope: &Scope<'_>,
    ) -> Outcome<Operand> {
        let statement = self.select(select, scope, None)?;
        let columns = statement.columns().into_iter().enumerate();
        let values = columns.map(|(at, it)| Typed::new(column_alias(at), it.kind));
        Ok(Operand::of_table(values.collect(), format!("({})", statement.sql())))
    }

    pub(super) fn compare_values(&mut self, operator: &str, pair: [Typed; 2]) -> String {
        let mut pair = pair.map(Operand::from);
        self.align_column(&mut pair, 0, &[operator]);
        format!("({} {operator} {})", pair[0].sql(), pair[1].sql())
    }

    /// Returns the texts of operands that can be tested for equality.
    pub(super) fn comparable(&mut self, mut operands: Vec<Operand>) -> Outcome<Vec<String>> {
        self.align_operands(&mut operands, &["="])
    }

    /// The first operand meets each other one with an operator, and the last operator repeats.
    fn align_operands(
        &mut self,
        operands: &mut [Operand],
        operators: &[&str],
    ) -> Outcome<Vec<String>> {
        let width = operands[0].values.len();
        if operands.iter().any(|it| it.values.len() != width) {
            return Err(invalid("both sides of a comparison need as many columns"));
        }
        (0..width).for_each(|at| self.align_column(operands, at, operators));
        Ok(operands.iter().map(Operand::sql).collect())
    }

    fn align_column(&mut self, operands: &mut [Operand], at: usize, operators: &[&str]) {
        let kinds = Vec::from_iter(operands.iter().map(|it| it.values[at].kind.clone()));
        let kind = self.comparison_type(&kinds);
        for (position, other) in kinds[1..].iter().enumerate() {
            let operator = operators[position.min(operators.len() - 1)];
            self.check_operator(operator, (&kinds[0], other), &kind);
        }
        // Beside a date or a text without a zone, the result of `datetime` is the time of its clock.
        let is_on_clock = kind == Type::Time
            && kinds.iter().any(is_local)
            && kinds.iter().all(|it| is_local(it) || *it == Type::DateTime);
        for value in operands.iter_mut().map(|it| &mut it.values[at]) {
            if is_on_clock && value.kind == Type::DateTime {
                *value = self.apply(times::without_offset, &[value], Type::DateTime);
            } else if kinds.contains(&Type::Time) && self.local_dates.contains(&value.sql) {
                self.mistake(
                    "this date would begin at midnight in UTC; write datetime(..., 'start of day')",
                );
            } else if matches!((&value.kind, &kind), (Type::Date | Type::DateTime, Type::Text(_))) {
                self.mistake(format!(
                    "a {0} and a text do not fit; change the field, or use cast(x as {0})",
                    value.kind
                ));
            }
            let is_foreign = value.kind.is_untyped()
                || (value.kind.common(&kind).as_ref() != Some(&kind) && !value.kind.is_number());
            *value = match &kind {
                _ if kind.is_untyped() || casts::is_free(&value.kind, &kind) => {
                    self.convert(value.clone(), &kind)
                }
                // An untyped value can have a fraction.
                Type::Integer if is_foreign => {
                    self.apply(casts::try_number, &[value], kind.clone())
                }
                _ if is_foreign => self.apply(casts::try_cast, &[value], kind.clone()),
                _ => self.convert(value.clone(), &kind),
            };
        }
    }

    /// An untyped value takes the type of the others.
    fn comparison_type(&mut self, kinds: &[Type]) -> Type {
        let typed = kinds.iter().filter(|it| !it.is_untyped() && !matches!(it, Type::Literal(_)));
        let has_literal = kinds.iter().any(|it| matches!(it, Type::Literal(_)));
        let kind = match self.meet(typed.clone()) {
            Type::Null | Type::Caller | Type::Digits if has_literal => Type::TEXT,
            Type::Digits => Type::Integer,
            Type::Null => self.meet(kinds.iter()),
            Type::DateTime if has_literal => Type::Time,
            // The types do not fit. SQLite would read a text beside a number as a number.
            Type::Any => typed
                .clone()
                .find(|it| it.is_number() || **it == Type::Time)
                .cloned()
                .unwrap_or(Type::TEXT),
            kind => kind,
        };
        if kind == Type::Mixed && kinds.iter().filter(|it| **it != Type::Null).count() > 1 {
            self.check_order(&kind);
        }
        let is_time = |it: &Type| unfit_literal(it, &Type::Time).is_none();
        match kinds.iter().find_map(|it| unfit_literal(it, &kind)) {
            None => kind,
            Some(_) if kind == Type::Date && kinds.iter().all(is_time) => Type::Time,
            Some(text) => {
                self.mistake(explain_literal(text, &kind));
                Type::TEXT
            }
        }
    }

    fn check_operator(&mut self, operator: &str, (left, right): (&Type, &Type), common: &Type) {
        if operator.contains(['<', '>']) && operator != "<>" {
            self.check_order(common);
        }
        // A period is a day or more beside a time, and a month or more beside a date.
        let bytes_max = match common {
            Type::Time => DATE_BYTES,
            Type::Date => DATE_BYTES - 1,
            _ => return,
        };
        let is_period = |kind: &Type| match kind {
            Type::Literal(texts) => texts.iter().any(|it| it.trim().len() <= bytes_max),
            other => *other == Type::Date && *common == Type::Time,
        };
        let is_point = |kind: &Type| !is_period(kind) && *kind != Type::Null;
        let omits_period = match operator {
            "<" | ">" => false,
            "<=" => is_point(left) && is_period(right),
            ">=" => is_period(left) && is_point(right),
            _ => (is_point(left) && is_period(right)) || (is_period(left) && is_point(right)),
        };
        if omits_period {
            self.mistake(
                "a day or a month stands for its first moment, so this omits the rest of it; compare \
                 date(x) with a whole date, or use < with the following one",
            );
        }
    }
}
