//! Measures the time that the work of a turn takes.
//!
//! Invariant: a measured time decides only when work runs, and never what an entry writes.

use onebox_service::MethodId;

use crate::limits::TURN_MICROS_MAX;

/// A kind of work whose time a [`Stopwatch`] measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A call, a message or a followed event.
    Request,
    /// The request of a timer.
    Timer,
    /// A record of another replica's entry.
    Apply,
    /// Work of onebox itself, or the time between two turns.
    Platform,
}

/// The host's measure of time within a turn. A node reads a clock, and the simulator draws a cost.
pub trait Stopwatch: Send {
    /// Returns the microseconds since the last call, in which the replica has done this work.
    fn lap(&mut self, work: Work) -> u64;

    /// Reports the cost of the rows and steps of a call, in microseconds, before its lap ends.
    fn count(&mut self, _method: MethodId, _cost: u64) {}
}

/// Without a stopwatch, as in specs and offline tools, work takes no time.
#[derive(Default)]
pub(crate) struct TurnTime {
    stopwatch: Option<Box<dyn Stopwatch>>,
    used: u64,
    limit: u64,
    used_before_task: u64,
    /// The last timer, message or row of an import took most of a turn.
    pub(crate) is_background_slow: bool,
}

impl TurnTime {
    pub(crate) fn set_stopwatch(&mut self, stopwatch: Box<dyn Stopwatch>) {
        self.stopwatch = Some(stopwatch);
    }

    /// Begins the part of a turn for the steps of capabilities.
    pub(crate) fn begin_steps(&mut self) {
        self.add(Work::Platform);
        self.used = 0;
        self.limit = TURN_MICROS_MAX;
    }

    /// Begins the part for the queue, which gets at least as much time as the steps have taken.
    pub(crate) fn begin_queue(&mut self) {
        self.add(Work::Platform);
        self.limit = std::mem::take(&mut self.used).max(TURN_MICROS_MAX);
    }

    /// Counts work that has just ended.
    pub(crate) fn add(&mut self, work: Work) {
        self.used += self.stopwatch.as_mut().map_or(0, |stopwatch| stopwatch.lap(work));
    }

    pub(crate) fn count(&mut self, method: MethodId, cost: u64) {
        if let Some(stopwatch) = &mut self.stopwatch {
            stopwatch.count(method, cost);
        }
    }

    pub(crate) fn begin_task(&mut self) {
        self.used_before_task = self.used;
    }

    /// Returns the microseconds of the current task of the queue.
    pub(crate) fn of_task(&self) -> u64 {
        self.used.saturating_sub(self.used_before_task)
    }

    /// Ends the current part before its limit, if it has taken any time. As after the limit, the
    /// next turn sends its responses before it executes further requests.
    pub(crate) fn end_part(&mut self) {
        self.limit = 0;
    }

    /// Returns true if the current part must begin no further work.
    pub(crate) fn is_over(&self) -> bool {
        self.used > self.limit
    }
}
