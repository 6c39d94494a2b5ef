//! A turn: passes inputs to a replica and performs the effects. The node and the simulator share
//! this code, so that the simulator tests the order of the effects:
//!
//! 1. Persist. The disk writes the log frame during all other effects.
//! 2. Send messages. The frames they depend on are already synced.
//! 3. Publish the state, then respond: after a client has received the response to a write, its
//!    next read must see that write.
//! 4. Run reads and background jobs.
//! 5. Stop. The responses to writes that were committed before a fault have been sent by then.

use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::LogIndex;
use onebox_store::state::{Retired, View};

use super::Replica;
use super::effect::{AppliedEntry, Effects, Query};
use super::input::Input;
use super::job::Job;
use crate::consensus::PersistBatch;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;
use crate::protocol::peer::PeerMessage;
use crate::protocol::stop_reason::StopReason;

/// Performs the effects of a replica: the threads of a node, or the simulator.
pub trait Host {
    /// Writes and syncs a log frame. The result is [`Input::Persisted`] or
    /// [`Input::StorageFailed`].
    fn persist(&mut self, batch: PersistBatch);
    /// Sends a message to a peer. It may be lost, delayed, duplicated or reordered.
    fn send(&mut self, message: Box<PeerMessage>);
    /// Observes an applied entry.
    fn applied(&mut self, _entry: AppliedEntry) {}
    /// Makes a state visible to readers.
    fn publish(&mut self, view: View);
    /// Responds to a caller. The published state contains all entries up to `at`.
    fn reply(&mut self, to: Token, reply: Reply, at: LogIndex);
    /// Responds to a query for a request's status.
    fn send_request_status(&mut self, to: Token, request_status: RequestStatus);
    /// Runs a read and responds to its caller.
    fn query(&mut self, query: Query);
    /// Runs a job on another thread. The result is [`Input::JobDone`].
    fn start(&mut self, job: Job);
    /// Frees memory on another thread.
    fn discard(&mut self, retired: Retired);
    /// Reports an event to the operator.
    fn notify(&mut self, notice: Notice);
    /// The shutdown that [`Input::Drain`] began is complete.
    fn drained(&mut self);
    /// The replica has stopped.
    fn stop(&mut self, stop: StopReason);
}

/// Runs one turn. Returns true if another turn must follow immediately, even without inputs.
pub fn take_turn(
    replica: &mut Replica,
    clock: Clock,
    inputs: impl IntoIterator<Item = Input>,
    host: &mut dyn Host,
) -> bool {
    replica.executor.writer.running.begin_turn();
    for input in inputs {
        replica.step(clock, input);
    }
    let needs_turn = perform(replica.finish_turn(clock), host);
    replica.executor.writer.running.end_turn();
    needs_turn
}

/// Performs and removes all effects. The lists keep their memory for the next turn.
fn perform(effects: &mut Effects, host: &mut dyn Host) -> bool {
    if effects.are_only_messages() {
        effects.messages.drain(..).for_each(|message| host.send(message));
        return std::mem::take(&mut effects.needs_turn);
    }
    if let Some(batch) = effects.persist.take() {
        host.persist(batch);
    }
    effects.messages.drain(..).for_each(|message| host.send(message));
    effects.applied.drain(..).for_each(|entry| host.applied(entry));
    if let Some(view) = effects.publish.take() {
        host.publish(view);
    }
    effects.replies.drain(..).for_each(|(token, reply, at)| host.reply(token, reply, at));
    let statuses = effects.request_statuses.drain(..);
    statuses.for_each(|(token, status)| host.send_request_status(token, status));
    effects.queries.drain(..).for_each(|query| host.query(query));
    effects.jobs.drain(..).for_each(|job| host.start(job));
    effects.discard.drain(..).for_each(|retired| host.discard(retired));
    effects.notices.drain(..).for_each(|notice| host.notify(notice));
    if std::mem::take(&mut effects.drained) {
        host.drained();
    }
    if let Some(stop) = effects.stop.take() {
        host.stop(stop);
    }
    std::mem::take(&mut effects.needs_turn)
}
