//! The invariants that every run checks, and the verdict on a run. Most invariants have a file of
//! their own.

pub(crate) mod acknowledged_writes_survive;
pub(crate) mod applied_by_a_majority;
pub(crate) mod archive_has_committed_entries;
pub(crate) mod bytes_are_counted;
pub(crate) mod checkpoints_have_their_members;
pub(crate) mod erased_tenants_are_gone;
pub(crate) mod events_are_kept;
pub(crate) mod formats_wait_for_activation;
pub(crate) mod functions_switch_in_the_log;
pub(crate) mod index_entries_have_rows;
pub(crate) mod keys_live_their_time;
pub(crate) mod messages_execute_once;
pub(crate) mod one_leader_per_term;
pub(crate) mod promises_are_kept;
pub(crate) mod reads_never_go_back;
pub(crate) mod refusals_change_nothing;
pub(crate) mod replicas_agree;
pub(crate) mod requests_take_effect_once;
pub(crate) mod responses_are_linearizable;
pub(crate) mod statuses_are_private;
pub(crate) mod timers_fire_once;
pub(crate) mod webhooks_get_all_events;
pub(crate) mod wrong_results_fail;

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

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Passed => f.write_str("every invariant held"),
            Verdict::Violated(failed) => write!(f, "invariant violated at {failed}"),
            Verdict::Stuck(failed) => write!(f, "stuck at {failed}"),
        }
    }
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
