//! The requests that ran too long on some node, and that this replica therefore does not execute.
//!
//! The author's code cannot be interrupted. An endless request stops the leader, and its client
//! repeats it at the next leader. This module prevents the next leader from executing it too:
//!
//! ```text
//! leader 1   runs the request ─── reports it ─────── reports it again ──── restarts
//! leader 2                            delays the request ─► refuses it
//! ```
//!
//! Invariant: a request that took effect gets its response. The executor therefore looks up a
//! request in this module only after it has looked for a stored response.

use onebox_service::attempt::{Reply, RequestId, Sequence, SessionId};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Time};

use crate::limits::{REQUEST_REFUSED_AFTER, SLOW_REQUESTS_MAX, SLOW_REQUESTS_PER_METHOD_MAX};

/// A node's report about a request that runs too long, for all replicas of the partition.
///
/// Tenant, method and body identify the request, because a client may repeat it under a new id. The
/// method is identified by its name, because two builds may number the methods differently.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SlowRequest {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the method.
    #[prost(string, tag = "2")]
    pub method: String,
    /// A hash of the encoded request.
    #[prost(fixed64, tag = "3")]
    pub body_hash: u64,
    /// The session of the request; 0 for a query.
    #[prost(uint64, tag = "4")]
    pub session: u64,
    /// The number of the request in its session.
    #[prost(uint64, tag = "5")]
    pub sequence: u64,
    /// The deadline of the request, in log time.
    #[prost(fixed64, tag = "6")]
    pub not_after: u64,
    /// Microseconds for which all requests of the tenant to the method are delayed, because the
    /// reporting node still runs this one. 0 if its execution has ended.
    #[prost(uint64, tag = "7")]
    pub held_micros: u64,
    /// Microseconds for which the request is refused. 0 if its execution may still end in time.
    #[prost(uint64, tag = "8")]
    pub refused_micros: u64,
}

impl SlowRequest {
    /// Returns the id of the request, or `None` for a query.
    pub fn id(&self) -> Option<RequestId> {
        (self.session != 0).then_some(RequestId {
            session: SessionId(self.session),
            sequence: Sequence(self.sequence),
            not_after: Time(self.not_after),
        })
    }

    /// Returns true if both reports are about the same request.
    pub fn is_same_request(&self, other: &SlowRequest) -> bool {
        self.is_same_method(&other.tenant, &other.method) && self.body_hash == other.body_hash
    }

    fn is_same_method(&self, tenant: &str, method: &str) -> bool {
        self.method == method && self.tenant == tenant
    }
}

/// Hashes an encoded request for [`SlowRequest::body_hash`].
pub(crate) fn hash_body(body: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(body)
}

/// The reports that this replica received, oldest first.
#[derive(Debug, Default)]
pub(crate) struct SlowRequests {
    reports: Vec<Report>,
    /// The uptime of the last report or tick.
    now: u64,
}

#[derive(Debug)]
struct Report {
    request: SlowRequest,
    /// The uptime until which requests of the tenant to the method are delayed, and the uptime
    /// until which the request is refused. 0 if they are not.
    held_until: u64,
    refused_until: u64,
}

impl SlowRequests {
    /// Adds a report. Returns true if the request is refused from now on.
    pub(crate) fn add(&mut self, uptime: u64, request: SlowRequest) -> bool {
        self.now = uptime;
        let known = self.reports.iter().position(|report| report.request.is_same_request(&request));
        let previous = known.map(|index| self.reports.remove(index));
        let refused_before = previous.as_ref().map_or(0, |previous| previous.refused_until);
        if self.reports.len() >= SLOW_REQUESTS_MAX {
            self.reports.remove(0);
        }
        let until = |micros: u64| if micros == 0 { 0 } else { uptime.saturating_add(micros) };
        let refused_until = until(request.refused_micros);
        self.reports.push(Report {
            held_until: until(request.held_micros),
            refused_until: refused_until.max(refused_before),
            request,
        });
        refused_until > 0 && refused_before == 0
    }

    /// Removes the reports that are no longer valid.
    pub(crate) fn expire(&mut self, uptime: u64) {
        self.now = uptime;
        self.reports.retain(|report| report.held_until.max(report.refused_until) > uptime);
        for report in &mut self.reports {
            for until in [&mut report.held_until, &mut report.refused_until] {
                if *until <= uptime {
                    *until = 0;
                }
            }
        }
    }

    /// Returns the reply to a request that must not be executed now.
    ///
    /// If several requests of a tenant to a method are refused, the method probably fails for every
    /// request of this tenant. Each further request would stop another leader, so all are refused.
    pub(crate) fn reply_to(&self, tenant: &str, method: &str, body: &[u8]) -> Option<Reply> {
        if self.reports.is_empty() || mutant("slow requests are repeated") {
            return None;
        }
        let reports =
            || self.reports.iter().filter(|report| report.request.is_same_method(tenant, method));
        let refused = || reports().filter(|report| report.refused_until > 0);
        let seconds = REQUEST_REFUSED_AFTER / 1_000_000;
        let hash = hash_body(body);
        if let Some(report) = refused().find(|report| report.request.body_hash == hash) {
            let remaining = self.seconds_until(report.refused_until);
            let message = format!(
                "{method} is refused for another {remaining} s: a node did not finish this request \
                 within {seconds} s; the request changed nothing; correct the code of {method}, or \
                 send another request"
            );
            return Some(Reply::refused(Code::Internal, message));
        }
        let count = refused().count();
        if count >= SLOW_REQUESTS_PER_METHOD_MAX {
            let until = refused().map(|report| report.refused_until).min().unwrap_or_default();
            let remaining = self.seconds_until(until);
            let message = format!(
                "{method} is refused to this tenant for another {remaining} s: {count} of the tenant's \
                 requests to {method} were not finished within {seconds} s; the request changed \
                 nothing; correct the code of {method}"
            );
            return Some(Reply::refused(Code::Internal, message));
        }
        let reason = "another node still runs a request of this tenant to the same method";
        reports().any(|report| report.held_until > 0).then_some(Reply::Retry(reason))
    }

    fn seconds_until(&self, uptime: u64) -> u64 {
        uptime.saturating_sub(self.now).div_ceil(1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(tenant: &str, body: &[u8], held_micros: u64, refused_micros: u64) -> SlowRequest {
        SlowRequest {
            tenant: tenant.to_owned(),
            method: "Reserve".to_owned(),
            body_hash: hash_body(body),
            held_micros,
            refused_micros,
            ..SlowRequest::default()
        }
    }

    fn is_refused(reply: Option<Reply>) -> bool {
        matches!(reply, Some(Reply::Refused(_)))
    }

    #[test]
    fn a_request_is_delayed_then_refused_and_at_last_accepted() {
        let mut slow = SlowRequests::default();
        assert!(!slow.add(100, report("acme", b"1", 50, 0)));
        assert!(matches!(slow.reply_to("acme", "Reserve", b"1"), Some(Reply::Retry(_))));
        assert!(matches!(slow.reply_to("acme", "Reserve", b"2"), Some(Reply::Retry(_))));
        assert_eq!(slow.reply_to("acme", "Cancel", b"1"), None, "another method");
        assert_eq!(slow.reply_to("other", "Reserve", b"1"), None, "another tenant");

        assert!(slow.add(120, report("acme", b"1", 50, 1_000)), "it is refused from now on");
        assert!(!slow.add(121, report("acme", b"1", 50, 1_000)), "it was refused already");
        assert!(!slow.add(122, report("acme", b"1", 50, 0)), "a late report does not end this");
        assert!(is_refused(slow.reply_to("acme", "Reserve", b"1")));
        slow.expire(172);
        assert_eq!(slow.reply_to("acme", "Reserve", b"2"), None);
        assert!(is_refused(slow.reply_to("acme", "Reserve", b"1")));
        slow.expire(1_121);
        assert_eq!(slow.reply_to("acme", "Reserve", b"1"), None);
        assert!(slow.reports.is_empty());
    }

    #[test]
    fn a_request_that_ended_in_time_delays_nothing() {
        let mut slow = SlowRequests::default();
        slow.add(0, report("acme", b"1", 50, 0));
        slow.add(1, report("acme", b"1", 0, 0));
        assert_eq!(slow.reply_to("acme", "Reserve", b"1"), None);
        slow.expire(2);
        assert!(slow.reports.is_empty());
    }

    #[test]
    fn a_refusal_states_the_method_the_reason_and_the_remaining_time() {
        let mut slow = SlowRequests::default();
        slow.add(0, report("acme", b"1", 0, 600_000_000));
        slow.expire(17_500_000);
        let Some(Reply::Refused(refusal)) = slow.reply_to("acme", "Reserve", b"1") else {
            panic!("the request should be refused");
        };
        assert_eq!(
            refusal.message,
            "Reserve is refused for another 583 s: a node did not finish this request within 2 s; \
             the request changed nothing; correct the code of Reserve, or send another request"
        );
    }

    #[test]
    fn several_slow_requests_disable_the_method_for_their_tenant() {
        let mut slow = SlowRequests::default();
        slow.add(0, report("acme", b"1", 0, 1_000));
        assert_eq!(slow.reply_to("acme", "Reserve", b"3"), None);
        slow.add(0, report("acme", b"2", 0, 1_000));
        assert!(is_refused(slow.reply_to("acme", "Reserve", b"3")));
        assert_eq!(slow.reply_to("other", "Reserve", b"3"), None);
    }

    #[test]
    fn the_oldest_report_makes_room_for_the_newest() {
        let mut slow = SlowRequests::default();
        for tenant in 0..=SLOW_REQUESTS_MAX {
            slow.add(0, report(&tenant.to_string(), b"", 0, 1_000));
        }
        assert_eq!(slow.reports.len(), SLOW_REQUESTS_MAX);
        assert_eq!(slow.reply_to("0", "Reserve", b""), None);
        assert!(is_refused(slow.reply_to("1", "Reserve", b"")));
    }
}
