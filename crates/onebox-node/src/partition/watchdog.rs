//! Watches the threads that run the author's code, which cannot be interrupted.
//!
//! The watchdog of a partition has a thread of its own, and takes no lock that a turn holds.
//! `onebox_replica::watchdog` decides when a request runs too long.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use onebox_replica::watchdog::{Action, RunningRequest, Watchdog};
use onebox_replica::{Input, SlowRequest};

use crate::machine::clocks::micros;
use crate::machine::held_abort;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::PartitionHandle;
use crate::partition::queries::ReaderPool;
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::threads::{PartitionReport, Reports};
use crate::partition::turn_scheduler::TurnScheduler;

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
    pub(crate) suspect: Suspect,
}

/// What the watchdog knows about the request that it has reported.
#[derive(Debug, Default)]
pub(crate) struct Suspect {
    /// The processor time of the threads at the first report.
    used_before: Option<u64>,
    is_refused: bool,
}

/// Microseconds of processor time after the first report from which on a request counts as endless.
/// A request that used less waits for the disk, and is not refused.
const ENDLESS_COMPUTES_MIN: u64 = 500_000;

impl PartitionWatchdog {
    /// Watches until the replica has stopped, or until the process must restart.
    pub(crate) fn run(mut self) {
        let mut watchdog = Watchdog::new(micros(self.heartbeat));
        let interval = Duration::from_micros(watchdog.tick_interval());
        while !self.scheduler.has_stopped() {
            thread::sleep(interval);
            let uptime = self.handle.uptime();
            match watchdog.tick(uptime, &self.running) {
                Some(Action::Report(report) | Action::Refuse(report)) => self.report(report),
                Some(Action::Restart(request)) if self.suspect.is_refused => {
                    return self.restart(&request);
                }
                // The request waits for the disk. The watchdog reports nothing more about it.
                Some(Action::Restart(_)) => self.suspect = Suspect::default(),
                None => {}
            }
            for report in self.readers.replace_endless(uptime) {
                self.refuse(report);
            }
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

    /// Reports a request. Refuses it if it is due and the request computes all the time.
    fn report(&mut self, report: SlowRequest) {
        let has_ended = report.held_micros == 0;
        if has_ended {
            self.suspect = Suspect::default();
        } else if report.refused_micros == 0 {
            self.suspect.used_before = self.suspect.used_before.or_else(|| self.threads.used());
        } else if !self.suspect.is_refused {
            if !self.computes() && !held_abort::is_aborting() {
                return self
                    .handle
                    .report_slow_request(&SlowRequest { refused_micros: 0, ..report });
            }
            self.suspect.is_refused = true;
            self.log_endless_request(&report);
            return self.refuse(report);
        }
        self.handle.report_slow_request(&report);
    }

    fn computes(&self) -> bool {
        match (self.suspect.used_before, self.threads.used()) {
            (Some(before), Some(now)) => now.saturating_sub(before) >= ENDLESS_COMPUTES_MIN,
            _ => true,
        }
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
