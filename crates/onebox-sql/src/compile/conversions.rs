//! Finds the type in which values meet, and converts them to it.

use super::syntax::quoted_text;
use super::{Compiler, Typed};
use crate::types::{Shape, Type};
use crate::value::Held;
use crate::values::{arithmetic, casts};

impl Typed {
    /// Returns the text of a literal.
    pub(super) fn literal(&self) -> Option<&str> {
        let Type::Literal(texts) = &self.kind else { return None };
        texts
            .first()
            .map(String::as_str)
            .filter(|it| texts.len() == 1 && quoted_text(it) == self.sql)
    }

    pub(super) fn of_text(text: &str) -> Typed {
        Typed::new(quoted_text(text), Type::Literal(std::sync::Arc::new([text.to_owned()].into())))
    }
}

/// Returns the first text of a literal that is no value of a type.
pub(crate) fn unfit_literal<'t>(kind: &'t Type, to: &Type) -> Option<&'t str> {
    let Type::Literal(texts) = kind else { return None };
    let is_unfit = |text: &&str| match to {
        Type::Enum(values) => {
            values.get_value_by_name(text).is_none() && text.parse::<i32>().is_err()
        }
        _ => casts::read(text, to).is_none(),
    };
    texts.iter().map(String::as_str).find(is_unfit)
}

/// Returns the mistake for a text that is no value of a type.
pub(crate) fn explain_literal(text: &str, kind: &Type) -> String {
    let example = match kind {
        Type::Enum(values) => {
            let names = Vec::from_iter(values.values().map(|it| format!("'{}'", it.name())));
            format!("write one of {}, or cast the enum to a text", names.join(", "))
        }
        Type::Time | Type::DateTime => "write a time like '2026-03-01T09:30:00Z'".to_owned(),
        Type::Date => "write a date like '2026-03-01'".to_owned(),
        Type::Duration => "write seconds like '90s'".to_owned(),
        Type::Money => "write an amount like '9.50 EUR'".to_owned(),
        Type::Json(Shape::List(_)) => {
            "write JSON, or find an item with contains(list, item)".to_owned()
        }
        Type::Json(_) => "write JSON, or take a member with ->>".to_owned(),
        Type::Integer => {
            "write digits like 1200, or a number like 1200.5 without quotes".to_owned()
        }
        _ => "write a number like 1200.5; `||` joins texts".to_owned(),
    };
    format!("'{text:.40}' is no {kind}; {example}")
}

fn explain_types(own: &Type, other: &Type) -> String {
    let has = |test: fn(&Type) -> bool| test(own) || test(other);
    let advice = if has(|it| *it == Type::Money) {
        "write money like '0 EUR', or use its amount decimal(x)"
    } else if has(|it| matches!(it, Type::Json(Shape::List(_)))) {
        "find an item with contains(list, item), or read the items with json_each(list)"
    } else if own.is_text() && other.is_text() {
        "one value has only one collation"
    } else if has(|it| matches!(it, Type::Time | Type::DateTime | Type::Date))
        && has(Type::is_number)
    {
        "convert the time with unixepoch(x), or write one like '2026-03-01T09:30:00Z'"
    } else {
        "change the type of one, or convert it with cast(x as text) or another cast"
    };
    format!("the types {own} and {other} do not fit; {advice}")
}

impl Compiler<'_> {
    /// Returns the type of a value that is one of several, as in `coalesce`.
    pub(super) fn common_type<'t>(
        &mut self,
        kinds: impl Iterator<Item = &'t Type> + Clone,
    ) -> Type {
        let common = self.meet(kinds.clone().filter(|it| !matches!(it, Type::Literal(_))));
        let literals =
            kinds.filter_map(|it| if let Type::Literal(all) = it { Some(all) } else { None });
        let texts =
            std::collections::BTreeSet::from_iter(literals.flat_map(|it| it.iter().cloned()));
        if texts.is_empty() {
            return common;
        }
        let literal = Type::Literal(texts.into());
        let common = common.common(&literal).unwrap_or(Type::Any);
        match (unfit_literal(&literal, &common), &common) {
            (Some(_), Type::DateTime | Type::Date) => Type::TEXT,
            (Some(text), _) => {
                self.mistake(explain_literal(text, &common));
                Type::Any
            }
            (None, _) => common,
        }
    }

    /// Returns the common type, without a look at the texts of literals.
    pub(super) fn meet<'t>(&mut self, kinds: impl Iterator<Item = &'t Type>) -> Type {
        kinds.fold(Type::Null, |common, kind| {
            common.common(kind).unwrap_or_else(|| {
                self.mistake(explain_types(&common, kind));
                Type::Any
            })
        })
    }

    /// Returns the call of a function that returns one of its arguments.
    pub(super) fn choice(&mut self, name: &str, arguments: Vec<Typed>) -> Typed {
        let (values, result) = self.unify(arguments);
        let texts = Vec::from_iter(values.iter().map(Typed::keyed));
        Typed { sql: format!("{name}({})", texts.join(", ")), ..result }
    }

    /// Converts values to their common type. Also returns their union, which lacks its text.
    pub(super) fn unify(&mut self, values: Vec<Typed>) -> (Vec<Typed>, Typed) {
        let kind = self.common_type(values.iter().map(|it| &it.kind));
        let values = Vec::from_iter(values.into_iter().map(|it| self.convert(it, &kind)));
        let personal = values.iter().map(|it| it.personal.clone()).collect();
        (values, Typed { sql: String::new(), kind, personal })
    }

    /// Converts a value, and checks nothing before the query runs.
    pub(super) fn convert(&mut self, value: Typed, to: &Type) -> Typed {
        let is_json = |kind: &Type| matches!(kind, Type::Json(_));
        let personal = match is_json(&value.kind) && is_json(to) {
            true => value.personal.clone(),
            false => value.personal.as_whole(),
        };
        let sql = match value.literal().and_then(|text| casts::read(text, to)) {
            _ if casts::is_free(&value.kind, to) => {
                // A column would keep its collation, and its index would receive any text.
                let is_special = value.kind.collation().is_some() || value.kind == Type::Time;
                let is_plain = to.collation().is_none() && *to != Type::Time;
                if is_special && is_plain { format!("({} || '')", value.sql) } else { value.sql }
            }
            Some(Held::Text(text)) => quoted_text(&text),
            _ => self.apply(casts::cast, &[&value], to.clone()).sql,
        };
        Typed { sql, kind: to.clone(), personal }
    }

    /// Converts the operand of an operator or a function, which must have the type or a narrower one.
    pub(super) fn expect(&mut self, value: Typed, to: &Type) -> Typed {
        if let Some(text) = unfit_literal(&value.kind, to) {
            self.mistake(explain_literal(text, to));
        } else if !value.kind.is_untyped() && value.kind.common(to).as_ref() != Some(to) {
            let kind = &value.kind;
            self.mistake(format!("this needs the type {to}, and not {kind}; use cast(x as {to})"));
        }
        self.convert(value, to)
    }

    /// Each value but bytes has a text.
    pub(super) fn text(&mut self, value: Typed) -> Typed {
        match value.kind {
            Type::Text(_) => return value,
            Type::Bytes => self.mistake("bytes are no text; use hex(x), or cast(x as text)"),
            _ => {}
        }
        self.convert(value, &Type::TEXT)
    }

    /// Returns an integer for SQLite's own functions and operators.
    pub(super) fn narrow(&mut self, value: Typed) -> Typed {
        let value = self.expect(value, &Type::Integer);
        match value.sql.parse::<i64>() {
            Ok(_) => value,
            Err(_) => self.apply(arithmetic::narrow, &[&value], Type::Integer),
        }
    }

    /// Returns the operand of arithmetic. An untyped value becomes an integer or a float.
    pub(super) fn number(&mut self, value: Typed) -> Typed {
        let to = match &value.kind {
            Type::Integer | Type::Real | Type::Decimal | Type::Duration | Type::Money => {
                return value;
            }
            Type::Null | Type::Bool | Type::Caller | Type::Digits => Type::Integer,
            kind @ Type::Literal(_) => {
                let mut kinds =
                    [Type::Integer, Type::Decimal, Type::Duration, Type::Money].into_iter();
                kinds.find(|it| unfit_literal(kind, it).is_none()).unwrap_or(Type::Real)
            }
            Type::Any | Type::Mixed => return self.apply(casts::to_number, &[&value], Type::Any),
            kind => {
                self.mistake(match kind {
                    Type::Time | Type::DateTime | Type::Date => format!(
                        "a {kind} is no number; use unixepoch(x), or a modifier as in date(x, '+1 day')"
                    ),
                    _ => format!("a value of the type {kind} is no number; use cast(x as integer) or decimal(x)"),
                });
                let value = self.convert(value, &Type::Any);
                return self.apply(casts::try_number, &[&value], Type::Any);
            }
        };
        self.expect(value, &to)
    }
}
