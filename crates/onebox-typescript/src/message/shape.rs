//! The type of a message, reduced from its descriptor to the facts that requests need.
//!
//! Shapes refer to each other in cycles, and are never freed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, RangeInclusive};
use std::sync::OnceLock;

use onebox::private::{FieldRules, Pattern};
use onebox_schema::model::well_known::Form;
use onebox_schema::model::{ReplyFields, contains_secret};
use onebox_schema::options::{self, FieldOptions};
use onebox_schema::public_names::{PublicName, json_name};
use prost_reflect::{FieldDescriptor, Kind as Declared, MessageDescriptor};

use super::Value;
use super::spans::{Brief, Tag};

/// The functions of `Object.prototype`.
const INHERITED: [&str; 7] = [
    "constructor",
    "hasOwnProperty",
    "isPrototypeOf",
    "propertyIsEnumerable",
    "toLocaleString",
    "toString",
    "valueOf",
];
/// The encoded `google.protobuf.Value` that is `null`.
pub(super) const NULL: [u8; 2] = [8, 0];

pub(crate) struct Shape {
    /// The name without the package.
    pub(crate) name: String,
    pub(crate) public_full_name: String,
    /// In the order of their declaration.
    pub(crate) fields: Vec<Field>,
    /// The positions of the fields, in the order in which prost encodes them.
    pub(crate) wire_order: Vec<usize>,
    /// The same order, with all that a reader of a regular message needs.
    pub(super) tags: Vec<Tag>,
    /// In the order of the fields.
    pub(crate) briefs: Vec<Brief>,
    pub(crate) form: Form,
    pub(crate) is_map_entry: bool,
    pub(crate) has_secrets: bool,
    /// See [`Shapes::forbid_other_names`]. Maps a forbidden property to that of its field.
    pub(crate) other_names: OnceLock<BTreeMap<usize, usize>>,
    has_added_fields: OnceLock<bool>,
}

#[derive(Clone, Copy)]
pub(crate) struct ShapeRef(&'static OnceLock<Shape>);

/// A conversion reads only the first line of the processor's cache.
#[repr(C, align(64))]
pub(crate) struct Field {
    pub(crate) kind: Kind,
    /// A position in [`Shapes::properties`].
    pub(crate) property: usize,
    pub(crate) number: u32,
    pub(crate) label: Label,
    /// Every object of a script inherits a function with the name of the property.
    pub(crate) is_inherited: bool,
    /// The field receives the response to a message, to which no rules apply.
    pub(crate) is_reply: bool,
    pub(crate) is_secret: bool,
    /// Also true for the value of a personal map.
    pub(crate) is_personal: bool,
    pub(crate) is_new_id: bool,
    pub(crate) since_version: u32,
    pub(crate) json_name: String,
    pub(crate) public_name: String,
    pub(crate) name: String,
    pub(crate) rules: Option<FieldRules>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Label {
    Plain,
    Optional,
    /// Contains the lowest number in the oneof.
    Oneof(u32),
    List,
    PackedList,
    Map,
}

pub(crate) enum Kind {
    Integer(Integer),
    Bool,
    Enum(Vec<EnumValue>),
    Float,
    Double,
    Text,
    Bytes,
    Struct,
    /// `google.protobuf.Value`.
    Json,
    Time(ShapeRef),
    Duration(ShapeRef),
    Message(ShapeRef),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Integer {
    pub(crate) bits: u32,
    pub(crate) is_signed: bool,
    pub(crate) encoding: Encoding,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    Varint,
    Zigzag,
    Fixed,
}

pub(crate) struct EnumValue {
    pub(crate) number: i128,
    pub(crate) name: String,
    pub(crate) public_name: String,
}

/// The shapes of a schema.
#[derive(Default)]
pub(crate) struct Shapes {
    pub(crate) by_name: BTreeMap<String, ShapeRef>,
    /// The names that fields have in a script.
    pub(crate) properties: Vec<String>,
}

impl Shapes {
    pub(crate) fn of(&mut self, message: &MessageDescriptor) -> ShapeRef {
        if let Some(known) = self.by_name.get(message.full_name()) {
            return *known;
        }
        let shape = ShapeRef(Box::leak(Box::default()));
        self.by_name.insert(message.full_name().to_owned(), shape);
        let declared = message.descriptor_proto().field.iter();
        let declared = declared.filter_map(|field| message.get_field_by_name(field.name()));
        let fields = Vec::from_iter(declared.map(|field| self.field(&field)));
        let mut wire_order = Vec::from_iter(0..fields.len());
        wire_order.sort_by_key(|position| match fields[*position] {
            Field { label: Label::Oneof(number), .. } | Field { number, .. } => number,
        });
        shape.0.get_or_init(|| Shape {
            name: message.name().to_owned(),
            public_full_name: message.public_full_name(),
            tags: wire_order.iter().map(|at| Tag::of(&fields[*at], *at)).collect(),
            briefs: fields.iter().map(Brief::of).collect(),
            fields,
            wire_order,
            form: Form::of(message),
            is_map_entry: message.is_map_entry(),
            has_secrets: contains_secret(message),
            other_names: OnceLock::new(),
            has_added_fields: OnceLock::new(),
        });
        shape
    }

    /// Lets each shape reject the names under which other messages have its fields since a rename.
    /// A copy such as `{ ...row, ...event }` would otherwise drop their values. It lacks no field,
    /// so the check of surplus properties accepts it.
    pub(crate) fn forbid_other_names(&self) {
        let mut synonyms = BTreeMap::<&str, BTreeSet<usize>>::new();
        for field in self.by_name.values().flat_map(|shape| &shape.fields) {
            synonyms.entry(&field.public_name).or_default().insert(field.property);
        }
        for shape in self.by_name.values() {
            let mut others = BTreeMap::new();
            for field in &shape.fields {
                let names = &synonyms[field.public_name.as_str()];
                others.extend(names.iter().map(|other| (*other, field.property)));
            }
            others.retain(|other, _| shape.fields.iter().all(|it| it.property != *other));
            shape.other_names.get_or_init(|| others);
        }
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        let (options, property) = (options::field(field), camel_case(field.name()));
        let known = self.properties.iter().position(|known| *known == property);
        let position = known.unwrap_or(self.properties.len());
        self.properties.extend(known.is_none().then_some(property));
        let reply = ReplyFields::of(field.parent_message());
        Field {
            name: field.name().to_owned(),
            public_name: field.public_name(),
            json_name: json_name(field),
            property: position,
            is_inherited: INHERITED.contains(&&self.properties[position][..]),
            number: field.number(),
            kind: self.kind(field.kind()),
            label: label_of(field),
            is_reply: reply.is_some_and(|reply| reply.numbers.0 == field.number()),
            is_secret: options.secret,
            is_personal: options.personal || is_value_of_personal_map(field),
            is_new_id: options.new_id,
            since_version: options.since_version,
            rules: options.has_rules().then(|| rules_of(options)),
        }
    }

    fn kind(&mut self, declared: Declared) -> Kind {
        let integer =
            |bits, is_signed, encoding| Kind::Integer(Integer { bits, is_signed, encoding });
        match declared {
            Declared::Double => Kind::Double,
            Declared::Float => Kind::Float,
            Declared::Int32 => integer(32, true, Encoding::Varint),
            Declared::Int64 => integer(64, true, Encoding::Varint),
            Declared::Uint32 => integer(32, false, Encoding::Varint),
            Declared::Uint64 => integer(64, false, Encoding::Varint),
            Declared::Sint32 => integer(32, true, Encoding::Zigzag),
            Declared::Sint64 => integer(64, true, Encoding::Zigzag),
            Declared::Fixed32 => integer(32, false, Encoding::Fixed),
            Declared::Fixed64 => integer(64, false, Encoding::Fixed),
            Declared::Sfixed32 => integer(32, true, Encoding::Fixed),
            Declared::Sfixed64 => integer(64, true, Encoding::Fixed),
            Declared::Bool => Kind::Bool,
            Declared::String => Kind::Text,
            Declared::Bytes => Kind::Bytes,
            Declared::Enum(values) => {
                Kind::Enum(Vec::from_iter(values.values().map(|it| EnumValue {
                    number: it.number().into(),
                    name: it.name().to_owned(),
                    public_name: it.public_name(),
                })))
            }
            Declared::Message(message) => match message.full_name() {
                "google.protobuf.Struct" => Kind::Struct,
                "google.protobuf.Value" => Kind::Json,
                "google.protobuf.Timestamp" => Kind::Time(self.of(&message)),
                "google.protobuf.Duration" => Kind::Duration(self.of(&message)),
                _ => Kind::Message(self.of(&message)),
            },
        }
    }
}

/// Converts a name of the schema to the name in a script.
pub(crate) fn camel_case(name: &str) -> String {
    let mut words = name.split('_').filter(|word| !word.is_empty());
    let first = words.next().unwrap_or(name).to_owned();
    words.fold(first, |text, word| text + &word[..1].to_ascii_uppercase() + &word[1..])
}

fn is_value_of_personal_map(field: &FieldDescriptor) -> bool {
    let entry = field.parent_message();
    let is_map = |it: &FieldDescriptor| it.kind().as_message() == Some(entry);
    let owner = entry.parent_message().filter(|_| entry.is_map_entry() && field.name() == "value");
    owner.and_then(|it| it.fields().find(is_map)).is_some_and(|map| options::field(&map).personal)
}

fn label_of(field: &FieldDescriptor) -> Label {
    let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
    // As in a service in Rust, a list that has any other option is not packed.
    let is_unpacked =
        field.field_descriptor_proto().options.as_ref().is_some_and(|it| !it.packed());
    let has_length =
        matches!(field.kind(), Declared::String | Declared::Bytes | Declared::Message(_));
    match oneof.and_then(|oneof| oneof.fields().map(|it| it.number()).min()) {
        Some(lowest) => Label::Oneof(lowest),
        None if field.is_map() => Label::Map,
        None if field.is_list() && (is_unpacked || has_length) => Label::List,
        None if field.is_list() => Label::PackedList,
        None if field.supports_presence() && !field.parent_message().is_map_entry() => {
            Label::Optional
        }
        None => Label::Plain,
    }
}

fn rules_of(
    FieldOptions { required, min, max, max_length, max_items, pattern, .. }: FieldOptions,
) -> FieldRules {
    let [max_length, max_items] = [max_length, max_items].map(|it| (it > 0).then_some(it as usize));
    let pattern =
        (!pattern.is_empty()).then(|| &*Box::leak(Box::new(Pattern::new(pattern.leak()))));
    FieldRules { required, min, max, max_length, max_items, pattern }
}

impl Deref for ShapeRef {
    type Target = Shape;

    #[inline]
    fn deref(&self) -> &Shape {
        self.0.get().expect("the schema is complete")
    }
}

impl Shape {
    /// # Panics
    /// If the field does not exist. The check of the schema has ensured that it does.
    pub(crate) fn position(&self, field: &str) -> usize {
        self.fields.iter().position(|it| it.name == field).expect("the schema has the field")
    }

    /// Returns true if a field at any depth has a `since_version`.
    pub(crate) fn has_added_fields(&self) -> bool {
        *self.has_added_fields.get_or_init(|| {
            let (mut seen, mut unread) = (BTreeSet::new(), Vec::from_iter(&self.fields));
            while let Some(field) = unread.pop_if(|it| it.since_version <= 1) {
                let inner = field.shape().filter(|it| seen.insert(std::ptr::from_ref(*it)));
                unread.extend(inner.into_iter().flat_map(|it| &it.fields));
            }
            !unread.is_empty()
        })
    }

    /// Returns the fields whose numbers another shape lacks.
    pub(crate) fn fields_beyond<'s>(&'s self, other: &'s Shape) -> impl Iterator<Item = &'s Field> {
        self.fields.iter().filter(|own| other.fields.iter().all(|it| it.number != own.number))
    }

    /// Returns the position of another field of the same oneof that is set.
    pub(crate) fn rival(&self, message: &[Value], position: usize) -> Option<usize> {
        self.rivals(position).find(|it| message[*it] != Value::Absent)
    }

    /// Returns the positions of the other fields of the same oneof.
    #[inline]
    pub(crate) fn rivals(&self, position: usize) -> impl Iterator<Item = usize> {
        let label = self.fields[position].label;
        let count = if matches!(label, Label::Oneof(_)) { self.fields.len() } else { 0 };
        (0..count).filter(move |it| *it != position && self.fields[*it].label == label)
    }
}

impl Field {
    pub(crate) fn shape(&self) -> Option<&Shape> {
        match &self.kind {
            Kind::Time(shape) | Kind::Duration(shape) | Kind::Message(shape) => Some(shape),
            _ => None,
        }
    }

    /// Returns the label and the type, as in a schema.
    pub(crate) fn type_name(&self) -> String {
        let kind = match &self.kind {
            Kind::Integer(Integer { bits, is_signed, encoding }) => {
                let stem = match (encoding, is_signed) {
                    (Encoding::Varint, true) => "int",
                    (Encoding::Varint, false) => "uint",
                    (Encoding::Zigzag, _) => "sint",
                    (Encoding::Fixed, true) => "sfixed",
                    (Encoding::Fixed, false) => "fixed",
                };
                &format!("{stem}{bits}")
            }
            Kind::Bool => "bool",
            Kind::Enum(_) => "enum",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Text => "string",
            Kind::Bytes => "bytes",
            Kind::Struct => "google.protobuf.Struct",
            Kind::Json => "google.protobuf.Value",
            Kind::Time(it) | Kind::Duration(it) | Kind::Message(it) => &it.public_full_name,
        };
        match self.label {
            Label::Plain | Label::Oneof(_) => kind.to_owned(),
            Label::Optional => format!("optional {kind}"),
            Label::List | Label::PackedList | Label::Map => format!("repeated {kind}"),
        }
    }

    pub(crate) fn has_presence(&self) -> bool {
        matches!(self.label, Label::Optional | Label::Oneof(_))
    }

    /// Returns true if the binary form contains the value.
    pub(crate) fn is_set(&self, value: &Value) -> bool {
        match value {
            Value::Absent => false,
            _ if self.has_presence() => true,
            Value::Integer(number) => *number != 0,
            Value::Float(number) => *number != 0.0,
            Value::Bytes(bytes) if matches!(self.kind, Kind::Json) => *bytes != NULL,
            Value::Text(_) | Value::Bytes(_) => !value.bytes().is_empty(),
            Value::List(items) => !items.is_empty(),
            // The value of a map.
            Value::Message(values) => self.shape().is_some_and(|shape| {
                shape.fields.iter().zip(values).any(|(field, value)| field.is_set(value))
            }),
        }
    }
}

impl Integer {
    pub(crate) const I32: Integer =
        Integer { bits: 32, is_signed: true, encoding: Encoding::Varint };
    pub(crate) const U64: Integer = Integer { bits: 64, is_signed: false, ..Integer::I32 };

    pub(crate) fn range(self) -> RangeInclusive<i128> {
        let min = if self.is_signed { -(1 << (self.bits - 1)) } else { 0 };
        min..=min + (1 << self.bits) - 1
    }
}
