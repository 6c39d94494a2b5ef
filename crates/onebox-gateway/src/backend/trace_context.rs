//! W3C Trace Context: the trace of a client, and the spans that the gateway and the node add to it.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use http::{HeaderMap, HeaderName};
use onebox_service::Code;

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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(values: &[&str]) -> Option<(u128, u64, bool)> {
        let (trace, span) = (format!("{:032x}", 0xab), format!("{:016x}", 0xcd));
        let values = values.iter().map(|value| value.replace('T', &trace).replace('S', &span));
        let headers = values
            .map(|value| (TRACEPARENT.clone(), value.parse().expect("it is ASCII")))
            .collect();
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
