//! The readers: a pool of threads that execute queries on views, in parallel with the turns of the
//! replica. Tenants share the readers by the time that their queries take.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use crossbeam_channel::{Sender, bounded};
use onebox_replica::fair_queue::Size;
use onebox_replica::reader_queue::ReaderQueue;
use onebox_replica::replica::TICK_MICROS;
use onebox_replica::samples::Unlogged;
use onebox_replica::watchdog::{Action, RunningRequest, Watchdog};
use onebox_replica::watches::RecordingReads;
use onebox_replica::{Query, SlowRequest, Token};
use onebox_service::attempt::{Reply, WatchId};
use onebox_service::execute::{self, Context, Interrupt, QueryUse};
use onebox_service::{Budget, Code, Failure, Fault, Keyspace, Refusal, Service};

use crate::machine::mutex::lock;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::PartitionHandle;
use crate::partition::open_queries::Interruption;
use crate::partition::threads::{Reports, spawn};
use crate::telemetry::traces::phases::Execution;

/// Queries that wait for a reader. Further queries are rejected as overload.
const QUEUED_QUERIES_MAX: usize = 4_096;

/// Threads with an endless query. One more such thread causes a restart of the process, because
/// each of them uses a processor.
const ENDLESS_QUERIES_MAX: usize = 4;

/// The queue of the readers. When it is dropped, the threads finish the queue and end.
pub(crate) struct Readers {
    queue: Arc<Mutex<ReaderQueue<Query>>>,
    /// Holds at most one message per reader, which then runs queries until none is available.
    wake: Sender<()>,
    handle: Arc<PartitionHandle>,
}

/// The threads of the readers, each with its watchdog.
pub(crate) struct ReaderPool {
    queue: Arc<Mutex<ReaderQueue<Query>>>,
    handle: Arc<PartitionHandle>,
    /// The number of threads that were started.
    started: usize,
    start: Box<dyn Fn(Arc<Reader>) + Send>,
    readers: Vec<(Arc<Reader>, Watchdog)>,
    /// Readers with an endless query, which other threads have replaced.
    endless: Vec<Arc<Reader>>,
    /// Those of them that are blocked, each with the hold of its method.
    blocked: Vec<(Weak<Reader>, SlowRequest)>,
}

/// A thread that runs queries.
#[derive(Debug, Default)]
struct Reader {
    number: usize,
    running: RunningRequest,
    /// The token of the query that began last.
    token: AtomicU64,
    thread: ThreadTimes,
    /// Another thread has replaced this one, which ends after its query.
    is_replaced: AtomicBool,
}

impl ReaderPool {
    fn add_reader(&mut self) {
        let reader = Arc::new(Reader { number: self.started, ..Reader::default() });
        self.started += 1;
        self.readers.push((Arc::clone(&reader), Watchdog::of_queries(TICK_MICROS)));
        (self.start)(reader);
    }

    /// Returns a test for a running query. It is valid until the next [`Self::replace_endless`].
    pub(crate) fn busy_test(&self) -> impl Fn() -> bool + use<> {
        let readers = Vec::from_iter(self.readers.iter().map(|it| Arc::clone(&it.0)));
        let has_replaced = !self.endless.is_empty() || !self.blocked.is_empty();
        move || has_replaced || readers.iter().any(|it| it.running.is_busy())
    }

    /// Returns true if a query runs, also on a replaced thread.
    pub(crate) fn is_busy(&self) -> bool {
        self.busy_test()()
    }

    /// Returns the tenant and the method of each running query.
    pub(crate) fn running(&self) -> impl Iterator<Item = (String, &'static str)> {
        self.readers.iter().filter_map(|(reader, _)| reader.running.current())
    }

    /// Ends the queries for which nobody waits, and reports the other slow ones to their senders.
    pub(crate) fn attend_to_queries(&self, uptime: u64) {
        let queries = &self.handle.queries;
        queries.enforce_deadlines(uptime);
        let is_queue_moving = self.readers.iter().any(|(_, watchdog)| !watchdog.is_blocked());
        self.handle.report_slow_queries(queries.take_due_reports(uptime, is_queue_moving));
    }

    /// Interrupts the queries that are over their time, and replaces the threads with an endless or
    /// blocked query. Returns the reports about them, and about blocked queries that have ended.
    pub(crate) fn replace_endless(&mut self, uptime: u64) -> Vec<SlowRequest> {
        let ended = self.blocked.extract_if(.., |(reader, _)| reader.strong_count() == 0);
        let mut reports =
            Vec::from_iter(ended.map(|(_, hold)| SlowRequest { held_micros: 0, ..hold }));
        let count = self.readers.len();
        self.readers.retain_mut(|(reader, watchdog)| {
            // After the tick, the token could be that of the next query.
            let token = Token(reader.token.load(Ordering::Acquire));
            let action = watchdog.tick(uptime, &reader.running, || reader.thread.charged());
            if watchdog.is_over_time() {
                self.handle.queries.interrupt(token, Interruption::TimeLimit);
            }
            if watchdog.is_blocked() || matches!(action, Some(Action::Refuse(_))) {
                self.handle.queries.mark_stuck(token);
            }
            match action {
                // Other queries of the tenant are not delayed, because another thread runs them.
                Some(Action::Refuse(report)) => {
                    lock(&self.queue).add_endless(uptime, report.clone());
                    reports.push(SlowRequest { held_micros: 0, ..report })
                }
                _ if let Some(report) = watchdog.hold_if_blocked(&reader.running) => {
                    let SlowRequest { tenant, method, .. } = &report;
                    tracing::warn!(tenant, method, "a query is blocked; check the disk");
                    self.blocked.push((Arc::downgrade(reader), report.clone()));
                    reports.push(report)
                }
                Some(Action::Report(_) | Action::Restart(_)) | None => return true,
            }
            reader.is_replaced.store(true, Ordering::Release);
            lock(&self.queue).end(reader.number, u64::MAX);
            self.endless.push(Arc::clone(reader));
            false
        });
        (self.readers.len()..count).for_each(|_| self.add_reader());
        reports
    }

    /// Returns true if the process should restart, to end the threads with endless queries.
    pub(crate) fn has_too_many_endless(&mut self) -> bool {
        // If a query has ended after all, its thread has dropped the reader.
        self.endless.retain(|reader| Arc::strong_count(reader) > 1);
        self.endless.len() > ENDLESS_QUERIES_MAX
    }
}

impl Readers {
    /// Starts `threads` readers. They call `on_fault` if a row cannot be read.
    pub(crate) fn start(
        threads: usize,
        handle: &Arc<PartitionHandle>,
        service: &Arc<dyn Service>,
        budget: Budget,
        on_fault: impl Fn(Fault) + Clone + Send + 'static,
        events: &Reports,
    ) -> (Readers, ReaderPool) {
        let threads = threads.max(1);
        let (wake, wakes) = bounded(threads);
        let queue = Arc::new(Mutex::new(ReaderQueue::<Query>::new(threads)));
        let start = {
            let queue = Arc::clone(&queue);
            let (handle, service, events) =
                (Arc::clone(handle), Arc::clone(service), Arc::clone(events));
            move |reader: Arc<Reader>| {
                let queue = Arc::clone(&queue);
                let (wakes, handle, service, on_fault) =
                    (wakes.clone(), Arc::clone(&handle), Arc::clone(&service), on_fault.clone());
                let run = move || {
                    reader.thread.set_current();
                    let next = || {
                        let (now, mut queue) = (handle.uptime(), lock(&queue));
                        let query = queue.begin(now, reader.number)?;
                        let method = service.schema().info(query.method).name;
                        Some((queue.is_endless(now, &query.tenant, method, &query.body), query))
                    };
                    // A replaced thread can leave queries without a message.
                    for () in std::iter::once(()).chain(wakes) {
                        while let Some((is_endless, query)) = next() {
                            let started = handle.uptime();
                            if is_endless {
                                // The replica refuses the next attempt.
                                let reply = Reply::Retry("the same query has not ended");
                                handle.queries.end(query.token, None);
                                handle.on_reply(query.token, reply, query.view.position().index);
                            } else {
                                execute_query(
                                    query, &handle, &*service, budget, &reader, &on_fault,
                                );
                            }
                            lock(&queue).end(reader.number, handle.uptime() - started);
                            if reader.is_replaced.load(Ordering::Acquire) {
                                return;
                            }
                        }
                    }
                };
                spawn("reader", &events, run);
            }
        };
        let mut pool = ReaderPool {
            queue: Arc::clone(&queue),
            handle: Arc::clone(handle),
            started: 0,
            start: Box::new(start),
            readers: Vec::new(),
            endless: Vec::new(),
            blocked: Vec::new(),
        };
        (0..threads).for_each(|_| pool.add_reader());
        (Readers { queue, wake, handle: Arc::clone(handle) }, pool)
    }

    /// Executes a query on a reader, or rejects it as overload.
    pub(crate) fn run(&self, query: Query) {
        let mut queue = lock(&self.queue);
        // The gateway limits the bytes.
        if !queue.has_room(&query, Size { items: QUEUED_QUERIES_MAX, bytes: usize::MAX }) {
            drop(queue);
            return self.handle.on_reply(
                query.token,
                Reply::Overloaded,
                query.view.position().index,
            );
        }
        let uptime = self.handle.uptime();
        self.handle.queries.add(query.token, uptime, query.deadline);
        queue.push(uptime, query);
        drop(queue);
        // A full channel wakes the readers without this message.
        let _ = self.wake.try_send(());
    }
}

fn execute_query(
    query: Query,
    handle: &PartitionHandle,
    service: &dyn Service,
    budget: Budget,
    reader: &Reader,
    on_fault: &impl Fn(Fault),
) {
    let (token, position) = (query.token, query.view.position());
    let began_at = handle.uptime();
    let interrupt = handle.queries.begin(token, began_at);
    if let Some(refusal) = interrupt.refusal() {
        // The query is skipped in favor of queries whose callers still wait.
        handle.queries.end(token, Some(refusal));
        return handle.on_reply(token, Reply::Refused(refusal.clone()), position.index);
    }
    reader.token.store(token.0, Ordering::Release);
    let recording = RecordingReads::of(&query.view);
    let space: &dyn Keyspace = if query.is_watched { &recording } else { &query.view };
    let (outcome, QueryUse { rows, has_read_time, .. }) =
        run_query(&query, space, service, budget, (&reader.running, &interrupt), on_fault);
    let interrupted = interrupt.refusal().filter(|it| outcome.as_ref().err() == Some(*it));
    handle.queries.end(token, interrupted);
    // Other gateways share the watch, and an interrupted query has read only some of its rows.
    if query.is_watched && interrupted.is_none() {
        let id = WatchId::of(
            &query.tenant,
            service.schema().info(query.method).name,
            &query.caller,
            &query.body,
        );
        handle.watched.add(id, position.index, recording.finish(), has_read_time);
    }
    let execution = Execution { began_at, ended_at: handle.uptime(), rows, is_logged: false };
    handle.on_query_result(token, outcome, position.index, execution);
}

/// Runs a query on this thread, and returns its encoded response. `view` reads the query's view.
pub fn run_query(
    query: &Query,
    view: &dyn Keyspace,
    service: &dyn Service,
    budget: Budget,
    (running, interrupt): (&RunningRequest, &Arc<Interrupt>),
    on_fault: &impl Fn(Fault),
) -> (Result<Vec<u8>, Refusal>, QueryUse) {
    let Query { ref tenant, method, ref caller, ref body, now, .. } = *query;
    let mut used = QueryUse::default();
    let outcome = match onebox_replica::tenant(view, tenant) {
        Ok(Some(id)) => {
            running.begin(tenant, service.schema().info(method).name, body, None);
            let context = Context {
                tenant: id,
                now,
                seed: 0,
                budget,
                caller,
                trigger: onebox_service::Trigger::None,
            };
            let outcome;
            (outcome, used) =
                execute::query_until_interrupt(service, (method, body), view, &context, interrupt);
            running.end();
            // A replay would take the step `read` of a feature for the feature.
            if let Some(samples) =
                query.samples.as_ref().filter(|_| service.schema().info(method).read_only)
                && !used.is_affected_by_rules
                && interrupt.refusal().is_none()
            {
                let read = Unlogged { method, body, context: &context, result: &outcome };
                samples.offer_read(service, read, query.view.position().index);
            }
            outcome
        }
        Ok(None) => Err(onebox_replica::absent_tenant(view, tenant)
            .map_or_else(Failure::Fault, Failure::Refused)),
        Err(fault) => Err(Failure::Fault(fault)),
    };
    let outcome = outcome.map_err(|failure| match failure {
        Failure::Refused(refusal) => refusal,
        Failure::Bug(what) => {
            let method = service.schema().info(method).name;
            tracing::error!(method, what, "the code of a read-only method failed");
            Refusal::platform(Code::Internal, format!("{method} failed on this request: {what}"))
        }
        Failure::Fault(fault) => {
            let refusal = Refusal::platform(Code::Unavailable, fault.to_string());
            on_fault(fault);
            refusal
        }
    });
    (outcome, used)
}
