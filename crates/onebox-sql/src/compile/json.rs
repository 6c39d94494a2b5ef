//! Follows types into JSON, and through the functions that build it.

use onebox_service::Outcome;

use super::functions::unknown_function;
use super::scope::{Column, unknown};
use super::sources::Source;
use super::{Compiler, Typed, list};
use crate::errors::invalid;
use crate::personal_parts::PersonalParts;
use crate::types::{Shape, Type};
use crate::values::json;

const UNKNOWN: Type = Type::Json(Shape::Unknown);

/// A step of a path: the name of a member, or an index like `[0]`.
enum Step {
    Name(String),
    Index(String),
}

/// A place in JSON.
struct Place {
    /// The SQL of the path.
    path: String,
    kind: Type,
    personal: PersonalParts,
}

/// Reads a path of SQLite, or a label.
fn steps_of(path: &str) -> Option<Vec<Step>> {
    let Some(mut rest) = path.strip_prefix('$') else {
        return Some(vec![if path.starts_with('[') {
            Step::Index(path.into())
        } else {
            Step::Name(path.into())
        }]);
    };
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, end) = if let Some(quoted) = rest.strip_prefix(".\"") {
            let name = &quoted[..quoted.find('"')?];
            (Step::Name(name.into()), name.len() + 3)
        } else if let Some(plain) = rest.strip_prefix('.') {
            let name = plain.split(['.', '[']).next()?;
            (Step::Name(name.into()), name.len() + 1)
        } else {
            let end = rest.find(']').filter(|_| rest.starts_with('['))? + 1;
            (Step::Index(rest[..end].into()), end)
        };
        steps.push(step);
        rest = &rest[end..];
    }
    Some(steps)
}

/// Returns the members of the types that are messages in JSON.
fn members_of(kind: &Type) -> Vec<(String, Type)> {
    let named =
        |all: &[(&str, Type)]| all.iter().map(|(name, it)| ((*name).into(), it.clone())).collect();
    match kind {
        Type::Json(shape) => shape.members(),
        Type::Decimal => named(&[("value", Type::Decimal)]),
        Type::Money => named(&[
            ("currencyCode", Type::TEXT),
            ("units", Type::Integer),
            ("nanos", Type::Integer),
        ]),
        Type::Date => named(&["year", "month", "day"].map(|it| (it, Type::Integer))),
        _ => Vec::new(),
    }
}

/// Returns the type of a value that comes from one of several fields.
fn one_of(kinds: &[Type]) -> Type {
    let shape = |kind: &Type| if let Type::Json(shape) = kind { Some(shape.clone()) } else { None };
    match Option::<Vec<Shape>>::from_iter(kinds.iter().map(shape)) {
        _ if kinds.iter().all(|it| *it == kinds[0]) => kinds.first().cloned().unwrap_or(Type::Null),
        Some(shapes) => Type::Json(Shape::OneOf(shapes.into())),
        None if kinds.iter().all(|it| matches!(it, Type::Text(_) | Type::Enum(_))) => Type::TEXT,
        None => Type::Mixed,
    }
}

/// Returns the types of the keys and of the values of a list or a map.
fn entries_of(kind: &Type) -> Option<(Type, Type)> {
    match kind {
        Type::Json(Shape::List(item)) => Some((Type::Integer, Type::clone(item))),
        Type::Json(Shape::Map(entry)) => Some((entry.0.clone(), entry.1.clone())),
        Type::Json(Shape::OneOf(shapes)) => {
            let entries = shapes.iter().map(|it| entries_of(&Type::Json(it.clone())));
            let (keys, values): (Vec<_>, Vec<_>) = entries.collect::<Option<_>>()?;
            Some((one_of(&keys), one_of(&values)))
        }
        _ => None,
    }
}

fn has_schema(kind: &Type) -> bool {
    !kind.is_text() && !matches!(kind, Type::Json(Shape::Unknown) | Type::Any | Type::Null)
}

/// Returns the type of a value at an unknown place within JSON.
fn any_part(kind: &Type) -> Type {
    if has_schema(kind) { Type::Mixed } else { Type::Any }
}

impl Compiler<'_> {
    /// Returns the SQL for the text of a value's JSON.
    fn document(&mut self, value: &Typed) -> String {
        match value.kind {
            Type::Json(_)
            | Type::Null
            | Type::Text(_)
            | Type::Literal(_)
            | Type::Any
            | Type::Mixed => value.sql.clone(),
            _ => self.apply(json::encode, &[value], UNKNOWN).sql,
        }
    }

    /// Returns the SQL for a member of new JSON.
    pub(super) fn json_argument(&mut self, value: Typed) -> String {
        match value.kind {
            _ if value.kind.is_text() || value.kind.is_untyped() => value.keyed(),
            // SQLite would round the number of a decimal.
            Type::Decimal | Type::Date => value.keyed(),
            _ => format!("json({})", self.document(&value)),
        }
    }

    fn follow(&mut self, value: &Typed, path: Typed) -> Place {
        let is_index = matches!(path.kind, Type::Integer | Type::Bool);
        let steps = match path.literal() {
            _ if !has_schema(&value.kind) || value.kind == Type::Mixed => None,
            Some(text) => steps_of(text).or_else(|| {
                self.mistake(format!(
                    "'{text:.40}' is no JSON path; write one like '$.lines[0].price'"
                ));
                None
            }),
            None => None,
        };
        let Some(steps) = steps else {
            // A computed text can have further steps.
            let items = entries_of(&value.kind).map(|it| it.1);
            let is_map = matches!(value.kind, Type::Json(Shape::Map(_)));
            let item = items.filter(|it| {
                (is_index && !is_map) || members_of(it).is_empty() && !matches!(it, Type::Json(_))
            });
            let personal =
                if item.is_some() { value.personal.clone() } else { value.personal.as_whole() };
            let path = if is_index && !is_map { self.narrow(path) } else { self.text(path) };
            return Place {
                path: path.sql,
                kind: item.unwrap_or_else(|| any_part(&value.kind)),
                personal,
            };
        };
        let mut place =
            Place { path: "$".into(), kind: value.kind.clone(), personal: value.personal.clone() };
        steps.into_iter().for_each(|step| self.step(&mut place, step));
        Place { path: Typed::of_text(&place.path).sql, ..place }
    }

    fn step(&mut self, place: &mut Place, step: Step) {
        if place.kind == Type::Decimal && matches!(&step, Step::Name(it) if it == "value") {
            return;
        }
        let (members, entries) = (members_of(&place.kind), entries_of(&place.kind));
        let is_list = entries.is_some() && !matches!(place.kind, Type::Json(Shape::Map(_)));
        let (mut name, is_index) = match step {
            Step::Name(name) => (name, false),
            Step::Index(index) => (index, true),
        };
        // The name of a field in the schema is as good as that in JSON.
        let is_alike =
            |own: &str| name.contains('_') && own.eq_ignore_ascii_case(&name.replace('_', ""));
        if members.iter().all(|it| it.0 != name) {
            name =
                members.iter().find(|it| is_alike(&it.0)).map_or(name.clone(), |it| it.0.clone());
        }
        let kinds = Vec::from_iter(members.iter().filter(|it| it.0 == name).map(|it| it.1.clone()));
        place.kind = match entries {
            Some((_, item)) if is_list == is_index => item,
            _ if !kinds.is_empty() => {
                place.personal = place.personal.member(&name);
                one_of(&kinds)
            }
            _ => {
                if has_schema(&place.kind) && place.kind != Type::Mixed {
                    let names =
                        std::collections::BTreeSet::from_iter(members.iter().map(|it| &*it.0));
                    let advice = match Vec::from_iter(names).join(", ") {
                        _ if is_list => "use an index like [0], or json_each".to_owned(),
                        names if names.is_empty() => "remove that step".to_owned(),
                        names => format!("its members are: {names:.400}"),
                    };
                    self.mistake(format!("this {} has no member `{name}`; {advice}", place.kind));
                }
                place.personal = place.personal.as_whole();
                any_part(&place.kind)
            }
        };
        place.path += &if is_index { name } else { format!(".\"{name}\"") };
    }

    /// Gives its type to a value that SQLite has taken from JSON.
    fn extracted(&mut self, sql: String, kind: Type, personal: PersonalParts) -> Typed {
        let sql = match &kind {
            Type::Json(_) | Type::Bool | Type::Null | Type::DateTime | Type::Any | Type::Mixed => {
                sql
            }
            _ if kind.is_text() => sql,
            _ => self.apply(json::extracted, &[&Typed::new(sql, Type::Any)], kind.clone()).sql,
        };
        Typed { sql, kind, personal }
    }

    /// `operator` is `->`, `->>` or `json_extract`.
    pub(super) fn member(&mut self, value: Typed, path: Typed, operator: &str) -> Typed {
        let (document, Place { path, kind, personal }) =
            (self.document(&value), self.follow(&value, path));
        match kind {
            Type::Any | Type::Mixed | Type::Json(Shape::Unknown) => {
                // The JSON of a `Value` can be a string.
                let kind = if kind == UNKNOWN { Type::Any } else { kind };
                let (sql, kind) = match operator {
                    "->" => (format!("({document} -> {path})"), UNKNOWN),
                    "->>" => (format!("({document} ->> {path})"), kind),
                    // Its result stays JSON within new JSON.
                    _ => (format!("json_extract({document}, {path})"), kind),
                };
                Typed { sql, kind, personal }
            }
            Type::Json(_) => {
                Typed { sql: format!("nullif({document} -> {path}, 'null')"), kind, personal }
            }
            _ => self.extracted(format!("({document} ->> {path})"), kind, personal),
        }
    }

    pub(super) fn json_function(
        &mut self,
        name: &str,
        mut arguments: Vec<Typed>,
    ) -> Outcome<Typed> {
        Ok(match (name, arguments.len()) {
            ("json_extract", 2) => self.member(arguments.remove(0), arguments.remove(0), name),
            ("json", 1) => {
                let value = arguments.remove(0);
                let kind = if has_schema(&value.kind) || value.literal().is_some() {
                    value.kind.clone()
                } else {
                    UNKNOWN
                };
                match kind {
                    Type::Json(_) => Typed { sql: format!("json({})", value.sql), kind, ..value },
                    Type::Literal(_) if matches!(value.literal(), Some("[]")) => {
                        Typed::new(value.sql, Type::list(Type::Null))
                    }
                    Type::Literal(_) if let Some(truth @ ("true" | "false")) = value.literal() => {
                        Typed::new(u8::from(truth == "true").to_string(), Type::Bool)
                    }
                    Type::Literal(_) | Type::Mixed => Typed::native(name, &[value], UNKNOWN),
                    _ => value,
                }
            }
            ("json_array", _) => {
                let kinds = Vec::from_iter(arguments.iter().map(|it| it.kind.clone()));
                let common = kinds.iter().try_fold(Type::Null, |common, it| common.common(it));
                let is_uniform =
                    |it: &Type| kinds.iter().all(|own| super::unfit_literal(own, it).is_none());
                let kind = Type::list(common.filter(is_uniform).unwrap_or(Type::Mixed));
                let personal = arguments.iter().map(|it| it.personal.clone()).collect();
                let items = Vec::from_iter(arguments.into_iter().map(|it| self.json_argument(it)));
                Typed { sql: format!("json_array({})", items.join(", ")), kind, personal }
            }
            ("json_object", count) if count % 2 == 0 => self.object(&arguments),
            ("json_array_length" | "json_type", 1..=2) => {
                let value = arguments.remove(0);
                let path = arguments.pop().map(|it| format!(", {}", self.follow(&value, it).path));
                let sql = format!("{name}({}{})", self.document(&value), path.unwrap_or_default());
                Typed::new(sql, if name == "json_type" { Type::TEXT } else { Type::Integer })
            }
            ("json_valid" | "json_error_position", 1..=2) => {
                self.native(name, arguments, "ti", Type::Integer).impersonal()
            }
            ("json_quote", 1)
            | (
                "json_pretty" | "json_extract" | "json_insert" | "json_replace" | "json_set"
                | "json_remove" | "json_patch",
                1..,
            ) => {
                let first = if name == "json_quote" {
                    self.json_argument(arguments[0].clone())
                } else {
                    self.document(&arguments[0])
                };
                let others = arguments[1..].iter().map(|it| match it.kind {
                    Type::Decimal => format!(", json({})", it.sql),
                    _ => format!(", {}", self.json_argument(it.clone())),
                });
                let sql = format!("{name}({first}{})", String::from_iter(others));
                Typed::derived(sql, UNKNOWN, &arguments)
            }
            (_, count) => return Err(unknown_function(name, count)),
        })
    }

    fn object(&mut self, arguments: &[Typed]) -> Typed {
        let pairs = arguments.as_chunks::<2>().0;
        let texts = pairs.iter().map(|[key, value]| {
            format!("{}, {}", self.text(key.clone()).sql, self.json_argument(value.clone()))
        });
        let sql = format!("json_object({})", Vec::from_iter(texts).join(", "));
        let Some(names) =
            Option::<Vec<&str>>::from_iter(pairs.iter().map(|[key, _]| key.literal()))
        else {
            let [keys, values] = [0, 1]
                .map(|at| one_of(&Vec::from_iter(pairs.iter().map(|it| it[at].kind.clone()))));
            return Typed::derived(sql, Type::Json(Shape::Map((keys, values).into())), arguments);
        };
        let members = names
            .iter()
            .zip(pairs)
            .map(|(name, [_, value])| ((*name).to_owned(), value.kind.clone()));
        let personal =
            names.iter().zip(pairs).map(|(name, [_, value])| value.personal.within(name)).collect();
        Typed { sql, kind: Type::Json(Shape::Object(members.collect())), personal }
    }

    /// Translates `json_each` or `json_tree` in `FROM`.
    pub(super) fn json_table(
        &mut self,
        function: &str,
        mut arguments: Vec<Typed>,
        name: &str,
    ) -> Outcome<Source> {
        if !matches!(function, "json_each" | "json_tree") {
            return Err(unknown("table", function));
        } else if !(1..=2).contains(&arguments.len()) {
            return Err(invalid(format!("{function} needs JSON, and possibly a path")));
        }
        let value = arguments.remove(0);
        let mut texts = vec![Typed::new(self.document(&value), UNKNOWN)];
        let (kind, personal) = match arguments.pop().map(|path| self.follow(&value, path)) {
            Some(place) => {
                texts.push(Typed::new(place.path, Type::TEXT));
                (place.kind, place.personal)
            }
            None => (value.kind, value.personal),
        };
        let whole = personal.as_whole();
        let (key, item, personal) = match entries_of(&kind).filter(|_| function == "json_each") {
            Some((key, item)) => (key, item, personal),
            None => (Type::Any, any_part(&kind), whole.clone()),
        };
        let is_list = function == "json_each" && matches!(kind, Type::Json(Shape::List(_)));
        let (alias, none) = (self.new_alias(name), PersonalParts::default());
        let of_keys = if is_list { &none } else { &whole };
        let item = if item == UNKNOWN { Type::Any } else { item };
        let atom = if members_of(&item).is_empty() { item.clone() } else { Type::Any };
        let columns = [
            ("key", key, of_keys),
            ("value", item, &personal),
            ("type", Type::TEXT, &none),
            ("atom", atom, &whole),
            ("id", Type::Integer, &none),
            ("parent", Type::Integer, &none),
            ("fullkey", Type::TEXT, of_keys),
            ("path", Type::TEXT, of_keys),
        ];
        let columns = columns.map(|(column, kind, personal)| {
            let own = Typed::new(format!("{alias}.\"{column}\""), Type::Any);
            // The keys of a map are strings.
            let sql = if column == "key" && kind == Type::Bool {
                self.convert(own, &kind).sql
            } else {
                own.sql
            };
            let value = self.extracted(sql, kind, personal.clone());
            Column {
                table: Some(name.to_owned()),
                name: column.to_owned(),
                value,
                is_merged: false,
            }
        });
        Ok((format!("{function}({}) AS {alias}", list(&texts)), columns.into()))
    }
}
