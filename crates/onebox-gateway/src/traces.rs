//! W3C Trace Context, and the route that returns the traces of the node. See docs/traces.md.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use onebox_service::Code;

use crate::gateway::{Content, Gateway, LOCAL_ID_PREFIX, Reply};
use crate::headers::{RequestHeaders, header_value};
use crate::json::RoutedRequest;
use crate::platform::check_admin;
use crate::problem::Problem;

pub(crate) const PATH: &str = "/onebox/v1/traces";
static TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
pub(crate) static TRACERESPONSE: HeaderName = HeaderName::from_static("traceresponse");

/// The header `traceparent` of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace of the client. Never 0.
    pub trace_id: u128,
    /// The span of the client. Never 0.
    pub parent_id: u64,
    /// The client records this trace, so the node keeps its part.
    pub is_sampled: bool,
}

/// A call that the gateway did not pass to the node.
#[derive(Debug, Clone, Copy)]
pub struct Rejection<'r> {
    /// The name of the method.
    pub method: &'static str,
    /// The name of the tenant. Empty if the headers are invalid.
    pub tenant: &'r str,
    /// The name of the caller. Empty if the headers are invalid.
    pub caller: &'r str,
    /// The code of the response.
    pub code: Code,
    /// The id that the gateway assigned.
    pub request_id: &'r str,
    /// The time since the arrival of the call.
    pub took: Duration,
    /// The trace of the client.
    pub trace: Option<TraceContext>,
}

/// Returns the id of a request's span: a hash with a random key per process. Never 0.
///
/// The gateway and the node compute the same id, and only for the requests that need one.
pub fn span_id(request_id: &str) -> u64 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEY.hash_one(request_id).max(1)
}

impl TraceContext {
    /// Ignores an invalid or repeated header, as the specification requires.
    pub(crate) fn of(headers: &HeaderMap) -> Option<TraceContext> {
        let mut values = headers.get_all(&TRACEPARENT).iter();
        let text = values.next()?.to_str().ok().filter(|_| values.next().is_none())?;
        let mut fields = text.split('-');
        let mut hex = |digits: usize| {
            let field = fields.next().filter(|field| field.len() == digits)?;
            let is_hex = field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(field, 16).ok().filter(|_| is_hex)
        };
        let (version, trace_id, parent_id, flags) = (hex(2)?, hex(32)?, hex(16)? as u64, hex(2)?);
        // Later versions may append fields.
        let is_version_valid = version != 0xff && (version > 0 || fields.next().is_none());
        let context = TraceContext { trace_id, parent_id, is_sampled: flags & 1 == 1 };
        (is_version_valid && trace_id != 0 && parent_id != 0).then_some(context)
    }
}

/// Reports a rejected call to the node. Returns the header `traceresponse` of a call.
pub(crate) fn finish(
    gateway: &Gateway,
    headers: &HeaderMap,
    reply: &Reply,
    took: Duration,
) -> Option<HeaderValue> {
    let (trace, method, request_id) =
        (TraceContext::of(headers), reply.operation, &reply.request_id);
    let is_call = || gateway.schema.method(method).is_some();
    if let Err(problem) = &reply.outcome
        && request_id.starts_with(LOCAL_ID_PREFIX)
        && is_call()
    {
        let code = problem.refusal.code;
        // The check of an invalid token can be expensive, and would fail again.
        let sent = (code != Code::Unauthenticated).then(|| gateway.parse_headers(headers));
        let (tenant, caller) = match &sent {
            Some(Ok(sent)) => (&sent.tenant[..], &sent.caller.name[..]),
            Some(Err(_)) | None => ("", ""),
        };
        let rejection = Rejection { method, tenant, caller, code, request_id, took, trace };
        gateway.backend.trace_rejection(rejection);
    }
    let TraceContext { trace_id, is_sampled, .. } = trace.filter(|_| is_call())?;
    let (span, flags) = (span_id(request_id), u8::from(is_sampled));
    Some(header_value(format!("00-{trace_id:032x}-{span:016x}-{flags:02x}")))
}

/// Reports a rejected call of a stream to the node.
pub(crate) fn reject_streamed(gateway: &Gateway, headers: &RequestHeaders, code: Code) {
    gateway.backend.trace_rejection(Rejection {
        method: crate::call_stream::PATH,
        tenant: &headers.tenant,
        caller: &headers.caller.name,
        code,
        request_id: &gateway.next_local_id(),
        took: Duration::ZERO,
        trace: headers.trace,
    });
}

/// Handles `GET /onebox/v1/traces`.
pub(crate) fn list(gateway: &Gateway, request: &RoutedRequest<'_>) -> Result<Reply, Box<Problem>> {
    check_admin(&gateway.authenticate(&request.parts.headers)?)?;
    let query = request.parts.uri.query().unwrap_or("slow_ms=0");
    let slow_ms = query.strip_prefix("slow_ms=").and_then(|digits| digits.parse().ok());
    let slow_ms = slow_ms.ok_or_else(|| {
        Problem::invalid("the only query parameter is slow_ms, a whole number of milliseconds")
    })?;
    let bytes = gateway.backend.traces(Duration::from_millis(slow_ms)).ok_or_else(|| {
        Problem::new(Code::FailedPrecondition, "this node is in no cluster, and keeps no traces")
    })?;
    let content = Content { status: StatusCode::OK, bytes };
    Ok(Reply { replaceable: true, ..gateway.local_reply(PATH, Ok(content)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(values: &[&str]) -> Option<(u128, u64, bool)> {
        let (trace, span) = (format!("{:032x}", 0xab), format!("{:016x}", 0xcd));
        let values = values.iter().map(|value| value.replace('T', &trace).replace('S', &span));
        let headers = values.map(|value| (TRACEPARENT.clone(), header_value(value))).collect();
        TraceContext::of(&headers).map(|it| (it.trace_id, it.parent_id, it.is_sampled))
    }

    #[test]
    fn only_a_valid_traceparent_counts() {
        assert_eq!(parse(&["00-T-S-01"]), Some((0xab, 0xcd, true)));
        assert_eq!(parse(&["01-T-S-02-more"]), Some((0xab, 0xcd, false)));
        assert_eq!(parse(&["00-T-S-01", "00-T-S-01"]), None);
        let zeros = format!("00-{0:032}-S-01 00-T-{0:016}-01", 0);
        let malformed = "00-T-S 00-T-S-01-more ff-T-S-01 00-S-T-01 00-T-S-0A 00-T-S-+1";
        for invalid in malformed.split(' ').chain(zeros.split(' ')) {
            assert_eq!(parse(&[invalid]), None, "{invalid}");
        }
    }
}
