//! How a process ends, or why it could not start.

use std::fmt;

use onebox_input::error_tags::OTHER_SCHEMA;
use onebox_replica::StopReason;
use onebox_service::Fault;
use onebox_service::migration::layout::is_other_layout;

/// How a node ended.
#[derive(Debug)]
pub enum Exit {
    /// The node was asked to stop. It finished its requests and flushed.
    Stopped,
    /// The node was asked to stop, and did not flush in time or has a snapshot to install. Nothing
    /// is lost, but the next start takes longer.
    StoppedUnflushed,
    /// The process should start the node again immediately, to rebuild a corrupt checkpoint, to
    /// read the state again because the memory was wrong, or to end a job that delays a snapshot.
    Restart,
    /// A request did not end. The process should start the node again immediately, because only a
    /// restart ends the thread of the request. The request changed nothing.
    EndlessRequest,
    /// The node stopped because of a fault. No acknowledged request is lost.
    Failed(StopReason),
    /// A thread panicked, which is a bug. No acknowledged request is lost.
    Panicked {
        /// The name of the thread, or `turn` for a turn of a replica.
        thread: &'static str,
    },
}

/// Why a node could not start.
#[derive(Debug)]
pub enum StartError {
    /// The disk failed, or its content is corrupt.
    Fault(Fault),
    /// Any other reason.
    Other(String),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Fault(fault) if is_other_layout(fault) => {
                write!(f, "{fault} {OTHER_SCHEMA}")
            }
            StartError::Fault(fault) => write!(f, "{fault}"),
            StartError::Other(message) => f.write_str(message),
        }
    }
}

impl From<Fault> for StartError {
    fn from(fault: Fault) -> StartError {
        StartError::Fault(fault)
    }
}

impl From<String> for StartError {
    fn from(message: String) -> StartError {
        StartError::Other(message)
    }
}
