//! The verdict on a run, and the violation of an invariant that leads to it.

use std::fmt;

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Every invariant held, and the cluster recovered after the last fault.
    Passed,
    /// An invariant was violated.
    Violated(FailedInvariant),
    /// No other invariant was violated, but the cluster did not recover in time.
    Stuck(FailedInvariant),
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Passed => f.write_str("every invariant held"),
            Verdict::Violated(failed) => write!(f, "invariant violated at {failed}"),
            Verdict::Stuck(failed) => write!(f, "stuck at {failed}"),
        }
    }
}

/// An invariant that did not hold in a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedInvariant {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// The observation that violates the invariant.
    pub message: String,
    /// The time, in virtual microseconds.
    pub at: u64,
}

impl fmt::Display for FailedInvariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", seconds(self.at), self.invariant, self.message)
    }
}

/// Formats virtual microseconds as seconds.
pub(crate) fn seconds(micros: u64) -> String {
    format!("{}.{:06} s", micros / 1_000_000, micros % 1_000_000)
}

/// The name of a violated invariant, and the observation that violates it.
pub(crate) type Violation = (&'static str, String);
