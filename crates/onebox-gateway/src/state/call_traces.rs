//! Adds the calls that the gateway rejects to the traces of the node, and names the span of each
//! call in its response.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use onebox_service::Code;

use crate::backend::trace_context::{Rejection, TraceContext, span_id};
use crate::request::headers::{RequestHeaders, header_value};
use crate::request::targets::CALLS_PATH;
use crate::state::gateway::{Gateway, LOCAL_ID_PREFIX, Reply};

/// Reports a rejected call to the node. Returns the header `traceresponse` of a call.
pub(crate) fn finish(
    gateway: &Gateway,
    headers: &HeaderMap,
    reply: &Reply,
    took: Duration,
) -> Option<HeaderValue> {
    let (trace, method, request_id) =
        (TraceContext::of(headers), reply.operation, &reply.request_id);
    let is_call = || gateway.schema().method(method).is_some();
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
        method: CALLS_PATH,
        tenant: &headers.tenant,
        caller: &headers.caller.name,
        code,
        request_id: &gateway.next_local_id(),
        took: Duration::ZERO,
        trace: headers.trace,
    });
}
