//! Keeps the traces of slow, failed and sampled calls on the node that received them. See
//! docs/operate/traces.md.
//!
//! Invariants: a listed or exported trace contains no body, key, token or error message. Each
//! [`Reason`] has its own ring buffer, so that a flood of refusals displaces no slow request.

mod otlp;
pub(crate) mod phases;

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foldhash::fast::FixedState;
use onebox_admin::TraceList;
use onebox_gateway::{Rejection, TraceContext, span_id};
use onebox_service::{Code, Time, Timestamp};
use serde_json::{Value, json};
use tokio::runtime::Handle;

use self::otlp::ExportQueue;
use self::phases::{Span, Timing};
use super::bodies::Bodies;
use super::traffic::{Calls, Traffic};
use crate::machine::clocks::{Clocks, micros};
use crate::machine::mutex::lock;
use crate::settings::Settings;

/// The traces that a node keeps for each reason.
const TRACES_MAX: usize = 256;
/// The running calls in a report.
const RUNNING_SHOWN_MAX: usize = 100;
/// The code of a successful call.
const OK: &str = "OK";

/// The reason to keep a trace. The first one that applies counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reason {
    Failed,
    Slow,
    Refused,
    Sampled,
}

pub(crate) const REASONS: usize = Reason::Sampled as usize + 1;

/// The traces of a node.
#[derive(Default)]
pub(crate) struct Tracer {
    pub(crate) slow_micros: u64,
    rings: Mutex<[VecDeque<Arc<Trace>>; REASONS]>,
    /// The limits of the gateway bound this map.
    pub(crate) running: Mutex<HashMap<u64, Arc<Started>, FixedState>>,
    pub(crate) last_number: AtomicU64,
    pub(crate) traffic: Mutex<Traffic>,
    export: Option<ExportQueue>,
}

/// A completed call.
pub(crate) struct Trace {
    pub(crate) reason: Reason,
    pub(crate) id: u64,
    pub(crate) context: Option<TraceContext>,
    pub(crate) time: Time,
    pub(crate) micros: u64,
    pub(crate) partition: u32,
    pub(crate) tenant: String,
    pub(crate) method: &'static str,
    pub(crate) caller: String,
    pub(crate) code: &'static str,
    /// The name of the schema's refusal, or empty.
    pub(crate) refusal: &'static str,
    pub(crate) position: String,
    pub(crate) request: String,
    pub(crate) rows_read: u32,
    pub(crate) rows_written: u32,
    pub(crate) spans: Vec<Span>,
    pub(crate) bodies: Bodies,
}

/// A call, or the calls of a batch.
pub(crate) struct Started {
    pub(crate) at: u64,
    pub(crate) partition: u32,
    pub(crate) caller: String,
    pub(crate) context: Option<TraceContext>,
    /// The tenant, the method and the number of consecutive calls.
    pub(crate) runs: Vec<(String, &'static str, usize)>,
}

impl Tracer {
    /// Creates the tracer of a service, and starts the export.
    ///
    /// # Errors
    /// The settings of the export are invalid.
    pub(crate) fn start(
        settings: &Settings,
        service: &'static str,
        runtime: &Handle,
    ) -> Result<Arc<Tracer>, String> {
        Ok(Arc::new(Tracer {
            slow_micros: settings.trace_slow_ms.saturating_mul(1_000),
            export: otlp::start(settings, service, runtime)?,
            ..Tracer::default()
        }))
    }

    /// Keeps the trace of a call that reached no replica.
    pub(crate) fn add_rejection(&self, partition: u32, rejection: Rejection<'_>) {
        let Rejection { method, tenant, caller, code, request_id, took, trace } = rejection;
        // A client can send its request slowly, so the duration is no reason.
        let reason = if is_failure(code) { Reason::Failed } else { Reason::Refused };
        let failed = u64::from(reason == Reason::Failed);
        self.count(Calls { succeeded: 0, refused: 1 - failed, failed }, None);
        self.add(Trace {
            context: trace,
            partition,
            tenant: tenant.to_owned(),
            method,
            caller: caller.to_owned(),
            code: code.name(),
            ..Trace::new(reason, request_id, "gateway", micros(took))
        });
    }

    /// Adds calls that end now to the traffic.
    pub(crate) fn count(&self, calls: Calls, micros: Option<u64>) {
        let now = Clocks::start().read().wall;
        lock(&self.traffic).count(now, calls, micros);
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Trace>> {
        lock(&self.rings).iter().flatten().find(|trace| trace.id == id).cloned()
    }

    /// Returns the response to `GET /onebox/v1/traces`.
    pub(crate) fn report(&self, uptime: u64, slow: Duration) -> Value {
        let mut running: Vec<_> = lock(&self.running).values().cloned().collect();
        running.sort_by_key(|started| started.at);
        let running = running.iter().flat_map(|started| {
            let (partition, micros) = (started.partition, uptime.saturating_sub(started.at));
            started.runs.iter().map(move |(tenant, method, _)| {
                json!({
                    "partition": partition, "tenant": tenant, "method": method, "micros": micros,
                })
            })
        });
        let mut traces: Vec<_> = lock(&self.rings).iter().flatten().cloned().collect();
        traces.retain(|trace| trace.code != OK || trace.micros >= micros(slow));
        traces.sort_by_key(|trace| std::cmp::Reverse(trace.time));
        json!(TraceList {
            running: running.take(RUNNING_SHOWN_MAX).collect(),
            traces: traces.iter().map(|trace| trace.to_json()).collect(),
            slow_ms: self.slow_micros / 1_000,
            export_dropped: self.export.as_ref().map_or(0, ExportQueue::dropped),
        })
    }

    pub(crate) fn add(&self, trace: Trace) {
        let trace = Arc::new(trace);
        // Anybody can cause refusals, also without a token. They must not fill the collector.
        let is_wanted = is_sampled(trace.context) && trace.code != Code::Unauthenticated.name();
        if let Some(export) = &self.export
            && (trace.reason != Reason::Refused || is_wanted)
        {
            export.offer(Arc::clone(&trace));
        }
        let ring = &mut lock(&self.rings)[trace.reason as usize];
        ring.truncate(TRACES_MAX - 1);
        ring.push_front(trace);
    }
}

impl Trace {
    /// Returns a trace that ends now and has one span.
    pub(crate) fn new(reason: Reason, request_id: &str, span: &'static str, micros: u64) -> Trace {
        Trace {
            reason,
            id: span_id(request_id),
            context: None,
            time: Time(Clocks::start().read().wall.0.saturating_sub(micros)),
            micros,
            partition: 0,
            tenant: String::new(),
            method: "",
            caller: String::new(),
            code: OK,
            refusal: "",
            position: String::new(),
            request: String::new(),
            rows_read: 0,
            rows_written: 0,
            spans: vec![Span { name: span, start_micros: 0, micros }],
            bodies: Bodies::default(),
        }
    }

    pub(crate) fn set_timing(&mut self, began_at: u64, timing: &Timing) {
        let phases = timing.phases.unwrap_or_default();
        (self.rows_read, self.rows_written) = (phases.rows_read, phases.rows_written);
        self.spans = timing.spans(began_at, self.micros);
    }

    /// Returns the trace id of the client, or else a new one.
    fn trace_id(&self) -> String {
        let own = u128::from(self.time.0) << 64 | u128::from(self.id);
        format!("{:032x}", self.context.map_or(own, |context| context.trace_id))
    }

    fn parent_id(&self) -> String {
        self.context.map(|context| format!("{:016x}", context.parent_id)).unwrap_or_default()
    }

    fn to_json(&self) -> Value {
        json!({
            "id": format!("{:016x}", self.id),
            "traceId": self.trace_id(),
            "parentId": self.parent_id(),
            "reason": self.reason,
            "time": Timestamp::from(self.time).to_string(),
            "micros": self.micros,
            "partition": self.partition,
            "tenant": self.tenant,
            "method": self.method,
            "caller": self.caller,
            "code": self.code,
            "refusal": self.refusal,
            "position": self.position,
            "request": self.request,
            "rowsRead": self.rows_read,
            "rowsWritten": self.rows_written,
            "spans": self.spans,
        })
    }
}

pub(crate) fn is_sampled(context: Option<TraceContext>) -> bool {
    context.is_some_and(|context| context.is_sampled)
}

/// Returns true for the codes that a valid request can receive from the platform. Excludes
/// RESOURCE_EXHAUSTED, because one throttled tenant would displace the failures of all others.
pub(crate) fn is_failure(code: Code) -> bool {
    use Code::{DataLoss, DeadlineExceeded, Internal, Unavailable, Unknown};
    [DataLoss, DeadlineExceeded, Internal, Unavailable, Unknown].contains(&code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_bounded_and_displaces_only_its_own_kind() {
        let (export, _stalled) = ExportQueue::new();
        let tracer = Tracer { export: Some(export), ..Tracer::default() };
        tracer.add(Trace::new(Reason::Slow, "slow", "routing", 9_000));
        for _ in 0..otlp::QUEUED_TRACES_MAX {
            tracer.add(Trace::new(Reason::Sampled, "fast", "routing", 1));
        }
        let runs = vec![(String::new(), "", 1); 2 * RUNNING_SHOWN_MAX];
        let started = Started { at: 0, partition: 0, caller: String::new(), context: None, runs };
        lock(&tracer.running).insert(1, Arc::new(started));
        let report = |slow_ms| tracer.report(0, Duration::from_millis(slow_ms));
        let count = |list: &Value| list.as_array().map_or(0, Vec::len);
        assert_eq!(count(&report(0)["traces"]), TRACES_MAX + 1);
        assert_eq!(count(&report(9)["traces"]), 1);
        assert_eq!(count(&report(9)["running"]), RUNNING_SHOWN_MAX);
        assert_eq!(report(9)["exportDropped"], 1);
    }
}
