//! Parses the operators of an expression, with the precedences of SQLite.

use onebox_service::Outcome;

use super::comparison::{Test, compare};
use super::compound::{self, Statement};
use super::scope::Scope;
use super::syntax::{Input, Node};
use super::{calls, sources};
use crate::conversion::{Conversion, Domain};
use crate::shapes::{ANY_NUMBER, ANY_TEXT, Class, Form, Shape, Shapes};
use crate::sqlite::invalid;
use crate::tokens::Token;

/// The infix operators, from the weakest to the strongest.
const LEVELS: [&str; 9] = [
    "or",
    "and",
    "= == != <> is in between like glob regexp match not isnull notnull escape",
    "< <= > >=",
    "& | << >>",
    "+ -",
    "* / %",
    "|| -> ->>",
    "collate",
];
const EQUALITY_LEVEL: usize = 2;

#[derive(Clone, Default)]
pub(super) struct Expression {
    pub(super) sql: String,
    pub(super) shapes: Shapes,
    /// The name, if the expression is a column.
    pub(super) column: Option<String>,
    /// The query names the table of that column.
    pub(super) is_qualified: bool,
    /// [`Scope::expanded`] has replaced the name of that column.
    pub(super) is_expanded: bool,
    /// The content, if the expression is a text or a number.
    pub(super) literal: Option<String>,
    /// A computed text or number, with [`ANY_TEXT`] and [`ANY_NUMBER`] for its unknown parts.
    pub(super) pattern: Option<String>,
    /// The members of a row value, or the columns of `subquery`.
    pub(super) parts: Vec<Expression>,
    /// A subquery that returns a row, or the rows of an `IN`.
    pub(super) subquery: Option<Statement>,
}

impl Expression {
    pub(super) fn new(sql: String, shapes: impl Into<Shapes>) -> Expression {
        Expression { sql, shapes: shapes.into(), ..Expression::default() }
    }

    fn of_rows(rows: Statement) -> Expression {
        let whole = Expression::new(format!("({})", rows.sql), Shape::Other);
        Expression { parts: rows.references(), subquery: Some(rows), ..whole }
    }

    /// Returns what is known of the expression as a JSON path, or as a part of one.
    pub(super) fn path(&self) -> &str {
        let is_number = self.shapes.is(Shape::IntegerColumn)
            || self.shapes.is(Shape::Scalar(Domain::Number, Form::Sortable));
        let known = self.literal.as_deref().or(self.pattern.as_deref());
        known.unwrap_or(if is_number { ANY_NUMBER } else { ANY_TEXT })
    }

    pub(super) fn convert(&mut self, conversion: Conversion, domain: Domain) {
        // SQLite would round the literal of a long number.
        let is_number = self.shapes.is(Shape::Other) && conversion == Conversion::Key;
        if let Some(digits) =
            self.literal.take().filter(|it| is_number && it.parse::<f64>().is_ok())
        {
            self.sql = format!("'{digits}'");
        }
        self.sql = conversion.call(domain, &self.sql);
    }

    /// Prepares the expression for a test of its truth. SQLite would read an object or quotes as 0.
    pub(super) fn make_condition(&mut self) {
        match self.shapes.class() {
            Class::Typed(_) if self.shapes.has_one_spelling() => {}
            Class::Typed(domain @ (Domain::Time | Domain::Date)) => {
                self.convert(Conversion::Key, domain);
            }
            Class::Typed(domain) => self.convert(Conversion::Rounded, domain),
            Class::Plain | Class::Ambiguous => {}
        }
    }

    /// Prepares the expression for arithmetic, and returns the shape of a result.
    pub(super) fn make_number(&mut self, conversion: Conversion) -> Outcome<Shape> {
        let Class::Typed(domain) = self.shapes.class() else { return Ok(Shape::Other) };
        let result = match domain {
            Domain::Number | Domain::Decimal => Shape::Scalar(Domain::Number, Form::Sortable),
            Domain::Duration => Shape::Scalar(domain, Form::Sortable),
            Domain::Money => {
                return Err(invalid(
                    "the query computes with a Money, whose currencies can differ; use decimal(x) \
                     for its amount, and group by x ->> 'currencyCode'",
                ));
            }
            Domain::Time | Domain::Date => {
                return Err(invalid(
                    "the query computes with a time or a date, which is a text; use \
                     unixepoch(x, 'subsec') for its seconds, or datetime(x, '+1 day')",
                ));
            }
        };
        if !self.shapes.is(result.clone()) {
            self.convert(conversion, domain);
        }
        Ok(result)
    }
}

pub(super) fn joined(expressions: &[Expression]) -> String {
    Vec::from_iter(expressions.iter().map(|it| &*it.sql)).join(", ")
}

pub(super) fn list(input: Input<'_>, scope: &Scope<'_>) -> Outcome<Vec<Expression>> {
    input.items().map(|it| whole(it, scope)).collect()
}

pub(super) fn whole(mut input: Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    let expression = next(&mut input, scope)?;
    input.end().map(|()| expression)
}

pub(super) fn condition(input: Input<'_>, scope: &Scope<'_>) -> Outcome<String> {
    let mut condition = whole(input, scope)?;
    condition.make_condition();
    Ok(condition.sql)
}

pub(super) fn next(input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    from_level(0, input, scope)
}

fn from_level(weakest: usize, input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    scope.work.nested(|| {
        let mut left = operand(input, scope)?;
        scope.work.count(&left.sql, &left.shapes)?;
        while let Some(level) = (weakest..LEVELS.len()).find(|it| input.has(0, LEVELS[*it])) {
            left = infix(left, level, input, scope)?;
        }
        Ok(left)
    })
}

fn infix(
    mut left: Expression,
    level: usize,
    input: &mut Input<'_>,
    scope: &Scope<'_>,
) -> Outcome<Expression> {
    let start = *input;
    input.eat("not");
    let operator = input.take()?.name();
    if operator == "is" {
        for word in ["not", "distinct", "from"] {
            input.eat(word);
        }
    }
    let words = input.since(start);
    let mut shapes = Shapes::from(Shape::Other);
    let mut pattern = None;
    let right = match &*operator {
        "collate" => {
            left.sql += &format!(" {words} {}", input.take()?.text());
            return Ok(left);
        }
        "null" | "isnull" | "notnull" => String::new(),
        "in" => members(&mut left, input, scope)?,
        "between" => {
            let mut low = from_level(level, input, scope)?;
            input.eat("and");
            let mut high = from_level(level + 1, input, scope)?;
            compare(vec![&mut left, &mut low, &mut high], Test::Order)?;
            format!("{} AND {}", low.sql, high.sql)
        }
        _ => {
            let mut right = from_level(level + 1, input, scope)?;
            shapes = binary(&mut left, &operator, &mut right)?;
            pattern = match &*operator {
                "||" => Some([left.path(), right.path()].concat()),
                "+" | "-" | "*" | "/" | "%" => Some(ANY_NUMBER.to_owned()),
                _ => None,
            };
            right.sql
        }
    };
    Ok(Expression { pattern, ..Expression::new(left.sql + " " + words + " " + &right, shapes) })
}

fn binary(left: &mut Expression, operator: &str, right: &mut Expression) -> Outcome<Shapes> {
    match operator {
        "is" if matches!(right.column.as_deref(), Some("true" | "false")) => left.make_condition(),
        "is" if right.column.as_deref() == Some("null") => {}
        "and" | "or" => {
            left.make_condition();
            right.make_condition();
        }
        "=" | "==" | "!=" | "<>" | "is" => compare(vec![left, right], Test::Equality)?,
        "<" | "<=" | ">" | ">=" => compare(vec![left, right], Test::Order)?,
        "+" | "-" | "*" | "/" | "%" | "&" | "|" | "<<" | ">>" => {
            let is_float = |it: &Expression| it.literal.as_ref().is_some_and(|it| it.contains('.'));
            let rounds = is_float(left) || is_float(right);
            let conversion = if rounds { Conversion::Rounded } else { Conversion::Operand };
            return Ok(match [left.make_number(conversion)?, right.make_number(conversion)?] {
                [Shape::Other, shape] | [_, shape @ Shape::Scalar(Domain::Duration, _)] => shape,
                [shape, _] => shape,
            }
            .into());
        }
        "||" => return Ok(calls::text_of([&left.shapes, &right.shapes])),
        "->>" => return Ok(left.shapes.at(right.path())),
        "->" => return Ok(left.shapes.at(right.path()).map(Shape::quoted)),
        _ => {}
    }
    Ok(Shape::Other.into())
}

/// Returns the right side of an `IN`.
fn members(left: &mut Expression, input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<String> {
    let mut group = input.group();
    // SQLite reads `IN ((SELECT ...))` as a subquery, too.
    while let Some(Input([only])) = group
        && only.inner().is_select()
    {
        group = Some(only.inner());
    }
    let rows = match group {
        Some(inner) if inner.is_select() => compound::statement(inner, scope)?,
        Some(inner) => {
            let mut items = list(inner, scope)?;
            compare(std::iter::once(left).chain(&mut items).collect(), Test::Equality)?;
            return Ok(format!("({})", joined(&items)));
        }
        None => {
            let (sql, source) = sources::named(input, scope)?;
            Statement { sql: format!("SELECT * FROM {sql}"), columns: source.columns }
        }
    };
    let mut right = Expression::of_rows(rows);
    compare(vec![left, &mut right], Test::Equality)?;
    Ok(right.sql)
}

fn operand(input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    let start = *input;
    let node = input.take()?;
    let text = node.text();
    if node.is_group() {
        return group(node.inner(), scope);
    } else if node.is("case") {
        return case(input, scope);
    } else if node.is("not exists - + ~") {
        return prefix(node, input, scope);
    }
    let literal = |shape: Shape| Expression {
        literal: Some(node.unquoted()),
        ..Expression::new(text.to_owned(), shape)
    };
    match node.kind {
        Token::Number => return Ok(literal(Shape::Other)),
        Token::Text if !input.has(0, ".") => return Ok(literal(Shape::Literal)),
        Token::Symbol | Token::Blank => {
            let shapes = scope.work.parameter(text).unwrap_or(Shape::Other.into());
            return Ok(Expression::new(text.to_owned(), shapes));
        }
        Token::Text | Token::Word | Token::QuotedName => {}
    }
    if let Some(arguments) = input.group() {
        return calls::call(node, arguments, input, scope);
    }
    let mut table = None;
    let mut name = node.name();
    while input.eat(".") {
        table = Some(std::mem::replace(&mut name, input.take()?.name()));
    }
    let shapes = match scope.column(table.as_deref(), &name) {
        _ if node.is("null") => Shapes::default(),
        Some(shapes) => shapes,
        None if node.is("true false current_date current_time current_timestamp") => {
            Shape::Other.into()
        }
        None => Shape::Unknown.into(),
    };
    let is_qualified = table.is_some();
    let expanded = scope.expanded(table.as_deref(), &name).filter(|_| !node.is("null"));
    let is_expanded = expanded.is_some();
    let sql = expanded.unwrap_or_else(|| input.since(start).to_owned());
    Ok(Expression { column: Some(name), is_qualified, is_expanded, ..Expression::new(sql, shapes) })
}

fn prefix(operator: &Node<'_>, input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    let level = if operator.is("not") { EQUALITY_LEVEL } else { LEVELS.len() };
    let mut operand = from_level(level, input, scope)?;
    if operator.is("not") {
        operand.make_condition();
    }
    let shapes = match operator.text() {
        "+" => operand.shapes.computed(),
        "-" | "~" => operand.make_number(Conversion::Operand)?.into(),
        _ => Shape::Other.into(),
    };
    let is_negative_number = operator.is("-") && operand.shapes.is(Shape::Other);
    let literal = operand.literal.filter(|_| is_negative_number).map(|it| format!("-{it}"));
    let sql = format!("{} {}", operator.text(), operand.sql);
    Ok(Expression { literal, ..Expression::new(sql, shapes) })
}

fn group(inner: Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    if inner.is_select() {
        let rows = compound::statement(inner, scope)?;
        return Ok(match &rows.columns[..] {
            [only] => Expression::new(format!("({})", rows.sql), only.shapes.clone()),
            _ => Expression::of_rows(rows),
        });
    }
    let mut parts = list(inner, scope)?;
    let sql = format!("({})", joined(&parts));
    Ok(match parts.len() {
        1 => Expression { sql, ..parts.remove(0) },
        _ => Expression { parts, ..Expression::new(sql, Shape::Other) },
    })
}

fn case(input: &mut Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    let mut base = (!input.has(0, "when")).then(|| next(input, scope)).transpose()?;
    let mut conditions = Vec::new();
    let mut results = Vec::new();
    while input.eat("when") {
        conditions.push(next(input, scope)?);
        input.eat("then");
        results.push(next(input, scope)?);
    }
    let otherwise = input.eat("else").then(|| next(input, scope)).transpose()?;
    input.eat("end");
    if base.is_some() {
        compare(base.iter_mut().chain(&mut conditions).collect(), Test::Equality)?;
    } else {
        conditions.iter_mut().for_each(Expression::make_condition);
    }
    let mut sql = format!("CASE {}", base.unwrap_or_default().sql);
    for (condition, result) in conditions.iter().zip(&results) {
        sql += &format!(" WHEN {} THEN {}", condition.sql, result.sql);
    }
    sql.extend(otherwise.iter().map(|it| format!(" ELSE {}", it.sql)));
    let shapes = Shapes::union(results.iter().chain(&otherwise).map(|it| &it.shapes));
    Ok(Expression::new(sql + " END", shapes.computed()))
}
