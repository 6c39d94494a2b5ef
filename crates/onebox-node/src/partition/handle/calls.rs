//! Starts the calls and the reads of the gateway, and formats their responses.

use std::sync::Arc;
use std::time::Duration;

use onebox_client::{CallId, ReadTarget};
use onebox_gateway::{Answer, BatchAnswer};
use onebox_replica::Consistency;
use onebox_replica::request_ids::RequestOwner;
use onebox_service::Refusal;
use onebox_service::attempt::{Command, Reply};
use onebox_store::LogIndex;
use tokio::sync::oneshot;

use super::requests::Requests;
use super::{Completed, PartitionHandle, READ_ID_PREFIX, ReadRequest};
use crate::machine::clocks::micros;
use crate::machine::mutex::lock;

/// So many inputs start a turn without waiting for further connections.
const SHARED_TURN_INPUTS_MAX: usize = 64;
/// The same after a read, whose turn needs no sync. The readers then work beside the network thread.
const READ_TURN_INPUTS_MAX: usize = 16;

impl PartitionHandle {
    /// Starts a call. The response arrives by the deadline at the latest.
    pub(crate) fn call(&self, command: Command, timeout: Duration) -> oneshot::Receiver<Completed> {
        let (sender, receiver) = oneshot::channel();
        let mut requests = lock(&self.requests);
        let now = self.now();
        let number = requests.next_number();
        requests.calls.insert(number, sender);
        let deadline = now.uptime.saturating_add(micros(timeout));
        let effects = requests.client.call(now, CallId(number), command, deadline);
        self.perform(&mut requests, now, effects, LogIndex(0));
        drop(requests);
        self.schedule_shared_turn(SHARED_TURN_INPUTS_MAX);
        receiver
    }

    /// Starts one or more calls in order. Their responses arrive together, in the same order.
    pub(crate) fn call_batch(
        &self,
        commands: impl ExactSizeIterator<Item = Command>,
        timeout: Duration,
    ) -> oneshot::Receiver<Vec<Completed>> {
        let (sender, receiver) = oneshot::channel();
        let mut requests = lock(&self.requests);
        let now = self.now();
        let deadline = now.uptime.saturating_add(micros(timeout));
        let Requests { batches, last_number, .. } = &mut *requests;
        for (number, command) in batches.add(last_number, commands.len(), sender).zip(commands) {
            let effects = requests.client.call(now, CallId(number), command, deadline);
            self.perform(&mut requests, now, effects, LogIndex(0));
        }
        drop(requests);
        self.scheduler.schedule_turn();
        receiver
    }

    /// Starts a read. The response arrives by the deadline at the latest.
    pub(crate) fn read(&self, read: ReadRequest) -> oneshot::Receiver<Completed> {
        let (sender, receiver) = oneshot::channel();
        let mut requests = lock(&self.requests);
        let now = self.now();
        let number = requests.next_number();
        requests.reads.insert(number, sender);
        let target = match read.consistency {
            Consistency::Linearizable => ReadTarget::Leader,
            Consistency::AtLeast(_) | Consistency::Rerun => ReadTarget::Nearest,
        };
        let deadline = read.deadline;
        let effects = requests.client.read(now, number, read, target, deadline);
        self.perform(&mut requests, now, effects, LogIndex(0));
        drop(requests);
        self.schedule_shared_turn(READ_TURN_INPUTS_MAX);
        receiver
    }

    /// Schedules a turn after the other connections that are ready, so that their requests share one
    /// wake-up, one turn and one entry.
    fn schedule_shared_turn(&self, inputs_max: usize) {
        match self.scheduler.waiting_inputs() >= inputs_max {
            true => self.scheduler.schedule_turn(),
            false => self.has_requests.notify_one(),
        }
    }

    /// Returns the node that runs the live queries of this one, and thus has their key ranges.
    pub(crate) fn nearest(&self) -> u64 {
        lock(&self.requests).client.nearest()
    }

    /// Completes a read that is refused before it is sent.
    pub(crate) fn refuse_read(&self, refusal: Refusal) -> oneshot::Receiver<Completed> {
        let (sender, receiver) = oneshot::channel();
        let mut requests = lock(&self.requests);
        let number = requests.next_number();
        requests.reads.insert(number, sender);
        self.complete_read(&mut requests, number, Some(Reply::Refused(refusal)), LogIndex(0), None);
        receiver
    }

    /// Formats the response to a request for the gateway.
    pub(crate) fn answer(&self, owner: RequestOwner<'_>, completed: Completed) -> Answer {
        let request_id = self.request_id(owner, &completed);
        let Completed { at, outcome, repeated, retry_after, .. } = completed;
        let position = self.client_ids.write(self.partition, at);
        Answer { request_id, position, outcome, repeated, retry_after }
    }

    /// Formats the responses to a batch for the gateway.
    pub(crate) fn answer_batch<'o>(
        &self,
        owners: impl Iterator<Item = RequestOwner<'o>>,
        batch: Vec<Completed>,
    ) -> Vec<BatchAnswer> {
        let mut answers = Vec::with_capacity(batch.len());
        let (mut last, mut position) = (None, Arc::<str>::default());
        for (owner, completed) in owners.zip(batch) {
            let request_id = match BatchAnswer::needs_request_id(&completed.outcome) {
                true => self.request_id(owner, &completed),
                false => String::new(),
            };
            let Completed { at, outcome, repeated, .. } = completed;
            if last.replace(at) != Some(at) {
                position = self.client_ids.write(self.partition, at).into();
            }
            answers.push(BatchAnswer { request_id, position: position.clone(), outcome, repeated });
        }
        answers
    }

    pub(crate) fn request_id(&self, owner: RequestOwner<'_>, completed: &Completed) -> String {
        completed.id.map_or_else(
            || format!("{READ_ID_PREFIX}{:x}", completed.number),
            |id| self.client_ids.requests().write(owner, self.partition, id),
        )
    }

    /// Returns a request id for a request that is refused before it is sent.
    pub(crate) fn new_local_id(&self) -> String {
        format!("{READ_ID_PREFIX}{:x}", lock(&self.requests).next_number())
    }
}
