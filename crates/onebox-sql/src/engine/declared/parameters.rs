//! The values that a request binds to its statements.

use onebox_service::table::{PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX};
use onebox_service::untyped::RequestAccess;
use onebox_service::{Outcome, PageTokens};
use prost::Message;
use prost_reflect::prost_types::Timestamp;
use prost_reflect::{DynamicMessage, FieldDescriptor};

use super::method::{Method, Select};
use super::text::large_name;
use crate::columns::write_sortable;
use crate::engine::row_decoder::{Field, RowDecoder};
use crate::sqlite::invalid;
use crate::value::Value;

/// The fields of a request with pages, as in AIP-158.
pub(super) const PAGE_FIELDS: [&str; 2] = ["page_size", "page_token"];
pub(super) const NEXT_PAGE_TOKEN: &str = "next_page_token";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Parameter {
    /// A position among the fields of the request.
    Field(usize),
    Caller,
    Now,
    PageLimit,
    PageOffset,
}

impl Parameter {
    pub(super) fn named(name: &str, fields: &[FieldDescriptor]) -> Outcome<Parameter> {
        match (name, fields.iter().position(|field| field.name() == name)) {
            ("caller" | "now", Some(_)) => {
                Err(invalid(format!("onebox sets :{name}; rename that field of the request")))
            }
            ("caller", None) => Ok(Parameter::Caller),
            ("now", None) => Ok(Parameter::Now),
            (_, Some(position)) => Ok(Parameter::Field(position)),
            (_, None) => {
                let names = String::from_iter(fields.iter().map(|it| format!(":{}, ", it.name())));
                Err(invalid(format!("there is no parameter :{name}; use {names}:caller or :now")))
            }
        }
    }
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
    pub(super) fn get(&mut self, parameter: Parameter, page: Option<&Page>) -> Outcome<Value<'_>> {
        Ok(match parameter {
            Parameter::Field(position) => self
                .decoder
                .value(self.request, position)
                .ok_or_else(|| invalid("the request cannot be decoded"))?,
            // Strangers must not share the rows whose owner is empty.
            Parameter::Caller => match self.access.caller() {
                caller if caller.name.is_empty() && !caller.has_all_roles => Value::Null,
                caller => Value::Text(caller.name.as_bytes()),
            },
            Parameter::Now => {
                let micros = self.access.now().0;
                let (seconds, nanos) =
                    ((micros / 1_000_000) as i64, (micros % 1_000_000) as i32 * 1_000);
                Value::Text(write_sortable(Timestamp { seconds, nanos }, &mut self.time).as_bytes())
            }
            // One more row shows whether another page follows.
            Parameter::PageLimit => Value::Integer(page.map_or(0, |it| it.size as i64 + 1)),
            Parameter::PageOffset => Value::Integer(page.map_or(0, |it| it.offset.into())),
        })
    }

    /// Returns a bit for each of these parameters that is NULL or an empty list.
    pub(super) fn absent(&mut self, parameters: &[Parameter]) -> Outcome<u32> {
        parameters.iter().rev().try_fold(0, |bits, parameter| {
            let is_list = matches!(parameter, Parameter::Field(at) if self.fields[*at].is_list);
            let value = self.get(*parameter, None)?;
            Ok(bits << 1
                | u32::from(value == Value::Null || (is_list && value == Value::Text(b"[]"))))
        })
    }

    /// Returns a token with the type of a parameter's value, for the search of `exactness`.
    pub(super) fn stand_in(
        &mut self,
        select: &Select,
        number: usize,
        page: Option<&Page>,
    ) -> String {
        match self.get(select.text.parameters[number - 1], page) {
            Ok(Value::Large(_)) => large_name(number),
            Ok(Value::Text(_)) => "''".to_owned(),
            Ok(Value::Null | Value::Integer(_) | Value::Real(_) | Value::Blob(_)) | Err(_) => {
                "0".to_owned()
            }
        }
    }
}

/// The part of a list that a request asks for. Its token has the number of the earlier rows.
pub(super) struct Page {
    pub(super) size: usize,
    offset: u32,
    tokens: PageTokens,
}

impl Page {
    pub(super) fn of(name: &str, method: &Method, request: &[u8]) -> Outcome<Page> {
        let request = DynamicMessage::decode(method.request.clone(), request);
        let mut request = request.map_err(|_| invalid("the request cannot be decoded"))?;
        let [size, token] = PAGE_FIELDS.map(|name| request.take_field_by_name(name));
        let size = size.and_then(|it| it.as_i32().map(i64::from).or(it.as_u32().map(i64::from)));
        let size = match usize::try_from(size.unwrap_or(0)) {
            Ok(0) => PAGE_ROWS_DEFAULT,
            Ok(size) => size.min(PAGE_ROWS_MAX),
            Err(_) => {
                return Err(invalid("field page_size: it is negative; omit it for the default"));
            }
        };
        // The encoding of a map has no fixed order.
        method.request.fields().filter(|it| it.is_map()).for_each(|it| request.clear_field(&it));
        let tokens = PageTokens::new(format!("{name} {:02x?}", request.encode_to_vec()));
        let position = tokens.decode(token.as_ref().and_then(|it| it.as_str()).unwrap_or(""))?;
        let offset = position.first().map_or(0, |it| u32::try_from(*it).unwrap_or(u32::MAX));
        Ok(Page { size, offset, tokens })
    }

    pub(super) fn finish(&self, has_more: bool, response: &mut DynamicMessage) {
        let next = u64::from(self.offset) + self.size as u64;
        let token = if has_more { self.tokens.encode(&[next]) } else { String::new() };
        response.set_field_by_name(NEXT_PAGE_TOKEN, prost_reflect::Value::String(token));
    }
}
