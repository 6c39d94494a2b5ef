//! Keeps the traces of slow, failed and sampled calls on the node that received them. See
//! docs/traces.md.
//!
//! Invariants: a trace contains no body, key, token or error message. Each [`Reason`] has its own
//! ring buffer, so that a flood of refusals displaces no slow request.

mod otlp;
pub(crate) mod phases;

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foldhash::fast::FixedState;
use onebox_gateway::{Call, Rejection, TraceContext, span_id};
use onebox_replica::request_ids::RequestOwner;
use onebox_service::{Code, Time, Timestamp};
use serde_json::{Value, json};
use tokio::runtime::Handle;

use self::otlp::ExportQueue;
use self::phases::{Span, Timing};
use crate::access::client_ids::ClientIds;
use crate::machine::clocks::{Clocks, micros};
use crate::partition::handle::{Completed, PartitionHandle};
use crate::partition::partitions::Partitions;
use crate::peers::lock;
use crate::settings::Settings;

/// The traces that a node keeps for each reason.
const TRACES_MAX: usize = 256;
/// The traces from one batch of a stream, for each reason. The calls of a batch wait together.
const BATCH_TRACES_MAX: usize = 4;
/// The running calls in a report.
const RUNNING_SHOWN_MAX: usize = 100;
/// The code of a successful call.
const OK: &str = "OK";

/// The reason to keep a trace. The first one that applies counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
enum Reason {
    Failed,
    Slow,
    Refused,
    Sampled,
}

const REASONS: usize = Reason::Sampled as usize + 1;

/// The traces of a node.
#[derive(Default)]
pub(crate) struct Tracer {
    slow_micros: u64,
    rings: Mutex<[VecDeque<Arc<Trace>>; REASONS]>,
    /// The limits of the gateway bound this map.
    running: Mutex<HashMap<u64, Arc<Started>, FixedState>>,
    last_number: AtomicU64,
    export: Option<ExportQueue>,
}

/// A completed call.
struct Trace {
    reason: Reason,
    id: u64,
    context: Option<TraceContext>,
    time: Time,
    micros: u64,
    partition: u32,
    tenant: String,
    method: &'static str,
    caller: String,
    code: &'static str,
    /// The name of the schema's refusal, or empty.
    refusal: &'static str,
    position: String,
    request: String,
    rows_read: u32,
    rows_written: u32,
    spans: Vec<Span>,
}

/// A call, or the calls of a batch.
struct Started {
    at: u64,
    partition: u32,
    caller: String,
    context: Option<TraceContext>,
    /// The tenant, the method and the number of consecutive calls.
    runs: Vec<(String, &'static str, usize)>,
}

/// Calls in progress. If it is dropped before [`finish`](Self::finish), the client has left.
pub(crate) struct RunningCalls {
    handle: Arc<PartitionHandle>,
    number: u64,
    started: Arc<Started>,
    is_finished: bool,
}

impl Tracer {
    /// Connects the partitions to a new tracer, and starts the export.
    ///
    /// # Errors
    /// The settings of the export are invalid.
    pub(crate) fn start(
        settings: &Settings,
        partitions: &Partitions,
        runtime: &Handle,
    ) -> Result<(), String> {
        let tracer = Arc::new(Tracer {
            slow_micros: settings.trace_slow_ms.saturating_mul(1_000),
            export: otlp::start(settings, partitions.service().schema().name, runtime)?,
            ..Tracer::default()
        });
        partitions.all().for_each(|handle| handle.set_tracer(Arc::clone(&tracer)));
        Ok(())
    }

    /// Keeps the trace of a call that reached no replica.
    pub(crate) fn add_rejection(&self, partition: u32, rejection: Rejection<'_>) {
        let Rejection { method, tenant, caller, code, request_id, took, trace } = rejection;
        // A client can send its request slowly, so the duration is no reason.
        let reason = if is_failure(code) { Reason::Failed } else { Reason::Refused };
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
        json!({
            "running": running.take(RUNNING_SHOWN_MAX).collect::<Value>(),
            "traces": traces.iter().map(|trace| trace.to_json()).collect::<Value>(),
            "slowMs": self.slow_micros / 1_000,
            "exportDropped": self.export.as_ref().map_or(0, ExportQueue::dropped),
        })
    }

    fn add(&self, trace: Trace) {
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

impl RunningCalls {
    /// Registers one or more calls with the same caller.
    pub(crate) fn begin(handle: &Arc<PartitionHandle>, calls: &[Call]) -> RunningCalls {
        let (tracer, schema) = (handle.tracer(), handle.service().schema());
        let runs = calls
            .chunk_by(|call, next| call.method == next.method && call.tenant == next.tenant)
            .map(|run| (run[0].tenant.clone(), schema.info(run[0].method).name, run.len()));
        let started = Arc::new(Started {
            at: handle.uptime(),
            partition: handle.partition,
            caller: calls[0].caller.name.clone(),
            context: calls[0].trace,
            runs: runs.collect(),
        });
        let number = tracer.last_number.fetch_add(1, Ordering::Relaxed);
        lock(&tracer.running).insert(number, Arc::clone(&started));
        RunningCalls { handle: Arc::clone(handle), number, started, is_finished: false }
    }

    /// Returns the owner and the method of each call.
    pub(crate) fn calls(&self) -> impl Iterator<Item = (RequestOwner<'_>, &'static str)> {
        let Started { caller, runs, .. } = &*self.started;
        runs.iter().flat_map(move |(tenant, method, count)| {
            std::iter::repeat_n((RequestOwner { tenant, caller }, *method), *count)
        })
    }

    /// Returns the owner and the method of the first call.
    pub(crate) fn first(&self) -> (RequestOwner<'_>, &'static str) {
        self.calls().next().expect("a batch has a call")
    }

    /// Keeps the traces that have a reason. The responses have the order of the calls.
    pub(crate) fn finish(&mut self, responses: &[Completed]) {
        self.is_finished = true;
        let (handle, took, mut counts) = (&self.handle, self.elapsed(), [0; REASONS]);
        for (call, completed) in self.calls().zip(responses) {
            let Some(reason) = self.reason(completed, took) else { continue };
            counts[reason as usize] += 1;
            if counts[reason as usize] > BATCH_TRACES_MAX {
                continue;
            }
            let mut trace =
                Trace::new(reason, &handle.request_id(call.0, completed), "routing", took);
            trace.position = handle.client_ids.write(handle.partition, completed.at);
            if let Some(id) = completed.id {
                trace.request =
                    ClientIds::request_prefix(handle.partition, id.session.0, id.sequence.0);
            }
            if let Err(refusal) = &completed.outcome {
                (trace.code, trace.refusal) = (refusal.code.name(), refusal.kind);
            }
            if let Some(timing) = &completed.timing {
                trace.set_timing(self.started.at, timing);
            }
            self.add(call, trace);
        }
    }

    fn reason(&self, completed: &Completed, took: u64) -> Option<Reason> {
        match &completed.outcome {
            // The node repeats the call in the partition of its tenant.
            Err(refusal) if refusal.tenant_partition().is_some() => None,
            Err(refusal) if refusal.kind.is_empty() && is_failure(refusal.code) => {
                Some(Reason::Failed)
            }
            _ if took >= self.handle.tracer().slow_micros => Some(Reason::Slow),
            Err(_) => Some(Reason::Refused),
            Ok(_) => is_sampled(self.started.context).then_some(Reason::Sampled),
        }
    }

    fn add(&self, (owner, method): (RequestOwner<'_>, &'static str), trace: Trace) {
        let Started { partition, context, .. } = *self.started;
        let (tenant, caller) = (owner.tenant.to_owned(), owner.caller.to_owned());
        self.handle.tracer().add(Trace { context, partition, tenant, method, caller, ..trace });
    }

    fn elapsed(&self) -> u64 {
        self.handle.uptime().saturating_sub(self.started.at)
    }
}

impl Drop for RunningCalls {
    fn drop(&mut self) {
        let tracer = self.handle.tracer();
        lock(&tracer.running).remove(&self.number);
        if !self.is_finished && self.elapsed() >= tracer.slow_micros {
            let trace =
                Trace::new(Reason::Slow, &self.number.to_string(), "abandoned", self.elapsed());
            self.add(self.first(), Trace { code: "CANCELLED", ..trace });
        }
    }
}

impl Trace {
    /// Returns a trace that ends now and has one span.
    fn new(reason: Reason, request_id: &str, span: &'static str, micros: u64) -> Trace {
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
        }
    }

    fn set_timing(&mut self, began_at: u64, timing: &Timing) {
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

fn is_sampled(context: Option<TraceContext>) -> bool {
    context.is_some_and(|context| context.is_sampled)
}

/// Returns true for the codes that a valid request can receive from the platform. Excludes
/// RESOURCE_EXHAUSTED, because one throttled tenant would displace the failures of all others.
fn is_failure(code: Code) -> bool {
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
