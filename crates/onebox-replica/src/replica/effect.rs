//! The effects of a replica's turn. [`turn`](crate::replica::turn) performs them in the correct
//! order.

use std::sync::Arc;

use onebox_service::attempt::{Reply, RequestStatus};
use onebox_service::{MethodId, Time};
use onebox_store::state::{Retired, View};
use onebox_store::{LogIndex, Term};

use super::job::Job;
use crate::consensus::PersistBatch;
use crate::protocol::caller::Token;
use crate::protocol::notice::Notice;
use crate::protocol::peer::PeerMessage;
use crate::protocol::stop_reason::StopReason;
use crate::writer::samples::SampleBuffer;

/// The effects of one turn.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// A log frame to write and sync. At most one is outstanding.
    pub(crate) persist: Option<PersistBatch>,
    /// Messages to peers. The log frames that they depend on are synced.
    pub(crate) messages: Vec<Box<PeerMessage>>,
    /// Entries that were applied. Only the simulator uses them.
    pub(crate) applied: Vec<AppliedEntry>,
    /// The new state for readers.
    pub(crate) publish: Option<View>,
    /// Responses to callers, each with the log index of the published state.
    pub(crate) replies: Vec<(Token, Reply, LogIndex)>,
    /// Responses to queries for a request's status.
    pub(crate) request_statuses: Vec<(Token, RequestStatus)>,
    /// Reads to run.
    pub(crate) queries: Vec<Query>,
    /// Jobs to run on other threads.
    pub(crate) jobs: Vec<Job>,
    /// Memory to free on another thread.
    pub(crate) discard: Vec<Retired>,
    /// Events to report to the operator.
    pub(crate) notices: Vec<Notice>,
    /// Work is left: take another turn immediately, even without inputs.
    pub(crate) needs_turn: bool,
    /// The shutdown that [`Input::Drain`](crate::Input::Drain) began is complete.
    pub(crate) drained: bool,
    /// The replica has stopped.
    pub(crate) stop: Option<StopReason>,
}

impl Effects {
    /// Returns true if there are no effects but messages.
    ///
    /// Most turns of an idle partition have only messages. This single check is cheaper than a
    /// check of every list.
    pub(crate) fn are_only_messages(&self) -> bool {
        let Effects {
            persist,
            messages: _,
            applied,
            publish,
            replies,
            request_statuses,
            queries,
            jobs,
            discard,
            notices,
            needs_turn: _,
            drained,
            stop,
        } = self;
        applied.is_empty()
            && replies.is_empty()
            && request_statuses.is_empty()
            && queries.is_empty()
            && jobs.is_empty()
            && discard.is_empty()
            && notices.is_empty()
            && persist.is_none()
            && publish.is_none()
            && !drained
            && stop.is_none()
    }
}

/// An entry that was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedEntry {
    /// Its log index.
    pub index: LogIndex,
    /// Its term.
    pub term: Term,
    /// The hash chain after it.
    pub chain: u128,
    /// The digest of all rows after it.
    pub digest: u128,
    /// The state is [partial](crate::capabilities::erasure), so its digest differs from that of
    /// other replicas.
    pub is_partial: bool,
}

/// A read to run on a view.
#[derive(Debug)]
pub struct Query {
    /// The caller.
    pub token: Token,
    /// The tenant's name.
    pub tenant: String,
    /// The method.
    pub method: MethodId,
    /// The sender of the request.
    pub caller: onebox_service::Caller,
    /// The canonical encoding of the request.
    pub body: Vec<u8>,
    /// The state to read.
    pub view: View,
    /// The present log time, which is later than that of the view if nobody writes.
    pub now: Time,
    /// The read is a run of a live query.
    pub is_watched: bool,
    /// The uptime, in microseconds, after which the caller no longer waits.
    pub deadline: u64,
    /// The buffer to which the host offers the result, if the replica takes samples.
    pub samples: Option<Arc<SampleBuffer>>,
}
