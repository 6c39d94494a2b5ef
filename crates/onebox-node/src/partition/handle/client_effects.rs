//! Performs the effects of `onebox-client`: sends attempts and reads, and completes requests.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use onebox_client::{CallId, CallResult, NetworkEffect, Now, Outcome};
use onebox_replica::{Consistency, Input, Read, Token};
use onebox_service::attempt::{Attempt, Reply};
use onebox_service::{Code, Reason, Refusal};
use onebox_store::LogIndex;

use super::requests::{ReplyTo, Requests};
use super::timings::RequestKey;
use super::{Completed, PartitionHandle, ReadRequest, refusal_of};
use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partition::turn_scheduler::InputRejected;
use crate::peers::SendError;
use crate::peers::wire::{AttemptMessage, Body, Packet, PeerRequest, ReadMessage, RequestBody};
use crate::telemetry::traces::phases::Timing;

/// The `Retry-After` of an overloaded node.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The interval at which the client checks its deadlines, timeouts and retries.
const CLIENT_TICK: Duration = Duration::from_millis(25);
/// The same interval while no request waits. The client then only keeps its session alive.
const RESTING_CLIENT_TICK: Duration = Duration::from_secs(1);

impl PartitionHandle {
    /// Ends the rest of the replica, if a reader of events awaits its next tick.
    pub(crate) fn end_rest(&self) {
        self.scheduler.request_turn();
    }

    /// Delivers queued replies. Enforces deadlines, timeouts and retries, even while the scheduler
    /// is busy. Runs as long as the node.
    pub(crate) async fn run_request_ticks(self: Arc<PartitionHandle>) {
        let mut tick = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
        let mut is_resting = false;
        loop {
            let is_tick = tokio::select! {
                () = &mut tick => true,
                () = self.has_replies.notified() => false,
                () = self.has_requests.notified() => {
                    after_ready_tasks().await;
                    false
                }
            };
            self.deliver_replies();
            if is_tick || is_resting {
                let mut requests = lock(&self.requests);
                requests.is_resting = false;
                if is_tick {
                    self.tick_client(&mut requests, self.now());
                }
                is_resting = is_tick && requests.sent.is_empty() && requests.client.is_idle();
                requests.is_resting = is_resting;
                let interval = if is_resting { RESTING_CLIENT_TICK } else { CLIENT_TICK };
                tick.as_mut().reset(beat::next(interval));
            }
            self.scheduler.schedule_turn();
        }
    }

    /// Performs the effects of `client`, and the further effects that they cause. `at` is the log
    /// index of the state that the reply reflects, or 0 if there is none.
    pub(super) fn perform(
        &self,
        requests: &mut Requests,
        now: Now,
        effects: Vec<NetworkEffect<ReadRequest>>,
        at: LogIndex,
    ) {
        self.perform_timed(requests, now, effects, at, &|_| None);
    }

    /// Like [`perform`](Self::perform). `timing_of` returns the timing of a completed request.
    pub(super) fn perform_timed(
        &self,
        requests: &mut Requests,
        now: Now,
        effects: Vec<NetworkEffect<ReadRequest>>,
        at: LogIndex,
        timing_of: &dyn Fn(RequestKey) -> Option<Timing>,
    ) {
        if std::mem::take(&mut requests.is_resting) {
            self.has_requests.notify_one();
        }
        let mut effects = effects;
        while !effects.is_empty() {
            let mut next = Vec::new();
            for effect in effects {
                match effect {
                    NetworkEffect::SendAttempt { to, attempt } => {
                        next.extend(self.send_attempt(requests, now, to, attempt))
                    }
                    NetworkEffect::SendRead { to, number, read } => {
                        next.extend(self.send_read(requests, now, to, number, read))
                    }
                    NetworkEffect::Complete(id, result) => {
                        let timing = result.id.map(RequestKey::of_write).and_then(timing_of);
                        self.complete_call(requests, id, result, at, timing)
                    }
                    NetworkEffect::CompleteRead(number, reply) => {
                        let timing = timing_of(RequestKey::Read(number));
                        self.complete_read(requests, number, reply, at, timing)
                    }
                }
            }
            effects = next;
        }
    }

    fn send_attempt(
        &self,
        requests: &mut Requests,
        now: Now,
        to: u64,
        attempt: Attempt,
    ) -> Vec<NetworkEffect<ReadRequest>> {
        let id = attempt.id;
        let number = requests.add_sent(to, ReplyTo::Attempt(id));
        let sent = if to == self.local_node {
            self.submit(Input::Attempt(Token(number), attempt))
        } else {
            let message = AttemptMessage::of(attempt, self.schema());
            self.send_request(to, number, RequestBody::Attempt(message))
        };
        let Err(reply) = sent else { return Vec::new() };
        requests.sent.remove(&number);
        requests.attempt_reply(now, to, id, reply)
    }

    fn send_read(
        &self,
        requests: &mut Requests,
        now: Now,
        to: u64,
        read_number: u64,
        read: ReadRequest,
    ) -> Vec<NetworkEffect<ReadRequest>> {
        let number = requests.add_sent(to, ReplyTo::Read(read_number));
        let ReadRequest { tenant, method, caller, body, consistency, deadline } = read;
        let body = body.to_vec();
        let token = Token(number);
        let sent = if to == self.local_node {
            self.submit(Input::Read(Read {
                token,
                tenant,
                method,
                caller,
                body,
                consistency,
                deadline,
            }))
        } else {
            let method = self.schema().info(method).name.to_owned();
            let timeout = deadline.saturating_sub(now.uptime);
            let (any_replica, at_least) = match consistency {
                Consistency::Linearizable => (false, 0),
                Consistency::AtLeast(position) => (true, position.0),
                Consistency::Rerun => (true, 0),
            };
            let rerun = consistency == Consistency::Rerun;
            let caller = Some(caller.into());
            let message = ReadMessage {
                tenant,
                method,
                caller,
                body,
                at_least,
                timeout,
                any_replica,
                rerun,
                accepts_reports: true,
            };
            self.send_request(to, number, RequestBody::Read(message))
        };
        let Err(reply) = sent else { return Vec::new() };
        requests.sent.remove(&number);
        requests.client.read_reply(now, to, read_number, reply)
    }

    /// Adds an input to the scheduler's inbox.
    ///
    /// # Errors
    /// The input was rejected. Contains the reply for the sender of the request.
    pub(super) fn submit(&self, input: Input) -> Result<(), Reply> {
        self.scheduler.submit(input).map_err(|rejected| match rejected {
            InputRejected::Full => Reply::Overloaded,
            InputRejected::Stopped if self.is_remote() => {
                Reply::NotLeader(lock(&self.remote).overview.leader)
            }
            InputRejected::Stopped => Reply::Retry("this node has stopped"),
        })
    }

    /// Sends a request to another node.
    ///
    /// # Errors
    /// The request cannot be sent. Contains the reply for the sender of the request.
    pub(super) fn send_request(
        &self,
        to: u64,
        number: u64,
        body: RequestBody,
    ) -> Result<(), Reply> {
        let request = PeerRequest { number, partition: self.partition, body: Some(body) };
        let packet = Packet::of(Body::Request(request));
        let sent =
            self.peers.get().map_or(Err(SendError::NotConnected), |peers| peers.send(to, packet));
        sent.map_err(|error| match error {
            SendError::Full => Reply::Overloaded,
            SendError::NotConnected => Reply::Retry("the leader is not reachable"),
        })
    }

    fn complete_call(
        &self,
        requests: &mut Requests,
        call: CallId,
        result: CallResult,
        at: LogIndex,
        timing: Option<Timing>,
    ) {
        let (outcome, repeated, retry_after) = match result.outcome {
            Outcome::Done { response, repeated } => (Ok(response), repeated, None),
            Outcome::Refused(refusal) => {
                let is_temporary =
                    refusal.code == Code::Unavailable || Reason::RateExceeded.explains(&refusal);
                let retry_after = is_temporary.then_some(RETRY_AFTER);
                (Err(refusal), false, retry_after)
            }
            Outcome::RefusedEarlier(refusal) => (Err(refusal), true, None),
            Outcome::Overloaded => (Err(refusal_of(Reply::Overloaded)), false, Some(RETRY_AFTER)),
        };
        let (id, number, at) = (result.id, call.0, self.position_or_published(at));
        let completed = Completed { id, number, at, outcome, repeated, retry_after, timing };
        match requests.calls.remove(&number) {
            // The gateway drops the receiver when a client disconnects.
            Some(sender) => drop(sender.send(completed)),
            None => requests.batches.complete(completed),
        }
    }

    pub(super) fn complete_read(
        &self,
        requests: &mut Requests,
        number: u64,
        reply: Option<Reply>,
        at: LogIndex,
        timing: Option<Timing>,
    ) {
        let Some(sender) = requests.reads.remove(&number) else { return };
        let is_temporary = matches!(reply, Some(Reply::Overloaded | Reply::Retry(_)))
            || matches!(&reply, Some(Reply::Refused(refusal)) if Reason::RateExceeded.explains(refusal));
        let retry_after = is_temporary.then_some(RETRY_AFTER);
        let outcome = match reply {
            Some(Reply::Done { response, .. }) => Ok(response),
            Some(reply) => Err(refusal_of(reply)),
            None => {
                Err(Refusal::platform(Code::DeadlineExceeded, "no response before the deadline"))
            }
        };
        let (at, repeated) = (self.position_or_published(at), false);
        // The gateway drops the receiver when a client disconnects.
        let _ =
            sender.send(Completed { id: None, number, at, outcome, repeated, retry_after, timing });
    }
}

/// Lets the tasks that are ready run first. `yield_now` would also poll the network again.
async fn after_ready_tasks() {
    let mut has_waited = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}
