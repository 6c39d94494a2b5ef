//! Messages whose types are known only at run time.
//!
//! Invariant: the binary form and the JSON of a message equal those of generated Rust code.
//! `prost_reflect::DynamicMessage` differs in the order of maps and oneofs, and keeps unknown
//! fields.

pub(crate) mod json;
pub(crate) mod rules;
pub(crate) mod shape;
pub(crate) mod spans;
pub(crate) mod wire;

use onebox::private::{MaskPaths, pack};
use onebox_service::amount_keys::DecimalKey;
use onebox_service::decimal;
use onebox_service::key_fields::{KeyFields, NULL};
use onebox_service::money::Money;

use self::shape::{Field, Kind, Shape};

/// The values of a message, in the order of [`Shape::fields`].
pub(crate) type Message = Vec<Value>;

/// The value of a field.
#[derive(Debug, Clone, Default, PartialEq, PartialOrd)]
pub(crate) enum Value {
    /// Stands for the default in a field without presence.
    #[default]
    Absent,
    /// Also a `bool`, or the number of an enum.
    Integer(i128),
    Float(f64),
    Text(String),
    /// Also an encoded `google.protobuf.Struct` or `google.protobuf.Value`.
    Bytes(Vec<u8>),
    Message(Message),
    /// Also the entries of a map, sorted by their distinct keys.
    List(Vec<Value>),
}

impl Value {
    pub(crate) fn integer(&self) -> i128 {
        if let Value::Integer(number) = self { *number } else { 0 }
    }

    pub(crate) fn float(&self) -> f64 {
        if let Value::Float(number) = self { *number } else { 0.0 }
    }

    pub(crate) fn text(&self) -> &str {
        if let Value::Text(text) = self { text } else { "" }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        if let Value::Bytes(bytes) = self { bytes } else { self.text().as_bytes() }
    }

    /// Returns the fields of a message. An absent message has none.
    pub(crate) fn fields(&self) -> &[Value] {
        if let Value::Message(fields) = self { fields } else { &[] }
    }

    /// Returns the elements of a list, or else the value unless it is absent.
    pub(crate) fn items(&self) -> &[Value] {
        match self {
            Value::Absent => &[],
            Value::List(items) => items,
            single => std::slice::from_ref(single),
        }
    }

    pub(crate) fn push(&mut self, item: Value) {
        match self {
            Value::List(items) => items.push(item),
            other => *other = Value::List(vec![item]),
        }
    }

    /// Creates a time or a duration.
    pub(crate) fn time(seconds: i64, nanos: i32) -> Value {
        Value::Message(vec![Value::Integer(seconds.into()), Value::Integer(nanos.into())])
    }

    pub(crate) fn timestamp(&self) -> onebox::Timestamp {
        let [seconds, nanos] = [0, 1].map(|position| at(self.fields(), position).integer());
        onebox::Timestamp { seconds: seconds as i64, nanos: nanos as i32 }
    }

    pub(crate) fn duration(&self) -> onebox::Duration {
        let onebox::Timestamp { seconds, nanos } = self.timestamp();
        onebox::Duration { seconds, nanos }
    }

    fn money(&self) -> Money {
        let [currency, units, nanos] = [0, 1, 2].map(|position| at(self.fields(), position));
        Money {
            currency_code: currency.text().to_owned(),
            units: units.integer() as i64,
            nanos: nanos.integer() as i32,
        }
    }

    pub(crate) fn mask(MaskPaths(paths): MaskPaths) -> Value {
        Value::Message(vec![Value::List(paths.into_iter().map(Value::Text).collect())])
    }

    pub(crate) fn mask_paths(&self) -> MaskPaths {
        MaskPaths::of(at(self.fields(), 0).items().iter().map(Value::text))
    }

    /// Creates a map. Of the entries with the same key, the last one stays.
    pub(crate) fn map(mut entries: Vec<Value>) -> Value {
        fn key(entry: &Value) -> (i128, &str) {
            (entry.fields()[0].integer(), entry.fields()[0].text())
        }
        entries.reverse();
        entries.sort_by(|one, other| key(one).cmp(&key(other)));
        entries.dedup_by(|one, other| key(one) == key(other));
        Value::List(entries)
    }

    /// Appends the value to the key of an index, in which it can be absent.
    pub(crate) fn pack_or_null(&self, field: &Field, key: &mut Vec<u8>) {
        if matches!(self, Value::Absent) && field.has_presence() {
            key.extend_from_slice(field.kind.absent_key());
        } else {
            self.pack(&field.kind, key);
        }
    }

    /// Appends the value to a key.
    pub(crate) fn pack(&self, kind: &Kind, key: &mut Vec<u8>) {
        match (kind, i64::try_from(self.integer())) {
            (Kind::Text, _) => pack(&self.text(), key),
            (Kind::Bytes, _) => pack(&self.bytes(), key),
            (Kind::Bool, _) => pack(&(self.integer() != 0), key),
            (Kind::Time(_), _) => pack(&self.timestamp(), key),
            (Kind::Message(shape), _) if shape.public_full_name == decimal::NAME => {
                pack(&DecimalKey(at(self.fields(), 0).text()), key);
            }
            (Kind::Message(_), _) => pack(&self.money(), key),
            // The encoding of an integer does not depend on its width.
            (_, Ok(signed)) => pack(&signed, key),
            (_, Err(_)) => pack(&(self.integer() as u64), key),
        }
    }
}

impl Kind {
    /// Returns the encoding of an absent value in the key of an index.
    pub(crate) fn absent_key(&self) -> &'static [u8] {
        if matches!(self, Kind::Time(_)) { onebox::Timestamp::ABSENT } else { &[NULL] }
    }
}

/// Returns a field of a message that may be absent.
pub(crate) fn at(fields: &[Value], position: usize) -> &Value {
    fields.get(position).unwrap_or(&Value::Absent)
}

impl Shape {
    pub(crate) fn empty(&self) -> Message {
        vec![Value::Absent; self.fields.len()]
    }

    /// Returns the highest `since_version` among the fields that are set, at any depth.
    pub(crate) fn needed_version(&self, bytes: &[u8]) -> u32 {
        if !self.has_added_fields() {
            return 1;
        }
        self.decode(bytes).map_or(1, |message| self.version_of_values(&message))
    }

    fn version_of_values(&self, message: &[Value]) -> u32 {
        let set = self.fields.iter().zip(message).filter(|(field, value)| field.is_set(value));
        set.fold(1, |needed, (field, value)| {
            let inner = value
                .items()
                .iter()
                .filter_map(|it| Some(field.shape()?.version_of_values(it.fields())));
            inner.fold(needed.max(field.since_version), u32::max)
        })
    }

    pub(crate) fn clear_secrets(&self, message: &mut Value) {
        match message {
            Value::List(items) => items.iter_mut().for_each(|item| self.clear_secrets(item)),
            Value::Message(values) => {
                for (field, value) in self.fields.iter().zip(values) {
                    match field.shape() {
                        _ if field.is_secret => *value = Value::Absent,
                        Some(inner) => inner.clear_secrets(value),
                        None => {}
                    }
                }
            }
            _ => {}
        }
    }
}
