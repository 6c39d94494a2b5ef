//! The results of executing an attempt.

use onebox_service::attempt::Reply;
use onebox_service::{Code, Reason};

/// The result of executing an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutionOutcome {
    /// The request is in the open entry. The reply must wait for its commit.
    TookEffect(Reply),
    /// The request wrote nothing. The reply must wait for the commit of the entries it read from.
    NoEffect(Reply),
    /// The service's code panicked, and the request wrote nothing. The reply must wait as for
    /// `NoEffect`.
    Bug {
        /// The refusal for the caller.
        reply: Reply,
        /// Name of the method.
        method: &'static str,
        /// The panic message.
        message: String,
    },
}

pub(crate) fn refuse(code: Code, message: impl Into<String>) -> ExecutionOutcome {
    ExecutionOutcome::NoEffect(Reply::refused(code, message))
}

pub(crate) fn refuse_for(reason: Reason, message: String) -> ExecutionOutcome {
    ExecutionOutcome::NoEffect(Reply::Refused(reason.refusal(message)))
}

pub(crate) fn deadline_exceeded() -> ExecutionOutcome {
    refuse(
        Code::DeadlineExceeded,
        "the deadline passed before the request was executed; it changed nothing",
    )
}

pub(crate) fn no_room() -> ExecutionOutcome {
    let message = "the disk is nearly full, on the leader or on most nodes: writes are refused until space is \
                   free again; reads are served";
    refuse(Code::ResourceExhausted, message)
}

pub(crate) fn done(response: Vec<u8>, repeated: bool) -> Reply {
    Reply::Done { response, repeated }
}

/// Returns the error for the callers of an unconfirmed entry.
pub(crate) fn unconfirmed_reply() -> Reply {
    let message = "the request is in the log and took effect, but its result may be wrong: no \
                   majority of the nodes confirmed the result; do not repeat the request; check \
                   its events (see docs/operate/durability.md#confirm-results)";
    Reply::refused(Code::DataLoss, message)
}
