//! The values that a request binds to its statements: its fields, the caller and the time.
//!
//! Invariant: no value of a request becomes a part of a text.

use std::collections::BTreeSet;

use onebox_service::Outcome;
use onebox_service::untyped::RequestAccess;
use prost_reflect::FieldDescriptor;

use super::method::Method;
use crate::compile::Parameter;
use crate::engine::row_decoder::{Field, RowDecoder};
use crate::errors::invalid;
use crate::personal_parts::PersonalParts;
use crate::types::Type;
use crate::value::Value;
use crate::values::times;

pub(super) fn of(fields: &[FieldDescriptor]) -> Vec<Parameter> {
    let of_field = |field: &FieldDescriptor| Parameter {
        name: field.name().to_owned(),
        kind: Type::of_field(field),
        personal: PersonalParts::of_field(field),
        can_be_absent: field.supports_presence() || field.is_list(),
    };
    let own = [("caller", Type::Caller), ("now", Type::Time)].map(|(name, kind)| Parameter {
        name: name.to_owned(),
        kind,
        personal: PersonalParts::default(),
        can_be_absent: true,
    });
    fields.iter().map(of_field).chain(own).collect()
}

pub(super) struct Values<'v> {
    access: &'v dyn RequestAccess,
    request: &'v [u8],
    fields: &'v [Field],
    decoder: RowDecoder<'v>,
    time: String,
}

impl<'v> Values<'v> {
    pub(super) fn of(
        method: &'v Method,
        access: &'v dyn RequestAccess,
        request: &'v [u8],
    ) -> Outcome<Values<'v>> {
        let mut decoder = RowDecoder::new(&method.fields);
        decoder.load(request).ok_or_else(|| invalid("the request cannot be decoded"))?;
        Ok(Values { access, request, fields: &method.fields, decoder, time: String::new() })
    }

    /// Reads the caller and the time only on demand, because each one changes how a live query runs.
    pub(super) fn get(&mut self, position: usize) -> Outcome<Value<'_>> {
        Ok(match position.checked_sub(self.fields.len()) {
            None => self.decoder.value(self.request, position).ok_or_else(|| {
                invalid(format!("field {}: it is malformed", self.fields[position].column.name))
            })?,
            // Strangers must not share the rows whose owner is empty.
            Some(0) => match self.access.caller() {
                caller if caller.name.is_empty() && !caller.has_all_roles => Value::Null,
                caller => Value::Text(caller.name.as_bytes()),
            },
            Some(_) => {
                self.time = times::write(self.access.now().into()).unwrap_or_default();
                Value::Text(self.time.as_bytes())
            }
        })
    }

    /// Returns those of the parameters that are NULL or an empty list.
    pub(super) fn absent(&mut self, positions: &BTreeSet<usize>) -> Outcome<Vec<usize>> {
        let mut absent = Vec::new();
        for position in positions {
            let is_list = self.fields.get(*position).is_some_and(|it| it.is_list);
            let value = self.get(*position)?;
            if value == Value::Null || (is_list && value == Value::Text(b"[]")) {
                absent.push(*position);
            }
        }
        Ok(absent)
    }
}
