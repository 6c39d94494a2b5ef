//! Validates fields marked `secret`. Events, refusals and rows must not contain them, because onebox
//! stores these as they are. Oneofs must not contain them, because onebox clears the secret
//! fields of a request or response before it stores the message, and cannot clear a oneof.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::Model;
use super::messages::{inner_message, is_optional};
use crate::declaration::Declaration;
use crate::options::FieldOptions;
use crate::{SchemaError, keep, options};

/// Rejects secret fields in events, refusals and rows, at any depth, and in oneofs.
pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for event in &model.events {
        keep(check_stored(&event.message, "event"), errors);
    }
    for refusal in &model.refusals {
        keep(check_stored(&refusal.message, "refusal"), errors);
    }
    for table in &model.tables {
        keep(check_stored(&table.row, "table row"), errors);
    }
    for message in &model.messages {
        for field in message.fields() {
            let chosen = field.containing_oneof().is_some() && !is_optional(&field);
            let secret = options::field(&field).secret || holds_secrets(&field);
            if chosen && secret {
                errors.push(field.error(format!(
                    "field `{}` is secret or contains a secret field, which is \
                    not supported in a oneof; move it out of the oneof",
                    field.name()
                )));
            }
        }
    }
}

/// Rejects secret fields in a stored message. `what` is the role of the message in the error text.
fn check_stored(whole: &MessageDescriptor, what: &str) -> Result<(), SchemaError> {
    match first_field(whole, |options| options.secret, &mut BTreeSet::new()) {
        None => Ok(()),
        Some(field) => Err(field.error(format!(
            "field `{}` is secret, but {what} {} would store it; store a hash instead, in a field \
             that is not secret",
            field.name(),
            whole.name()
        ))),
    }
}

/// Returns true if a message has a secret field, at any depth.
pub fn contains_secret(message: &MessageDescriptor) -> bool {
    first_field(message, |options| options.secret, &mut BTreeSet::new()).is_some()
}

/// Returns true if the messages in a field, or the values of a map, contain secret fields.
pub(crate) fn holds_secrets(field: &FieldDescriptor) -> bool {
    inner_message(field).is_some_and(|inner| contains_secret(&inner))
}

/// Returns true if a message has a field with `since_version`, at any depth.
pub(crate) fn contains_newer_field(message: &MessageDescriptor) -> bool {
    first_field(message, |options| options.since_version > 1, &mut BTreeSet::new()).is_some()
}

pub(super) fn first_field(
    message: &MessageDescriptor,
    is_meant: fn(&FieldOptions) -> bool,
    seen: &mut BTreeSet<String>,
) -> Option<FieldDescriptor> {
    if !seen.insert(message.full_name().to_owned()) {
        return None;
    }
    message.fields().find_map(|field| {
        if is_meant(&options::field(&field)) {
            return Some(field);
        }
        first_field(&inner_message(&field)?, is_meant, seen)
    })
}
