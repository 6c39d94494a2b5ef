//! Translates literals, names, parameters and operators.

use onebox_service::Outcome;
use sqlite3_parser::ast::{Expr, LikeOperator, Literal, Operator, UnaryOperator};

use super::comparisons::Operand;
use super::conversions::unfit_literal;
use super::scope::{Scope, unknown};
use super::syntax::{unquoted, without_parentheses};
use super::{Compiler, Typed};
use crate::errors::invalid;
use crate::limits::{SQL_CHAIN_MAX, SQL_NESTING_MAX, SQL_OPTIONAL_FILTERS_MAX};
use crate::types::Type;
use crate::values::{Function, arithmetic, collations, patterns};

impl Compiler<'_> {
    pub(super) fn nested<T>(&mut self, work: impl FnOnce(&mut Self) -> Outcome<T>) -> Outcome<T> {
        if self.depth == SQL_NESTING_MAX {
            return Err(invalid(format!(
                "the query is nested over {SQL_NESTING_MAX} deep; divide it"
            )));
        }
        self.depth += 1;
        let result = work(self);
        self.depth -= 1;
        result
    }

    pub(super) fn expression(
        &mut self,
        expression: &Expr<'_>,
        scope: &Scope<'_>,
    ) -> Outcome<Typed> {
        let value = self.nested(|it| it.translate(expression, scope))?;
        self.place_mistake(|| expression.to_string());
        // A table of `WITH` can double the size of a type without a longer text.
        let size = if let Type::Json(shape) = &value.kind { shape.size() } else { 0 };
        self.count(value.sql.len() + 64 * size).map(|()| value)
    }

    pub(super) fn expressions(
        &mut self,
        all: &[Expr<'_>],
        scope: &Scope<'_>,
    ) -> Outcome<Vec<Typed>> {
        all.iter().map(|it| self.expression(it, scope)).collect()
    }

    pub(super) fn condition(
        &mut self,
        expression: &Expr<'_>,
        scope: &Scope<'_>,
    ) -> Outcome<String> {
        let value = self.expression(expression, scope)?;
        let sql = self.truth(value);
        self.place_mistake(|| expression.to_string());
        Ok(sql)
    }

    pub(super) fn truth(&mut self, Typed { sql, kind, .. }: Typed) -> String {
        if !kind.is_number() && !kind.is_untyped() && kind != Type::Null {
            self.mistake(format!("a value of the type {kind} is no condition; compare it"));
        }
        // SQLite would read the text of NaN as 0.
        if kind == Type::Real { format!("({sql} <> 0)") } else { sql }
    }

    fn translate(&mut self, expression: &Expr<'_>, scope: &Scope<'_>) -> Outcome<Typed> {
        match expression {
            Expr::Literal(literal) => self.literal(literal),
            Expr::Id(name) => column(scope, None, name.0),
            Expr::Name(name) => column(scope, None, name.0),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                column(scope, Some(&unquoted(table.0)), name.0)
            }
            Expr::Variable(name) => self.parameter(name),
            Expr::Parenthesized(items) => match &items[..] {
                [Expr::Binary(_, Operator::Or, _)] => self.chain(&items[0], true, scope),
                [only] => self.expression(only, scope),
                _ => Err(invalid("a row of values can only be compared")),
            },
            Expr::Binary(_, Operator::And | Operator::Or, _) => {
                self.chain(expression, false, scope)
            }
            Expr::Binary(left, operator, right) => self.binary(left, *operator, right, scope),
            Expr::Unary(operator, operand) => self.unary(*operator, operand, scope),
            Expr::Collate(operand, name) => {
                let value = self.expression(operand, scope)?;
                self.collate(value, name)
            }
            Expr::Cast { expr, type_name } => {
                let value = self.expression(expr, scope)?;
                if type_name.as_ref().is_some_and(|it| it.size.is_some()) {
                    self.mistake("a type has no size here; use round(x, n) or substr(x, 1, n)");
                }
                Ok(self.cast(value, type_name.as_ref().map_or("", |it| it.name)))
            }
            Expr::Case { base, when_then_pairs, else_expr } => {
                self.case(*base, when_then_pairs, *else_expr, scope)
            }
            Expr::FunctionCall { .. } | Expr::FunctionCallStar { .. } => {
                self.call(expression, scope)
            }
            Expr::Subquery(select) => {
                let statement = self.select(select, scope, None)?;
                let Ok([only]) = <[_; 1]>::try_from(statement.columns()) else {
                    return Err(invalid("a subquery for one value needs one column"));
                };
                Ok(Typed {
                    sql: format!("({})", statement.sql()),
                    kind: only.kind,
                    personal: only.personal,
                })
            }
            _ => Ok(Typed::new(format!("({})", self.predicate(expression, scope)?), Type::Bool)),
        }
    }

    fn predicate(&mut self, expression: &Expr<'_>, scope: &Scope<'_>) -> Outcome<String> {
        let negation = |not: &bool| if *not { "NOT " } else { "" };
        let (lhs, not, set) = match expression {
            Expr::IsNull(operand) => return Ok(self.expression(operand, scope)?.sql + " IS NULL"),
            Expr::NotNull(operand) => {
                return Ok(self.expression(operand, scope)?.sql + " IS NOT NULL");
            }
            Expr::Exists(select) => {
                return Ok(format!("EXISTS ({})", self.select(select, scope, None)?.sql()));
            }
            Expr::Like { lhs, not, op, rhs, escape } => {
                let name = match op {
                    LikeOperator::Like => "like",
                    LikeOperator::Glob => "glob",
                    LikeOperator::Match | LikeOperator::Regexp => {
                        return Err(invalid(
                            "MATCH and REGEXP are not available; use LIKE or GLOB",
                        ));
                    }
                };
                let operands = [*rhs, *lhs].into_iter().chain(*escape);
                let operands = Outcome::from_iter(operands.map(|it| self.expression(it, scope)))?;
                return Ok(format!("{}{}", negation(not), self.pattern(name, operands).sql));
            }
            Expr::Between { lhs, not, start, end } => {
                let operands =
                    Outcome::from_iter([lhs, start, end].map(|it| self.operand(it, scope)))?;
                return Ok(format!("{}{}", negation(not), self.comparison(operands, "BETWEEN")?));
            }
            Expr::InList { lhs, not, rhs } => {
                let items = rhs.unwrap_or(&[]);
                if let [Expr::Subquery(select)] = items {
                    (lhs, not, self.subquery_operand(select, scope)?)
                } else {
                    let operands =
                        [*lhs].into_iter().chain(items).map(|it| self.operand(it, scope));
                    let operands = operands.collect::<Outcome<_>>()?;
                    let texts = self.comparable(operands)?;
                    return Ok(format!(
                        "{} {}IN ({})",
                        texts[0],
                        negation(not),
                        texts[1..].join(", ")
                    ));
                }
            }
            Expr::InSelect { lhs, not, rhs } => (lhs, not, self.subquery_operand(rhs, scope)?),
            Expr::InTable { lhs, not, rhs, args: None } => {
                let (from, columns) = self.table(rhs, None, &[], scope)?;
                (
                    lhs,
                    not,
                    Operand::of_table(columns.into_iter().map(|it| it.value).collect(), from),
                )
            }
            _ => {
                return Err(invalid("a SELECT cannot have RAISE, or a function directly after IN"));
            }
        };
        let operands = vec![self.operand(lhs, scope)?, set];
        let texts = self.comparable(operands)?;
        Ok(format!("{} {}IN {}", texts[0], negation(not), texts[1]))
    }

    /// The arguments are the pattern, the text, and possibly an escape.
    pub(super) fn pattern(&mut self, name: &str, arguments: Vec<Typed>) -> Typed {
        let mut texts = Vec::from_iter(arguments.into_iter().map(|it| self.text(it)));
        texts.swap(0, 1);
        let function = if name == "glob" { patterns::glob } else { patterns::like };
        self.apply(function, &Vec::from_iter(&texts), Type::Bool).impersonal()
    }

    fn literal(&mut self, literal: &Literal<'_>) -> Outcome<Typed> {
        Ok(match literal {
            Literal::Numeric(text) => self.numeral(text),
            Literal::String(text) => Typed::of_text(&unquoted(text)),
            Literal::Blob(digits) => Typed::new(format!("x'{digits}'"), Type::Bytes),
            Literal::Null | Literal::Keyword(_) => Typed::new("NULL", Type::Null),
            Literal::CurrentDate => self.time_function("date", Vec::new())?,
            Literal::CurrentTime => self.time_function("time", Vec::new())?,
            Literal::CurrentTimestamp => self.time_function("datetime", Vec::new())?,
        })
    }

    fn numeral(&mut self, text: &str) -> Typed {
        let text = text.replace('_', "").to_ascii_lowercase();
        let hexadecimal = text.strip_prefix("0x").and_then(|it| u128::from_str_radix(it, 16).ok());
        let text = hexadecimal.map_or(text, |it| it.to_string());
        if text.contains('e') {
            return Typed::new(text, Type::Real);
        } else if let Ok(small) = text.parse::<i64>() {
            return Typed::new(small.to_string(), Type::Integer);
        }
        let literal = Typed::of_text(&text);
        let is_integer = unfit_literal(&literal.kind, &Type::Integer).is_none();
        self.expect(literal, if is_integer { &Type::Integer } else { &Type::Decimal })
    }

    fn parameter_position(&self, text: &str) -> Outcome<usize> {
        let Some(parameters) = self.environment.parameters else {
            return Err(invalid("the query has a parameter; write its value into the text"));
        };
        let Some(name) = text.strip_prefix(':') else {
            return Err(invalid("write a parameter as :name, with the name of a field"));
        };
        let mut named = parameters.iter().enumerate().filter(|(_, it)| it.name == name);
        match (named.next(), named.next()) {
            (Some((position, _)), None) => Ok(position),
            (Some(_), Some(_)) => {
                Err(invalid(format!("onebox sets :{name}; rename that field of the request")))
            }
            (None, _) => {
                let names = Vec::from_iter(parameters.iter().map(|it| format!(":{}", it.name)));
                Err(invalid(format!("there is no parameter :{name}; use {}", names.join(", "))))
            }
        }
    }

    fn parameter(&mut self, text: &str) -> Outcome<Typed> {
        let position = self.parameter_position(text)?;
        self.facts.parameters.insert(position);
        let parameter = &self.environment.parameters.unwrap_or(&[])[position];
        let (kind, personal) = (parameter.kind.clone(), parameter.personal.clone());
        Ok(Typed { sql: format!("?{}", position + 1), kind, personal })
    }

    /// Translates the operands of `AND` or of `OR` in a loop, because programs write long chains.
    fn chain(&mut self, whole: &Expr<'_>, is_enclosed: bool, scope: &Scope<'_>) -> Outcome<Typed> {
        let is_or = matches!(whole, Expr::Binary(_, Operator::Or, _));
        let (wanted, word) = if is_or { (Operator::Or, " OR ") } else { (Operator::And, " AND ") };
        let (mut first, mut operands) = (whole, Vec::new());
        while let Expr::Binary(left, operator, right) = first
            && *operator == wanted
        {
            operands.push(*right);
            first = left;
        }
        if operands.len() >= SQL_CHAIN_MAX {
            return Err(invalid(format!(
                "the query chains over {SQL_CHAIN_MAX} conditions; use IN"
            )));
        }
        match self.optional_filter(first).filter(|_| is_enclosed).transpose()? {
            Some(position) if self.environment.absent.contains(&position) => {
                return Ok(Typed::new("1", Type::Bool));
            }
            Some(position) => _ = self.facts.filters.insert(position),
            None => operands.push(first),
        }
        if self.facts.filters.len() > SQL_OPTIONAL_FILTERS_MAX {
            let max = SQL_OPTIONAL_FILTERS_MAX;
            return Err(invalid(format!("a statement has at most {max} optional filters")));
        }
        let texts = operands.iter().rev().map(|it| self.condition(it, scope));
        let texts = Outcome::<Vec<String>>::from_iter(texts)?;
        // The condition that remains of a filter can be a number.
        let end = if texts.len() == 1 { " AND 1" } else { "" };
        Ok(Typed::new(format!("({}{end})", texts.join(word)), Type::Bool))
    }

    /// Returns the parameter of `:name IS NULL`. SQLite would use no index for the conditions after its
    /// `OR`, so a request runs a translation that has either these alone, or none.
    fn optional_filter(&self, first: &Expr<'_>) -> Option<Outcome<usize>> {
        let (Expr::Binary(Expr::Variable(name), Operator::Is, Expr::Literal(Literal::Null))
        | Expr::IsNull(Expr::Variable(name))) = first
        else {
            return None;
        };
        Some(self.parameter_position(name).and_then(|position| {
            match self.environment.parameters.unwrap_or(&[])[position].can_be_absent {
                true => Ok(position),
                false => {
                    Err(invalid(format!("{name} is never null; declare the field `optional`")))
                }
            }
        }))
    }

    fn binary(
        &mut self,
        left: &Expr<'_>,
        operator: Operator,
        right: &Expr<'_>,
        scope: &Scope<'_>,
    ) -> Outcome<Typed> {
        let symbol = match operator {
            Operator::Equals => "=",
            Operator::NotEquals => "<>",
            Operator::Less => "<",
            Operator::LessEquals => "<=",
            Operator::Greater => ">",
            Operator::GreaterEquals => ">=",
            Operator::Is => "IS",
            Operator::IsNot => "IS NOT",
            _ => {
                let pair = [self.expression(left, scope)?, self.expression(right, scope)?];
                return Ok(self.compute(operator, pair));
            }
        };
        let sql = match without_parentheses(right) {
            Expr::Id(word) if symbol.starts_with("IS") && truth_of(word.0).is_some() => {
                format!("({} {symbol} {})", self.condition(left, scope)?, word.0)
            }
            right => {
                let operands = vec![self.operand(left, scope)?, self.operand(right, scope)?];
                if *right == Expr::Literal(Literal::Null) && !symbol.starts_with("IS") {
                    self.mistake(
                        "a comparison with NULL is never true; write IS NULL or IS NOT NULL",
                    );
                }
                self.comparison(operands, symbol)?
            }
        };
        Ok(Typed::new(sql, Type::Bool))
    }

    fn compute(&mut self, operator: Operator, pair: [Typed; 2]) -> Typed {
        let (pair, symbol) = match operator {
            Operator::ArrowRight | Operator::ArrowRightShift => {
                let [value, path] = pair;
                return self.member(
                    value,
                    path,
                    if operator == Operator::ArrowRight { "->" } else { "->>" },
                );
            }
            Operator::Concat => (pair.map(|it| self.text(it)), "||"),
            Operator::BitwiseAnd => (pair.map(|it| self.narrow(it)), "&"),
            Operator::BitwiseOr => (pair.map(|it| self.narrow(it)), "|"),
            Operator::LeftShift => (pair.map(|it| self.narrow(it)), "<<"),
            Operator::RightShift => (pair.map(|it| self.narrow(it)), ">>"),
            _ => return self.arithmetic(operator, pair),
        };
        let kind = self.meet(pair.iter().map(|it| &it.kind));
        Typed::derived(format!("({} {symbol} {})", pair[0].sql, pair[1].sql), kind, &pair)
    }

    fn arithmetic(&mut self, operator: Operator, [left, right]: [Typed; 2]) -> Typed {
        let is_time = |it: &Typed| matches!(it.kind, Type::Time | Type::DateTime);
        let is_length = |it: &Typed| match &it.kind {
            literal @ Type::Literal(_) => unfit_literal(literal, &Type::Duration).is_none(),
            other => *other == Type::Duration,
        };
        let is_moment =
            |it: &Typed| is_time(it) || matches!(it.kind, Type::Literal(_)) && !is_length(it);
        match operator {
            Operator::Add if is_length(&left) && is_time(&right) => {
                return self.arithmetic(operator, [right, left]);
            }
            Operator::Add | Operator::Subtract if is_time(&left) && is_length(&right) => {
                let (time, mut length) =
                    (self.convert(left, &Type::Time), self.convert(right, &Type::Duration));
                if operator == Operator::Subtract {
                    length = self.apply(arithmetic::negate, &[&length], Type::Duration);
                }
                return self.apply(arithmetic::shift_time, &[&time, &length], Type::Time);
            }
            Operator::Subtract
                if is_moment(&left) && is_moment(&right) && (is_time(&left) || is_time(&right)) =>
            {
                let [left, right] = [left, right].map(|it| self.expect(it, &Type::Time));
                return self.apply(arithmetic::subtract_times, &[&left, &right], Type::Duration);
            }
            _ => {}
        }
        let function: Function = match operator {
            Operator::Add => arithmetic::binary::<'+'>,
            Operator::Subtract => arithmetic::binary::<'-'>,
            Operator::Multiply => arithmetic::binary::<'*'>,
            Operator::Divide => arithmetic::binary::<'/'>,
            _ => arithmetic::binary::<'%'>,
        };
        let is_additive = matches!(operator, Operator::Add | Operator::Subtract);
        let is_null = [&left, &right].iter().any(|it| it.kind == Type::Null);
        let pair = [left, right].map(|it| self.number(it));
        let kind = match (&pair[0].kind, operator, &pair[1].kind) {
            (Type::Money, Operator::Add | Operator::Subtract, Type::Money)
            | (Type::Money, Operator::Multiply | Operator::Divide, Type::Integer | Type::Decimal)
            | (Type::Integer | Type::Decimal, Operator::Multiply, Type::Money) => Type::Money,
            (Type::Money, ..) | (.., Type::Money) if is_null => Type::Money,
            (Type::Money, ..) | (.., Type::Money) => {
                self.mistake("money adds to money, and multiplies or divides by an exact number; use decimal(x)");
                Type::Real
            }
            (Type::Any, _, Type::Decimal | Type::Duration)
            | (Type::Decimal | Type::Duration, _, Type::Any) => Type::Decimal,
            (own, _, other) => match own.common(other).unwrap_or(Type::Any) {
                Type::Duration if !is_additive => Type::Decimal,
                kind => kind,
            },
        };
        // The function reads an integer as any other number.
        let [left, right] = pair.map(|it| match (&it.kind, &kind) {
            (Type::Integer, _) | (_, Type::Money) => it,
            _ => self.convert(it, &kind),
        });
        let left = if kind == Type::Real && right.kind == Type::Integer {
            self.convert(left, &kind)
        } else {
            left
        };
        self.apply(function, &[&left, &right], kind)
    }

    fn unary(
        &mut self,
        operator: UnaryOperator,
        operand: &Expr<'_>,
        scope: &Scope<'_>,
    ) -> Outcome<Typed> {
        let value = self.expression(operand, scope)?;
        Ok(match operator {
            UnaryOperator::Not => Typed::new(format!("(NOT {})", self.truth(value)), Type::Bool),
            UnaryOperator::Positive => Typed { sql: format!("(+{})", value.sql), ..value },
            UnaryOperator::BitwiseNot => {
                let value = self.narrow(value);
                Typed { sql: format!("(~{})", value.sql), ..value }
            }
            UnaryOperator::Negative => {
                let value = self.number(value);
                self.apply(arithmetic::negate, &[&value], value.kind.clone())
            }
        })
    }

    pub(super) fn collate(&mut self, value: Typed, name: &str) -> Outcome<Typed> {
        let name = unquoted(name);
        let collation = match collations::name_of(&name) {
            _ if name.eq_ignore_ascii_case("binary") => None,
            Some(known) => Some(known.into()),
            None => {
                return Err(invalid(format!(
                    "no such collation: {name}; use unicode, nocase, or a language like \"de-AT\""
                )));
            }
        };
        if !value.kind.is_text() && !value.kind.is_untyped() && value.kind != Type::Null {
            self.mistake(format!(
                "COLLATE needs a text, and not {}; remove it, or cast",
                value.kind
            ));
        }
        Ok(self.convert(value, &Type::Text(collation)))
    }

    fn case(
        &mut self,
        base: Option<&Expr<'_>>,
        pairs: &[(Expr<'_>, Expr<'_>)],
        otherwise: Option<&Expr<'_>>,
        scope: &Scope<'_>,
    ) -> Outcome<Typed> {
        let tests = pairs.iter().map(|it| &it.0);
        let mut tests = match base {
            Some(base) => {
                let operands = [base].into_iter().chain(tests).map(|it| self.operand(it, scope));
                let operands = operands.collect::<Outcome<_>>()?;
                self.comparable(operands)?
            }
            None => Outcome::from_iter(tests.map(|it| self.condition(it, scope)))?,
        };
        let base = base.map(|_| tests.remove(0)).unwrap_or_default();
        let results = pairs.iter().map(|it| &it.1).chain(otherwise);
        let results = Outcome::from_iter(results.map(|it| self.expression(it, scope)))?;
        Ok(self.branches(&base, &tests, results))
    }

    /// A result after those of the tests is that of `ELSE`.
    pub(super) fn branches(&mut self, base: &str, tests: &[String], results: Vec<Typed>) -> Typed {
        let (results, union) = self.unify(results);
        let branches = results.iter().enumerate().map(|(at, result)| match tests.get(at) {
            Some(test) => format!(" WHEN {test} THEN {}", result.sql),
            None => format!(" ELSE {}", result.sql),
        });
        Typed { sql: format!("(CASE {base}{} END)", String::from_iter(branches)), ..union }
    }
}

fn truth_of(word: &str) -> Option<bool> {
    word.to_ascii_lowercase().parse().ok()
}

fn column(scope: &Scope<'_>, table: Option<&str>, name: &str) -> Outcome<Typed> {
    let truth = || truth_of(name).map(|it| Typed::new(u8::from(it).to_string(), Type::Bool));
    let name = unquoted(name);
    let missing = || unknown("column", &table.map_or(name.clone(), |it| format!("{it}.{name}")));
    scope.column(table, &name)?.or_else(truth).ok_or_else(missing)
}
