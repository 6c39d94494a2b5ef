//! Watches the threads that run the author's code. Only a query that reads rows can be interrupted.
//!
//! The watchdog of a partition has a thread of its own, and takes no lock that a turn holds.
//! `onebox_replica::watchdog` decides when a request runs too long.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use onebox_replica::watchdog::{Action, RunningRequest, Watchdog};
use onebox_replica::{Clock, Input, SlowRequest};

use crate::machine::clocks::{Clocks, micros};
use crate::machine::lookout::{self, Condition};
use crate::machine::mutex::lock;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::PartitionHandle;
use crate::partition::queries::ReaderPool;
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::threads::{PartitionReport, Reports};
use crate::partition::turn_scheduler::TurnScheduler;

/// The ticks without work after which the watchdog sleeps.
const AWAKE_TICKS: u32 = 40;
/// A sleeping watchdog still removes expired refusals.
const SLEEP_TIME_MAX: Duration = Duration::from_secs(10);

/// Everything that the watchdog of a partition needs.
pub(crate) struct PartitionWatchdog {
    pub(crate) handle: Arc<PartitionHandle>,
    pub(crate) scheduler: Arc<TurnScheduler>,
    /// The request that the replica executes.
    pub(crate) running: Arc<RunningRequest>,
    pub(crate) readers: ReaderPool,
    pub(crate) slow_request_file: Arc<SlowRequestFile>,
    pub(crate) events: Reports,
    /// The interval between two heartbeats.
    pub(crate) heartbeat: Duration,
    /// The threads that execute requests.
    pub(crate) threads: Arc<ThreadTimes>,
    pub(crate) clocks: Clocks,
}

impl PartitionWatchdog {
    /// Watches until the replica has stopped, or until the process must restart.
    pub(crate) fn run(mut self) {
        let mut watchdog = Watchdog::new(micros(self.heartbeat));
        let interval = Duration::from_micros(watchdog.tick_interval());
        let mut idle_ticks = 0;
        while !self.scheduler.has_stopped() {
            if idle_ticks < AWAKE_TICKS {
                thread::sleep(interval);
            } else {
                lookout::sleep_until(&self.work_condition(), interval, SLEEP_TIME_MAX);
            }
            let Clock { wall, uptime } = self.clocks.read();
            let was_busy = self.running.is_busy() || self.readers.is_busy();
            match watchdog.tick(uptime, &self.running, || self.threads.charged()) {
                Some(Action::Report(report)) => self.handle.report_slow_request(&report),
                Some(Action::Refuse(report)) => {
                    self.log_endless_request(&report);
                    self.refuse(report);
                }
                Some(Action::Restart(request)) => return self.restart(&request),
                None => {}
            }
            self.slow_request_file.remove_expired(wall);
            for heartbeat in watchdog.heartbeats(wall, &self.running) {
                self.handle.send_peer_message(heartbeat);
            }
            for running in self.readers.running().chain(self.running.current()) {
                lock(&self.handle.recent_load).add_sample(uptime, running);
            }
            for report in self.readers.replace_endless(uptime) {
                if report.refused_micros > 0 {
                    self.refuse(report);
                } else {
                    let _ = self.scheduler.submit_internal(Input::SlowRequest(report));
                }
            }
            self.readers.attend_to_queries(uptime);
            idle_ticks = if was_busy { 0 } else { AWAKE_TICKS.min(idle_ticks + 1) };
            if self.readers.has_too_many_endless() {
                tracing::error!(
                    partition = self.handle.partition,
                    "too many queries did not end: restarting this process, because their threads \
                     cannot be interrupted"
                );
                return (self.events)(PartitionReport::EndlessRequest);
            }
        }
    }

    fn work_condition(&self) -> Condition {
        let (running, scheduler) = (Arc::clone(&self.running), Arc::clone(&self.scheduler));
        let has_query = self.readers.busy_test();
        Arc::new(move || running.is_busy() || has_query() || scheduler.has_stopped())
    }

    /// Refuses a request on all nodes, and after a restart of this node.
    fn refuse(&self, report: SlowRequest) {
        self.handle.report_slow_request(&report);
        self.slow_request_file.add(report.clone());
        // The local replica receives the report when its turn has ended. The request has ended
        // then, too, and delays no other requests. The call fails if the replica has stopped.
        let report = SlowRequest { held_micros: 0, ..report };
        let _ = self.scheduler.submit_internal(Input::SlowRequest(report));
    }

    fn log_endless_request(&self, request: &SlowRequest) {
        let SlowRequest { tenant, method, .. } = request;
        tracing::error!(
            partition = self.handle.partition,
            tenant,
            method,
            request = self.handle.describe_id(request),
            "a request does not end: all nodes refuse it, and another node takes over as leader; \
             this process restarts soon if the request still runs"
        );
        self.handle.set_not_ready(format!(
            "the replica is blocked: {method} does not finish a request of tenant {tenant}"
        ));
    }

    fn restart(&self, request: &SlowRequest) {
        let SlowRequest { tenant, method, .. } = request;
        tracing::error!(
            partition = self.handle.partition,
            tenant,
            method,
            request = self.handle.describe_id(request),
            "a request did not end: restarting this process, because its thread cannot be \
             interrupted; the request changed nothing"
        );
        (self.events)(PartitionReport::EndlessRequest);
    }
}
