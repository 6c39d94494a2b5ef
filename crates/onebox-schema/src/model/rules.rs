//! Validates the rules of fields, such as `max_length`, which apply to requests.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::messages::{inner_message, is_optional};
use super::secrets::first_field;
use super::{Model, is_singular};
use crate::declaration::Declaration;
use crate::options::{self, FieldOptions};
use crate::{SchemaError, keep};

/// The largest bound of an integer. Larger numbers have no exact representation as `double`.
const INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

/// Rejects rules that can never be checked.
pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for message in &model.messages {
        let stored = options::event(message)
            .map(|_| "an event")
            .or(options::table(message).map(|_| "a table row"))
            .or(options::refusal(message).map(|_| "a refusal"));
        for field in message.fields() {
            let rules = options::field(&field);
            if rules.has_rules() {
                let checked = match stored {
                    Some(role) => Err(format!(
                        "rules are checked in requests only, and {} is {role}; remove them",
                        message.name()
                    )),
                    None => check_rules(&field, &rules),
                };
                keep(
                    checked.map_err(|why| field.error(format!("field `{}`: {why}", field.name()))),
                    errors,
                );
            }
            if !is_singular(&field) && !field.is_list() && !field.is_map() && holds_rules(&field) {
                errors.push(field.error(format!(
                    "field `{}` contains fields with rules, which is not supported in a oneof; move \
                     it out of the oneof",
                    field.name()
                )));
            }
        }
    }
}

fn check_rules(field: &FieldDescriptor, rules: &FieldOptions) -> Result<(), String> {
    let is_collection = field.is_list() || field.is_map();
    if !is_singular(field) && !is_collection {
        return Err("rules are not supported in a oneof; move the field out of it".to_owned());
    }
    let kind = if field.is_map() { Kind::Bool } else { field.kind() };
    let is_integer = matches!(
        kind,
        Kind::Int32
            | Kind::Int64
            | Kind::Uint32
            | Kind::Uint64
            | Kind::Sint32
            | Kind::Sint64
            | Kind::Fixed32
            | Kind::Fixed64
            | Kind::Sfixed32
            | Kind::Sfixed64
    );
    let is_number = is_integer || matches!(kind, Kind::Float | Kind::Double);
    let is_flag = kind == Kind::Bool && !is_collection && !is_optional(field);
    let has_range = rules.min.is_some() || rules.max.is_some();
    let bounds = rules.min.iter().chain(&rules.max);
    if rules.required && is_flag {
        return Err("a bool always has a value; declare it `optional` to require one".to_owned());
    }
    if has_range && !is_number {
        return Err("`min` and `max` are for numbers; use `max_length` for texts".to_owned());
    }
    if is_integer && bounds.clone().any(|bound| bound.fract() != 0.0 || bound.abs() > INTEGER_MAX) {
        return Err(
            "`min` and `max` of an integer must be integers between -2^53 and 2^53".to_owned()
        );
    }
    if let (Some(min), Some(max)) = (rules.min, rules.max)
        && min > max
    {
        return Err(format!("`min` {min} is greater than `max` {max}"));
    }
    if rules.max_length > 0 && !matches!(kind, Kind::String | Kind::Bytes) {
        return Err("`max_length` is for strings and bytes; use `max_items` for lists".to_owned());
    }
    if rules.max_items > 0 && !is_collection {
        return Err("`max_items` is for repeated fields and maps".to_owned());
    }
    if !rules.pattern.is_empty() {
        if kind != Kind::String {
            return Err("`pattern` is for strings".to_owned());
        }
        regex_lite::Regex::new(&rules.pattern)
            .map_err(|error| format!("the pattern `{}` is invalid: {error}", rules.pattern))?;
    }
    Ok(())
}

/// Returns true if a message has a field with rules, at any depth.
pub(crate) fn contains_rules(message: &MessageDescriptor) -> bool {
    first_field(message, FieldOptions::has_rules, &mut BTreeSet::new()).is_some()
}

pub(crate) fn holds_rules(field: &FieldDescriptor) -> bool {
    inner_message(field).is_some_and(|inner| contains_rules(&inner))
}
