//! The functions of SQLite that compare, compute with or return their arguments, and windows.

use onebox_service::Outcome;

use super::CALLER_TYPE;
use super::comparison::{Test, compare, make_sortable, split_term, terms};
use super::expression::{self, Expression, joined};
use super::scope::Scope;
use super::syntax::{Input, Node};
use crate::conversion::{Conversion, Domain};
use crate::personal_parts::PersonalParts;
use crate::shapes::{ANY_NUMBER, ANY_TEXT, Class, Form, Shape, Shapes};

pub(super) const DECIMAL_SUM: &str = "onebox_decimal_sum";

struct Call {
    /// In lower case, and `json` in place of `jsonb`.
    function: String,
    /// The name in the query.
    head: String,
    is_distinct: bool,
    arguments: Vec<Expression>,
    /// The text after the arguments, with the parenthesis.
    tail: String,
}

/// `input` continues after the arguments.
pub(super) fn call(
    name: &Node<'_>,
    mut inner: Input<'_>,
    input: &mut Input<'_>,
    scope: &Scope<'_>,
) -> Outcome<Expression> {
    if name.is("cast") {
        return cast(inner, scope);
    }
    let is_distinct = inner.eat("distinct");
    inner.eat("all");
    let arguments = expression::list(inner.until(|it| it.has(0, "order")), scope)?;
    let mut tail = match inner.eat("order") && inner.eat("by") {
        true => format!(" ORDER BY {})", terms(inner, Test::Order, scope, |_| None)?),
        false => ")".to_owned(),
    };
    // As the last word of a result column, each of the two keywords is an alias.
    if input.0.len() > 1 && input.eat("filter") {
        let mut condition = input.take()?.inner();
        condition.eat("where");
        tail += &format!(" FILTER (WHERE {})", expression::condition(condition, scope)?);
    }
    if input.0.len() > 1 && input.eat("over") {
        tail += &match input.group() {
            Some(definition) => format!(" OVER ({})", window("", definition, scope)?),
            None => format!(" OVER {}", input.take()?.text()),
        };
    }
    let function = name.name().replace("jsonb", "json");
    let personal = personal_parts(&function, &arguments);
    let head = name.text().to_owned();
    let result = Call { function, head, is_distinct, arguments, tail }.rewrite()?;
    Ok(Expression { shapes: result.shapes.with_personal(personal), ..result })
}

/// Returns the personal parts of the result of a function.
fn personal_parts(function: &str, arguments: &[Expression]) -> PersonalParts {
    let all = || PersonalParts::from_iter(arguments.iter().map(|it| it.shapes.personal.clone()));
    let member = |pair: &[Expression]| match pair {
        [Expression { literal: Some(name), .. }, value] => value.shapes.personal.within(name),
        _ => pair.iter().map(|it| it.shapes.personal.as_whole()).collect(),
    };
    match (function, arguments) {
        ("count" | "length" | "octet_length" | "instr" | "contains" | "typeof", _)
        | ("json_array_length" | "json_type" | "json_valid", _) => PersonalParts::default(),
        ("json_object", _) => arguments.chunks(2).map(member).collect(),
        ("json_group_object", [key, value]) => {
            [key.shapes.personal.as_whole(), value.shapes.personal.clone()].into_iter().collect()
        }
        ("json_extract", [json, path]) => json.shapes.at(path.path()).personal,
        ("nullif", [value, _]) => value.shapes.personal.clone(),
        ("coalesce" | "ifnull" | "iif" | "if" | "min" | "max" | "lag" | "lead", _)
        | ("first_value" | "last_value" | "nth_value", _)
        | ("json" | "json_array" | "json_group_array", _) => all(),
        _ => all().as_whole(),
    }
}

impl Call {
    fn sql(&self) -> String {
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        format!("{}({distinct}{}{}", self.head, joined(&self.arguments), self.tail)
    }

    fn rewrite(mut self) -> Outcome<Expression> {
        let all = Shapes::union(self.arguments.iter().map(|it| &it.shapes));
        let shapes: Shapes = match (&*self.function, &mut self.arguments[..]) {
            ("min" | "max", _) => return Ok(self.extreme(&all)),
            ("nullif", [value, other]) => {
                let mut key = value.clone();
                compare(vec![&mut key, other], Test::Equality)?;
                if key.sql != value.sql {
                    let sql = format!("iif({} = ({}), NULL, {})", key.sql, other.sql, value.sql);
                    return Ok(Expression::new(sql, value.shapes.computed()));
                }
                value.shapes.clone()
            }
            ("count", [value]) if self.is_distinct => {
                make_sortable(value, Test::Equality);
                Shape::Other.into()
            }
            ("iif" | "if", [branches @ .., _]) => {
                branches.iter_mut().step_by(2).for_each(Expression::make_condition);
                result_of(&self.function, &self.arguments, all)
            }
            ("sum", [_]) => return self.sum(all.class()),
            ("avg" | "total" | "round" | "sign" | "approximate", [value, ..]) => {
                value.make_number(Conversion::Rounded)?.into()
            }
            // SQLite returns a float for digits, on which a query like `abs(x) / 100` relies.
            ("abs", _) if all.class() == Class::Typed(Domain::Number) => {
                Shape::Scalar(Domain::Number, Form::Sortable).into()
            }
            ("abs", [value]) => value.make_number(Conversion::Operand)?.into(),
            // `%f` would print the JSON of an amount as 0.
            ("printf" | "format", [format, values @ ..]) => {
                let pattern = format.path().replace("%d", ANY_NUMBER).replace("%s", ANY_TEXT);
                let pattern = (!pattern.contains('%')).then_some(pattern);
                for value in values {
                    let is_json = value.shapes.iter().any(|it| matches!(it, Shape::Message(_)));
                    if let Class::Typed(domain @ (Domain::Decimal | Domain::Money)) =
                        value.shapes.class()
                        && is_json
                    {
                        value.convert(Conversion::Printed, domain);
                    }
                }
                return Ok(Expression { pattern, ..Expression::new(self.sql(), text_of([&all])) });
            }
            ("decimal", _) => Shape::Scalar(Domain::Decimal, Form::Any).into(),
            ("date" | "time" | "datetime" | "julianday" | "unixepoch" | "strftime", times)
            | ("timediff", times) => {
                for time in times.iter_mut().filter(|it| !it.shapes.has_one_spelling()) {
                    if let Class::Typed(domain @ (Domain::Date | Domain::Time)) =
                        time.shapes.class()
                    {
                        time.convert(Conversion::Key, domain);
                    }
                }
                Shape::Other.into()
            }
            (function, arguments) => result_of(function, arguments, all),
        };
        Ok(Expression::new(self.sql(), shapes.computed()))
    }

    fn extreme(mut self, all: &Shapes) -> Expression {
        match all.class() {
            Class::Typed(domain) if !all.is_sortable() => {
                self.arguments.iter_mut().for_each(|it| it.convert(Conversion::Pack, domain));
                let shapes = match domain {
                    Domain::Number => Shape::Scalar(domain, Form::Any).into(),
                    _ => all.computed(),
                };
                return Expression::new(Conversion::Unpack.call(domain, &self.sql()), shapes);
            }
            Class::Ambiguous => {
                for argument in &mut self.arguments {
                    argument.convert(Conversion::Unambiguous, Domain::Number);
                }
            }
            Class::Typed(_) | Class::Plain => self.align_caller(),
        }
        Expression::new(self.sql(), all.computed())
    }

    /// Turns the name `7` into the id 7, unless the other argument is a text. Each text would
    /// otherwise be greater than each number.
    fn align_caller(&mut self) {
        let Some(other) = self.arguments.iter().find(|it| !it.shapes.has_caller) else { return };
        let is_text = format!("typeof({}) = 'text'", other.sql);
        for caller in self.arguments.iter_mut().filter(|it| it.shapes.has_caller) {
            let id = Conversion::IdOfName.call(Domain::Number, &caller.sql);
            caller.sql = format!("iif({is_text}, {}, {id})", caller.sql);
        }
    }

    /// The function `sum` itself reads the digits of a number.
    fn sum(mut self, class: Class) -> Outcome<Expression> {
        let shape = self.arguments[0].clone().make_number(Conversion::Operand)?;
        match class {
            Class::Typed(domain @ (Domain::Decimal | Domain::Duration)) => {
                DECIMAL_SUM.clone_into(&mut self.head);
                if self.is_distinct {
                    self.arguments[0].convert(Conversion::Printed, domain);
                }
                let mut sum = Expression::new(self.sql(), Shape::Scalar(domain, Form::Any));
                if domain == Domain::Duration {
                    sum.convert(Conversion::Rounded, domain);
                }
                return Ok(sum);
            }
            _ if self.is_distinct && !self.arguments[0].shapes.has_one_spelling() => {
                make_sortable(&mut self.arguments[0], Test::Equality);
            }
            Class::Typed(_) | Class::Plain | Class::Ambiguous => {}
        }
        Ok(Expression::new(self.sql(), shape))
    }
}

/// Returns the shapes of a function that needs no conversion. `all` are those of its arguments.
fn result_of(function: &str, arguments: &[Expression], all: Shapes) -> Shapes {
    match (function, arguments) {
        ("coalesce" | "ifnull", _) => all,
        ("iif" | "if", _) => Shapes::union(arguments.chunks(2).map(|it| &it[it.len() - 1].shapes)),
        ("lag" | "lead", _) => Shapes::union(arguments.iter().step_by(2).map(|it| &it.shapes)),
        ("first_value" | "last_value" | "nth_value" | "json" | "json_pretty", [value, ..])
        | ("likely" | "unlikely" | "likelihood" | "json_remove", [value, ..]) => {
            value.shapes.clone()
        }
        ("json_extract", [json, path]) => json.shapes.at(path.path()),
        ("json_array_length" | "json_type" | "json_valid" | "json_error_position", _) => {
            Shape::Other.into()
        }
        _ if function.starts_with("json_") => all.rearranged(),
        (
            "substr" | "substring" | "lower" | "upper" | "trim" | "ltrim" | "rtrim" | "replace",
            _,
        )
        | ("printf" | "format" | "concat" | "concat_ws" | "hex" | "digits", _) => text_of([&all]),
        _ => Shape::Other.into(),
    }
}

/// Returns the shape of a text that is made from other values.
pub(super) fn text_of<const N: usize>(parts: [&Shapes; N]) -> Shapes {
    let all = Shapes::union(parts);
    let is_constant = all.are_all(&[Shape::Literal, Shape::Other]);
    Shapes::from(if is_constant { Shape::Literal } else { Shape::Text })
        .with_personal(all.personal.as_whole())
}

fn cast(mut inner: Input<'_>, scope: &Scope<'_>) -> Outcome<Expression> {
    let mut value = expression::next(&mut inner, scope)?;
    let target = inner.text().to_ascii_lowercase();
    let names = |parts: &[&str]| parts.iter().any(|it| target.contains(it));
    let shape = match value.shapes.class() {
        _ if names(&["char", "clob", "text"]) => Shape::Text,
        _ if names(&["blob"]) => Shape::Other,
        // The integer at the beginning of a time is its year.
        Class::Typed(Domain::Time) if names(&["int"]) => Shape::Other,
        _ if names(&["int"]) => {
            value.make_number(Conversion::Operand)?;
            Shape::IntegerColumn
        }
        _ => value.make_number(Conversion::Rounded)?,
    };
    let mut shapes = Shapes::from(shape).with_personal(value.shapes.personal.as_whole());
    shapes.has_caller = target.ends_with(&CALLER_TYPE.to_ascii_lowercase());
    Ok(Expression::new(format!("CAST({} {})", value.sql, inner.text()), shapes))
}

/// Returns true if a window has a frame like `RANGE 5 PRECEDING`, which computes with its order.
pub(super) fn is_measured(mut window: Input<'_>) -> bool {
    window.until(|it| it.has(0, "range"));
    window.0.windows(2).any(|it| it[1].is("preceding following") && !it[0].is("unbounded"))
}

/// Rewrites the definition of a window. Its name is empty after `OVER`.
pub(super) fn window(name: &str, mut input: Input<'_>, scope: &Scope<'_>) -> Outcome<String> {
    let is_measured = is_measured(input) || scope.measured_windows.iter().any(|it| it == name);
    let mut sql = input.until(|it| it.has(1, "by")).text().to_owned();
    while input.has(1, "by") {
        let clause = input.take()?;
        input.eat("by");
        // The keywords of frames are names of columns, unless they follow an operand.
        let mut is_after_operand = false;
        let list = input.until(|it| {
            let ends = is_after_operand && it.has(0, "order rows range groups");
            is_after_operand = !it.has(0, ", . + - * / % || = < > <= >= != and or when then else");
            ends
        });
        let list = if clause.is("order") && is_measured {
            let (term, suffix) = split_term(list);
            let mut term = expression::whole(term, scope)?;
            term.make_number(Conversion::Operand)?;
            if term.shapes.class() == Class::Ambiguous {
                make_sortable(&mut term, Test::Order);
            }
            format!("{} {suffix}", term.sql)
        } else {
            let test = if clause.is("order") { Test::Order } else { Test::Equality };
            terms(list, test, scope, |_| None)?
        };
        sql += &format!(" {} BY {list}", clause.text());
    }
    Ok(sql + " " + input.text())
}
