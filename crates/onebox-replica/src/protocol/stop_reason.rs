//! The reasons for which a replica stops.

use std::fmt;

use onebox_service::Fault;
use onebox_service::execute::Failure;
use onebox_store::LogIndex;

/// The reason for which a replica stopped. A restart continues from its disk, without the loss of
/// an acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopReason {
    /// The environment failed.
    Fault(Fault),
    /// This build cannot apply a committed entry.
    CannotApply {
        /// The index of the entry.
        at: LogIndex,
        /// The error.
        what: String,
    },
    /// The state differs from the state that the log requires, and there is no peer with the
    /// correct state.
    Diverged {
        /// The first entry after which the state differs.
        at: LogIndex,
        /// The difference, and what to do.
        what: String,
    },
    /// A snapshot from a peer is complete. The next start installs it. The host should restart the
    /// replica soon.
    SnapshotReceived,
    /// The state in memory is wrong. The next start rebuilds it from the checkpoint and the log.
    /// The host should restart the replica immediately.
    Reopen,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopReason::Fault(fault) => write!(f, "{fault}"),
            StopReason::SnapshotReceived => {
                f.write_str("a snapshot was received; the next start installs it")
            }
            StopReason::Reopen => {
                f.write_str("the next start rebuilds the state from checkpoint.redb and the log")
            }
            StopReason::CannotApply { at, what } => write!(
                f,
                "cannot apply committed entry {at}: {what}; install a build that can, then start \
                 this node again"
            ),
            StopReason::Diverged { at, what } => {
                write!(f, "the state differs from the log at entry {at}: {what}")
            }
        }
    }
}

impl From<Fault> for StopReason {
    fn from(fault: Fault) -> StopReason {
        StopReason::Fault(fault)
    }
}

pub(crate) fn cannot_apply(index: LogIndex, what: &str) -> StopReason {
    StopReason::CannotApply { at: index, what: what.to_owned() }
}

pub(crate) fn stop_reason(index: LogIndex, failure: Failure) -> StopReason {
    match failure {
        Failure::Bug(message) => StopReason::CannotApply { at: index, what: message },
        Failure::Refused(refusal) => StopReason::CannotApply { at: index, what: refusal.message },
        Failure::Fault(fault) => StopReason::Fault(fault),
    }
}
