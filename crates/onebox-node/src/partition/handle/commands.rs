//! Sends commands and queries of a request status to the last known leader, once.

use onebox_replica::{Input, PartitionCommand, PeerId, Token};
use onebox_service::attempt::{Reply, RequestId, RequestStatus};
use onebox_store::LogIndex;
use tokio::sync::oneshot;

use super::PartitionHandle;
use super::requests::{ReplyTo, Sent};
use crate::machine::mutex::lock;
use crate::peers::legacy::{AdminCommand, admin_input};
use crate::peers::wire::{RequestBody, RequestIdMessage};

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
            |token| admin_input(token, command),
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
            // Without calls, nothing else leads the client away from a node that has no replica.
            match reply {
                Reply::NotLeader(leader) => requests.client.redirect(to, leader),
                Reply::Retry(_) => requests.client.redirect(to, None),
                _ => {}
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

#[cfg(test)]
mod tests {
    use std::borrow::Cow;
    use std::sync::Arc;

    use onebox_service::{
        BadRequest, EventId, MethodId, Outcome, Reader, Rows, Schema, Service, Spec, Tx,
    };

    use super::super::{ClientIds, Clocks, PartitionCount, TurnScheduler};
    use super::*;
    use crate::directory::cluster_key::ClusterKey;

    struct NoService;

    macro_rules! never_called {
    ($($name:ident $(<$life:lifetime>)? ($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $name $(<$life>)? (&self, $(_: $argument),*) -> $result { unreachable!() })*
    };
}

    impl Service for NoService {
        never_called! {
            schema() -> &'static Schema;
            execute(MethodId, &mut Tx<'_>, &[u8]) -> Outcome<Vec<u8>>;
            query(MethodId, &Reader<'_>, &[u8]) -> Outcome<Vec<u8>>;
            apply(EventId, &[u8], &mut Rows<'_>) -> Result<(), String>;
            request_from_json(MethodId, &[u8], &[(&str, &str)]) -> Result<Vec<u8>, BadRequest>;
            request_from_binary(MethodId, &[u8]) -> Result<Vec<u8>, BadRequest>;
            redact_request<'r>(MethodId, &'r [u8]) -> Cow<'r, [u8]>;
            redact_response<'r>(MethodId, &'r [u8]) -> Cow<'r, [u8]>;
            response_to_json(MethodId, &[u8]) -> Result<Vec<u8>, String>;
            specs() -> Vec<Spec>;
            refusal_to_json(&str, &[u8]) -> Option<Vec<u8>>;
        }
    }

    #[test]
    fn commands_alone_lead_a_node_without_a_replica_to_the_leader() {
        let ids =
            ClientIds::new(onebox_store::NodeId(1), ClusterKey::from_bytes(&[1; 32]).unwrap());
        let scheduler = Arc::new(TurnScheduler::without_replica());
        let partition = (0, PartitionCount::of_homes(1));
        let handle = PartitionHandle::new(
            Arc::new(NoService),
            PeerId(1),
            partition,
            scheduler,
            Clocks::start(),
            ids,
        );
        handle.set_vacant(true);
        lock(&handle.remote).overview.leader = Some(3);
        lock(&handle.requests).client.set_nodes(vec![1, 2, 3]);
        let mut reply = handle.command_leader(PartitionCommand::Function(Box::default()));
        assert!(matches!(reply.try_recv(), Ok(Reply::NotLeader(Some(3)))));
        assert_eq!(lock(&handle.requests).client.target(), 3);
    }
}
