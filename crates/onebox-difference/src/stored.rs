//! Finds the changes that concern one encoded message, and describes them for its author.

use std::collections::BTreeMap;

use prost::encoding::{WireType, decode_key, decode_varint, encode_key};

use crate::changes::{Change, Difference, Effect};
use crate::types::Label;

/// No decoder accepts a message with more levels.
const NESTING_MAX: usize = 128;

#[derive(Clone, Copy)]
enum Value<'b> {
    Number(u64),
    Bytes(&'b [u8]),
}

impl<'t> Difference<'t> {
    /// Returns the changes for which the new form reads a message of the old one differently, each with
    /// the depth of the value. A renamed field counts, and an added one without presence. `is_meant`
    /// selects among them.
    pub fn affecting(
        &self,
        message: &[u8],
        is_meant: impl Fn(&Change<'t>, usize) -> bool,
    ) -> Vec<&Change<'t>> {
        let mut is_found = vec![false; self.changes.len()];
        let mut pending = vec![(self.roots, message, 0)];
        while let Some((messages, bytes, depth)) = pending.pop() {
            let values = values_of(bytes);
            let of_field = |number: u32, label: Option<&Label>| {
                let all = values.get(&number).into_iter().flatten().copied();
                Vec::from_iter(all.map(|it| match (label, it) {
                    (Some(Label::Map(_)), Value::Bytes(entry)) => value_of_entry(entry),
                    _ => it,
                }))
            };
            for (change, is_found) in self.changes.iter().zip(&mut is_found) {
                if change.messages == messages && !*is_found && is_meant(change, depth) {
                    let label = change.fields[0].map(|it| &it.label);
                    *is_found = self.touches(change, &of_field(change.number, label));
                }
            }
            let [old, new] = [0, 1].map(|at| self.types[at].messages.get(messages[at]));
            let Some((old, new)) = old.zip(new).filter(|_| depth < NESTING_MAX) else { continue };
            for (number, field) in &old.fields {
                let is_message = self.types[0].messages.contains_key(&field.kind);
                let Some(kept) = new.fields.get(number).filter(|_| is_message) else { continue };
                for value in of_field(*number, Some(&field.label)) {
                    if let Value::Bytes(inner) = value {
                        pending.push(([&field.kind[..], &kept.kind], inner, depth + 1));
                    }
                }
            }
        }
        self.changes.iter().zip(is_found).filter_map(|(it, is)| is.then_some(it)).collect()
    }

    fn touches(&self, change: &Change<'_>, values: &[Value<'_>]) -> bool {
        match change.effect {
            Effect::Added => change.fields[1].is_some_and(|it| !self.types[1].has_presence(it)),
            Effect::GainsPresence | Effect::LosesPresence => values.is_empty(),
            Effect::ValueRemoved { value, .. }
            | Effect::ValueMoved(value, _)
            | Effect::ValueReused(value) => values.iter().any(|it| match *it {
                Value::Number(bits) => bits as i32 == value,
                Value::Bytes(mut packed) => std::iter::from_fn(|| decode_varint(&mut packed).ok())
                    .any(|bits| bits as i32 == value),
            }),
            // The value may have either of the two numbers.
            Effect::Moved(_) => true,
            other => (other.alters_values() || other == Effect::Renamed) && !values.is_empty(),
        }
    }

    /// States what a change does to the stored values of its field, like "the values of X are lost".
    #[must_use]
    pub fn harm(&self, change: &Change<'_>, field: &str) -> String {
        match change.effect {
            Effect::Removed { .. } => format!("the values of {field} are lost"),
            Effect::GainsPresence => format!("the stored defaults of {field} count as absent"),
            Effect::LosesPresence => format!("the absent values of {field} count as the default"),
            Effect::Added => format!("the new field {field} has its default"),
            Effect::ValueRemoved { value, .. } => {
                let values = change.fields[0].and_then(|it| self.types[0].enums.get(&it.kind));
                let name = values.and_then(|it| it.values.get(&value)).map_or("", String::as_str);
                format!("the value {name} of {field} has no name")
            }
            _ => format!("the values of {field} are misread"),
        }
    }
}

impl Change<'_> {
    /// Returns the encoding in which the new field, a scalar or an enum, has its default.
    #[must_use]
    pub fn explicit_default(&self) -> Vec<u8> {
        let (wire_type, zeros) = match self.field().map_or("", |it| &it.kind) {
            "string" | "bytes" => (WireType::LengthDelimited, 1),
            "float" | "fixed32" | "sfixed32" => (WireType::ThirtyTwoBit, 4),
            "double" | "fixed64" | "sfixed64" => (WireType::SixtyFourBit, 8),
            _ => (WireType::Varint, 1),
        };
        let mut encoded = Vec::new();
        encode_key(self.number, wire_type, &mut encoded);
        encoded.resize(encoded.len() + zeros, 0);
        encoded
    }
}

fn value_of_entry(entry: &[u8]) -> Value<'_> {
    values_of(entry).get(&2).and_then(|it| it.last().copied()).unwrap_or(Value::Bytes(&[]))
}

/// Returns the values by the numbers of their fields, up to the first invalid one.
fn values_of(mut bytes: &[u8]) -> BTreeMap<u32, Vec<Value<'_>>> {
    let mut values = BTreeMap::<_, Vec<_>>::new();
    while let Some((number, value)) = take_field(&mut bytes) {
        values.entry(number).or_default().push(value);
    }
    values
}

fn take_field<'b>(bytes: &mut &'b [u8]) -> Option<(u32, Value<'b>)> {
    let (number, wire_type) = decode_key(Some(&mut *bytes).filter(|it| !it.is_empty())?).ok()?;
    let length = match wire_type {
        WireType::Varint => return Some((number, Value::Number(decode_varint(bytes).ok()?))),
        WireType::LengthDelimited => decode_varint(bytes).ok()?.try_into().ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, Value::Bytes(bytes.split_off(..length)?)))
}
