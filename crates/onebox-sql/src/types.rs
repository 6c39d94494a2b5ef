//! The types of expressions, and the form of their values in SQLite.
//!
//! Invariant: with the [collation](Type::collation) of its type, SQLite compares, sorts and groups a
//! value correctly. No value needs a conversion for that.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::columns::wrapped_field;

pub(crate) const DECIMAL_COLLATION: &str = "onebox_decimal";
pub(crate) const TIME_COLLATION: &str = "onebox_time";

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Type {
    /// Has only the value NULL.
    Null,
    /// 0 or 1.
    Bool,
    Integer,
    Real,
    /// A text like `-9.50`, without an exponent.
    Decimal,
    /// A decimal of seconds.
    Duration,
    /// A decimal, a space and a currency.
    Money,
    /// Has the name of its collation in SQLite, unless it sorts by code points.
    Text(Option<Arc<str>>),
    /// One of these texts of the query. It takes the type of the other operand.
    Literal(Arc<BTreeSet<String>>),
    /// The name of the caller. Beside an integer, its digits are that id.
    Caller,
    /// A text like that of `strftime('%m')`. Beside a number, it is an integer.
    Digits,
    Bytes,
    /// The number of a value.
    Enum(EnumDescriptor),
    /// A text like `2026-03-01T09:30:00.000000000Z`.
    Time,
    /// The result of `datetime`: a text like `2026-03-01 10:30:00`, in UTC or with an offset.
    DateTime,
    /// A text like `2026-03-01`.
    Date,
    /// The text of its JSON.
    Json(Shape),
    /// A number or a text from JSON without a schema.
    Any,
    /// Like `Any`, but a text can stand for a number or a time, so the values have no order.
    Mixed,
}

/// The structure of JSON.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Shape {
    Message(MessageDescriptor),
    /// The result of `json_object`.
    Object(Arc<[(String, Type)]>),
    List(Arc<Type>),
    /// The types of the keys and of the values.
    Map(Arc<(Type, Type)>),
    /// The values have different shapes, as the events of a tenant do.
    OneOf(Arc<[Shape]>),
    Unknown,
}

impl Type {
    pub(crate) const TEXT: Type = Type::Text(None);

    pub(crate) fn list(item: Type) -> Type {
        Type::Json(Shape::List(item.into()))
    }

    pub(crate) fn of_field(field: &FieldDescriptor) -> Type {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()];
                Type::Json(Shape::Map((Type::of_field(&key), Type::of_field(&value)).into()))
            }
            kind if field.is_list() => Type::list(Type::of_kind(&kind)),
            kind => Type::of_kind(&kind),
        }
    }

    pub(crate) fn of_kind(kind: &Kind) -> Type {
        match kind {
            Kind::Bool => Type::Bool,
            Kind::Float | Kind::Double => Type::Real,
            Kind::String => Type::TEXT,
            Kind::Bytes => Type::Bytes,
            Kind::Enum(values) => Type::Enum(values.clone()),
            Kind::Message(message) => match message.full_name() {
                "google.protobuf.Timestamp" => Type::Time,
                "google.protobuf.Duration" => Type::Duration,
                "google.protobuf.FieldMask" => Type::TEXT,
                "google.type.Decimal" => Type::Decimal,
                "google.type.Money" => Type::Money,
                "google.type.Date" => Type::Date,
                _ if let Some(inner) = wrapped_field(message) => Type::of_field(&inner),
                _ if message.package_name() == "google.protobuf" => Type::Json(Shape::Unknown),
                _ => Type::Json(Shape::Message(message.clone())),
            },
            _ => Type::Integer,
        }
    }

    pub(crate) fn collation(&self) -> Option<&str> {
        match self {
            Type::Decimal | Type::Duration | Type::Money => Some(DECIMAL_COLLATION),
            Type::DateTime => Some(TIME_COLLATION),
            Type::Text(collation) => collation.as_deref(),
            _ => None,
        }
    }

    /// Returns the type that a column declares to SQLite.
    pub(crate) fn declaration(&self) -> String {
        match (self, self.collation()) {
            (_, Some(collation)) => format!("TEXT COLLATE {collation}"),
            (Type::Bool | Type::Integer | Type::Enum(_), None) => "INTEGER".to_owned(),
            (Type::Real, None) => "REAL".to_owned(),
            (Type::Bytes, None) => "BLOB".to_owned(),
            (_, None) => "TEXT".to_owned(),
        }
    }

    pub(crate) fn is_number(&self) -> bool {
        matches!(self, Type::Bool | Type::Integer | Type::Real | Type::Decimal | Type::Duration)
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self, Type::Text(_) | Type::Literal(_) | Type::Caller | Type::Digits)
    }

    pub(crate) fn is_untyped(&self) -> bool {
        matches!(self, Type::Any | Type::Mixed)
    }

    /// Returns the type to which the values of both convert without a cast.
    pub(crate) fn common(&self, other: &Type) -> Option<Type> {
        self.absorb(other).or_else(|| other.absorb(self))
    }

    /// Like [`Type::common`], if this type is the wider one.
    fn absorb(&self, other: &Type) -> Option<Type> {
        use Type::{
            Any, Bool, Caller, Date, DateTime, Decimal, Digits, Duration, Integer, Json, Literal,
            Mixed, Null, Real, Text, Time,
        };
        let absorbs = match (self, other) {
            (Literal(own), Literal(others)) => {
                return Some(Literal(Arc::new(own.union(others).cloned().collect())));
            }
            (Caller | Digits, Literal(_)) => return Some(Type::TEXT),
            (DateTime, Date) => return Some(Time),
            (Json(own), Json(others)) => return own.common(others).map(Json),
            // SQLite would sort the text of a decimal after all numbers.
            (Any | Mixed, Decimal) => false,
            (_, Null) | (Mixed, _) | (Decimal, Any | Mixed) => true,
            (Any, _) => *other != Mixed,
            (Null, _) => false,
            (_, Literal(_)) | (Integer, Bool | Caller) | (Time, DateTime | Date) => true,
            (Decimal, Bool | Integer) | (Duration, Bool | Integer | Decimal) => true,
            (Integer | Decimal | Real | Text(_), Digits) => true,
            (Real, _) => other.is_number(),
            (Text(_), Text(None) | Caller | Date | DateTime) => true,
            _ => self == other,
        };
        absorbs.then(|| self.clone())
    }
}

impl Shape {
    fn common(&self, other: &Shape) -> Option<Shape> {
        Some(match (self, other) {
            _ if self == other => self.clone(),
            (Shape::Unknown, _) | (_, Shape::Unknown) => Shape::Unknown,
            (Shape::List(own), Shape::List(others)) => Shape::List(own.common(others)?.into()),
            (Shape::Map(own), Shape::Map(others)) => {
                Shape::Map((own.0.common(&others.0)?, own.1.common(&others.1)?).into())
            }
            (Shape::Object(own), Shape::Object(others)) => {
                let mut members = own.to_vec();
                for (name, kind) in others.iter() {
                    match members.iter_mut().find(|it| it.0 == *name) {
                        Some(known) => known.1 = known.1.common(kind)?,
                        None => members.push((name.clone(), kind.clone())),
                    }
                }
                Shape::Object(members.into())
            }
            _ => return None,
        })
    }

    /// Returns the number of the types within this one. The fields of a message do not count.
    pub(crate) fn size(&self) -> usize {
        let size = |kind: &Type| if let Type::Json(shape) = kind { shape.size() } else { 1 };
        1 + match self {
            Shape::Object(members) => members.iter().map(|it| size(&it.1)).sum(),
            Shape::List(item) => size(item),
            Shape::Map(entry) => size(&entry.1),
            Shape::OneOf(shapes) => shapes.iter().map(Shape::size).sum(),
            Shape::Message(_) | Shape::Unknown => 0,
        }
    }

    /// Returns the names and the types of the members of an object.
    pub(crate) fn members(&self) -> Vec<(String, Type)> {
        match self {
            Shape::Message(message) => {
                message.fields().map(|it| (it.json_name().into(), Type::of_field(&it))).collect()
            }
            Shape::Object(members) => members.to_vec(),
            Shape::OneOf(shapes) => shapes.iter().flat_map(Shape::members).collect(),
            Shape::List(_) | Shape::Map(_) | Shape::Unknown => Vec::new(),
        }
    }
}

/// The name in `sql .tables`, in the member `types` of a result, and in errors.
impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Null => "null",
            Type::Bool => "bool",
            Type::Integer => "integer",
            Type::Real => "float",
            Type::Decimal => "decimal",
            Type::Duration => "duration",
            Type::Money => "money",
            Type::Text(_) | Type::Literal(_) | Type::Caller | Type::Digits => "text",
            Type::Bytes => "bytes",
            Type::Enum(values) => return write!(f, "enum {}", values.name()),
            Type::Time | Type::DateTime => "timestamp",
            Type::Date => "date",
            Type::Json(Shape::Message(message)) => return write!(f, "message {}", message.name()),
            Type::Json(Shape::List(item)) => return write!(f, "list of {item}"),
            Type::Json(Shape::Map(entry)) => return write!(f, "map of {}", entry.1),
            Type::Json(Shape::Object(_) | Shape::OneOf(_) | Shape::Unknown) => "json",
            Type::Any | Type::Mixed => "untyped",
        })
    }
}
