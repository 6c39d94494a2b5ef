//! Errors in both protocols: `application/problem+json` (RFC 9457) for HTTP, and google.rpc.Status
//! for gRPC.
//!
//! Each gRPC code has the HTTP status that `google.rpc.Code` documents, except UNKNOWN. onebox uses
//! UNKNOWN if the outcome of a request is unknown, and maps it to status 503 instead of 500.

use std::time::Duration;

use http::StatusCode;
use onebox_contract::dialect::{self, Dialect};
use onebox_service::request_rules::BrokenRule;
use onebox_service::{BadRequest, Code, Reason, Refusal, Service};
use prost::Message;
use prost_types::Any;
use serde::Serialize;
use tonic_types::pb;

use crate::bounds::limits::{
    ERROR_BYTES_MAX, GRPC_DETAILS_BYTES_MAX, GRPC_MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX, RETRY_AFTER,
};

/// An error response.
#[derive(Debug)]
pub(crate) struct Problem {
    /// The HTTP status. It follows from the code, except where HTTP has a more specific one: 405,
    /// 413 and 415.
    pub(crate) status: StatusCode,
    pub(crate) refusal: Refusal,
    /// The path of the invalid field, or empty.
    field: String,
    /// The line and the column in a JSON body, both starting at 1.
    location: Option<(usize, usize)>,
    pub(crate) retry_after: Option<Duration>,
    /// The header `Allow`: the HTTP methods of the path.
    pub(crate) allow: Option<String>,
}

impl Problem {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Box<Problem> {
        let message = message.into();
        Problem::from_refusal(Refusal::platform(code, truncate(&message, MESSAGE_BYTES_MAX)), None)
    }

    /// Creates an error from a refusal. If `retry_after` is `None` and the code is UNAVAILABLE, the
    /// header `Retry-After` has the default delay.
    pub(crate) fn from_refusal(refusal: Refusal, retry_after: Option<Duration>) -> Box<Problem> {
        let retry_after =
            retry_after.or((refusal.code == Code::Unavailable).then_some(RETRY_AFTER));
        Box::new(Problem {
            status: status_of(refusal.code),
            field: BrokenRule::field_of(&refusal).unwrap_or_default().to_owned(),
            refusal,
            location: None,
            retry_after,
            allow: None,
        })
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Box<Problem> {
        Problem::new(Code::InvalidArgument, message)
    }

    pub(crate) fn bad_request(mut bad: BadRequest) -> Box<Problem> {
        // Both can contain text of the client.
        shorten(&mut bad.problem);
        shorten(&mut bad.field);
        let mut problem = Problem::invalid(bad.to_string());
        problem.field = bad.field;
        problem.location = bad.at;
        problem
    }

    /// Creates the error for a request that exceeds a limit on `resource`. The error states that
    /// this attempt had no effect, so callers must not use it for a write that took effect. An earlier
    /// attempt with the same idempotency key may have had one.
    pub(crate) fn overloaded(resource: &str) -> Box<Problem> {
        let refusal = Reason::Overloaded.refusal(format!(
            "the node is overloaded: too many {resource} in flight; this attempt had no \
             effect; retry later"
        ));
        Problem::from_refusal(refusal, Some(RETRY_AFTER))
    }

    pub(crate) fn body_too_large(bytes_max: usize) -> Box<Problem> {
        let message =
            format!("the request body exceeds {bytes_max} bytes; split it into several requests");
        Problem::new(Code::ResourceExhausted, message).with_status(StatusCode::PAYLOAD_TOO_LARGE)
    }

    pub(crate) fn unsupported_media_type(message: String) -> Box<Problem> {
        Problem::invalid(message).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)
    }

    pub(crate) fn method_not_allowed(message: String, allow: String) -> Box<Problem> {
        let mut problem =
            Problem::new(Code::Unimplemented, message).with_status(StatusCode::METHOD_NOT_ALLOWED);
        problem.allow = Some(allow);
        problem
    }

    fn with_status(mut self: Box<Problem>, status: StatusCode) -> Box<Problem> {
        self.status = status;
        self
    }

    /// Returns the body of an `application/problem+json` response.
    pub(crate) fn to_json(&self, service: &dyn Service, request_id: &str) -> Vec<u8> {
        let outcome_unknown = self.refusal.code == Code::Unknown;
        let members = ProblemJson {
            status: self.status.as_u16(),
            title: if outcome_unknown {
                "Outcome Unknown"
            } else {
                self.status.canonical_reason().unwrap_or("Error")
            },
            detail: &self.refusal.message,
            code: self.refusal.code.name(),
            reason: Reason::of(&self.refusal).map(Reason::name),
            field: &self.field,
            line: self.location.map(|(line, _)| line),
            column: self.location.map(|(_, column)| column),
            request_id: outcome_unknown.then_some(request_id),
        };
        let mut json = serde_json::to_vec(&members).expect("strings and numbers convert to JSON");
        if !self.refusal.kind.is_empty() {
            json.pop();
            json.extend_from_slice(b",\"refusal\":");
            write_refusal(&self.refusal, service, &mut json);
            json.push(b'}');
        }
        json
    }

    /// Gives the error the status of a dialect. Returns its body there, unless that is the usual one.
    pub(crate) fn adapt(&mut self, dialect: &Dialect, request_id: &str) -> Option<Vec<u8>> {
        let Refusal { code, kind, ref message, .. } = self.refusal;
        let declared =
            dialect.status_of(code as i32, kind).filter(|_| self.status == status_of(code));
        self.status = declared.and_then(|it| StatusCode::from_u16(it).ok()).unwrap_or(self.status);
        let template = dialect.body_of(kind)?;
        // A body that names the field need not repeat it.
        let bare = message.split_once(&format!("field {}: ", self.field)).map(|(_, rest)| rest);
        let message = bare.filter(|_| template.contains("{field")).unwrap_or(message);
        let last = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
        let body = dialect::fill(template, |name| match name {
            "message" => message.to_owned(),
            "code" => code.name().to_owned(),
            "status" => self.status.as_str().to_owned(),
            "reason" => Reason::of(&self.refusal).map_or("", Reason::name).to_owned(),
            "refusal" => last(kind),
            "field" => self.field.clone(),
            "field_name" => last(&self.field),
            _ => request_id.to_owned(),
        });
        Some(body.into_bytes())
    }

    /// Returns the message, truncated to fit into a header, and the encoded google.rpc.Status.
    pub(crate) fn to_grpc(&self, request_id: &str) -> (String, Vec<u8>) {
        let message = truncate(&self.refusal.message, GRPC_MESSAGE_BYTES_MAX).to_owned();
        let mut status = pb::Status {
            code: self.refusal.code as i32,
            message,
            details: self.grpc_details(request_id),
        };
        if status.encoded_len() > GRPC_DETAILS_BYTES_MAX {
            status.details.clear();
        }
        let encoded = status.encode_to_vec();
        (status.message, encoded)
    }

    fn grpc_details(&self, request_id: &str) -> Vec<Any> {
        let mut details = Vec::new();
        if !self.refusal.kind.is_empty() {
            details.push(any(self.refusal.kind, self.refusal.detail.clone()));
        }
        if !self.field.is_empty() {
            let violation = pb::bad_request::FieldViolation {
                field: self.field.clone(),
                description: self.refusal.message.clone(),
                ..Default::default()
            };
            let bad = pb::BadRequest { field_violations: vec![violation] };
            details.push(any("google.rpc.BadRequest", bad.encode_to_vec()));
        }
        if let Some(delay) = self.retry_after {
            let retry = pb::RetryInfo { retry_delay: delay.try_into().ok() };
            details.push(any("google.rpc.RetryInfo", retry.encode_to_vec()));
        }
        if self.refusal.code == Code::Unknown {
            let info = pb::RequestInfo { request_id: request_id.to_owned(), ..Default::default() };
            details.push(any("google.rpc.RequestInfo", info.encode_to_vec()));
        }
        if let Some(reason) = Reason::of(&self.refusal) {
            let reason = reason.name().to_owned();
            let info = pb::ErrorInfo { reason, domain: "onebox".to_owned(), ..Default::default() };
            details.push(any("google.rpc.ErrorInfo", info.encode_to_vec()));
        }
        details
    }
}

/// Returns the body of the HTTP response to a refused request.
pub fn refusal_to_json(refusal: &Refusal, service: &dyn Service) -> Vec<u8> {
    Problem::from_refusal(refusal.clone(), None).to_json(service, "")
}

fn any(type_name: &str, value: Vec<u8>) -> Any {
    Any { type_url: format!("type.googleapis.com/{type_name}"), value }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ProblemJson<'a> {
    status: u16,
    title: &'a str,
    detail: &'a str,
    code: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    field: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    column: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    request_id: Option<&'a str>,
}

/// Writes `{"type": kind, ...fields}`. Writes only the type if the fields do not decode.
/// Beside a field with the name `type`, the kind is in `@type`.
fn write_refusal(refusal: &Refusal, service: &dyn Service, out: &mut Vec<u8>) {
    let fields = service.refusal_to_json(refusal.kind, &refusal.detail).unwrap_or_default();
    let has_type = fields.windows(7).any(|it| it == b"\"type\":")
        && serde_json::from_slice(&fields)
            .is_ok_and(|it: serde_json::Value| it.get("type").is_some());
    out.extend_from_slice(if has_type { b"{\"@type\":" } else { b"{\"type\":" });
    out.extend_from_slice(&json_string(refusal.kind));
    let fields = fields.trim_ascii().strip_prefix(b"{").map_or(&b""[..], <[u8]>::trim_ascii_start);
    if fields.len() > 1 {
        out.push(b',');
        out.extend_from_slice(fields);
    } else {
        out.push(b'}');
    }
}

/// Returns the text as a JSON string, with quotes.
pub(crate) fn json_string(text: &str) -> Vec<u8> {
    serde_json::to_vec(text).expect("strings convert to JSON")
}

fn shorten(text: &mut String) {
    if text.len() > ERROR_BYTES_MAX {
        text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
        text.push('…');
    }
}

fn truncate(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

fn status_of(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unknown | Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}
