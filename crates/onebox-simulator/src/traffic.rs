//! Delivers the messages between machines, and between gateways and machines. Performs the
//! operations of the gateways' clients.

use onebox_replica::request_ids::RequestOwner;
use onebox_replica::{AckPolicy, Consistency, Input, PeerMessage, Read, Token};
use onebox_service::TenantId;
use onebox_service::attempt::{Command, Reply, RequestId, RequestStatus};
use onebox_store::LogIndex;
use prost::Message;

use crate::deliveries::Origin;
use crate::gateway::{Completion, GatewayAction, ReadRequest, caller_of};
use crate::invariants::{
    Violation, reads_never_go_back, requests_take_effect_once, statuses_are_private,
    wrong_results_fail,
};
use crate::machine::{PendingCaller, ReplicaId};
use crate::partition::Partition;
use crate::simulation::{Event, Packet, Phase, ReplicaReply, Simulation};
use crate::trace::TraceEventKind;
use crate::workload::{CallResult, Operation, TENANTS};

/// Microseconds between two ticks of a gateway.
pub(crate) const GATEWAY_TICK: u64 = 20_000;
/// Microseconds between two ticks of a gateway without pending requests.
const GATEWAY_IDLE_TICK: u64 = 1_000_000;
/// Microseconds between two requests of a client that only sends requests that change nothing.
const INEFFECTIVE_INTERVAL: u64 = 100;
/// The largest number of pending requests of a gateway.
const PENDING_MAX: usize = 64;
/// On average, one in this many writes has an idempotency key.
const KEYED_ONE_IN: u64 = 8;
/// On average, one in this many requests belongs to the second tenant.
const OTHER_TENANT_ONE_IN: u64 = 4;
/// Half of the clients with an idempotency key do not wait longer than this many microseconds. They
/// repeat the request at another gateway while the first one continues.
const PATIENCE_MAX: u64 = 1_000_000;
/// The status of a request with an unknown outcome is queried within this many microseconds.
const STATUS_QUERY_DELAY_MAX: u64 = 8_000_000;
/// Other callers query the status of one in this many requests.
const FOREIGN_QUERY_ONE_IN: u64 = 16;
/// The lowest request rate of a partition per virtual second while the cluster recovers. Only an
/// acknowledged request proves the recovery.
const RECOVERY_RATE_MIN: u64 = 20;

impl Simulation {
    // ---- messages ----

    pub(crate) fn send_to_peer(&mut self, sender: ReplicaId, message: Box<PeerMessage>) {
        let ReplicaId { machine, partition } = sender;
        if self.receive_entries(sender, &message) {
            return;
        }
        let Some(to) = self.machines.iter().position(|other| other.id().0 == message.to) else {
            return;
        };
        if let Some(left) = &mut self.machines[machine].messages_left {
            let Some(fewer) = left.checked_sub(1) else { return };
            *left = fewer;
        }
        let message = if self.plan.encodes_messages {
            Box::new(
                PeerMessage::decode(&message.encode_to_vec()[..])
                    .expect("an encoded peer message can be decoded"),
            )
        } else {
            message
        };
        let arrivals = self.arrivals(machine, to);
        let from = (self.location(sender), machine);
        self.trace.add_message(self.now, from, to, arrivals[0], &message);
        self.schedule_arrivals(arrivals, machine, to, Packet::Peer(partition, message));
    }

    /// Sends a packet from one endpoint of the network to another.
    pub(crate) fn send(&mut self, from: usize, to: usize, packet: Packet) {
        let arrivals = self.arrivals(from, to);
        self.schedule_arrivals(arrivals, from, to, packet);
    }

    fn schedule_arrivals(
        &mut self,
        arrivals: [Option<u64>; 2],
        from: usize,
        to: usize,
        packet: Packet,
    ) {
        if let Some(when) = arrivals[1] {
            self.at(when, Event::Deliver { from, to, packet: packet.clone() });
        }
        if let Some(when) = arrivals[0] {
            self.at(when, Event::Deliver { from, to, packet });
        }
    }

    /// Returns the network endpoint of a gateway. The endpoint of a machine is its number.
    fn endpoint_of(&self, gateway: usize) -> usize {
        self.machines.len() + gateway
    }

    pub(crate) fn deliver(&mut self, from: usize, to: usize, packet: Packet) {
        if self.network.is_cut(from, to) {
            return;
        }
        let machines = self.machines.len();
        if to < machines
            && let Some(until) = self.paused_until(to)
        {
            // The process is paused. It reads the message after the pause.
            return self.at(until, Event::Deliver { from, to, packet });
        }
        match packet {
            Packet::Peer(partition, message) => {
                self.give(ReplicaId { machine: to, partition }, Input::Peer(message))
            }
            Packet::SlowRequest(partition, report) => {
                self.receive_report(ReplicaId { machine: to, partition }, *report)
            }
            Packet::Attempt(attempt) => {
                let gateway = from - machines;
                let replica =
                    ReplicaId { machine: to, partition: self.gateways[gateway].partition };
                let caller = PendingCaller::Attempt { gateway, id: attempt.id };
                if let Some(token) = self.register(replica, caller) {
                    self.give(replica, Input::Attempt(token, *attempt));
                }
            }
            Packet::Read(read) => {
                let (number, ReadRequest { tenant, call, consistency }) = *read;
                let gateway = from - machines;
                let replica =
                    ReplicaId { machine: to, partition: self.gateways[gateway].partition };
                if let Some(token) = self.register(replica, PendingCaller::Read { gateway, number })
                {
                    let deadline = self.machines[to].uptime(self.now) + self.plan.request_timeout;
                    let read = Read {
                        token,
                        tenant: tenant.to_owned(),
                        method: call.method,
                        body: call.body,
                        consistency,
                        deadline,
                    };
                    self.give(replica, Input::Read(read));
                }
            }
            Packet::Reply(reply) => {
                let (id, reply) = *reply;
                let gateway = to - machines;
                let actions = self.gateways[gateway].reply(self.now, from as u64, id, reply);
                self.perform_actions(gateway, actions);
            }
            Packet::ReadReply(reply) => {
                let (number, reply) = *reply;
                let gateway = to - machines;
                let actions =
                    self.gateways[gateway].read_reply(self.now, from as u64, number, reply);
                self.perform_actions(gateway, actions);
            }
            Packet::NewLeader => {
                let gateway = to - machines;
                let actions = self.gateways[gateway].new_leader(self.now, from as u64);
                self.perform_actions(gateway, actions);
            }
        }
    }

    /// Shuts down the process of a machine gracefully.
    pub(crate) fn drain(&mut self, machine: usize) {
        self.replicas_of(machine).for_each(|replica| self.give(replica, Input::Drain));
    }

    /// Sends a request of the operator to a replica.
    pub(crate) fn admin_request(&mut self, replica: ReplicaId, input: impl FnOnce(Token) -> Input) {
        if let Some(token) = self.register(replica, PendingCaller::Operator) {
            self.give(replica, input(token));
        }
    }

    /// Registers a caller of a replica. Returns its token, or `None` if the process is not running.
    pub(crate) fn register(&mut self, replica: ReplicaId, caller: PendingCaller) -> Option<Token> {
        self.last_token += 1;
        self.machines[replica.machine]
            .running_mut(replica.partition)?
            .callers
            .insert(Token(self.last_token), caller);
        Some(Token(self.last_token))
    }

    /// Sends the reply of a replica to its caller.
    pub(crate) fn reply(
        &mut self,
        replica: ReplicaId,
        token: Token,
        reply: Reply,
        position: LogIndex,
    ) {
        let machine = replica.machine;
        let running = self.machines[machine]
            .running_mut(replica.partition)
            .expect("only a running replica replies");
        let time = running.replica.status().time;
        let Some(caller) = running.callers.remove(&token) else {
            return self.violated(
                "one reply per request",
                format!("machine {machine} replies to {token:?}, which is not pending"),
            );
        };
        let incarnation = self.machines[machine].incarnation;
        if let Err((invariant, message)) =
            wrong_results_fail::check(&self.plan, incarnation, &reply)
        {
            return self.violated(invariant, message);
        }
        let reply = match reply {
            // Replicas identify the leader by its peer id, gateways by its machine.
            Reply::NotLeader(Some(leader)) => Reply::NotLeader(
                self.machines
                    .iter()
                    .position(|other| other.id().0 == leader)
                    .map(|machine| machine as u64),
            ),
            other => other,
        };
        match caller {
            PendingCaller::Attempt { gateway, id } => {
                let reply = ReplicaReply { reply, position, time };
                let packet = Packet::Reply(Box::new((id, reply)));
                self.send(machine, self.endpoint_of(gateway), packet);
            }
            PendingCaller::Read { gateway, number } => {
                let reply = ReplicaReply { reply, position, time };
                let packet = Packet::ReadReply(Box::new((number, reply)));
                self.send(machine, self.endpoint_of(gateway), packet);
            }
            // The replica cannot report a status now. The query is not repeated.
            PendingCaller::RequestStatus(_) => {}
            PendingCaller::ErasureStatus => self.erasure_reported(replica, &reply),
            PendingCaller::MigrationProgress => self.migration_reported(replica, &reply),
            PendingCaller::Functions { acts, revision } => {
                self.functions_reported(replica, &reply, acts, revision)
            }
            PendingCaller::Operator => {
                let note = TraceEventKind::Note(format!("reply to the operator: {reply:?}"));
                self.trace.add(self.now, self.location(replica), note);
            }
        }
    }

    /// Queries the status of a request from all replicas, including those that incorrectly consider
    /// themselves the leader.
    pub(crate) fn query_request_status(&mut self, partition: usize, id: RequestId) {
        for machine in 0..self.machines.len() {
            let replica = ReplicaId { machine, partition };
            if let Some(token) = self.register(replica, PendingCaller::RequestStatus(id)) {
                self.give(replica, Input::RequestStatus(token, id));
            }
        }
    }

    /// Checks the status that a replica reports for a request.
    pub(crate) fn status_reported(
        &mut self,
        ReplicaId { machine, partition }: ReplicaId,
        token: Token,
        status: &RequestStatus,
    ) {
        let caller = self.machines[machine]
            .running_mut(partition)
            .expect("only a running replica replies")
            .callers
            .remove(&token);
        let Some(PendingCaller::RequestStatus(id)) = caller else {
            return self.violated(
                "one reply per request",
                format!("machine {machine} reports {status:?} to {token:?}, which is not pending"),
            );
        };
        self.statuses_known +=
            u64::from(matches!(status, RequestStatus::TookEffect { .. } | RequestStatus::NoEffect));
        if let Err((invariant, message)) =
            self.partitions[partition].checker.status_reported(id, status)
        {
            self.violated(invariant, message);
        }
    }

    // ---- gateways ----

    /// Begins an operation at a gateway, and schedules the next one.
    pub(crate) fn begin_operation(&mut self, gateway: usize) {
        let rate = match self.phase {
            Phase::Faults => self.options.requests_per_second,
            Phase::Degraded { .. } | Phase::Recovering { .. } => self
                .options
                .requests_per_second
                .max(RECOVERY_RATE_MIN * self.partitions.len() as u64),
            Phase::CatchingUp { .. } | Phase::Done => 0,
        };
        let is_ineffective = self.is_ineffective(gateway);
        let sender = &mut self.gateways[gateway];
        if rate == 0 || sender.next_operation_at != self.now {
            return;
        }
        let interval = match is_ineffective {
            true => INEFFECTIVE_INTERVAL,
            false => 1_000_000 * self.plan.gateways as u64 / rate,
        };
        let next = self.now + 1 + sender.random.below(2 * interval + 1);
        sender.next_operation_at = next;
        self.at(next, Event::BeginOperation(gateway));
        if !is_ineffective && self.gateways[gateway].pending() < PENDING_MAX {
            self.call_short_lived_tenant(gateway);
        }
        let sender = &mut self.gateways[gateway];
        if sender.pending() >= PENDING_MAX {
            return;
        }
        let partition = &mut self.partitions[sender.partition];
        let tenant = usize::from(
            partition.has_second_tenant
                && !is_ineffective
                && sender.random.one_in(OTHER_TENANT_ONE_IN),
        );
        let (workload, operations) = (&mut partition.workloads[tenant], &mut partition.operations);
        let ineffective = match is_ineffective {
            true => workload.ineffective_call(&mut sender.random),
            false => None,
        };
        let call = ineffective.unwrap_or_else(|| workload.next_call(gateway, &mut sender.random));
        let operation = operations.len();
        // A refusal with a key is stored in the log, which the old leader cannot commit.
        let may_have_key = !call.read_only && !is_ineffective && !self.plan.has_short_retention;
        let key = (may_have_key && sender.random.one_in(KEYED_ONE_IN)).then(|| {
            partition.keys_used[tenant] += 1;
            format!("key {}", partition.keys_used[tenant])
        });
        let consistency =
            if call.read_only { sender.draw_consistency() } else { Consistency::Linearizable };
        let gives_up = key.is_some() && sender.random.one_in(2);
        let (partition, patience) = (sender.partition, sender.random.below(PATIENCE_MAX));
        operations.push(Operation {
            client: gateway,
            tenant,
            call,
            key,
            consistency,
            invoked: self.now,
            result: None,
        });
        self.send_operation(gateway, operation);
        if gives_up {
            self.at(self.now + patience, Event::GiveUp(partition, operation));
        }
    }

    /// Returns true while the clients of a gateway only send requests that change nothing.
    fn is_ineffective(&self, gateway: usize) -> bool {
        self.ineffective_until.0 == gateway && self.now < self.ineffective_until.1
    }

    /// Creates the second tenant of a partition.
    pub(crate) fn create_tenant(&mut self, partition: usize) {
        let gateway = partition;
        if self.is_ineffective(gateway) {
            return;
        }
        let actions = self.gateways[gateway].create_tenant(self.now, self.plan.request_timeout);
        self.perform_actions(gateway, actions);
    }

    /// Sends a command about messages or subscriptions through a gateway of the partition.
    pub(crate) fn send_command(
        &mut self,
        partition: usize,
        command: Command,
        origin: Option<Origin>,
    ) {
        let mut gateways = (partition..self.gateways.len()).step_by(self.partitions.len());
        let gateway = gateways.find(|gateway| !self.is_ineffective(*gateway)).unwrap_or(partition);
        let timeout = self.plan.request_timeout;
        let actions = self.gateways[gateway].send_command(self.now, command, origin, timeout);
        self.begin_request(gateway, actions);
    }

    /// Sends a call that never returns. Returns false if the workload has none.
    pub(crate) fn send_endless_call(&mut self, partition: usize) -> bool {
        let gateway = partition;
        if self.gateways[gateway].pending() >= PENDING_MAX {
            return false;
        }
        let Partition { workloads, operations, .. } = &mut self.partitions[partition];
        let Some(call) = workloads[0].endless_call(&mut self.gateways[gateway].random) else {
            return false;
        };
        let operation = operations.len();
        operations.push(Operation {
            client: gateway,
            tenant: 0,
            call,
            key: None,
            consistency: Consistency::Linearizable,
            invoked: self.now,
            result: None,
        });
        self.send_operation(gateway, operation);
        true
    }

    /// Schedules the next operation of every gateway for the same time.
    pub(crate) fn wake_gateways(&mut self, when: u64) {
        for gateway in 0..self.gateways.len() {
            self.gateways[gateway].next_operation_at = when;
            self.at(when, Event::BeginOperation(gateway));
        }
    }

    /// Notifies gateways of a new leader. On a real node, the replica notifies the gateway.
    pub(crate) fn announce_leader(&mut self, ReplicaId { machine, partition }: ReplicaId) {
        for gateway in (partition..self.gateways.len()).step_by(self.partitions.len()) {
            if self.gateways[gateway].is_notified_of_leader() {
                self.send(machine, self.endpoint_of(gateway), Packet::NewLeader);
            }
        }
    }

    pub(crate) fn gateway_tick(&mut self, gateway: usize) {
        if self.gateways[gateway].next_tick_at != self.now {
            return;
        }
        let actions = self.gateways[gateway].tick(self.now);
        self.perform_actions(gateway, actions);
        let interval =
            if self.gateways[gateway].pending() > 0 { GATEWAY_TICK } else { GATEWAY_IDLE_TICK };
        self.schedule_gateway_tick(gateway, self.now + interval);
    }

    pub(crate) fn schedule_gateway_tick(&mut self, gateway: usize, when: u64) {
        self.gateways[gateway].next_tick_at = when;
        self.at(when, Event::GatewayTick(gateway));
    }

    fn perform_actions(&mut self, gateway: usize, actions: Vec<GatewayAction>) {
        let from = self.endpoint_of(gateway);
        for action in actions {
            match action {
                GatewayAction::SendAttempt { to, attempt } => {
                    self.send(from, to as usize, Packet::Attempt(Box::new(attempt)))
                }
                GatewayAction::SendRead { to, number, read } => {
                    self.send(from, to as usize, Packet::Read(Box::new((number, read))))
                }
                GatewayAction::Complete(completion) => self.complete(gateway, completion),
                GatewayAction::CompleteAction(origin, completion) => {
                    self.schedule_completion(origin, completion)
                }
                GatewayAction::TenantCreated => {
                    let partition = self.gateways[gateway].partition;
                    self.partitions[partition].has_second_tenant = true;
                }
            }
        }
    }

    /// Checks and records the result of an operation. Half of the operations with an idempotency
    /// key are then repeated.
    fn complete(&mut self, gateway: usize, completion: Completion) {
        let Completion { operation, id, ref result, .. } = completion;
        let partition = self.gateways[gateway].partition;
        let Operation { key, invoked, result: earlier, call, .. } =
            &self.partitions[partition].operations[operation];
        let is_first = earlier.is_none();
        let began = if is_first { *invoked } else { self.now };
        let request = (self.service.schema().info(call.method).name, &call.body[..]);
        self.trace.add_operation(gateway, request, (began, self.now), result);
        // The platform refuses for temporary reasons.
        let is_final = match result {
            CallResult::Refused(refusal) => !refusal.kind.is_empty(),
            CallResult::Done(_) | CallResult::Unknown => true,
        };
        let repeats = is_first && key.is_some() && is_final && self.random.one_in(2);
        let unknown = id.filter(|_| *result == CallResult::Unknown);
        if let Err((invariant, message)) = self.check_completion(partition, completion) {
            return self.violated(invariant, message);
        }
        if let Some(id) = unknown {
            let delay = self.random.below(STATUS_QUERY_DELAY_MAX);
            self.at(self.now + delay, Event::QueryRequestStatus(partition, id));
        }
        if repeats {
            self.repeat_operation(partition, operation);
        }
    }

    fn check_completion(
        &mut self,
        partition: usize,
        completion: Completion,
    ) -> Result<(), Violation> {
        let Completion { operation, id, result, finished, required, position } = completion;
        let Partition {
            workloads,
            operations,
            given_up,
            checker,
            has_recovered,
            last_response,
            ..
        } = &mut self.partitions[partition];
        let Operation { call, key, tenant, invoked, result: earlier, .. } =
            &mut operations[operation];
        if let Some(id) = id.filter(|id| id.sequence.0.is_multiple_of(FOREIGN_QUERY_ONE_IN)) {
            let owner = RequestOwner { tenant: TENANTS[*tenant], caller: caller_of(operation) };
            statuses_are_private::check(owner, partition as u32, id)?;
        }
        let workload = &mut workloads[*tenant];
        let tenant = TenantId(TenantId::DEFAULT.0 + *tenant as u64);
        let began_in_recovery = match self.phase {
            Phase::Degraded { since } | Phase::Recovering { since } => *invoked >= since,
            Phase::Faults | Phase::CatchingUp { .. } | Phase::Done => false,
        };
        let key = key.as_deref().map(|key| (tenant, key));
        let is_from_service = match &result {
            CallResult::Done(_) => true,
            CallResult::Refused(refusal) => !refusal.kind.is_empty(),
            CallResult::Unknown => false,
        };
        if is_from_service {
            reads_never_go_back::check(required, position)?;
            *last_response = (*last_response).max(position);
        }
        match (&result, id) {
            (CallResult::Done(response), Some(id)) => {
                *has_recovered |= began_in_recovery;
                if self.plan.ack_policy != AckPolicy::Committed {
                    checker.positions.check(id, key, &checker.committed)?;
                }
                checker.request_acknowledged(
                    (id, key),
                    (response, position),
                    call.always_writes,
                )?;
            }
            (CallResult::Refused(refusal), Some(id)) => {
                *has_recovered |= began_in_recovery
                    && workload.may_refuse_everything()
                    && !refusal.kind.is_empty();
                checker.request_refused(id, key.filter(|_| !refusal.kind.is_empty()))?;
                match earlier {
                    None => requests_take_effect_once::check_first_refusal(refusal)?,
                    Some((_, CallResult::Done(_))) => {
                        requests_take_effect_once::check_refused_repetition(refusal)?;
                    }
                    Some((_, CallResult::Refused(_) | CallResult::Unknown)) => {}
                }
            }
            (CallResult::Done(_) | CallResult::Refused(_) | CallResult::Unknown, _) => {}
        }
        // If the platform refuses one of two simultaneous attempts, the other can still take
        // effect.
        let is_refused_by_platform =
            matches!(&result, CallResult::Refused(refusal) if refusal.kind.is_empty());
        let result = match is_refused_by_platform && given_up.contains(&operation) {
            true => CallResult::Unknown,
            false => result,
        };
        let result = finished.map_or(result, CallResult::Done);
        // The result of a repetition is recorded only if the first result was unknown.
        let reveals =
            matches!((&*earlier, &result), (Some((_, CallResult::Unknown)), CallResult::Done(_)));
        if earlier.is_none() || reveals {
            match &result {
                CallResult::Done(response) => {
                    if id.is_some() {
                        self.acknowledged += 1;
                        let pause =
                            self.now - std::mem::replace(&mut self.acknowledged_at, self.now);
                        self.write_pause_max = self.write_pause_max.max(pause);
                    }
                    workload.completed(call, Ok(response));
                }
                CallResult::Refused(refusal) => workload.completed(call, Err(refusal)),
                CallResult::Unknown => {}
            }
            *earlier = Some((self.now, result));
        }
        Ok(())
    }

    /// Repeats an operation that has no result yet.
    pub(crate) fn give_up(&mut self, partition: usize, operation: usize) {
        if self.partitions[partition].operations[operation].result.is_none() {
            self.partitions[partition].given_up.insert(operation);
            self.repeat_operation(partition, operation);
        }
    }

    /// Repeats an operation under its idempotency key, at any gateway of the partition.
    fn repeat_operation(&mut self, partition: usize, operation: usize) {
        let partitions = self.partitions.len();
        let gateways = (partition..self.gateways.len()).step_by(partitions).count();
        let gateway = partition + partitions * self.random.index(gateways);
        if self.gateways[gateway].pending() < PENDING_MAX && !self.is_ineffective(gateway) {
            self.repeated += 1;
            self.send_operation(gateway, operation);
        }
    }

    fn send_operation(&mut self, gateway: usize, index: usize) {
        let sender = &mut self.gateways[gateway];
        let Partition { operations, last_response, .. } = &self.partitions[sender.partition];
        let operation = &operations[index];
        let required = match operation.consistency {
            Consistency::Linearizable => *last_response,
            Consistency::AtLeast(position) => position,
            Consistency::Rerun => LogIndex(0),
        };
        let actions = sender.send(self.now, index, operation, required, self.plan.request_timeout);
        self.begin_request(gateway, actions);
    }

    pub(crate) fn begin_request(&mut self, gateway: usize, actions: Vec<GatewayAction>) {
        if self.gateways[gateway].next_tick_at > self.now + GATEWAY_TICK {
            self.schedule_gateway_tick(gateway, self.now + GATEWAY_TICK);
        }
        self.perform_actions(gateway, actions);
    }
}
