//! Validates the options with which routes imitate an existing HTTP API.
//!
//! Invariant: a status keeps its class, so that a client can still decide whether to retry.

use onebox_contract::dialect::template_problem;
use onebox_contract::routes::has_text_form;
use prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::{Method, Model, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::{self, Code, HttpOptions};

/// The codes whose usual status is from 400 to 499, and means that a retry is useless.
const FINAL_CODES: [Code; 8] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::PermissionDenied,
    Code::FailedPrecondition,
    Code::Aborted,
    Code::OutOfRange,
    Code::Unauthenticated,
];
/// A field would reveal a credential, or break the response.
const RESERVED_HEADERS: [&str; 12] = [
    "authorization",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "cookie",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    if let Some(problem) = options::service(&model.service).http.as_ref().and_then(service_problem)
    {
        errors
            .push(model.service.option_error(options::SERVICE, format!("option http: {problem}")));
    }
    let has_cookie =
        options::service(&model.service).http.is_some_and(|it| !it.login_cookie.is_empty());
    // The gateway checks a cookie with a read.
    if has_cookie && !model.methods.iter().any(|method| method.read_only) {
        let problem = "option http: `login_cookie` needs a read-only method; add one";
        errors.push(model.service.option_error(options::SERVICE, problem));
    }
    for method in &model.methods {
        errors.extend(method_problem(method).map(|problem| {
            let message = format!("method {}: {problem}", method.descriptor.name());
            method.descriptor.option_error(options::METHOD, message)
        }));
    }
    for refusal in &model.refusals {
        let Some(own) = options::refusal(&refusal.message) else { continue };
        let status = (own.status != 0).then(|| status_problem(refusal.code, own.status)).flatten();
        errors.extend(status.or_else(|| body_problem("body", &own.body)).map(|problem| {
            let message = format!("refusal {}: {problem}", refusal.message.name());
            refusal.message.option_error(options::REFUSAL, message)
        }));
    }
    for field in model.messages.iter().flat_map(MessageDescriptor::fields) {
        let problem = header_problem(model, &field);
        errors.extend(problem.map(|it| field.error(format!("field `{}`: {it}", field.name()))));
    }
}

fn service_problem(http: &HttpOptions) -> Option<String> {
    for (option, name) in [("scheme", &http.scheme), ("login_cookie", &http.login_cookie)] {
        if !is_name(name) {
            return Some(format!("`{option}` can have only letters, digits, `-` and `_`"));
        }
    }
    for (position, pair) in http.statuses.iter().enumerate() {
        if http.statuses[..position].iter().any(|other| other.code == pair.code) {
            return Some(format!("`statuses` has {} twice; remove one", pair.code().as_str_name()));
        }
    }
    let statuses = http.statuses.iter().find_map(|it| status_problem(it.code(), it.status));
    statuses.or_else(|| body_problem("error_body", &http.error_body))
}

fn status_problem(code: Code, status: u32) -> Option<String> {
    if !FINAL_CODES.contains(&code) {
        return Some(format!("{} keeps its status, on which retries depend", code.as_str_name()));
    }
    let is_final = (400..500).contains(&status) && ![408, 429].contains(&status);
    (!is_final).then(|| format!("the status is {status}; use 400 to 499, except 408 and 429"))
}

fn body_problem(option: &str, template: &str) -> Option<String> {
    let problem = Some(template).filter(|it| !it.is_empty()).and_then(template_problem)?;
    Some(format!("`{option}`: {problem}"))
}

fn method_problem(method: &Method) -> Option<String> {
    let own = options::method(&method.descriptor);
    let in_body =
        method.descriptor.output().fields().find(|it| options::field(it).header.is_empty());
    match (own.status, in_body) {
        (0 | 200, _) => None,
        _ if own.webhook.is_some() => Some("a webhook has the status 200; remove `status`".into()),
        (204, Some(field)) => Some(format!(
            "the status 204 has no body; remove `{}` from the response, or give it a `header`",
            field.name()
        )),
        (201 | 202 | 204, _) => None,
        (status, _) => Some(format!("the status is {status}; use 200, 201, 202 or 204")),
    }
}

fn header_problem(model: &Model, field: &FieldDescriptor) -> Option<String> {
    let own = options::field(field);
    let (name, parent) = (own.header.to_ascii_lowercase(), field.parent_message());
    let is_whole = |it: &Method| [it.descriptor.input(), it.descriptor.output()].contains(parent);
    let is_repeated = |it: FieldDescriptor| {
        it != *field && options::field(&it).header.eq_ignore_ascii_case(&name)
    };
    let problem = if name.is_empty() {
        return None;
    } else if !is_name(&name) {
        "a header has only letters, digits, `-` and `_`"
    } else if RESERVED_HEADERS.contains(&&name[..])
        || name.trim_start_matches("x-").starts_with("onebox")
    {
        "onebox handles this header itself; choose another one"
    } else if !is_singular(field) || !has_text_form(field) {
        "a header is one text; use a single scalar or time outside of a oneof"
    } else if parent.fields().any(is_repeated) {
        "another field has the same header"
    } else if !model.methods.iter().any(is_whole) {
        "only a direct field of a request or a response can be a header"
    } else {
        return None;
    };
    Some(problem.to_owned())
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
}
