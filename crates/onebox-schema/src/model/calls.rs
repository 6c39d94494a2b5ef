//! Reads and checks outside calls: the messages with the option `(onebox.call)`.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{Model, contains_secret, is_singular, names};
use crate::declaration::Declaration;
use crate::options::call_options::{Lists, Times};
use crate::options::{self, CallOptions};
use crate::{SchemaError, keep};

const DEADLINE_SECONDS_DEFAULT: u32 = 600;
const DEADLINE_SECONDS_MAX: u32 = 30 * 86_400;
const REFUSAL_DEFAULT: u32 = 402;
/// The headers that belong to the settings or to the connection.
const RESERVED_HEADERS: &str = "accept-encoding authorization connection content-length expect \
    host idempotency-key proxy-authorization te trailer transfer-encoding upgrade";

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
    pub error: Option<MessageDescriptor>,
    pub headers: Vec<String>,
    pub retry_header: String,
    pub retry_if: Vec<String>,
    pub at_most_once: bool,
    pub key_seconds: u32,
    pub needs_undo: bool,
    pub lists: Lists,
    pub times: Times,
    pub body: String,
    pub omit: Vec<String>,
}

/// Returns all calls, in declaration order.
pub(super) fn read(
    messages: &[MessageDescriptor],
    errors: &mut Vec<SchemaError>,
) -> Vec<OutsideCall> {
    let all = Vec::from_iter(messages.iter().filter_map(options::call));
    let read = |request: &MessageDescriptor| {
        let call =
            read_call(request, options::call(request)?, &all).map_err(|it| error(request, &it));
        keep(call, errors)
    };
    messages.iter().filter_map(read).collect()
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for call in &model.calls {
        keep(check_call(call).map_err(|problem| error(&call.request, &problem)), errors);
    }
}

fn error(request: &MessageDescriptor, problem: &str) -> SchemaError {
    request.option_error(options::CALL, format!("call {}: {problem}", request.name()))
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

fn read_call(
    request: &MessageDescriptor,
    options: CallOptions,
    all: &[CallOptions],
) -> Result<OutsideCall, String> {
    // Without another call that changes something, no code could undo this one.
    let is_write = |it: &&CallOptions| it.endpoint == options.endpoint && it.get.is_empty();
    let has_other_write = all.iter().filter(is_write).count() > 1;
    let lists =
        if options.lists.is_none() && !options.form { Lists::Repeated } else { options.lists() };
    let times = options.times();
    let CallOptions { endpoint, returns, get, post, put, patch, delete, refusals, .. } = options;
    let routes = [("GET", get), ("POST", post), ("PUT", put), ("PATCH", patch), ("DELETE", delete)];
    let mut routes = routes.into_iter().filter(|(_, path)| !path.is_empty());
    let (Some((verb, path)), None) = (routes.next(), routes.next()) else {
        return Err(
            "set one of get, post, put, patch and delete, like `post: \"/v1/charges\"`".into()
        );
    };
    let full_name = format!("{}.{returns}", request.package_name());
    let response = request.parent_pool().get_message_by_name(&full_name).ok_or_else(|| {
        format!(
            "it returns {returns:?}, which is no message of this schema; add `returns: \"NAME\"`"
        )
    })?;
    let refusals = if refusals.is_empty() { vec![REFUSAL_DEFAULT] } else { refusals };
    Ok(OutsideCall {
        request: request.clone(),
        response,
        endpoint,
        verb,
        path,
        is_form: options.form,
        refusals,
        deadline_seconds: options.deadline_seconds.unwrap_or(DEADLINE_SECONDS_DEFAULT),
        error: find_error(&options.error, request)?,
        headers: options.headers,
        retry_header: options.retry_header,
        retry_if: options.retry_if,
        at_most_once: options.at_most_once,
        key_seconds: options.key_seconds,
        needs_undo: options.needs_undo.unwrap_or(verb != "GET" && has_other_write),
        lists,
        times,
        body: options.body,
        omit: options.omit,
    })
}

fn check_call(call: &OutsideCall) -> Result<(), String> {
    let OutsideCall { request, response, endpoint, refusals, .. } = call;
    check_retries(call)?;
    if (1..call.deadline_seconds).contains(&call.key_seconds) {
        return Err("its attempts would outlast its key; lower `deadline_seconds`".into());
    }
    call.headers.iter().try_for_each(|line| check_header(line, request))?;
    if endpoint.is_empty() || !names::is_snake_case(endpoint) {
        return Err("name its endpoint in lower_snake_case, like `endpoint: \"stripe\"`".into());
    }
    check_path(&call.path, request)?;
    check_secrets(request, response)?;
    let can_refuse =
        |status: u32| matches!(status, 400..500) && !matches!(status, 401 | 407 | 408 | 425 | 429);
    if let Some(status) = refusals.iter().find(|status| !can_refuse(**status)) {
        return Err(format!(
            "the status {status} does not prove that an earlier attempt had no effect; remove it \
             from `refusals`"
        ));
    }
    if !(1..=DEADLINE_SECONDS_MAX).contains(&call.deadline_seconds) {
        return Err(format!("deadline_seconds must be from 1 to {DEADLINE_SECONDS_MAX}"));
    }
    call.error.iter().try_for_each(|error| check_secrets(request, error))?;
    if options::call(request).is_some_and(|it| it.lists.is_some()) && call.has_json_body() {
        return Err("`lists` applies to forms and queries; remove it, or add `form: true`".into());
    }
    if let Some(field) = unspellable_field(call) {
        let name = field.name();
        return Err(format!("providers spell enums and bytes differently; make `{name}` a string"));
    }
    check_body(call)
}

impl OutsideCall {
    fn has_json_body(&self) -> bool {
        !self.is_form && !matches!(self.verb, "GET" | "DELETE")
    }
}

fn find_error(
    name: &str,
    request: &MessageDescriptor,
) -> Result<Option<MessageDescriptor>, String> {
    if name.is_empty() {
        return Ok(None);
    }
    let full_name = format!("{}.{name}", request.package_name());
    let error = request.parent_pool().get_message_by_name(&full_name);
    error.map(Some).ok_or_else(|| format!("its error {name:?} is no message of this schema"))
}

fn has_path(message: &MessageDescriptor, path: &str) -> bool {
    let Some((first, rest)) = path.split_once('.') else {
        return message.get_field_by_name(path).is_some();
    };
    let field = message.get_field_by_name(first).filter(|field| !field.is_map());
    field.is_some_and(|field| field.kind().as_message().is_some_and(|inner| has_path(inner, rest)))
}

fn check_body(call: &OutsideCall) -> Result<(), String> {
    let templates = call.headers.concat() + &call.path;
    let is_in_template = |name: &str| templates.contains(&format!("{{{name}}}"));
    let is_invalid = |it: &&String| !has_path(&call.request, it) || is_in_template(it);
    if let Some(name) = call.omit.iter().find(is_invalid) {
        return Err(format!(
            "`omit` has {name:?}; name a field, such as `id` or `to.id`, that is in neither the \
             path nor a header"
        ));
    }
    let is_in_body = |it: &FieldDescriptor| {
        !is_in_template(it.name()) && call.omit.iter().all(|name| name != it.name())
    };
    match &Vec::from_iter(call.request.fields().filter(is_in_body))[..] {
        _ if call.body.is_empty() => Ok(()),
        [only] if only.name() == call.body && call.has_json_body() => Ok(()),
        _ => Err("`body` must name the only field of a JSON body".into()),
    }
}

fn check_retries(OutsideCall { retry_header, retry_if, .. }: &OutsideCall) -> Result<(), String> {
    if !retry_header.is_empty() && !is_header_name(retry_header) {
        return Err("`retry_header` must be a name like \"Stripe-Should-Retry\"".into());
    }
    let is_name = |name: &str| !name.is_empty() && !name.contains([' ', '[', '!']);
    let is_valid = |(path, value): (&str, &str)| {
        path.split('.').all(is_name) && !value.is_empty() && !value.starts_with([' ', '=', '"'])
    };
    match retry_if.iter().find(|it| !it.split_once('=').is_some_and(is_valid)) {
        Some(text) => Err(format!("{text:?} is not a condition like \"errors.code=THROTTLED\"")),
        None => Ok(()),
    }
}

fn is_header_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
}

fn check_header(line: &str, request: &MessageDescriptor) -> Result<(), String> {
    let (name, value) = line.split_once(':').unwrap_or_default();
    if !is_header_name(name) || !value.chars().all(|it| matches!(it, ' '..='~')) {
        return Err(format!("{line:?} is not a header like \"Stripe-Account: {{account}}\""));
    }
    if RESERVED_HEADERS.split(' ').any(|it| it.eq_ignore_ascii_case(name)) {
        return Err(format!(
            "onebox sets the header {name}; remove it, or use the setting `endpoint_headers`"
        ));
    }
    match without_fields(value, "header", request)?.contains('}') {
        true => Err("its header lacks a `{`".into()),
        false => Ok(()),
    }
}

/// Checks each `{field}` in a path or a header, and replaces it with a letter.
fn without_fields(
    template: &str,
    place: &str,
    request: &MessageDescriptor,
) -> Result<String, String> {
    let mut pieces = template.split('{');
    let mut literal = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').ok_or(format!("its {place} lacks a `}}`"))?;
        let field = request.get_field_by_name(name).filter(is_singular);
        if field.is_none_or(|it| matches!(it.kind(), Kind::Message(_) | Kind::Float | Kind::Double))
        {
            return Err(format!(
                "its {place} has {{{name}}}; declare a string or integer field `{name}`"
            ));
        }
        literal = literal + "x" + rest;
    }
    Ok(literal)
}

fn check_path(path: &str, request: &MessageDescriptor) -> Result<(), String> {
    let literal = without_fields(path, "path", request)?;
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

fn check_secrets(request: &MessageDescriptor, response: &MessageDescriptor) -> Result<(), String> {
    if let Some(message) = [request, response].into_iter().find(|it| contains_secret(it)) {
        return Err(format!(
            "the log would store the secret field in {}; remove it, and put credentials into the \
             setting `endpoint_tokens`",
            message.name()
        ));
    }
    Ok(())
}

/// Returns a field that the endpoint would receive, and whose type has no common spelling.
fn unspellable_field(OutsideCall { request, omit, .. }: &OutsideCall) -> Option<FieldDescriptor> {
    nested_fields(request).into_iter().find(|it| {
        let is_omitted =
            it.parent_message() == request && omit.iter().any(|name| name == it.name());
        matches!(it.kind(), Kind::Enum(_) | Kind::Bytes) && !is_omitted
    })
}
