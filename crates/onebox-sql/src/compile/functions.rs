//! The types of the functions for one row, and of `CAST`. A function that is not named here, or in
//! the modules for times, JSON and aggregates, does not exist.

use onebox_service::{Outcome, Refusal};

use super::conversions::{explain_literal, unfit_literal};
use super::{Compiler, Typed};
use crate::errors::invalid;
use crate::types::{Shape, Type};
use crate::values::{Function, arithmetic, lists, texts};

pub(super) fn unknown_function(name: &str, count: usize) -> Refusal {
    invalid(format!(
        "the function {name} is not available, or takes another number of arguments than {count}; \
         the manual's page \"Types in SQL\" lists the functions"
    ))
}

impl Compiler<'_> {
    pub(super) fn function(&mut self, name: &str, mut arguments: Vec<Typed>) -> Outcome<Typed> {
        let is_declared = self.environment.parameters.is_some();
        let is_bytes = arguments.first().is_some_and(|it| it.kind == Type::Bytes);
        Ok(match (name, arguments.len()) {
            ("date" | "time" | "datetime" | "julianday" | "unixepoch", _)
            | ("strftime", 1..)
            | ("timediff", 2) => self.time_function(name, arguments)?,
            _ if name.starts_with("json") => self.json_function(name, arguments)?,
            ("coalesce", 2..) | ("ifnull", 2) => self.choice(name, arguments),
            ("min" | "max", 2..) => {
                let result = self.choice(name, arguments);
                self.check_order(&result.kind);
                result
            }
            ("nullif", 2) => {
                let test = self.compare_values("=", [arguments[0].clone(), arguments[1].clone()]);
                self.branches(
                    "",
                    &[test],
                    vec![Typed::new("NULL", Type::Null), arguments.remove(0)],
                )
            }
            ("iif" | "if", count @ 2..) => {
                let (mut tests, mut results) = (Vec::new(), Vec::new());
                for (at, value) in arguments.into_iter().enumerate() {
                    match at % 2 == 0 && at + 1 < count {
                        true => tests.push(self.truth(value)),
                        false => results.push(value),
                    }
                }
                self.branches("", &tests, results)
            }
            ("likely" | "unlikely", 1) | ("likelihood", 2) => arguments.remove(0),
            ("like", 2..=3) | ("glob", 2) => self.pattern(name, arguments),
            ("contains", 2) => self.contains(arguments.remove(0), arguments.remove(0)),
            ("has_role", 1) if is_declared => {
                self.native(name, arguments, "t", Type::Bool).impersonal()
            }
            ("abs" | "sign", 1) | ("round", 1..=2) => self.of_number(name, arguments),
            ("decimal", 1) => self.cast(arguments.remove(0), "decimal"),
            ("uint", 1) => self.cast(arguments.remove(0), "integer"),
            ("digits", 1) => self.cast(arguments.remove(0), "text"),
            ("approximate", 1) => self.cast(arguments.remove(0), "real"),
            ("lower", 1) => self.of_texts(texts::lower, arguments),
            ("upper", 1) => self.of_texts(texts::upper, arguments),
            ("replace", 3) => self.of_texts(texts::replace, arguments),
            ("trim", 2) => self.of_texts(texts::trim::<true, true>, arguments),
            ("ltrim", 2) => self.of_texts(texts::trim::<true, false>, arguments),
            ("rtrim", 2) => self.of_texts(texts::trim::<false, true>, arguments),
            ("instr", 2) => {
                let [whole, part] = [0, 0].map(|_| arguments.remove(0));
                let [whole, part] = [whole, part]
                    .map(|it| if is_bytes { self.expect(it, &Type::Bytes) } else { self.text(it) });
                self.apply(texts::instr, &[&whole, &part], Type::Integer).impersonal()
            }
            ("length" | "octet_length", 1) => {
                self.native(name, arguments, "b", Type::Integer).impersonal()
            }
            ("substr" | "substring", 2..=3) => {
                self.native(name, arguments, "bi", if is_bytes { Type::Bytes } else { Type::TEXT })
            }
            ("trim" | "ltrim" | "rtrim" | "soundex" | "unistr", 1)
            | ("concat", 1..)
            | ("concat_ws", 2..) => self.native(name, arguments, "t", Type::TEXT),
            ("hex", 1) => self.native(name, arguments, "b", Type::TEXT),
            ("unhex", 1..=2) => self.native(name, arguments, "t", Type::Bytes),
            ("unicode", 1) => self.native(name, arguments, "t", Type::Integer),
            ("char", _) => self.native(name, arguments, "i", Type::TEXT),
            ("printf" | "format", 1..) => self.printf(arguments),
            ("quote", 1) => self.native(name, arguments, "v", Type::TEXT),
            ("typeof", 1) => self.native(name, arguments, "v", Type::TEXT).impersonal(),
            ("zeroblob", 1) => self.native(name, arguments, "i", Type::Bytes),
            ("random" | "randomblob" | "sqlite_version", _) if is_declared => {
                return Err(invalid(format!(
                    "{name}() can differ between two runs on the same rows; pass a value in the request"
                )));
            }
            ("random", 0) => self.native(name, arguments, "i", Type::Integer),
            ("randomblob", 1) => self.native(name, arguments, "i", Type::Bytes),
            ("sqlite_version", 0) => self.native(name, arguments, "i", Type::TEXT),
            (_, count) => return Err(unknown_function(name, count)),
        })
    }

    /// Returns the call of a function of SQLite. `signature` has a letter for each argument, and its
    /// last one repeats: a text, bytes or a text, an integer, or any value.
    pub(super) fn native(
        &mut self,
        name: &str,
        arguments: Vec<Typed>,
        signature: &str,
        kind: Type,
    ) -> Typed {
        let letters = signature.chars().chain(signature.chars().last().into_iter().cycle());
        let arguments =
            arguments.into_iter().zip(letters).map(|(value, letter)| match (letter, &value.kind) {
                ('b', Type::Bytes) => value,
                ('i', _) | ('v', Type::Integer) => self.narrow(value),
                ('v', Type::Money | Type::Duration) => self.convert(value, &Type::Decimal),
                ('v', _) => self.convert(value, &Type::Any),
                _ => self.text(value),
            });
        let arguments = Vec::from_iter(arguments);
        // A part of a text keeps its collation.
        let own = arguments.first().map(|it| &it.kind).filter(|it| matches!(it, Type::Text(_)));
        Typed::native(name, &arguments, own.filter(|_| kind == Type::TEXT).cloned().unwrap_or(kind))
    }

    /// Rounds each decimal for its `%.2f`. SQLite would round its float, which can be below the half.
    fn printf(&mut self, mut arguments: Vec<Typed>) -> Typed {
        let format =
            arguments[0].literal().filter(|it| !it.contains('*')).unwrap_or("").replace("%%", "");
        for (rest, value) in format.split('%').skip(1).zip(&mut arguments[1..]) {
            let (flags, letters) = rest.split_at(rest.find(char::is_alphabetic).unwrap_or(0));
            let places = flags.split_once('.').map_or(Some(6), |it| it.1.parse::<u8>().ok());
            let is_exact = matches!(value.kind, Type::Decimal | Type::Money | Type::Duration);
            if let Some(places) = places.filter(|_| is_exact && letters.starts_with('f')) {
                *value = self.of_number(
                    "round",
                    vec![value.clone(), Typed::new(places.to_string(), Type::Integer)],
                );
            }
        }
        self.native("printf", arguments, "tv", Type::TEXT)
    }

    fn of_texts(&mut self, function: Function, arguments: Vec<Typed>) -> Typed {
        let texts = Vec::from_iter(arguments.into_iter().map(|it| self.text(it)));
        self.apply(function, &Vec::from_iter(&texts), texts[0].kind.clone())
    }

    fn of_number(&mut self, name: &str, mut arguments: Vec<Typed>) -> Typed {
        let value = self.number(arguments.remove(0));
        match name {
            "abs" => self.apply(arithmetic::abs, &[&value], value.kind.clone()),
            "sign" => Typed::native(name, &[self.convert(value, &Type::Real)], Type::Integer),
            _ => {
                let places = arguments.pop().unwrap_or_else(|| Typed::new("0", Type::Integer));
                let places = self.expect(places, &Type::Integer);
                let is_integer = value.kind == Type::Integer;
                let value = if is_integer { self.convert(value, &Type::Decimal) } else { value };
                self.apply(arithmetic::round, &[&value, &places], value.kind.clone())
            }
        }
    }

    fn contains(&mut self, list: Typed, item: Typed) -> Typed {
        let wanted = match &list.kind {
            Type::Json(Shape::List(kind)) => Type::clone(kind),
            Type::Json(Shape::Unknown)
            | Type::Null
            | Type::Literal(_)
            | Type::Text(_)
            | Type::Any
            | Type::Mixed => item.kind.clone(),
            other => {
                self.mistake(format!("contains() needs a list, and not {other}"));
                item.kind.clone()
            }
        };
        let kind = self.common_type([&wanted, &item.kind].into_iter());
        let item = self.convert(item, &kind);
        // An index receives the item from a function with two arguments.
        let item = match kind {
            Type::Enum(_) => self.text(item),
            Type::Bool
            | Type::Integer
            | Type::Text(None)
            | Type::Literal(_)
            | Type::Caller
            | Type::Any => item,
            _ => return self.apply(lists::is_item, &[&item, &list], Type::Bool).impersonal(),
        };
        Typed::native(&lists::CONTAINS.to_string_lossy(), &[list, item], Type::Bool).impersonal()
    }

    pub(super) fn cast(&mut self, value: Typed, name: &str) -> Typed {
        let name = name.to_ascii_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|it| name.contains(it));
        let to = match &name[..] {
            "date" => Type::Date,
            "timestamp" | "timestamptz" | "datetime" => Type::Time,
            "decimal" | "numeric" => Type::Decimal,
            "bool" | "boolean" => Type::Bool,
            "duration" => Type::Duration,
            "money" => Type::Money,
            _ if has(&["int"]) => Type::Integer,
            _ if has(&["char", "clob", "text", "string"]) => Type::TEXT,
            _ if has(&["blob", "bytes"]) => Type::Bytes,
            _ if has(&["real", "floa", "doub"]) => Type::Real,
            _ => {
                let advice =
                    "use integer, real, decimal, text, blob, date, timestamp, duration or money";
                self.mistake(format!("there is no type {name}; {advice}"));
                return self.number(value);
            }
        };
        let is_time = |it: &Type| matches!(it, Type::Time | Type::DateTime | Type::Date);
        let is_possible = match (&value.kind, &to) {
            (from, _)
                if *from == to || *from == Type::Null || from.is_text() || from.is_untyped() =>
            {
                true
            }
            (_, Type::Text(_)) | (Type::Enum(_), Type::Integer) | (Type::Integer, Type::Bool) => {
                true
            }
            (from, Type::Integer | Type::Real | Type::Decimal) => {
                from.is_number() || *from == Type::Money
            }
            (from, Type::Duration) => from.is_number(),
            (from, to) => is_time(from) && is_time(to),
        };
        if let Some(text) = unfit_literal(&value.kind, &to) {
            self.mistake(explain_literal(text, &to));
        } else if !is_possible {
            self.mistake(format!("no cast leads from {} to {to}", value.kind));
        }
        // The cast of the caller's name is that of any text.
        let is_caller = value.kind == Type::Caller;
        self.convert(if is_caller { Typed { kind: Type::TEXT, ..value } } else { value }, &to)
    }
}
