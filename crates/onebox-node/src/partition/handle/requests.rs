//! The requests in progress, and the messages that wait for a reply.

use std::collections::HashMap;

use foldhash::fast::FixedState;
use onebox_client::{NetworkClient, NetworkEffect, Now};
use onebox_service::attempt::{Reply, RequestId, RequestStatus, SessionId};
use tokio::sync::oneshot;

use super::batches::Batches;
use super::{Completed, ReadRequest};
use crate::machine::clocks::Clocks;
use crate::peers::Responder;
use crate::settings::PARTITIONS_MAX;
use crate::telemetry::traces::phases::Execution;

/// The requests in progress.
pub(super) struct Requests {
    pub(super) client: NetworkClient<ReadRequest>,
    pub(super) last_number: u64,
    pub(super) calls: HashMap<u64, oneshot::Sender<Completed>, FixedState>,
    pub(super) batches: Batches,
    pub(super) reads: HashMap<u64, oneshot::Sender<Completed>, FixedState>,
    /// Messages that wait for a reply.
    pub(super) sent: HashMap<u64, Sent, FixedState>,
    pub(super) clocks: Clocks,
    /// The client ticks rarely, because nothing waited at its last tick.
    pub(super) is_resting: bool,
}

/// A message that waits for a reply.
pub(super) struct Sent {
    /// The node to which the message was sent.
    pub(super) node: u64,
    pub(super) reply_to: ReplyTo,
    /// The uptime at which the message was sent.
    pub(super) at: u64,
    /// The execution of the request on this node.
    pub(super) execution: Option<Execution>,
}

/// The receiver of a reply.
pub(super) enum ReplyTo {
    Attempt(RequestId),
    Read(u64),
    RequestStatus(oneshot::Sender<Result<RequestStatus, Reply>>),
    /// The sender of an admin command, or of a request of a gateway node.
    Task(oneshot::Sender<Reply>),
    /// Another node, or an admin client.
    Peer(Responder),
}

impl ReplyTo {
    /// Returns the reply if it is valid for the request, and `Unknown` otherwise. Only a defective
    /// node, or one with an incompatible build, sends invalid replies.
    pub(super) fn validate(&self, reply: Reply) -> Reply {
        let is_invalid = match self {
            ReplyTo::Attempt(id) => matches!(reply, Reply::Opened(_)) && id.session != SessionId(0),
            ReplyTo::Read(_) | ReplyTo::Task(_) => {
                matches!(
                    reply,
                    Reply::NoChange(_) | Reply::Opened(_) | Reply::Withdrawn | Reply::SessionGone
                )
            }
            ReplyTo::RequestStatus(_) => matches!(
                reply,
                Reply::Done { .. }
                    | Reply::NoChange(_)
                    | Reply::Opened(_)
                    | Reply::Withdrawn
                    | Reply::SessionGone
            ),
            ReplyTo::Peer(_) => false,
        };
        if is_invalid {
            Reply::Unknown("the leader sent an invalid reply".to_owned())
        } else {
            reply
        }
    }
}

impl Requests {
    /// Returns a new request number, which no other partition of this node uses. A response from a
    /// peer contains only this number, and not its partition.
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += u64::from(PARTITIONS_MAX);
        self.last_number
    }

    /// Records a message to a node. Returns its number.
    pub(super) fn add_sent(&mut self, node: u64, reply_to: ReplyTo) -> u64 {
        let number = self.next_number();
        self.sent
            .insert(number, Sent { node, reply_to, at: self.clocks.uptime(), execution: None });
        number
    }

    /// Passes the reply to an attempt to the client. A full queue only delays a call of a batch.
    pub(super) fn attempt_reply(
        &mut self,
        now: Now,
        from: u64,
        id: RequestId,
        reply: Reply,
    ) -> Vec<NetworkEffect<ReadRequest>> {
        if matches!(reply, Reply::Overloaded)
            && self.client.call_of(id).is_some_and(|call| !self.calls.contains_key(&call.0))
        {
            return self.client.postpone(now, id);
        }
        self.client.reply(now, from, id, reply)
    }

    /// Removes the message to which `node` replies. Returns `None` for late and foreign replies.
    pub(super) fn remove_sent(&mut self, node: u64, number: u64) -> Option<Sent> {
        self.sent.get(&number).filter(|sent| sent.node == node)?;
        self.sent.remove(&number)
    }
}
