//! Delivers the replies of the local replica and of other nodes to their receivers.

use onebox_client::Now;
use onebox_replica::Token;
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_service::table::INDEX_LOADING;
use onebox_service::{Reason, Refusal, function};
use onebox_store::LogIndex;

use super::PartitionHandle;
use super::requests::{ReplyTo, Requests, Sent};
use crate::machine::mutex::lock;
use crate::peers::wire::PeerResponse;
use crate::telemetry::traces::phases::{Execution, Phases};

impl PartitionHandle {
    /// Takes the replies of a turn. A network thread delivers them, so that the replica's thread
    /// needs one short lock and one wake-up for all of them.
    pub(crate) fn queue_replies(&self, replies: &mut Vec<(Token, Reply, LogIndex)>) {
        if !replies.is_empty() {
            lock(&self.replies).append(replies);
            self.has_replies.notify_one();
        }
    }

    /// Delivers the queued replies. Takes them while `requests` is locked, so that no other thread
    /// still holds undelivered replies when this function returns.
    pub(crate) fn deliver_replies(&self) {
        let mut requests = lock(&self.requests);
        let (replies, now) = (std::mem::take(&mut *lock(&self.replies)), self.now());
        // The replies were taken first, so their executions are complete.
        for (token, execution) in self.measurements.take_executions() {
            requests.set_execution(token, execution);
        }
        for reply in replies {
            self.deliver_reply(&mut requests, now, self.local_node, reply, None);
        }
    }

    /// Handles a reply of the local replica.
    pub(crate) fn on_reply(&self, to: Token, reply: Reply, at: LogIndex) {
        self.handle_reply(self.local_node, to.0, reply, at);
    }

    /// Handles the local replica's answer to a query for a request status.
    pub(crate) fn on_request_status(&self, to: Token, status: RequestStatus) {
        self.handle_request_status(self.local_node, to.0, status);
    }

    /// Handles the result of a query on the state at `at`.
    pub(crate) fn on_query_result(
        &self,
        to: Token,
        outcome: Result<Vec<u8>, Refusal>,
        at: LogIndex,
        execution: Execution,
    ) {
        let reply = match outcome {
            Ok(response) => Reply::Done { response, repeated: false },
            Err(refusal) if function::is_compiling(&refusal) => Reply::Retry(function::COMPILING),
            Err(refusal) if Reason::IndexLoading.explains(&refusal) => Reply::Retry(INDEX_LOADING),
            Err(refusal) => Reply::Refused(refusal),
        };
        let mut requests = lock(&self.requests);
        requests.set_execution(to, execution);
        self.deliver_reply(&mut requests, self.now(), self.local_node, (to, reply, at), None);
    }

    pub(super) fn handle_reply(&self, from: u64, number: u64, reply: Reply, at: LogIndex) {
        let mut requests = lock(&self.requests);
        self.deliver_reply(&mut requests, self.now(), from, (Token(number), reply, at), None);
    }

    pub(super) fn deliver_reply(
        &self,
        requests: &mut Requests,
        now: Now,
        from: u64,
        (Token(number), reply, at): (Token, Reply, LogIndex),
        remote_phases: Option<Phases>,
    ) {
        let Some(sent) = requests.remove_sent(from, number) else { return };
        let mut timing = self.timing(&sent, Some(at), now);
        timing.phases = timing.phases.or(remote_phases);
        let (key, reply_to) = (sent.key(), sent.reply_to);
        let reply = reply_to.validate(reply);
        let effects = match reply_to {
            ReplyTo::Attempt(id) => requests.attempt_reply(now, from, id, reply),
            ReplyTo::Read(number) => requests.client.read_reply(now, from, number, reply),
            ReplyTo::RequestStatus(_) | ReplyTo::Task(_) => {
                if let Reply::NotLeader(leader) = &reply {
                    requests.client.redirect(from, *leader);
                }
                return self.respond(reply_to, reply, at);
            }
            ReplyTo::Peer(responder) => {
                let response =
                    PeerResponse::reply(responder.number, reply, at, self.last_entry_time());
                return responder.respond(PeerResponse { phases: timing.phases, ..response });
            }
        };
        self.perform_timed(requests, now, effects, at, &|of| (Some(of) == key).then_some(timing));
    }

    pub(super) fn handle_request_status(&self, from: u64, number: u64, status: RequestStatus) {
        match lock(&self.requests).remove_sent(from, number).map(|sent| sent.reply_to) {
            // The receiver is gone after its deadline.
            Some(ReplyTo::RequestStatus(sender)) => drop(sender.send(Ok(status))),
            Some(ReplyTo::Peer(responder)) => responder.respond(PeerResponse::request_status(
                responder.number,
                status,
                self.published(),
                self.last_entry_time(),
            )),
            Some(ReplyTo::Attempt(_) | ReplyTo::Read(_) | ReplyTo::Task(_)) | None => {}
        }
    }

    /// Sends a reply to its receiver. The state machine `requests.client` handles the replies to
    /// attempts and reads instead.
    pub(super) fn respond(&self, to: ReplyTo, reply: Reply, at: LogIndex) {
        match to {
            ReplyTo::RequestStatus(sender) => drop(sender.send(Err(reply))),
            ReplyTo::Task(sender) => drop(sender.send(reply)),
            ReplyTo::Peer(responder) => responder.respond(PeerResponse::reply(
                responder.number,
                reply,
                at,
                self.last_entry_time(),
            )),
            ReplyTo::Attempt(_) | ReplyTo::Read(_) => {}
        }
    }

    /// Completes all messages to `node` with this reply, because the node will not answer them.
    pub(super) fn fail_requests_to(&self, node: u64, reply: &Reply) {
        let numbers: Vec<u64> = lock(&self.requests)
            .sent
            .iter()
            .filter(|(_, sent)| sent.node == node)
            .map(|(number, _)| *number)
            .collect();
        numbers
            .into_iter()
            .for_each(|number| self.handle_reply(node, number, reply.clone(), LogIndex(0)));
    }

    /// Replies to the requests that were still in the scheduler's inbox after the replica had
    /// drained or stopped. None of them took effect.
    pub(crate) fn reject_inbox(&self) {
        self.fail_requests_to(self.local_node, &Reply::Retry("this node has stopped"));
    }

    /// Completes all requests after the replica has stopped.
    pub(crate) fn replica_stopped(&self, why: &str) {
        self.set_stopping(why.to_owned());
        let mut requests = lock(&self.requests);
        let now = self.now();
        let effects = requests.client.node_stopped(now, why.to_owned());
        self.perform(&mut requests, now, effects, LogIndex(0));
        let sent = std::mem::take(&mut requests.sent);
        drop(requests);
        for Sent { reply_to, .. } in sent.into_values() {
            self.respond(reply_to, Reply::Retry("this node has stopped"), LogIndex(0));
        }
    }
}
