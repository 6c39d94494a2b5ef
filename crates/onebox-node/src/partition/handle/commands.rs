//! Sends commands and queries of a request status to the last known leader, once.

use onebox_replica::{Input, PartitionCommand, PeerId, Token};
use onebox_service::attempt::{Reply, RequestId, RequestStatus};
use onebox_store::LogIndex;
use tokio::sync::oneshot;

use super::requests::{ReplyTo, Sent};
use super::{PartitionHandle, peer_requests};
use crate::machine::mutex::lock;
use crate::peers::wire::{AdminCommand, RequestBody, RequestIdMessage};

impl PartitionHandle {
    /// Queries the status of a request. Sends the query to the last known leader.
    pub(crate) fn query_request_status(
        &self,
        id: RequestId,
        tenant: &str,
    ) -> oneshot::Receiver<Result<RequestStatus, Reply>> {
        let (sender, receiver) = oneshot::channel();
        self.send_to_leader(
            ReplyTo::RequestStatus(sender),
            |token| Ok(Input::RequestStatus(token, id, tenant.to_owned())),
            RequestBody::RequestStatus(RequestIdMessage {
                tenant: tenant.to_owned(),
                ..RequestIdMessage::of(id)
            }),
        );
        receiver
    }

    /// Sends an admin command to the last known leader.
    pub(crate) fn admin_command(&self, command: AdminCommand) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        self.send_to_leader(
            ReplyTo::Task(sender),
            |token| peer_requests::admin_input(token, command),
            RequestBody::AdminCommand(command),
        );
        receiver
    }

    /// Sends a command to the last known leader.
    pub(crate) fn command_leader(&self, command: PartitionCommand) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        let body = command.clone().into();
        self.send_to_leader(
            ReplyTo::Task(sender),
            |token| Ok(Input::command(token, command)),
            body,
        );
        receiver
    }

    fn send_to_leader(
        &self,
        reply_to: ReplyTo,
        input: impl FnOnce(Token) -> Result<Input, Reply>,
        body: RequestBody,
    ) {
        let mut requests = lock(&self.requests);
        let to = requests.client.target();
        let number = requests.add_sent(to, reply_to);
        let sent = if to == self.local_node {
            input(Token(number)).and_then(|input| self.submit(input))
        } else {
            self.send_request(to, number, body)
        };
        if let Err(reply) = sent
            && let Some(Sent { reply_to, .. }) = requests.sent.remove(&number)
        {
            if let Reply::Retry(_) = reply {
                requests.client.redirect(to, None);
            }
            drop(requests);
            return self.respond(reply_to, reply, LogIndex(0));
        }
        drop(requests);
        self.scheduler.schedule_turn();
    }

    /// Transfers leadership to another node if the local replica leads. The result is visible in
    /// the status.
    pub(crate) fn transfer_leadership(&self, to: u64) {
        let number = lock(&self.requests).next_number();
        // The caller tries again later if the inbox is full.
        let _ = self.submit(Input::TransferLeadership(Token(number), PeerId(to)));
        self.scheduler.schedule_turn();
    }
}
