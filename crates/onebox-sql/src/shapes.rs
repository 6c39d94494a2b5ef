//! The types of expressions. An expression has several shapes if its values come from several
//! fields, as `data ->> 'id'` does.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::columns::{Column, ColumnType, wrapped_field};
use crate::conversion::Domain;
use crate::personal_parts::PersonalParts;

/// Stands for a text in a JSON path that the query computes.
pub(crate) const ANY_TEXT: &str = "\u{1}";
/// Stands for a number in such a path.
pub(crate) const ANY_NUMBER: &str = "\u{2}";

#[derive(Clone, PartialEq)]
pub(crate) enum Shape {
    /// Has the affinity of integers, and may have an index.
    IntegerColumn,
    /// A text, even if it looks like a number.
    Text,
    /// A text in the query, which takes the type of the other operand.
    Literal,
    /// Any other value that needs no conversion.
    Other,
    Scalar(Domain, Form),
    /// The JSON of a message.
    Message(MessageDescriptor),
    /// The JSON of a list or a map.
    Collection(FieldDescriptor),
    /// Could have any of the other shapes.
    Unknown,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Form {
    /// SQLite sorts the values correctly: a number, or a time with nine digits after the second.
    Sortable,
    /// A text of the API. Equal values have equal texts.
    Printed,
    Any,
}

/// The conversion that values need.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Class {
    Plain,
    Typed(Domain),
    Ambiguous,
}

/// A set. NULL has no shape.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Shapes {
    set: Vec<Shape>,
    /// A value can be `:caller`, whose digits equal an id.
    pub(crate) has_caller: bool,
    /// Empty, except in the check of a declared query.
    pub(crate) personal: PersonalParts,
}

impl From<Shape> for Shapes {
    fn from(shape: Shape) -> Shapes {
        Shapes { set: vec![shape], ..Shapes::default() }
    }
}

impl FromIterator<Shape> for Shapes {
    fn from_iter<I: IntoIterator<Item = Shape>>(shapes: I) -> Shapes {
        let mut set = Vec::new();
        for shape in shapes {
            if !set.contains(&shape) {
                set.push(shape);
            }
        }
        Shapes { set, ..Shapes::default() }
    }
}

impl Shape {
    pub(crate) fn of_column(column: &Column) -> Shape {
        match (column.kind, Shape::of_field(&column.field)) {
            (ColumnType::Json, shape) => shape.quoted(),
            (_, Shape::Scalar(Domain::Time, _)) => Shape::Scalar(Domain::Time, Form::Sortable),
            (ColumnType::Text | ColumnType::Time, _) => Shape::Text,
            (ColumnType::Float | ColumnType::Double | ColumnType::Bytes, _) => Shape::Other,
            (ColumnType::Bool | ColumnType::Int32 | ColumnType::Int64 | ColumnType::Uint64, _) => {
                Shape::IntegerColumn
            }
        }
    }

    fn of_field(field: &FieldDescriptor) -> Shape {
        match field.full_name() {
            _ if field.is_list() || field.is_map() => Shape::Collection(field.clone()),
            "google.type.Decimal.value" => Shape::Scalar(Domain::Decimal, Form::Any),
            _ => Shape::of_kind(field.kind()),
        }
    }

    fn of_kind(kind: Kind) -> Shape {
        match kind {
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64 => {
                Shape::Scalar(Domain::Number, Form::Printed)
            }
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 | Kind::Uint32 | Kind::Fixed32 => {
                Shape::Scalar(Domain::Number, Form::Sortable)
            }
            // The infinities are texts.
            Kind::Float | Kind::Double => Shape::Scalar(Domain::Number, Form::Any),
            Kind::Bool => Shape::Other,
            Kind::String | Kind::Bytes | Kind::Enum(_) => Shape::Text,
            Kind::Message(message) => match message.full_name().strip_prefix("google.protobuf.") {
                Some("Timestamp") => Shape::Scalar(Domain::Time, Form::Printed),
                Some("Duration") => Shape::Scalar(Domain::Duration, Form::Printed),
                Some("FieldMask") => Shape::Text,
                Some("Any") => Shape::Unknown,
                Some(_) => wrapped_field(&message).map_or(Shape::Other, |it| Shape::of_field(&it)),
                None => Shape::Message(message),
            },
        }
    }

    /// Returns the shape of the value as a text of JSON.
    pub(crate) fn quoted(self) -> Shape {
        if let Shape::Scalar(domain, _) = self { Shape::Scalar(domain, Form::Any) } else { self }
    }

    fn domain(&self) -> Option<Domain> {
        match self {
            Shape::Scalar(domain, _) => Some(*domain),
            Shape::Message(message) => match message.full_name() {
                "google.type.Decimal" => Some(Domain::Decimal),
                "google.type.Money" => Some(Domain::Money),
                "google.type.Date" => Some(Domain::Date),
                _ => None,
            },
            _ => None,
        }
    }

    fn members(&self, name: Option<&str>) -> Vec<Shape> {
        match self {
            Shape::Message(message) => {
                let is_named =
                    |it: &FieldDescriptor| name.is_none_or(|name| it.json_name() == name);
                message.fields().filter(is_named).map(|it| Shape::of_field(&it)).collect()
            }
            Shape::Collection(field) => vec![Shape::of_kind(match field.kind() {
                Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
                item => item,
            })],
            Shape::Unknown => vec![Shape::Unknown],
            Shape::Scalar(..) | Shape::IntegerColumn => Vec::new(),
            Shape::Text | Shape::Literal | Shape::Other => vec![Shape::Other],
        }
    }

    /// Returns the shape of the column `key` of `json_each`.
    pub(crate) fn key(self) -> Shape {
        let Shape::Collection(field) = self else { return Shape::Other };
        let entry = field.kind().as_message().filter(|_| field.is_map()).cloned();
        match entry.map(|it| Shape::of_field(&it.map_entry_key_field())) {
            Some(Shape::Scalar(domain, _)) => Shape::Scalar(domain, Form::Printed),
            other => other.unwrap_or(Shape::Other),
        }
    }
}

impl Shapes {
    pub(crate) fn union<'s>(all: impl IntoIterator<Item = &'s Shapes>) -> Shapes {
        let all = Vec::from_iter(all);
        Shapes {
            has_caller: all.iter().any(|it| it.has_caller),
            personal: all.iter().map(|it| it.personal.clone()).collect(),
            ..all.into_iter().flat_map(Shapes::iter).collect()
        }
    }

    /// Returns other shapes for the same values.
    pub(crate) fn map(&self, change: impl Fn(Shape) -> Shape) -> Shapes {
        Shapes { set: Shapes::from_iter(self.iter().map(change)).set, ..self.clone() }
    }

    pub(crate) fn with_personal(self, personal: PersonalParts) -> Shapes {
        Shapes { personal, ..self }
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = Shape> {
        self.set.iter().cloned()
    }

    pub(crate) fn are_all(&self, allowed: &[Shape]) -> bool {
        self.set.iter().all(|it| allowed.contains(it))
    }

    pub(crate) fn is(&self, shape: Shape) -> bool {
        self.set == [shape]
    }

    /// The result of a function has no affinity.
    pub(crate) fn computed(&self) -> Shapes {
        self.map(|it| if it == Shape::IntegerColumn { Shape::Other } else { it })
    }

    pub(crate) fn class(&self) -> Class {
        let mut domains = Vec::from_iter(self.set.iter().filter_map(Shape::domain));
        domains.sort();
        domains.dedup();
        let is_sortable = |it: &Shape| matches!(it, Shape::Scalar(_, Form::Sortable));
        match domains[..] {
            _ if self.set.contains(&Shape::Unknown) => Class::Ambiguous,
            [domain]
            | [Domain::Number, domain @ (Domain::Decimal | Domain::Duration)]
            | [Domain::Time, domain @ Domain::Date]
                if !self.set.contains(&Shape::Text) =>
            {
                Class::Typed(domain)
            }
            _ if self.set.iter().all(|it| it.domain().is_none() || is_sortable(it)) => Class::Plain,
            _ => Class::Ambiguous,
        }
    }

    /// Returns true if SQLite sorts the values correctly without a conversion.
    pub(crate) fn is_sortable(&self) -> bool {
        let number = Shape::Scalar(Domain::Number, Form::Sortable);
        self.class() == Class::Plain
            || self.is(Shape::Scalar(Domain::Time, Form::Sortable))
            || self.are_all(&[number, Shape::IntegerColumn, Shape::Other])
    }

    /// Returns true if each value is a text, which can be the digits of a number.
    pub(crate) fn are_texts(&self) -> bool {
        self.set
            .iter()
            .all(|it| matches!(it, Shape::Text | Shape::Literal | Shape::Scalar(_, Form::Printed)))
    }

    /// Returns true if no value is a text from JSON.
    pub(crate) fn are_native_numbers(&self) -> bool {
        let number = Shape::Scalar(Domain::Number, Form::Sortable);
        self.are_all(&[number, Shape::IntegerColumn, Shape::Other, Shape::Literal])
    }

    /// Returns true if SQLite recognizes equal values without a conversion.
    pub(crate) fn has_one_spelling(&self) -> bool {
        self.is_sortable() || matches!(self.set[..], [Shape::Scalar(_, Form::Printed)])
    }

    /// Returns the shapes of one member of a JSON value, or of all members.
    pub(crate) fn members(&self, name: Option<&str>) -> Shapes {
        let mut members = Shapes::from_iter(self.set.iter().flat_map(|it| it.members(name)));
        if members.set.is_empty() && !self.set.is_empty() {
            members = Shape::Unknown.into();
        }
        let are_all = |is_it: fn(&Shape) -> bool| self.set.iter().all(is_it);
        members.with_personal(match name {
            _ if are_all(|it| matches!(it, Shape::Collection(_))) => self.personal.clone(),
            Some(name) if are_all(|it| matches!(it, Shape::Message(_))) => {
                self.personal.member(name)
            }
            Some(_) | None => self.personal.as_whole(),
        })
    }

    /// Follows a JSON path of SQLite, or a label.
    pub(crate) fn at(&self, path: &str) -> Shapes {
        let Some(mut path) = path.strip_prefix('$') else {
            return if path.starts_with(ANY_TEXT) { self.parts() } else { self.step(path) };
        };
        let unquoted = |it| if it == Shape::Literal { Shape::Other } else { it };
        let mut shapes = self.map(unquoted);
        while let Some(step) = path.strip_prefix(['.', '[']) {
            let (name, rest) = match step.strip_prefix('"').and_then(|it| it.split_once('"')) {
                Some(parts) => parts,
                None => step.split_at(step.find(['.', '[']).unwrap_or(step.len())),
            };
            let is_index = path.starts_with('[') && name.ends_with(']');
            shapes = if is_index { shapes.members(Some(name)) } else { shapes.step(name) };
            path = rest;
        }
        if path.is_empty() { shapes } else { shapes.parts() }
    }

    /// A computed text can contain further steps.
    fn step(&self, name: &str) -> Shapes {
        if name.contains(ANY_TEXT) {
            return self.members(None).parts();
        }
        self.members((!name.contains(ANY_NUMBER)).then_some(name))
    }

    /// Returns the shapes of these values, and of their members at any depth.
    fn parts(&self) -> Shapes {
        let mut parts = self.set.clone();
        let mut visited = 0;
        while let Some(part) = parts.get(visited) {
            for member in part.members(None) {
                if !parts.contains(&member) {
                    parts.push(member);
                }
            }
            visited += 1;
        }
        Shapes::from_iter(parts).computed().with_personal(self.personal.as_whole())
    }

    /// Returns the shape of any part of these values, or of JSON that is built from them.
    pub(crate) fn rearranged(&self) -> Shapes {
        let mut parts = self.clone();
        loop {
            let members = parts.set.iter().flat_map(|it| it.members(None));
            let more = Shapes::from_iter(parts.iter().chain(members).chain([Shape::Text]));
            if more.class() != Class::Plain {
                return Shape::Unknown.into();
            } else if more == parts {
                return Shape::Other.into();
            }
            parts = more;
        }
    }
}
