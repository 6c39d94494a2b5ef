//! Measures the phases of requests on the node that executes them.
//!
//! Only the execution is measured per request. The times of the sync and the commit are recorded
//! per entry. Nodes exchange durations and never times, because their clocks differ.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use onebox_replica::{ExecutionObserver, Token};
use onebox_service::RowCounts;
use onebox_store::LogIndex;

use crate::machine::clocks::Clocks;
use crate::machine::mutex::lock;

/// The number of recent syncs, and of recent commits, whose times are kept.
const ENTRY_TIMES_MAX: usize = 1_024;

/// The durations of the consecutive phases of an attempt, in microseconds. See
/// docs/operate/traces.md.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Phases {
    #[prost(uint32, tag = "1")]
    admission: u32,
    #[prost(uint32, optional, tag = "2")]
    execution: Option<u32>,
    #[prost(uint32, optional, tag = "3")]
    log: Option<u32>,
    #[prost(uint32, optional, tag = "4")]
    replication: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    release: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    uncommitted: Option<u32>,
    #[prost(uint32, tag = "7")]
    pub(super) rows_read: u32,
    #[prost(uint32, tag = "8")]
    pub(super) rows_written: u32,
}

/// The last attempt of a request, as its sender observed it. Times are uptimes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) sent_at: u64,
    pub(crate) ended_at: u64,
    pub(crate) is_forwarded: bool,
    /// `None` if the other node has not replied.
    pub(crate) phases: Option<Phases>,
}

/// The execution of a feature or a query. Times are uptimes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Execution {
    pub(crate) began_at: u64,
    pub(crate) ended_at: u64,
    pub(crate) rows: RowCounts,
    pub(crate) is_logged: bool,
}

/// A phase of a trace.
#[derive(Debug, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Span {
    pub(super) name: &'static str,
    /// The time since the beginning of the trace.
    pub(super) start_micros: u64,
    pub(super) micros: u64,
}

impl Timing {
    /// Divides a request that began at `began_at` and took `total` microseconds into spans without
    /// gaps.
    pub(super) fn spans(&self, began_at: u64, total: u64) -> Vec<Span> {
        let mut lengths = self.phases.map(Phases::lengths).unwrap_or_default();
        if self.is_forwarded {
            let remote = lengths.iter().map(|(_, micros)| micros).sum();
            let rest = self.ended_at.saturating_sub(self.sent_at).saturating_sub(remote);
            let back = self.phases.map(|_| rest / 2);
            lengths.insert(0, ("forward", rest - back.unwrap_or(0)));
            lengths.extend(back.map(|micros| ("return", micros)));
        }
        lengths.insert(0, ("routing", self.sent_at.saturating_sub(began_at)));
        lengths.push(("response", total));
        let mut end = 0;
        let span = |(name, micros): (_, u64)| {
            let start_micros = end;
            end = total.min(end + micros);
            Span { name, start_micros, micros: end - start_micros }
        };
        lengths.into_iter().map(span).collect()
    }
}

impl Phases {
    fn lengths(self) -> Vec<(&'static str, u64)> {
        let all = [
            ("admission", Some(self.admission)),
            ("execution", self.execution),
            ("log", self.log),
            ("replication", self.replication),
            ("release", self.release),
            ("uncommitted", self.uncommitted),
        ];
        all.into_iter().filter_map(|(name, micros)| Some((name, micros?.into()))).collect()
    }
}

/// The measurements of a partition's threads.
#[derive(Default)]
pub(crate) struct Measurements {
    /// At most one per message to the replica. Each delivery of replies takes them.
    executions: Mutex<Vec<(Token, Execution)>>,
    pub(crate) synced: EntryTimes,
    pub(crate) committed: EntryTimes,
}

impl Measurements {
    pub(crate) fn observer(self: &Arc<Self>, clocks: Clocks) -> Box<dyn ExecutionObserver> {
        Box::new(Stopwatch { measurements: Arc::clone(self), clocks, began_at: 0 })
    }

    pub(crate) fn take_executions(&self) -> Vec<(Token, Execution)> {
        std::mem::take(&mut lock(&self.executions))
    }

    /// Returns the phases of an attempt up to `now`. `entry` is `None` if there is no reply.
    pub(crate) fn phases(
        &self,
        arrived_at: u64,
        execution: Option<Execution>,
        entry: Option<LogIndex>,
        now: u64,
    ) -> Phases {
        let mut end = arrived_at;
        let mut until = |time: u64| {
            let micros = time.saturating_sub(end);
            end += micros;
            u32::try_from(micros).unwrap_or(u32::MAX)
        };
        let admission = until(execution.map_or(now, |execution| execution.began_at));
        let mut phases = Phases { admission, ..Phases::default() };
        let Some(Execution { ended_at, rows, is_logged, .. }) = execution else { return phases };
        phases.execution = Some(until(ended_at));
        (phases.rows_read, phases.rows_written) = (rows.read, rows.written);
        if is_logged {
            let Some(entry) = entry else {
                return Phases { uncommitted: Some(until(now)), ..phases };
            };
            let committed_at = self.committed.time_of(entry).unwrap_or(now);
            // With a quorum in memory, the commit does not wait for the sync.
            phases.log =
                self.synced.time_of(entry).filter(|at| *at <= committed_at).map(&mut until);
            phases.replication = Some(until(committed_at));
        }
        Phases { release: Some(until(now)), ..phases }
    }
}

/// The uptimes at which recent entries completed a step, in the order of their indexes.
#[derive(Default)]
pub(crate) struct EntryTimes(Mutex<VecDeque<(LogIndex, u64)>>);

impl EntryTimes {
    /// Records that all entries up to `last` have completed the step.
    pub(crate) fn add(&self, last: LogIndex, uptime: u64) {
        let mut times = lock(&self.0);
        // A new leader can replace the end of the log.
        while times.back().is_some_and(|(index, _)| *index > last) {
            times.pop_back();
        }
        if times.len() == ENTRY_TIMES_MAX {
            times.pop_front();
        }
        times.push_back((last, uptime));
    }

    fn time_of(&self, entry: LogIndex) -> Option<u64> {
        let times = lock(&self.0);
        times.iter().rev().take_while(|(last, _)| *last >= entry).last().map(|(_, at)| *at)
    }
}

struct Stopwatch {
    measurements: Arc<Measurements>,
    clocks: Clocks,
    began_at: u64,
}

impl ExecutionObserver for Stopwatch {
    fn begin(&mut self) {
        self.began_at = self.clocks.uptime();
    }

    fn end(&mut self, token: Token, rows: RowCounts, is_logged: bool) {
        let (began_at, ended_at) = (self.began_at, self.clocks.uptime());
        let execution = Execution { began_at, ended_at, rows, is_logged };
        lock(&self.measurements.executions).push((token, execution));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(synced_at: u64, entry: Option<u64>, expected: &str) {
        let measured = Measurements::default();
        for (last, synced_at, committed_at) in [(4, 1, 2), (6, synced_at, 60), (7, 61, 62)] {
            measured.synced.add(LogIndex(last), synced_at);
            measured.committed.add(LogIndex(last), committed_at);
        }
        let rows = RowCounts::default();
        let execution = Execution { began_at: 13, ended_at: 20, rows, is_logged: true };
        let phases = Some(measured.phases(10, Some(execution), entry.map(LogIndex), 70));
        let timing = Timing { sent_at: 901, ended_at: 969, is_forwarded: true, phases };
        let spans =
            timing.spans(900, 71).into_iter().map(|it| format!("{} {}", it.name, it.micros));
        assert_eq!(
            spans.collect::<Vec<_>>().join(" "),
            format!("routing 1 forward 4 admission 3 execution 7 {expected} return 4 response 2")
        );
    }

    #[test]
    fn each_wait_belongs_to_its_phase() {
        check(59, Some(5), "log 39 replication 1 release 10");
        check(22, Some(6), "log 2 replication 38 release 10");
        check(61, Some(5), "replication 40 release 10");
        check(22, None, "uncommitted 50");
    }

    #[test]
    fn entry_times_are_bounded_and_follow_a_truncated_log() {
        let times = EntryTimes::default();
        (0..5_000).for_each(|index| times.add(LogIndex(index), index));
        assert_eq!(lock(&times.0).len(), ENTRY_TIMES_MAX);
        times.add(LogIndex(4_500), 6_000);
        assert_eq!(lock(&times.0).back(), Some(&(LogIndex(4_500), 6_000)));
        assert_eq!(times.time_of(LogIndex(4_501)), None);
    }
}
