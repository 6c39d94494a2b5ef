//! Validates outside calls: the messages with the option `(onebox.call)`.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{contains_secret, is_singular, names};
use crate::declaration::Declaration;
use crate::options::{self, CallOptions};
use crate::{SchemaError, keep};

const DEADLINE_SECONDS_DEFAULT: u32 = 600;
const DEADLINE_SECONDS_MAX: u32 = 30 * 86_400;
const REFUSAL_DEFAULT: u32 = 402;

/// An outside call, with the defaults of its options.
pub struct OutsideCall {
    pub request: MessageDescriptor,
    pub response: MessageDescriptor,
    pub endpoint: String,
    pub verb: &'static str,
    pub path: String,
    pub is_form: bool,
    pub refusals: Vec<u32>,
    pub deadline_seconds: u32,
}

/// Returns all calls, in declaration order.
pub(crate) fn read(
    messages: &[MessageDescriptor],
    errors: &mut Vec<SchemaError>,
) -> Vec<OutsideCall> {
    let read = |request: &MessageDescriptor| {
        let call = read_call(request, options::call(request)?).map_err(|problem| {
            request.option_error(options::CALL, format!("call {}: {problem}", request.name()))
        });
        keep(call, errors)
    };
    messages.iter().filter_map(read).collect()
}

/// Returns the fields of a message at any depth, without those of protobuf's own types.
pub fn nested_fields(message: &MessageDescriptor) -> Vec<FieldDescriptor> {
    let (mut found, mut pending) = (Vec::new(), Vec::from_iter(message.fields()));
    while let Some(field) = pending.pop() {
        if !found.contains(&field) && field.parent_message().package_name() != "google.protobuf" {
            pending.extend(field.kind().as_message().into_iter().flat_map(|it| it.fields()));
            found.push(field);
        }
    }
    found
}

fn read_call(request: &MessageDescriptor, options: CallOptions) -> Result<OutsideCall, String> {
    let CallOptions { endpoint, returns, get, post, put, patch, delete, refusals, .. } = options;
    if endpoint.is_empty() || !names::is_snake_case(&endpoint) {
        return Err("name its endpoint in lower_snake_case, like `endpoint: \"stripe\"`".into());
    }
    let routes = [("GET", get), ("POST", post), ("PUT", put), ("PATCH", patch), ("DELETE", delete)];
    let mut routes = routes.into_iter().filter(|(_, path)| !path.is_empty());
    let (Some((verb, path)), None) = (routes.next(), routes.next()) else {
        return Err(
            "set one of get, post, put, patch and delete, like `post: \"/v1/charges\"`".into()
        );
    };
    check_path(&path, request)?;
    let full_name = format!("{}.{returns}", request.package_name());
    let response = request.parent_pool().get_message_by_name(&full_name).ok_or_else(|| {
        format!(
            "it returns {returns:?}, which is no message of this schema; add `returns: \"NAME\"`"
        )
    })?;
    check_fields(request, &response)?;
    let can_refuse =
        |status: u32| matches!(status, 400..500) && !matches!(status, 401 | 407 | 408 | 425 | 429);
    if let Some(status) = refusals.iter().find(|status| !can_refuse(**status)) {
        return Err(format!(
            "the status {status} does not prove that an earlier attempt had no effect; remove it \
             from `refusals`"
        ));
    }
    let deadline_seconds = options.deadline_seconds.unwrap_or(DEADLINE_SECONDS_DEFAULT);
    if !(1..=DEADLINE_SECONDS_MAX).contains(&deadline_seconds) {
        return Err(format!("deadline_seconds must be from 1 to {DEADLINE_SECONDS_MAX}"));
    }
    let refusals = if refusals.is_empty() { vec![REFUSAL_DEFAULT] } else { refusals };
    let (request, is_form) = (request.clone(), options.form);
    Ok(OutsideCall { request, response, endpoint, verb, path, is_form, refusals, deadline_seconds })
}

fn check_path(path: &str, request: &MessageDescriptor) -> Result<(), String> {
    let mut pieces = path.split('{');
    let mut literal = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').ok_or("its path lacks a `}`")?;
        let field = request.get_field_by_name(name).filter(is_singular);
        if field.is_none_or(|it| matches!(it.kind(), Kind::Message(_) | Kind::Float | Kind::Double))
        {
            return Err(format!(
                "its path has {{{name}}}; declare a string or integer field `{name}`"
            ));
        }
        literal = literal + "x" + rest;
    }
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "/-._~:@$,;=()".contains(it);
    let has_dots = literal.split('/').any(|segment| matches!(segment, "." | ".."));
    if literal.starts_with('/') && literal.chars().all(is_plain) && !has_dots {
        return Ok(());
    }
    Err(format!(
        "{path:?} is not a path like \"/v1/charges/{{id}}\"; the host belongs in the setting \
         `endpoints`, and parameters in fields"
    ))
}

fn check_fields(request: &MessageDescriptor, response: &MessageDescriptor) -> Result<(), String> {
    if let Some(message) = [request, response].into_iter().find(|it| contains_secret(it)) {
        return Err(format!(
            "the log would store the secret field in {}; remove it, and put credentials into the \
             setting `endpoint_tokens`",
            message.name()
        ));
    }
    let lacks_spelling = |it: &FieldDescriptor| matches!(it.kind(), Kind::Enum(_) | Kind::Bytes);
    nested_fields(request).into_iter().find(lacks_spelling).map_or(Ok(()), |field| {
        Err(format!(
            "providers spell enums and bytes differently; make `{}` a string",
            field.name()
        ))
    })
}
