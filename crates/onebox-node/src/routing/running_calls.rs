//! Registers the calls in progress with the tracer, and keeps the traces of those that have ended.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use onebox_gateway::Call;
use onebox_replica::request_ids::RequestOwner;
use onebox_service::caller::needs_caller;

use crate::access::client_ids::ClientIds;
use crate::machine::mutex::lock;
use crate::partition::handle::{Completed, PartitionHandle};
use crate::telemetry::bodies::{BODY_BYTES_MAX, Bodies};
use crate::telemetry::traces::{REASONS, Reason, Started, Trace, is_failure, is_sampled};
use crate::telemetry::traffic::Calls;

/// The traces from one batch of a stream, for each reason. The calls of a batch wait together.
const BATCH_TRACES_MAX: usize = 4;

/// Calls in progress. If it is dropped before [`finish`](Self::finish), the client has left.
pub(crate) struct RunningCalls {
    handle: Arc<PartitionHandle>,
    number: u64,
    started: Arc<Started>,
    /// The request of a single call, for its trace. Copies of a batch would slow down streams.
    request: Option<Vec<u8>>,
    /// The call is a run of a live query for several callers.
    is_shared: bool,
    is_finished: bool,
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
        let is_kept = calls.len() == 1 && calls[0].body.len() <= BODY_BYTES_MAX;
        let request = is_kept.then(|| calls[0].body.clone());
        RunningCalls {
            handle: Arc::clone(handle),
            number,
            started,
            request,
            is_shared: calls[0].caller.is_withheld(),
            is_finished: false,
        }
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
        // The gateway runs the query again for each caller.
        if self.is_shared && responses.iter().all(|it| it.outcome == Err(needs_caller())) {
            return;
        }
        let (handle, took, mut counts) = (&self.handle, self.elapsed(), [0; REASONS]);
        handle.tracer().count(results(responses), Some(took));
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
            let (service, request) = (&**handle.service(), self.request.as_deref());
            if let Some(method) = service.schema().method(call.1) {
                trace.bodies = Bodies::redacted(service, method, request, &completed.outcome);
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

fn results(responses: &[Completed]) -> Calls {
    let mut calls = Calls::default();
    for completed in responses {
        match &completed.outcome {
            Ok(_) => calls.succeeded += 1,
            // The repetition in the partition of the tenant counts.
            Err(refusal) if refusal.tenant_partition().is_some() => {}
            Err(refusal) if refusal.kind.is_empty() && is_failure(refusal.code) => {
                calls.failed += 1
            }
            Err(_) => calls.refused += 1,
        }
    }
    calls
}

impl Drop for RunningCalls {
    fn drop(&mut self) {
        let tracer = self.handle.tracer();
        lock(&tracer.running).remove(&self.number);
        if !self.is_finished && self.elapsed() >= tracer.slow_micros {
            let failed = self.calls().count() as u64;
            tracer.count(Calls { failed, ..Calls::default() }, Some(self.elapsed()));
            let trace =
                Trace::new(Reason::Slow, &self.number.to_string(), "abandoned", self.elapsed());
            self.add(self.first(), Trace { code: "CANCELLED", ..trace });
        }
    }
}
