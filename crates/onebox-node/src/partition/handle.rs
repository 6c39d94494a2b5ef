//! A handle to one partition: sends requests to its leader and returns the responses.
//!
//! The gateway, the turn scheduler, the readers and the peer connections share the handle. If this
//! node leads, a request goes directly into the inbox of the local scheduler. Otherwise it goes
//! over a peer connection. The state machine of `onebox-client` selects the node and decides about
//! retries.
//!
//! The response to a write has four types on its way: the replica returns a [`Reply`], the client a
//! [`CallResult`], this handle a [`Completed`], and the gateway receives an [`Answer`].
//!
//! Locks: a thread may hold `requests` while it adds an input to the scheduler's inbox, but must
//! release it before it runs a turn, because the turn returns replies through this handle.

mod batches;
mod leader_status;
mod peer_requests;
mod slow_requests;
mod timings;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use foldhash::fast::FixedState;
use onebox_client::{CallId, CallResult, NetworkClient, NetworkEffect, Now, Outcome, ReadTarget};
use onebox_gateway::{Answer, BatchAnswer, Health, latency_histogram};
use onebox_replica::api_keys::ApiKey;
use onebox_replica::peer::PeerBody;
use onebox_replica::quotas::is_rate_exceeded;
use onebox_replica::request_ids::RequestOwner;
use onebox_replica::{
    Consistency, EndedTimelines, Input, Membership, PeerId, PeerMessage, Read, Status, Token,
};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, RequestStatus, SessionId};
use onebox_service::{Code, Fault, MethodId, Refusal, Schema, Service, Time, function};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prometheus_client::metrics::histogram::Histogram;
use tokio::sync::oneshot;

use self::batches::Batches;
use self::timings::RequestKey;
use crate::access::client_ids::ClientIds;
use crate::admin_api::chaos::DiskFaults;
use crate::admin_api::report::RecentSyncs;
use crate::machine::clocks::{Clocks, micros};
use crate::partition::event_feed::EventFeed;
use crate::partition::partitions::PARTITIONS_MAX;
use crate::partition::turn_scheduler::{InputRejected, TurnScheduler};
use crate::peers::wire::{
    AdminCommand, AttemptMessage, Body, Packet, PeerRequest, PeerResponse, ReadMessage,
    ReplicaMessage, RequestBody, RequestIdMessage,
};
use crate::peers::{Peers, Responder, SendError, lock};
use crate::telemetry::traces::Tracer;
use crate::telemetry::traces::phases::{Execution, Measurements, Phases, Timing};

/// The `Retry-After` of an overloaded node.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The interval at which the client checks its deadlines, timeouts and retries.
const CLIENT_TICK: Duration = Duration::from_millis(20);
/// The number of pending requests up to which a new leader receives all of them at once. In a
/// cluster of three nodes, they then fit into the leader's inbox. If more are pending, the client
/// sends each of them after its backoff.
const IMMEDIATE_RETRY_PENDING_MAX: usize = 20_000;
/// The longest turn during which this node still reports itself as ready. During a longer turn,
/// another node becomes the leader.
const TURN_DURATION_MAX: Duration = Duration::from_secs(2);
/// The prefix of the request ids of reads, and of requests that were refused before they were sent.
/// None of these requests took effect.
pub(crate) const READ_ID_PREFIX: &str = "read-";

/// A read-only request.
#[derive(Debug, Clone)]
pub(crate) struct ReadRequest {
    pub(crate) tenant: String,
    pub(crate) method: MethodId,
    pub(crate) body: Arc<[u8]>,
    pub(crate) consistency: Consistency,
    /// The uptime at which the read times out, in microseconds.
    pub(crate) deadline: u64,
}

/// The state of a partition as the local replica reported it last.
#[derive(Debug, Clone)]
pub(crate) struct PartitionStatus {
    pub(crate) replica: Status,
    pub(crate) members: Membership,
    /// The low half of the state digest.
    pub(crate) digest: u64,
    /// Whether timers are paused, as after a restore.
    pub(crate) is_paused: bool,
    /// The timelines that the current one continues.
    pub(crate) ended_timelines: EndedTimelines,
    /// The API keys, in the first partition.
    pub(crate) api_keys: Arc<[ApiKey]>,
    /// Grows with each change of the API keys.
    pub(crate) api_keys_version: u64,
}

impl PartitionStatus {
    /// The leader, its term, and whether the local replica is the leader.
    fn leadership(&self) -> Option<(u64, u64, bool)> {
        let Status { leader, term, is_leader, .. } = &self.replica;
        leader.map(|leader| (leader.0, term.0, *is_leader))
    }
}

/// A handle to one partition. See the module's documentation.
pub(crate) struct PartitionHandle {
    service: Arc<dyn Service>,
    local_node: u64,
    /// The number of this partition, from 0.
    pub(crate) partition: u32,
    /// The number of partitions.
    pub(crate) partitions: u32,
    scheduler: Arc<TurnScheduler>,
    peers: OnceLock<Arc<Peers>>,
    clocks: Clocks,
    pub(crate) client_ids: ClientIds,
    /// The log index of the state that readers see.
    published: AtomicU64,
    /// That state, until the node stops.
    view: Mutex<Option<View>>,
    /// Log time minus uptime, as of the scheduler's last turn.
    log_time_offset: AtomicU64,
    is_stopping: AtomicBool,
    stop_requests: tokio::sync::Notify,
    status: Mutex<Option<PartitionStatus>>,
    remote: Mutex<leader_status::RemoteStatus>,
    health: Mutex<Health>,
    /// The uptime at which the scheduler last updated status and health.
    updated_at: AtomicU64,
    requests: Mutex<Requests>,
    /// Replies of the local replica that wait for a network thread: at most one per sent message.
    replies: Mutex<Vec<(Token, Reply, LogIndex)>>,
    has_replies: tokio::sync::Notify,
    pub(crate) events: EventFeed,
    /// The result of the last census.
    pub(crate) stuck: Mutex<Arc<onebox_replica::census::Stuck>>,
    pub(crate) recent_syncs: Arc<RecentSyncs>,
    pub(crate) disk_faults: Arc<DiskFaults>,
    /// How often the leader has changed.
    leader_changes: AtomicU64,
    /// The time that the log thread needs for a frame, in seconds.
    pub(crate) sync_duration: Histogram,
    pub(crate) measurements: Arc<Measurements>,
    tracer: OnceLock<Arc<Tracer>>,
}

/// The requests in progress.
struct Requests {
    client: NetworkClient<ReadRequest>,
    last_number: u64,
    calls: HashMap<u64, oneshot::Sender<Completed>, FixedState>,
    batches: Batches,
    reads: HashMap<u64, oneshot::Sender<Completed>, FixedState>,
    /// Messages that wait for a reply.
    sent: HashMap<u64, Sent, FixedState>,
    clocks: Clocks,
}

/// A message that waits for a reply.
struct Sent {
    /// The node to which the message was sent.
    node: u64,
    reply_to: ReplyTo,
    /// The uptime at which the message was sent.
    at: u64,
    /// The execution of the request on this node.
    execution: Option<Execution>,
}

/// The response to a call or a read. The waiting task converts it to an [`Answer`], so that no lock
/// is held while the request id and the position are formatted.
#[derive(Debug)]
pub(crate) struct Completed {
    /// `None` for reads and for calls that were never sent. Their request id is formed from
    /// `number`.
    pub(crate) id: Option<RequestId>,
    number: u64,
    /// The log index of the state that the response reflects.
    pub(crate) at: LogIndex,
    pub(crate) outcome: Result<Vec<u8>, Refusal>,
    repeated: bool,
    retry_after: Option<Duration>,
    pub(crate) timing: Option<Timing>,
}

/// The receiver of a reply.
enum ReplyTo {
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
    fn validate(&self, reply: Reply) -> Reply {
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
    fn next_number(&mut self) -> u64 {
        self.last_number += u64::from(PARTITIONS_MAX);
        self.last_number
    }

    /// Records a message to a node. Returns its number.
    fn add_sent(&mut self, node: u64, reply_to: ReplyTo) -> u64 {
        let number = self.next_number();
        self.sent
            .insert(number, Sent { node, reply_to, at: self.clocks.uptime(), execution: None });
        number
    }

    /// Passes the reply to an attempt to the client. A full queue only delays a call of a batch.
    fn attempt_reply(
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
    fn remove_sent(&mut self, node: u64, number: u64) -> Option<Sent> {
        self.sent.get(&number).filter(|sent| sent.node == node)?;
        self.sent.remove(&number)
    }
}

impl PartitionHandle {
    /// Creates the handle of partition `partition` of `partitions`.
    pub(crate) fn new(
        service: Arc<dyn Service>,
        local_node: PeerId,
        (partition, partitions): (u32, u32),
        scheduler: Arc<TurnScheduler>,
        clocks: Clocks,
        client_ids: ClientIds,
    ) -> Arc<PartitionHandle> {
        let requests = Requests {
            client: NetworkClient::new(vec![local_node.0]),
            last_number: u64::from(partition),
            calls: HashMap::default(),
            batches: Batches::default(),
            reads: HashMap::default(),
            sent: HashMap::default(),
            clocks,
        };
        let health = Health { ready: false, reason: "starting".to_owned() };
        Arc::new(PartitionHandle {
            service,
            local_node: local_node.0,
            partition,
            partitions,
            scheduler,
            peers: OnceLock::new(),
            clocks,
            client_ids,
            published: AtomicU64::new(0),
            view: Mutex::new(None),
            log_time_offset: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            stop_requests: tokio::sync::Notify::new(),
            status: Mutex::new(None),
            remote: Mutex::default(),
            health: Mutex::new(health),
            updated_at: AtomicU64::new(0),
            requests: Mutex::new(requests),
            replies: Mutex::default(),
            has_replies: tokio::sync::Notify::new(),
            events: EventFeed::default(),
            stuck: Mutex::default(),
            recent_syncs: Arc::default(),
            disk_faults: Arc::default(),
            leader_changes: AtomicU64::new(0),
            sync_duration: latency_histogram(),
            measurements: Arc::default(),
            tracer: OnceLock::new(),
        })
    }

    /// Connects the handle with the other nodes of the cluster.
    pub(crate) fn set_peers(&self, peers: Arc<Peers>) {
        assert!(self.peers.set(peers).is_ok(), "peers are set once");
    }

    /// Returns true if the peer registry has an address for a node.
    pub(crate) fn knows_address_of(&self, node: u64) -> bool {
        self.peers.get().is_some_and(|peers| peers.known().iter().any(|peer| peer.node == node))
    }

    pub(crate) fn service(&self) -> &Arc<dyn Service> {
        &self.service
    }

    fn schema(&self) -> &'static Schema {
        self.service.schema()
    }

    // ---- requests from the gateway ----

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
        self.scheduler.schedule_turn();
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
        self.scheduler.schedule_turn();
        receiver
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

    /// Queries the status of a request. Sends the query to the last known leader.
    pub(crate) fn query_request_status(
        &self,
        id: RequestId,
    ) -> oneshot::Receiver<Result<RequestStatus, Reply>> {
        let (sender, receiver) = oneshot::channel();
        self.send_to_leader(
            ReplyTo::RequestStatus(sender),
            |token| Ok(Input::RequestStatus(token, id)),
            RequestBody::RequestStatus(RequestIdMessage::of(id)),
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

    /// Sends a command to the last known leader: `input` to the local replica, or `body` to a peer.
    pub(crate) fn command_leader(
        &self,
        input: impl FnOnce(Token) -> Input,
        body: RequestBody,
    ) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        self.send_to_leader(ReplyTo::Task(sender), |token| Ok(input(token)), body);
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

    // ---- the client's effects ----

    /// Performs the effects of `client`, and the further effects that they cause. `at` is the log
    /// index of the state that the reply reflects, or 0 if there is none.
    fn perform(
        &self,
        requests: &mut Requests,
        now: Now,
        effects: Vec<NetworkEffect<ReadRequest>>,
        at: LogIndex,
    ) {
        self.perform_timed(requests, now, effects, at, &|_| None);
    }

    /// Like [`perform`](Self::perform). `timing_of` returns the timing of a completed request.
    fn perform_timed(
        &self,
        requests: &mut Requests,
        now: Now,
        effects: Vec<NetworkEffect<ReadRequest>>,
        at: LogIndex,
        timing_of: &dyn Fn(RequestKey) -> Option<Timing>,
    ) {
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
        let ReadRequest { tenant, method, body, consistency, deadline } = read;
        let body = body.to_vec();
        let token = Token(number);
        let sent = if to == self.local_node {
            self.submit(Input::Read(Read { token, tenant, method, body, consistency, deadline }))
        } else {
            let method = self.schema().info(method).name.to_owned();
            let timeout = deadline.saturating_sub(now.uptime);
            let (any_replica, at_least) = match consistency {
                Consistency::Linearizable => (false, 0),
                Consistency::AtLeast(position) => (true, position.0),
                Consistency::Rerun => (true, 0),
            };
            let rerun = consistency == Consistency::Rerun;
            let message =
                ReadMessage { tenant, method, body, at_least, timeout, any_replica, rerun };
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
    fn submit(&self, input: Input) -> Result<(), Reply> {
        self.scheduler.submit(input).map_err(|rejected| match rejected {
            InputRejected::Full => Reply::Overloaded,
            InputRejected::Stopped => Reply::Retry("this node has stopped"),
        })
    }

    /// Sends a request to another node.
    ///
    /// # Errors
    /// The request cannot be sent. Contains the reply for the sender of the request.
    fn send_request(&self, to: u64, number: u64, body: RequestBody) -> Result<(), Reply> {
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
                let is_temporary = refusal.code == Code::Unavailable || is_rate_exceeded(&refusal);
                let retry_after = is_temporary.then_some(RETRY_AFTER);
                (Err(refusal), false, retry_after)
            }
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

    fn complete_read(
        &self,
        requests: &mut Requests,
        number: u64,
        reply: Option<Reply>,
        at: LogIndex,
        timing: Option<Timing>,
    ) {
        let Some(sender) = requests.reads.remove(&number) else { return };
        let is_temporary = matches!(reply, Some(Reply::Overloaded | Reply::Retry(_)))
            || matches!(&reply, Some(Reply::Refused(refusal)) if is_rate_exceeded(refusal));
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

    // ---- replies ----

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
            Err(refusal) => Reply::Refused(refusal),
        };
        let mut requests = lock(&self.requests);
        requests.set_execution(to, execution);
        self.deliver_reply(&mut requests, self.now(), self.local_node, (to, reply, at), None);
    }

    fn handle_reply(&self, from: u64, number: u64, reply: Reply, at: LogIndex) {
        let mut requests = lock(&self.requests);
        self.deliver_reply(&mut requests, self.now(), from, (Token(number), reply, at), None);
    }

    fn deliver_reply(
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

    fn handle_request_status(&self, from: u64, number: u64, status: RequestStatus) {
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
    fn respond(&self, to: ReplyTo, reply: Reply, at: LogIndex) {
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
    fn fail_requests_to(&self, node: u64, reply: &Reply) {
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
    /// drained. None of them took effect.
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

    // ---- state of the partition ----

    /// Sends a message of the local replica to a peer. The message may be lost, because Raft sends
    /// it again.
    pub(crate) fn send_peer_message(&self, message: Box<PeerMessage>) {
        let Some(message) = self.events.receive(message) else { return };
        let Some(peers) = self.peers.get() else { return };
        let to = message.to;
        let message = ReplicaMessage { partition: self.partition, message: Some(*message) };
        let _ = peers.send(to, Packet::of(Body::Replica(message)));
    }

    /// Passes a message to the local replica, which replies to the sender `from`.
    ///
    /// # Errors
    /// The replica has stopped.
    pub(crate) fn ask_replica(&self, from: u64, body: PeerBody) -> Result<(), InputRejected> {
        let message =
            PeerMessage { from, to: self.local_node, body: Some(body), ..PeerMessage::default() };
        self.scheduler.submit_internal(Input::Peer(Box::new(message)))
    }

    /// Returns true if the node shuts down, or the replica has stopped.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Records the state that readers see.
    pub(crate) fn publish(&self, view: View) {
        self.measurements.committed.add(view.position().index, self.uptime());
        self.set_published(view.position().index);
        let mut current = lock(&self.view);
        // A view keeps the checkpoint open.
        *current = (!self.is_stopping()).then_some(view);
    }

    /// Returns the state that readers see, if the local replica leads.
    pub(crate) fn view_of_leader(&self) -> Option<View> {
        lock(&self.status).as_ref().filter(|status| status.replica.is_leader)?;
        lock(&self.view).clone()
    }

    /// Like [`Self::view_of_leader`], unless outgoing work is paused.
    pub(crate) fn view_for_deliveries(&self) -> Option<View> {
        lock(&self.status).as_ref().filter(|status| !status.is_paused)?;
        self.view_of_leader()
    }

    /// Returns the state that readers see.
    pub(crate) fn published_view(&self) -> Option<View> {
        lock(&self.view).clone()
    }

    /// Stops the replica, because another thread could not read a row.
    pub(crate) fn report_fault(&self, fault: Fault) {
        // The call fails if the replica has stopped already.
        let _ = self.scheduler.submit_internal(Input::StorageFailed(fault));
    }

    /// Records the log index of the state that readers see.
    pub(crate) fn set_published(&self, index: LogIndex) {
        if self.published.swap(index.0, Ordering::AcqRel) != index.0 {
            self.events.wake();
        }
    }

    pub(crate) fn published(&self) -> LogIndex {
        LogIndex(self.published.load(Ordering::Acquire))
    }

    /// Fails if the state that readers see has erased a tenant.
    pub(crate) fn check_not_erased(&self, tenant: &str) -> Result<(), Refusal> {
        let Some(view) = self.published_view() else { return Ok(()) };
        let erased = onebox_replica::erasure::refusal(&view, tenant);
        erased.map_err(crate::partition::event_feed::unreadable)?.map_or(Ok(()), Err)
    }

    fn position_or_published(&self, at: LogIndex) -> LogIndex {
        if at == LogIndex(0) { self.published() } else { at }
    }

    /// The position token of the state that readers see.
    pub(crate) fn position(&self) -> String {
        self.client_ids.write(self.partition, self.published())
    }

    /// Records the estimated log time at an uptime.
    pub(crate) fn set_log_time_estimate(&self, log: Time, uptime: u64) {
        self.log_time_offset.store(log.0.saturating_sub(uptime), Ordering::Release);
    }

    /// The time of the last applied entry. Peers rely on it, so it must not depend on a clock.
    fn last_entry_time(&self) -> Time {
        lock(&self.status).as_ref().map_or(Time(0), |status| status.replica.time)
    }

    /// Microseconds since the process started.
    pub(crate) fn uptime(&self) -> u64 {
        self.clocks.uptime()
    }

    /// The time for the client. Call it while `requests` is locked, so that the client's time never
    /// goes back.
    fn now(&self) -> Now {
        let uptime = self.uptime();
        let log = uptime.saturating_add(self.log_time_offset.load(Ordering::Acquire));
        Now { uptime, log: Time(log) }
    }

    /// Updates the status, the health, and the nodes to which requests go. `leader_began_serving`
    /// is true if a new leader has just begun to accept requests.
    pub(crate) fn update_status(
        &self,
        status: PartitionStatus,
        health: Health,
        leader_began_serving: bool,
    ) {
        self.updated_at.store(self.uptime(), Ordering::Release);
        let previous = lock(&self.status).replace(status.clone());
        if previous.as_ref().is_none_or(|previous| previous.members != status.members)
            || !status.members.contains(PeerId(self.local_node))
        {
            self.update_nodes(&status.members);
        }
        let previous_leadership = previous.and_then(|previous| previous.leadership());
        let leadership_changed = previous_leadership != status.leadership();
        let leader_of = |(leader, ..): (u64, u64, bool)| leader;
        if let Some((leader, ..)) = status.leadership()
            && previous_leadership.map(leader_of) != Some(leader)
        {
            self.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
        if let Some((leader, _, leads)) = status.leadership()
            && (leader_began_serving || leadership_changed)
            && (leader != self.local_node || leads)
        {
            self.retry_at_leader(leader);
        }
        let mut current = lock(&self.health);
        if !self.is_stopping.load(Ordering::Acquire) {
            *current = health;
        }
    }

    /// Sets the nodes among which the client selects the target of each request: the members, or
    /// all nodes in the peer registry if this node is none of them. Its members may then be those of
    /// an old checkpoint, and lack the leader.
    fn update_nodes(&self, members: &Membership) {
        let Some(peers) = self.peers.get() else { return };
        let nodes: Vec<u64> = if !members.contains(PeerId(self.local_node)) {
            peers.known().into_iter().map(|peer| peer.node).collect()
        } else {
            members.peers().into_iter().map(|peer| peer.0).collect()
        };
        // The local node comes first, because it usually knows the leader.
        let others = nodes.into_iter().filter(|node| *node != self.local_node);
        let nodes = std::iter::once(self.local_node).chain(others).collect();
        lock(&self.requests).client.set_nodes(nodes);
    }

    fn retry_at_leader(&self, leader: u64) {
        let mut requests = lock(&self.requests);
        let now = self.now();
        if requests.client.pending() <= IMMEDIATE_RETRY_PENDING_MAX {
            let effects = requests.client.leader_changed(now, leader);
            self.perform(&mut requests, now, effects, LogIndex(0));
        }
    }

    pub(crate) fn status(&self) -> Option<PartitionStatus> {
        lock(&self.status).clone()
    }

    /// Returns how often this node has seen another leader than before.
    pub(crate) fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Returns the API keys as of the last tick.
    pub(crate) fn api_keys(&self) -> Arc<[ApiKey]> {
        let status = lock(&self.status);
        let remote = || Arc::clone(&lock(&self.remote).api_keys);
        status.as_ref().map_or_else(remote, |status| Arc::clone(&status.api_keys))
    }

    /// Returns the timelines that the current one continues.
    pub(crate) fn ended_timelines(&self) -> EndedTimelines {
        let remote = || lock(&self.remote).ended_timelines.clone();
        self.status().map_or_else(remote, |status| status.ended_timelines)
    }

    /// Returns true if the partition has a voter on another node.
    pub(crate) fn has_other_voters(&self) -> bool {
        self.status()
            .is_some_and(|status| status.members.voters.iter().any(|node| *node != self.local_node))
    }

    /// Returns text to append to a message: the voters without a connection to this node, or
    /// nothing.
    pub(crate) fn unreachable_voters(&self, voters: &[u64]) -> String {
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        let is_connected =
            |voter: u64| known.iter().any(|peer| peer.node == voter && peer.is_connected);
        let unreachable: Vec<String> = voters
            .iter()
            .filter(|voter| !is_connected(**voter))
            .map(|voter| format!("{voter:x}"))
            .collect();
        if unreachable.is_empty() {
            String::new()
        } else {
            format!("; not connected: {}", unreachable.join(" "))
        }
    }

    /// Delivers queued replies. Enforces deadlines, timeouts and retries, even while the scheduler
    /// is busy. Runs as long as the node.
    pub(crate) async fn run_request_ticks(self: Arc<PartitionHandle>) {
        let mut ticks = tokio::time::interval(CLIENT_TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let is_tick = tokio::select! {
                _ = ticks.tick() => true,
                () = self.has_replies.notified() => false,
            };
            self.deliver_replies();
            if is_tick {
                let mut requests = lock(&self.requests);
                self.tick_client(&mut requests, self.now());
            }
            self.scheduler.schedule_turn();
        }
    }

    /// Completes when an admin command asks this node to stop.
    pub(crate) async fn stop_requested(&self) {
        self.stop_requests.notified().await;
    }

    /// Reports the node as not ready from now on.
    pub(crate) fn set_stopping(&self, reason: String) {
        let mut health = lock(&self.health);
        self.is_stopping.store(true, Ordering::Release);
        *health = Health { ready: false, reason };
        *lock(&self.view) = None;
        self.events.wake();
    }

    /// Returns the health as of the scheduler's last tick, or "not ready" if that was too long ago.
    pub(crate) fn health(&self) -> Health {
        let health = lock(&self.health).clone();
        let busy = self.uptime().saturating_sub(self.updated_at.load(Ordering::Acquire));
        if !health.ready || busy <= micros(TURN_DURATION_MAX) {
            return health;
        }
        let seconds = busy / 1_000_000;
        let reason = format!(
            "the replica has not finished its turn for {seconds} s: a request runs too long, or a \
             read from the disk hangs"
        );
        Health { ready: false, reason }
    }
}

/// Converts an unsuccessful reply to a refusal.
///
/// # Panics
/// If the reply is a success, or one that only an attempt can receive.
pub(crate) fn refusal_of(reply: Reply) -> Refusal {
    match reply {
        Reply::Refused(refusal) => refusal,
        Reply::Overloaded => {
            Refusal::platform(Code::ResourceExhausted, "too many requests are waiting; retry later")
        }
        Reply::NotLeader(_) => {
            Refusal::platform(Code::Unavailable, "the leader of the partition changed; retry later")
        }
        Reply::Retry(why) => Refusal::platform(Code::Unavailable, why),
        Reply::Unknown(why) => Refusal::platform(Code::Unknown, why),
        Reply::Done { .. }
        | Reply::NoChange(_)
        | Reply::Opened(_)
        | Reply::Withdrawn
        | Reply::SessionGone => {
            panic!("{reply:?} is not a failure")
        }
    }
}
