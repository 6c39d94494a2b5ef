//! A gateway. It sends requests through the real client of each partition, and follows the
//! redirects of tenants that have moved.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_client::{
    CallId, NetworkClient, NetworkEffect, Now, Outcome, ReadTarget, home_partition,
};
use onebox_replica::Consistency;
use onebox_service::attempt::{Attempt, Command, Reply, RequestId};
use onebox_service::{Code, Refusal, Service, Time};
use onebox_store::LogIndex;

use crate::plan::Plan;
use crate::random::Random;
use crate::workload::{Call, CallResult};
use crate::world::callers::{Origin, ReplicaReply};
use crate::world::machine::START;
use crate::world::prepared_calls::PreparedCalls;

type Client = NetworkClient<ReadRequest>;

pub(crate) struct Gateway {
    clients: Vec<Client>,
    nodes: Vec<u64>,
    prepared: PreparedCalls,
    pub(crate) random: Random,
    /// The tenants that are not in their home partitions.
    placements: BTreeMap<String, usize>,
    pending: BTreeMap<u64, Pending>,
    /// The requests that the next tick sends again.
    redirected: Vec<u64>,
    /// For each partition, the highest position of any response that this gateway received.
    last_seen: Vec<LogIndex>,
    homes: u32,
    /// The position of the most recent response.
    response_position: LogIndex,
    last_request: u64,
    /// Microseconds that the wall clock has skipped.
    pub(crate) skipped: u64,
    pub(crate) next_operation_at: u64,
    pub(crate) next_tick_at: u64,
}

struct Pending {
    purpose: Purpose,
    tenant: String,
    request: Request,
    deadline: u64,
    is_redirected: bool,
}

#[derive(Clone)]
pub(crate) enum Request {
    Write(Command),
    Read(ReadRequest),
}

#[derive(Debug, Clone)]
pub(crate) struct ReadRequest {
    pub(crate) tenant: String,
    pub(crate) caller: onebox_service::Caller,
    pub(crate) call: Call,
    pub(crate) consistency: Consistency,
}

/// The recipient of a result.
pub(crate) enum Purpose {
    Operation(SentOperation),
    Action(Origin),
    /// The provider of this tenant, and the key of its webhook.
    Webhook(usize, String),
    /// The operator, who sees the effect in the log.
    Operator,
}

/// An operation, and what its client knew when it sent it.
pub(crate) struct SentOperation {
    pub(crate) number: usize,
    /// For each partition, the lowest log index that the state behind the response may have.
    pub(crate) required: Vec<LogIndex>,
    /// The log time that the tenant had reached.
    pub(crate) began: Time,
}

/// An action that the simulation performs for a gateway, in one partition.
pub(crate) enum GatewayAction {
    SendAttempt {
        to: u64,
        attempt: Attempt,
    },
    SendRead {
        to: u64,
        number: u64,
        read: ReadRequest,
    },
    Complete(Purpose, Completion),
    /// The partition has refused a request, because it does not serve the tenant.
    Redirected(RequestId),
}

/// The actions of a gateway with their partitions.
pub(crate) type GatewayActions = Vec<(usize, GatewayAction)>;

/// The end of a request.
pub(crate) struct Completion {
    pub(crate) id: Option<RequestId>,
    pub(crate) result: CallResult,
    /// The result is unknown, because the write took effect and no majority has confirmed it.
    pub(crate) is_unconfirmed: bool,
    /// The response after the step `finish`. The log has the response in `result`.
    pub(crate) finished: Option<Vec<u8>>,
    /// The log index of the state behind the response.
    pub(crate) position: LogIndex,
}

impl Gateway {
    pub(crate) fn new(
        seed: u64,
        number: usize,
        plan: &Plan,
        service: &Arc<dyn Service>,
    ) -> Gateway {
        let nodes = (0..plan.machines).map(|machine| ((machine + number) % plan.machines) as u64);
        let nodes = Vec::from_iter(nodes);
        Gateway {
            clients: (0..plan.partitions_max).map(|_| Client::new(nodes.clone())).collect(),
            nodes,
            prepared: PreparedCalls::new(service, Random::stream(seed, "entropy", number as u64)),
            random: Random::stream(seed, "gateway", number as u64),
            placements: BTreeMap::new(),
            pending: BTreeMap::new(),
            redirected: Vec::new(),
            last_seen: vec![LogIndex(0); plan.partitions_max],
            homes: plan.homes as u32,
            response_position: LogIndex(0),
            last_request: 0,
            skipped: 0,
            next_operation_at: 0,
            next_tick_at: 0,
        }
    }

    /// Returns the number of pending requests.
    pub(crate) fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Forgets all requests and positions. The old sessions stay in the state until they expire.
    pub(crate) fn restart(&mut self) {
        self.clients.fill_with(|| Client::new(self.nodes.clone()));
        self.last_seen.fill(LogIndex(0));
        (self.placements, self.pending, self.redirected) = Default::default();
    }

    pub(crate) fn partition_of(&self, tenant: &str) -> usize {
        let home = || home_partition(tenant, self.homes) as usize;
        self.placements.get(tenant).copied().unwrap_or_else(home)
    }

    /// Draws the consistency of the next read: half of the reads are linearizable, the others see
    /// at least what this gateway has seen, or any state.
    pub(crate) fn draw_consistency(&mut self, tenant: &str) -> Consistency {
        match self.random.below(4) {
            0 => Consistency::AtLeast(LogIndex(0)),
            1 => Consistency::AtLeast(self.last_seen[self.partition_of(tenant)]),
            _ => Consistency::Linearizable,
        }
    }

    /// Begins a request.
    pub(crate) fn send(
        &mut self,
        (now, deadline): (u64, u64),
        (tenant, mut request): (String, Request),
        purpose: Purpose,
    ) -> GatewayActions {
        self.last_request += 1;
        if let Request::Write(command @ Command::Call { caller, .. }) = &request
            && let Some(call) = self.prepared.begin(self.last_request, command)
        {
            let (tenant, consistency) = (tenant.clone(), Consistency::Linearizable);
            request =
                Request::Read(ReadRequest { tenant, call, caller: caller.clone(), consistency });
        }
        let pending = Pending { purpose, tenant, request, deadline, is_redirected: false };
        self.pending.insert(self.last_request, pending);
        self.attempt(now, self.last_request)
    }

    fn attempt(&mut self, now: u64, number: u64) -> GatewayActions {
        let Pending { ref tenant, ref request, deadline, .. } = self.pending[&number];
        let (partition, request) = (self.partition_of(tenant), request.clone());
        self.step(now, partition, |client, time| match request {
            Request::Write(command) => client.call(time, CallId(number), command, deadline),
            Request::Read(read) if read.consistency == Consistency::Linearizable => {
                client.read(time, number, read, ReadTarget::Leader, deadline)
            }
            Request::Read(read) => client.read(time, number, read, ReadTarget::Nearest, deadline),
        })
    }

    pub(crate) fn tick(&mut self, now: u64) -> GatewayActions {
        let mut actions = Vec::new();
        for partition in 0..self.clients.len() {
            actions.extend(self.step(now, partition, Client::tick));
        }
        for number in std::mem::take(&mut self.redirected) {
            actions.extend(self.attempt(now, number));
        }
        actions
    }

    /// Passes the reply of a replica to a client.
    pub(crate) fn receive(
        &mut self,
        now: u64,
        ReplicaReply { partition, reply, position, time }: ReplicaReply,
        pass: impl FnOnce(&mut Client, Now, Reply) -> Vec<NetworkEffect<ReadRequest>>,
    ) -> GatewayActions {
        // The partition's log time may be ahead of this gateway's clock.
        self.clients[partition].observe_log_time(time);
        self.response_position = position;
        self.step(now, partition, |client, time| pass(client, time, reply))
    }

    /// Passes an input to the client of a partition.
    pub(crate) fn step(
        &mut self,
        now: u64,
        partition: usize,
        input: impl FnOnce(&mut Client, Now) -> Vec<NetworkEffect<ReadRequest>>,
    ) -> GatewayActions {
        let (time, mut actions) =
            (Now { uptime: now, log: Time(START + self.skipped + now) }, vec![]);
        for effect in input(&mut self.clients[partition], time) {
            let mut is_unconfirmed = false;
            let (number, id, result) = match effect {
                NetworkEffect::SendAttempt { to, attempt } => {
                    actions.push((partition, GatewayAction::SendAttempt { to, attempt }));
                    continue;
                }
                NetworkEffect::SendRead { to, number, read } => {
                    actions.push((partition, GatewayAction::SendRead { to, number, read }));
                    continue;
                }
                NetworkEffect::CompleteRead(number, reply) => (number, None, result_of_read(reply)),
                NetworkEffect::Complete(CallId(number), answer) => {
                    is_unconfirmed = matches!(&answer.outcome, Outcome::Refused(it) if it.code == Code::DataLoss);
                    (number, answer.id, result_of_write(answer.outcome))
                }
            };
            actions.extend(self.complete((now, partition), (number, id), (result, is_unconfirmed)));
        }
        actions
    }

    fn complete(
        &mut self,
        (now, partition): (u64, usize),
        (number, id): (u64, Option<RequestId>),
        (result, is_unconfirmed): (CallResult, bool),
    ) -> GatewayActions {
        let pending = self.pending.get_mut(&number).expect("a request is completed once");
        if let CallResult::Refused(refusal) = &result
            && let Some(next) = refusal.tenant_partition().filter(|_| now < pending.deadline)
        {
            self.placements.insert(pending.tenant.clone(), next as usize);
            let mut actions =
                Vec::from_iter(id.map(|id| (partition, GatewayAction::Redirected(id))));
            // A position is valid only in its own partition.
            if let Request::Read(read) = &mut pending.request {
                read.consistency = Consistency::Linearizable;
            }
            match std::mem::replace(&mut pending.is_redirected, true) {
                true => self.redirected.push(number),
                false => actions.extend(self.attempt(now, number)),
            }
            return actions;
        }
        if let (Request::Read(_), CallResult::Done(input)) = (&pending.request, &result)
            && let Some(command) = self.prepared.prepare(number, input)
        {
            pending.request = Request::Write(command);
            return self.attempt(now, number);
        }
        let is_redirect =
            matches!(&result, CallResult::Refused(it) if it.tenant_partition().is_some());
        let result =
            if is_redirect { CallResult::Refused(Code::Unavailable.into()) } else { result };
        let position = self.response_position;
        if matches!(result, CallResult::Done(_)) {
            self.last_seen[partition] = self.last_seen[partition].max(position);
        }
        let finished = self.prepared.finish(number, &result);
        let Pending { purpose, .. } = self.pending.remove(&number).expect("it was found above");
        let completion = Completion { id, result, is_unconfirmed, finished, position };
        vec![(partition, GatewayAction::Complete(purpose, completion))]
    }
}

fn result_of_read(reply: Option<Reply>) -> CallResult {
    match reply {
        Some(Reply::Done { response, .. }) => CallResult::Done(response),
        Some(Reply::Refused(refusal)) => CallResult::Refused(refusal),
        Some(_) | None => CallResult::Unknown,
    }
}

fn result_of_write(outcome: Outcome) -> CallResult {
    match outcome {
        Outcome::Done { response, .. } => CallResult::Done(response),
        Outcome::Refused(Refusal {
            code: Code::Unknown | Code::DeadlineExceeded | Code::DataLoss,
            ..
        }) => CallResult::Unknown,
        Outcome::Refused(refusal) | Outcome::RefusedEarlier(refusal) => {
            CallResult::Refused(refusal)
        }
        Outcome::Overloaded => {
            CallResult::Refused(Refusal::platform(Code::ResourceExhausted, "too many requests"))
        }
    }
}
