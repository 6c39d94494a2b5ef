//! Exchanges the reports about slow queries between the node that runs a query and its sender.
//!
//! ```text
//! sender   Read ──────────────── waits ──────── the caller has gone: EndRead
//! runner         └─► Running ─► Running ─► Running ─┘                  └─► interrupts the query
//! ```

use onebox_replica::Token;
use onebox_service::Time;

use super::PartitionHandle;
use super::requests::{ReplyTo, Requests};
use crate::machine::mutex::lock;
use crate::partition::open_queries::Interruption;
use crate::peers::Responder;
use crate::peers::wire::{PeerResponse, ReplyMessage, RequestBody};

impl PartitionHandle {
    /// Reports queries of this node to their senders, and ends those for which nobody waits.
    pub(crate) fn report_slow_queries(&self, tokens: Vec<Token>) {
        for token in tokens {
            let mut requests = lock(&self.requests);
            let is_awaited = match requests.sent.get(&token.0).map(|sent| &sent.reply_to) {
                Some(ReplyTo::Peer(responder)) => {
                    report_to_peer(responder, token, self.last_entry_time())
                }
                _ => self.keep_waiting(&mut requests, self.local_node, token.0),
            };
            drop(requests);
            if !is_awaited {
                self.queries.interrupt(token, Interruption::CallerGone);
            }
        }
    }

    /// Handles a node's report that it works on the read in a message, under this token.
    pub(super) fn handle_running_read(&self, node: u64, number: u64, token: u64) {
        if !self.keep_waiting(&mut lock(&self.requests), node, number) {
            // If this request is lost, the next report repeats it.
            let _ = self.send_request(node, number, RequestBody::EndRead(token));
        }
    }

    /// Ends a query for the node that has sent it. The query then sends the only response.
    pub(super) fn end_read(&self, sender: &Responder, token: Token) {
        let is_own = lock(&self.requests).sent.get(&token.0).is_some_and(
            |sent| matches!(&sent.reply_to, ReplyTo::Peer(responder) if responder.equals(sender)),
        );
        if is_own {
            self.queries.interrupt(token, Interruption::CallerGone);
        }
    }

    /// Postpones the next copy of the read in a message. Returns false if no caller waits for it.
    fn keep_waiting(&self, requests: &mut Requests, node: u64, number: u64) -> bool {
        let sent = requests.sent.get(&number).filter(|sent| sent.node == node);
        let Some(&ReplyTo::Read(read)) = sent.map(|sent| &sent.reply_to) else { return false };
        // The gateway drops the receiver when a client disconnects.
        let is_awaited = requests.reads.get(&read).is_some_and(|sender| !sender.is_closed());
        if is_awaited {
            requests.client.read_is_running(self.now(), node, read);
        } else {
            requests.reads.remove(&read);
            requests.client.abandon_read(read);
        }
        is_awaited
    }
}

/// Returns false if the connection to the peer has ended.
fn report_to_peer(responder: &Responder, token: Token, time: Time) -> bool {
    if responder.accepts_reports {
        let (number, reply) = (responder.number, Some(ReplyMessage::Running(token.0)));
        responder.respond(PeerResponse { number, at: 0, time: time.0, reply, phases: None });
    }
    !responder.is_closed()
}
