//! The effects of one turn of a replica, collected for the simulation to perform.

use onebox_replica::turn::Host;
use onebox_replica::{
    AppliedEntry, Job, Notice, PeerMessage, PersistBatch, Query, StopReason, Token,
};
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::LogIndex;
use onebox_store::state::{Retired, View};

#[derive(Default)]
pub(crate) struct TurnEffects {
    pub(crate) frame: Option<PersistBatch>,
    pub(crate) messages: Vec<Box<PeerMessage>>,
    pub(crate) applied: Vec<AppliedEntry>,
    pub(crate) view: Option<View>,
    /// Replies to callers, each with the log index of the state from which it was computed.
    pub(crate) replies: Vec<(Token, Reply, LogIndex)>,
    pub(crate) statuses: Vec<(Token, RequestStatus)>,
    pub(crate) queries: Vec<Query>,
    pub(crate) jobs: Vec<Job>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) drained: bool,
    pub(crate) stop: Option<StopReason>,
}

impl TurnEffects {
    /// Returns true if there are no effects other than messages to peers.
    pub(crate) fn has_only_messages(&self) -> bool {
        let TurnEffects {
            frame,
            messages: _,
            applied,
            view,
            replies,
            statuses,
            queries,
            jobs,
            notices,
            drained,
            stop,
        } = self;
        applied.is_empty()
            && replies.is_empty()
            && statuses.is_empty()
            && queries.is_empty()
            && jobs.is_empty()
            && notices.is_empty()
            && frame.is_none()
            && view.is_none()
            && !drained
            && stop.is_none()
    }

    /// Drops all effects, and keeps the memory of the lists.
    pub(crate) fn clear(&mut self) {
        let TurnEffects {
            frame,
            messages,
            applied,
            view,
            replies,
            statuses,
            queries,
            jobs,
            notices,
            drained,
            stop,
        } = self;
        (*frame, *view, *drained, *stop) = (None, None, false, None);
        messages.clear();
        applied.clear();
        replies.clear();
        statuses.clear();
        queries.clear();
        jobs.clear();
        notices.clear();
    }
}

impl Host for TurnEffects {
    fn persist(&mut self, batch: PersistBatch) {
        self.frame = Some(batch);
    }
    fn send(&mut self, message: Box<PeerMessage>) {
        self.messages.push(message);
    }
    fn applied(&mut self, entry: AppliedEntry) {
        self.applied.push(entry);
    }
    fn publish(&mut self, view: View) {
        self.view = Some(view);
    }
    fn reply(&mut self, to: Token, reply: Reply, at: LogIndex) {
        self.replies.push((to, reply, at));
    }
    fn send_request_status(&mut self, to: Token, request_status: RequestStatus) {
        self.statuses.push((to, request_status));
    }
    fn query(&mut self, query: Query) {
        self.queries.push(query);
    }
    fn start(&mut self, job: Job) {
        self.jobs.push(job);
    }
    fn discard(&mut self, retired: Retired) {
        drop(retired);
    }
    fn notify(&mut self, notice: Notice) {
        self.notices.push(notice);
    }
    fn drained(&mut self) {
        self.drained = true;
    }
    fn stop(&mut self, stop: StopReason) {
        self.stop = Some(stop);
    }
}
