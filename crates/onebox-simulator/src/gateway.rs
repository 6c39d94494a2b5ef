//! A gateway with its clients. It sends the workload's calls through the real client library and
//! records the results.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_client::{CallId, NetworkClient, NetworkEffect, Now, Outcome, ReadTarget};
use onebox_replica::Consistency;
use onebox_replica::dispatcher;
use onebox_service::attempt::{Attempt, Command, Reply, RequestId};
use onebox_service::delivery::DeliveryResponse;
use onebox_service::{ANONYMOUS, Caller, Code, Service, Time};
use onebox_store::LogIndex;
use prost::Message;

use crate::deliveries::Origin;
use crate::machine::START;
use crate::plan::Plan;
use crate::prepared_calls::PreparedCalls;
use crate::random::Random;
use crate::simulation::ReplicaReply;
use crate::workload::{Call, CallResult, Operation, TENANTS};

/// The operation index of the request that creates the second tenant.
const CREATE_TENANT: usize = usize::MAX;

/// The names of the callers of each tenant.
pub(crate) const CALLERS: [&str; 2] = ["", "ada"];

/// Returns the name of an operation's caller. A repetition has the same caller.
pub(crate) fn caller_of(operation: usize) -> &'static str {
    CALLERS[operation % CALLERS.len()]
}

pub(crate) struct Gateway {
    /// The partition to which this gateway sends requests.
    pub(crate) partition: usize,
    client: NetworkClient<ReadRequest>,
    prepared: PreparedCalls,
    pub(crate) random: Random,
    /// Decides the consistency of reads, and whether this gateway is notified of new leaders.
    reads_random: Random,
    /// For each pending request of the client: the index of its operation, and the position that
    /// the response must have reached.
    operations: BTreeMap<u64, (usize, LogIndex)>,
    /// The pending commands of dispatchers and of the operator.
    commands: BTreeMap<u64, Option<Origin>>,
    /// The highest position of any response that this gateway received.
    pub(crate) last_seen: LogIndex,
    /// The position of the most recent response.
    response_position: LogIndex,
    last_request: u64,
    pub(crate) next_operation_at: u64,
    pub(crate) next_tick_at: u64,
}

/// An action that the simulation performs for a gateway.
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
    Complete(Completion),
    CompleteAction(Origin, dispatcher::Completion),
    /// The second tenant exists.
    TenantCreated,
}

/// The end of an operation.
pub(crate) struct Completion {
    pub(crate) operation: usize,
    pub(crate) id: Option<RequestId>,
    pub(crate) result: CallResult,
    /// The response after the step `finish`. The log has the response in `result`.
    pub(crate) finished: Option<Vec<u8>>,
    /// The lowest log index that the state behind the response may have.
    pub(crate) required: LogIndex,
    /// The log index of the state behind the response.
    pub(crate) position: LogIndex,
}

#[derive(Debug, Clone)]
pub(crate) struct ReadRequest {
    pub(crate) tenant: &'static str,
    pub(crate) call: Call,
    pub(crate) consistency: Consistency,
}

impl Gateway {
    pub(crate) fn new(
        seed: u64,
        number: usize,
        plan: &Plan,
        service: &Arc<dyn Service>,
    ) -> Gateway {
        let nodes =
            (0..plan.machines).map(|machine| ((machine + number) % plan.machines) as u64).collect();
        Gateway {
            partition: number % plan.partitions,
            client: NetworkClient::new(nodes),
            prepared: PreparedCalls::new(service, Random::stream(seed, "entropy", number as u64)),
            random: Random::stream(seed, "gateway", number as u64),
            reads_random: Random::stream(seed, "reads", number as u64),
            operations: BTreeMap::new(),
            commands: BTreeMap::new(),
            last_seen: LogIndex(0),
            response_position: LogIndex(0),
            last_request: 0,
            next_operation_at: 0,
            next_tick_at: 0,
        }
    }

    /// Returns the number of pending requests.
    pub(crate) fn pending(&self) -> usize {
        self.client.pending()
    }

    /// Restarts an idle gateway. Its old session stays in the state until it expires.
    pub(crate) fn abandon_session(&mut self, machines: usize) {
        if self.pending() == 0 {
            self.client = NetworkClient::new((0..machines as u64).collect());
        }
    }

    /// Draws the consistency of the next read: half of the reads are linearizable, the others see
    /// at least what this gateway has seen, or any state.
    pub(crate) fn draw_consistency(&mut self) -> Consistency {
        match self.reads_random.below(4) {
            0 => Consistency::AtLeast(LogIndex(0)),
            1 => Consistency::AtLeast(self.last_seen),
            _ => Consistency::Linearizable,
        }
    }

    /// Sends an operation. Its response must have reached the position `required`.
    pub(crate) fn send(
        &mut self,
        now: u64,
        index: usize,
        operation: &Operation,
        required: LogIndex,
        timeout: u64,
    ) -> Vec<GatewayAction> {
        self.last_request += 1;
        self.operations.insert(self.last_request, (index, required));
        let (call, key) = (operation.call.clone(), operation.key.clone());
        let tenant = TENANTS[operation.tenant];
        let effects = if call.read_only {
            let consistency = operation.consistency;
            let target = if consistency == Consistency::Linearizable {
                ReadTarget::Leader
            } else {
                ReadTarget::Nearest
            };
            self.client.read(
                client_time(now),
                self.last_request,
                ReadRequest { tenant, call, consistency },
                target,
                now + timeout,
            )
        } else {
            let command = Command::Call {
                tenant: tenant.to_owned(),
                method: call.method,
                body: call.body,
                key,
                caller: Caller { name: caller_of(index).to_owned(), ..ANONYMOUS.clone() },
            };
            let (number, deadline) = (self.last_request, now + timeout);
            match self.prepared.begin(number, &command, deadline) {
                Some(call) => {
                    let read = ReadRequest { tenant, call, consistency: Consistency::Linearizable };
                    self.client.read(client_time(now), number, read, ReadTarget::Leader, deadline)
                }
                None => self.client.call(client_time(now), CallId(number), command, deadline),
            }
        };
        self.actions(effects)
    }

    /// Creates the second tenant, unless a request to create it is pending.
    pub(crate) fn create_tenant(&mut self, now: u64, timeout: u64) -> Vec<GatewayAction> {
        if self.operations.values().any(|(index, _)| *index == CREATE_TENANT) {
            return Vec::new();
        }
        self.last_request += 1;
        self.operations.insert(self.last_request, (CREATE_TENANT, LogIndex(0)));
        let command = Command::CreateTenant { name: TENANTS[1].to_owned() };
        let call = CallId(self.last_request);
        let effects = self.client.call(client_time(now), call, command, now + timeout);
        self.actions(effects)
    }

    /// Sends a command. Only a dispatcher, which `origin` names, receives the result.
    pub(crate) fn send_command(
        &mut self,
        now: u64,
        command: Command,
        origin: Option<Origin>,
        timeout: u64,
    ) -> Vec<GatewayAction> {
        self.last_request += 1;
        self.commands.insert(self.last_request, origin);
        let call = CallId(self.last_request);
        let effects = self.client.call(client_time(now), call, command, now + timeout);
        self.actions(effects)
    }

    pub(crate) fn tick(&mut self, now: u64) -> Vec<GatewayAction> {
        let effects = self.client.tick(client_time(now));
        self.actions(effects)
    }

    /// Receives the reply of a machine to an attempt.
    pub(crate) fn reply(
        &mut self,
        now: u64,
        from: u64,
        id: RequestId,
        reply: ReplicaReply,
    ) -> Vec<GatewayAction> {
        let reply = self.receive(reply);
        let effects = self.client.reply(client_time(now), from, id, reply);
        self.actions(effects)
    }

    /// Receives the reply of a machine to a read.
    pub(crate) fn read_reply(
        &mut self,
        now: u64,
        from: u64,
        number: u64,
        reply: ReplicaReply,
    ) -> Vec<GatewayAction> {
        let reply = self.receive(reply);
        let mut effects = Vec::new();
        for effect in self.client.read_reply(client_time(now), from, number, reply) {
            if let NetworkEffect::CompleteRead(number, Some(Reply::Done { response, .. })) = &effect
                && let Some((command, deadline)) = self.prepared.prepare(*number, response)
            {
                effects.extend(self.client.call(
                    client_time(now),
                    CallId(*number),
                    command,
                    deadline,
                ));
            } else {
                effects.push(effect);
            }
        }
        self.actions(effects)
    }

    /// Receives the notice that a machine has become the leader.
    pub(crate) fn new_leader(&mut self, now: u64, machine: u64) -> Vec<GatewayAction> {
        let effects = self.client.leader_changed(client_time(now), machine);
        self.actions(effects)
    }

    /// Draws whether this gateway is notified of a new leader. On a real cluster, only the gateway
    /// on the leader's node is notified.
    pub(crate) fn is_notified_of_leader(&mut self) -> bool {
        self.reads_random.one_in(2)
    }

    /// Replies carry the partition's log time, which may be ahead of this gateway's clock.
    fn receive(&mut self, ReplicaReply { reply, position, time }: ReplicaReply) -> Reply {
        self.client.observe_log_time(time);
        self.response_position = position;
        reply
    }

    fn actions(&mut self, effects: Vec<NetworkEffect<ReadRequest>>) -> Vec<GatewayAction> {
        effects.into_iter().filter_map(|effect| self.action(effect)).collect()
    }

    fn action(&mut self, effect: NetworkEffect<ReadRequest>) -> Option<GatewayAction> {
        match effect {
            NetworkEffect::SendAttempt { to, attempt } => {
                Some(GatewayAction::SendAttempt { to, attempt })
            }
            NetworkEffect::SendRead { to, number, read } => {
                Some(GatewayAction::SendRead { to, number, read })
            }
            NetworkEffect::CompleteRead(number, reply) => {
                let result = match reply {
                    Some(Reply::Done { response, .. }) => CallResult::Done(response),
                    Some(Reply::Refused(refusal)) => CallResult::Refused(refusal),
                    Some(_) | None => CallResult::Unknown,
                };
                self.complete(number, None, result)
            }
            NetworkEffect::Complete(CallId(number), answer) => {
                let result = match answer.outcome {
                    Outcome::Done { response, .. } => CallResult::Done(response),
                    Outcome::Refused(refusal) if may_have_taken_effect(refusal.code) => {
                        CallResult::Unknown
                    }
                    Outcome::Refused(refusal) => CallResult::Refused(refusal),
                    Outcome::Overloaded => CallResult::Refused(onebox_service::Refusal::platform(
                        Code::ResourceExhausted,
                        "too many pending requests",
                    )),
                };
                self.complete(number, answer.id, result)
            }
        }
    }

    fn complete(
        &mut self,
        number: u64,
        id: Option<RequestId>,
        result: CallResult,
    ) -> Option<GatewayAction> {
        if let Some(origin) = self.commands.remove(&number) {
            let origin = origin?;
            let completion = match result {
                CallResult::Done(response) => dispatcher::Completion::Executed(
                    DeliveryResponse::decode(&response[..]).expect("the response is valid"),
                ),
                CallResult::Refused(refusal) => refusal.into(),
                CallResult::Unknown => dispatcher::Completion::Failed("timeout".to_owned()),
            };
            return Some(GatewayAction::CompleteAction(origin, completion));
        }
        let (operation, required) =
            self.operations.remove(&number).expect("a request is completed once");
        if operation == CREATE_TENANT {
            let exists = match result {
                CallResult::Done(_) => true,
                CallResult::Refused(refusal) => refusal.code == Code::AlreadyExists,
                CallResult::Unknown => false,
            };
            return exists.then_some(GatewayAction::TenantCreated);
        }
        if matches!(result, CallResult::Done(_)) {
            self.last_seen = self.last_seen.max(self.response_position);
        }
        let position = self.response_position;
        let finished = self.prepared.finish(number, &result);
        let completion = Completion { operation, id, result, finished, required, position };
        Some(GatewayAction::Complete(completion))
    }
}

fn client_time(now: u64) -> Now {
    Now { uptime: now, log: Time(START + now) }
}

/// Returns true if a refusal of the platform with this code leaves the outcome unknown.
fn may_have_taken_effect(code: Code) -> bool {
    matches!(code, Code::Unknown | Code::DeadlineExceeded | Code::DataLoss)
}
