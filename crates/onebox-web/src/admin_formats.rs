//! Conversions for the admin API that need the types and options of fields.

use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_service::amount_keys::{append_decimal, append_money};
use onebox_service::{Key, Timestamp, decimal, keyspace, money};
use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

use crate::describe::{has_flag, is_unsigned, value_kind, value_names};

/// Stands for a secret field, which would otherwise look as if the caller had left it empty.
const SECRET: &str = "(secret)";

/// Encodes the value of a key field, written as in JSON without quotes. The error describes the
/// valid values.
pub(super) fn pack_key_field(kind: &Kind, text: &str) -> Result<Vec<u8>, String> {
    match kind {
        Kind::String => Ok(pack(text)),
        Kind::Bool => parse::<bool>(&text.to_lowercase(), "true or false"),
        Kind::Bytes => Ok(pack(&STANDARD.decode(text).map_err(|_| "base64")?[..])),
        Kind::Enum(values) => match values.values().find(|it| it.name().eq_ignore_ascii_case(text))
        {
            Some(value) => Ok(pack(value.number())),
            None => parse::<i32>(text, &format!("one of {}", value_names(values).join(", "))),
        },
        Kind::Message(message) if message.full_name() == decimal::NAME => {
            let mut key = Vec::new();
            append_decimal(text.trim(), &mut key).map_err(|_| "a number like -12.50")?;
            Ok(key)
        }
        Kind::Message(message) if message.full_name() == money::NAME => {
            let (amount, currency) = text.trim().split_once(' ').unwrap_or((text, ""));
            let mut key = Vec::new();
            append_money(currency, amount, &mut key).map_err(|_| "an amount like 12.50 EUR")?;
            Ok(key)
        }
        // The only other message in keys is `google.protobuf.Timestamp`.
        Kind::Message(_) => Ok(pack(Timestamp::read(text)?)),
        // The encoding of an integer does not depend on its width.
        _ if is_unsigned(kind) => parse::<u64>(text, "a whole number from 0 to 2^64 - 1"),
        _ => parse::<i64>(text, "a whole number from -2^63 to 2^63 - 1"),
    }
}

fn parse<T: FromStr + Key>(text: &str, valid: &str) -> Result<Vec<u8>, String> {
    text.trim().parse::<T>().map(pack).map_err(|_| valid.to_owned())
}

fn pack(value: impl Key) -> Vec<u8> {
    let mut packed = Vec::new();
    keyspace::pack_onto(&value, &mut packed);
    packed
}

/// Marks the secret fields in the JSON of messages of one type, at any depth. Removes the
/// `prepared` field, which the node derives from the secrets.
pub(super) fn mask_secrets(message: &MessageDescriptor, mut values: Vec<&mut Value>) {
    if values.is_empty() {
        return;
    }
    for field in message.fields() {
        let name = field.json_name();
        let objects = values.iter_mut().filter_map(|value| value.as_object_mut());
        if has_flag(&field, "secret") {
            objects.for_each(|object| drop(object.insert(name.to_owned(), SECRET.into())));
        } else if has_flag(&field, "prepared") {
            objects.for_each(|object| drop(object.remove(name)));
        } else if let Kind::Message(inner) = value_kind(&field) {
            let members = objects.filter_map(|object| object.get_mut(name));
            let nested = members.flat_map(|member| match (field.is_map(), member) {
                (true, Value::Object(map)) => map.values_mut().collect(),
                (false, Value::Array(list)) => list.iter_mut().collect(),
                (_, single) => vec![single],
            });
            mask_secrets(&inner, nested.collect());
        }
    }
}
