//! Delivers the messages between machines, and between gateways and machines.

use onebox_client::admission::Ending;
use onebox_replica::capabilities::deliveries::dispatcher::Completion;
use onebox_replica::peer::PeerBody;
use onebox_replica::{Input, PartitionCommand, PeerMessage, Read, Token};
use onebox_service::Time;
use onebox_service::attempt::{Command, Reply, RequestId, RequestStatus};
use onebox_service::delivery::DeliveryResponse;
use onebox_store::LogIndex;
use prost::Message;

use crate::invariants::checker::Checker;
use crate::invariants::requests::wrong_results_fail;
use crate::simulation::Simulation;
use crate::simulation::event::{Event, Packet};
use crate::workload::CallResult;
use crate::world::callers::{Origin, PendingCaller, ReplicaReply};
use crate::world::gateway::{GatewayAction, GatewayActions, Purpose, ReadRequest, Request};
use crate::world::machine::ReplicaId;

/// Microseconds between two ticks of a gateway.
pub(crate) const GATEWAY_TICK: u64 = 20_000;
/// Microseconds between two ticks of a gateway without pending requests.
const GATEWAY_IDLE_TICK: u64 = 1_000_000;

impl Simulation {
    // ---- messages ----

    pub(crate) fn send_to_peer(&mut self, sender: ReplicaId, message: Box<PeerMessage>) {
        let ReplicaId { machine, partition } = sender;
        if let Some(PeerBody::SnapshotChunk(chunk)) = &message.body {
            let memberships = &self.partitions[partition].checker.memberships;
            self.require(memberships.check(LogIndex(chunk.snapshot_index), &chunk.membership));
        }
        let Some(to) = self.machine_of(message.to) else {
            self.receive_entries(sender, &message);
            return self.receive_backup_part(partition, *message);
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
    pub(crate) fn endpoint_of(&self, gateway: usize) -> usize {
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
            Packet::Attempt(partition, attempt) => {
                let (gateway, replica) = (from - machines, ReplicaId { machine: to, partition });
                let caller = PendingCaller::Attempt { gateway, id: attempt.id };
                if let Some(token) = self.register(replica, caller) {
                    self.give(replica, Input::Attempt(token, *attempt));
                } else if let Some(reply) = self.redirect_without_replica(replica) {
                    self.send(to, from, Packet::Reply(Box::new((attempt.id, reply))));
                }
            }
            Packet::Read(partition, read) => {
                let (number, ReadRequest { tenant, caller, call, consistency }) = *read;
                let (gateway, replica) = (from - machines, ReplicaId { machine: to, partition });
                if let Some(token) = self.register(replica, PendingCaller::Read { gateway, number })
                {
                    let deadline = self.machines[to].uptime(self.now) + self.plan.request_timeout;
                    let read = Read {
                        token,
                        tenant,
                        method: call.method,
                        caller,
                        body: call.body,
                        consistency,
                        deadline,
                    };
                    self.give(replica, Input::Read(read));
                } else if let Some(reply) = self.redirect_without_replica(replica) {
                    self.send(to, from, Packet::ReadReply(Box::new((number, reply))));
                }
            }
            Packet::Reply(reply) => {
                let ((id, reply), gateway) = (*reply, to - machines);
                let actions = self.gateways[gateway].receive(self.now, reply, |it, now, reply| {
                    it.reply(now, from as u64, id, reply)
                });
                self.perform_actions(gateway, actions);
            }
            Packet::ReadReply(reply) => {
                let ((number, reply), gateway) = (*reply, to - machines);
                let actions = self.gateways[gateway].receive(self.now, reply, |it, now, reply| {
                    it.read_reply(now, from as u64, number, reply)
                });
                self.perform_actions(gateway, actions);
            }
            Packet::NewLeader(partition) => {
                let actions = self.gateways[to - machines]
                    .step(self.now, partition, |it, now| it.leader_changed(now, from as u64));
                self.perform_actions(to - machines, actions);
            }
            Packet::Move(partition, command) => {
                self.receive_move_command(
                    ReplicaId { machine: to, partition },
                    command.0,
                    command.1,
                );
            }
            Packet::MoveReply(reply) => self.continue_move(reply.0, reply.1),
        }
    }

    /// Returns the reply of a process that does not hold a partition.
    fn redirect_without_replica(
        &self,
        ReplicaId { machine, partition }: ReplicaId,
    ) -> Option<ReplicaReply> {
        self.machines[machine].process.as_ref()?;
        let reply = Reply::NotLeader(self.leader(partition).map(|leader| leader.machine as u64));
        Some(ReplicaReply { partition, reply, position: LogIndex(0), time: Time(0) })
    }

    /// Shuts down the process of a machine gracefully.
    pub(crate) fn drain(&mut self, machine: usize) {
        if self.machines[machine].process.as_ref().is_some_and(|it| it.replicas.is_empty()) {
            return self.stopped(ReplicaId { machine, partition: 0 }, None);
        }
        self.replicas_of(machine).for_each(|replica| self.give(replica, Input::Drain));
    }

    /// Sends a request of the operator to a replica.
    pub(crate) fn admin_request(&mut self, replica: ReplicaId, input: impl FnOnce(Token) -> Input) {
        if let Some(token) = self.register(replica, PendingCaller::Operator) {
            self.give(replica, input(token));
        }
    }

    /// Sends a command of the operator to a replica.
    pub(crate) fn admin_command(&mut self, replica: ReplicaId, command: PartitionCommand) {
        self.give_command(replica, PendingCaller::Operator, command);
    }

    /// Gives a command to a replica, if its process is running. `caller` receives the reply.
    pub(crate) fn give_command(
        &mut self,
        replica: ReplicaId,
        caller: PendingCaller,
        command: PartitionCommand,
    ) {
        if let Some(token) = self.register(replica, caller) {
            self.give(replica, Input::command(token, command));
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
        let ReplicaId { machine, partition } = replica;
        let running =
            self.machines[machine].running_mut(partition).expect("only a running replica replies");
        let onebox_replica::Status { time, .. } = running.replica.status();
        let is_growing = self.restored_at > 0 && running.replica.membership().voters.len() < 3;
        let Some(caller) = running.callers.remove(&token) else {
            return self.violated(
                "one reply per request",
                format!("machine {machine} replies to {token:?}, which is not pending"),
            );
        };
        // A restore can end between a request and the record of its failure.
        let has_failed = if let PendingCaller::Attempt { id, .. } = caller
            && self.restored_at == 0
        {
            self.partitions[partition].failed.add(id, &reply)
        } else {
            false
        };
        let may_lack_dispute = || {
            let lived_here = |tenant: &usize| {
                self.partitions[partition].checker.ids.values().any(|it| it == tenant)
            };
            let mut others = self.partitions.iter().filter(|it| it.checker.partition != partition);
            let has_moved_tenant = others.any(|it| it.checker.ids.values().any(lived_here));
            !has_failed && (self.machines[machine].incarnation > 1 || has_moved_tenant)
        };
        if let Err((invariant, message)) =
            wrong_results_fail::check(&self.plan, (may_lack_dispute, is_growing), &reply)
        {
            return self.violated(invariant, message);
        }
        let reply = match reply {
            // Replicas identify the leader by its peer id, gateways by its machine.
            Reply::NotLeader(Some(leader)) => {
                Reply::NotLeader(self.machine_of(leader).map(|machine| machine as u64))
            }
            other => other,
        };
        match caller {
            PendingCaller::Attempt { gateway, id } => {
                let reply = ReplicaReply { partition, reply, position, time };
                let packet = Packet::Reply(Box::new((id, reply)));
                self.send(machine, self.endpoint_of(gateway), packet);
            }
            PendingCaller::Read { gateway, number } => {
                let reply = ReplicaReply { partition, reply, position, time };
                let packet = Packet::ReadReply(Box::new((number, reply)));
                self.send(machine, self.endpoint_of(gateway), packet);
            }
            // The replica cannot report a status now. The query is not repeated.
            PendingCaller::RequestStatus(_) => {}
            PendingCaller::ErasureStatus(tenant) => self.erasure_reported(replica, tenant, &reply),
            PendingCaller::Absence { machine, incarnation } => {
                self.absence_reported(ReplicaId { machine, partition }, incarnation, &reply)
            }
            PendingCaller::Opening(sent_at) => self.opening_reported(sent_at, &reply),
            PendingCaller::Mover(mover) => self.reply_to_mover(machine, mover, reply),
            PendingCaller::Backup(round) => {
                self.backup_confirmed((partition, round), &reply, position)
            }
            PendingCaller::MigrationProgress => self.migration_reported(replica, &reply),
            PendingCaller::Functions { acts, revision } => {
                self.functions_reported(replica, &reply, acts, revision)
            }
            PendingCaller::Operator => {
                self.note(self.location(replica), format!("reply to the operator: {reply:?}"));
            }
        }
    }

    /// Queries the status of a request from all replicas, including those that incorrectly consider
    /// themselves the leader.
    pub(crate) fn query_request_status(&mut self, partition: usize, id: RequestId, tenant: usize) {
        for machine in 0..self.machines.len() {
            let replica = ReplicaId { machine, partition };
            if let Some(token) = self.register(replica, PendingCaller::RequestStatus(id)) {
                let name = self.tenants.all[tenant].name.clone();
                self.give(replica, Input::RequestStatus(token, id, name));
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
        let checked = self.partitions[partition].checker.status_reported(id, status);
        self.require(checked);
    }

    // ---- gateways ----

    /// Sends a command through a gateway. Only a dispatcher, which `origin` names, gets the result.
    pub(crate) fn send_command(&mut self, command: Command, origin: Option<Origin>) {
        let (Command::Delivery { tenant, .. }
        | Command::CreateTenant { name: tenant }
        | Command::PlaceTenant { name: tenant, .. }) = &command
        else {
            unreachable!("the operator and the dispatchers do not send {command:?}")
        };
        let request = (tenant.clone(), Request::Write(command));
        let gateway = usize::from(self.is_ineffective(0));
        self.begin_request(gateway, request, origin.map_or(Purpose::Operator, Purpose::Action));
    }

    /// Sends a request for a tenant.
    pub(crate) fn begin_request(
        &mut self,
        gateway: usize,
        request: (String, Request),
        purpose: Purpose,
    ) {
        if self.gateways[gateway].next_tick_at > self.now + GATEWAY_TICK {
            self.schedule_gateway_tick(gateway, self.now + GATEWAY_TICK);
        }
        let times = (self.now, self.now + self.plan.request_timeout);
        let actions = self.gateways[gateway].send(times, request, purpose);
        self.perform_actions(gateway, actions);
    }

    /// Notifies half of the gateways of a new leader. On a real cluster, only the gateway on the
    /// leader's node is notified.
    pub(crate) fn announce_leader(&mut self, ReplicaId { machine, partition }: ReplicaId) {
        for gateway in 0..self.gateways.len() {
            if self.gateways[gateway].random.one_in(2) {
                self.send(machine, self.endpoint_of(gateway), Packet::NewLeader(partition));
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

    fn perform_actions(&mut self, gateway: usize, actions: GatewayActions) {
        let from = self.endpoint_of(gateway);
        for (partition, action) in actions {
            match action {
                GatewayAction::SendAttempt { to, attempt } => {
                    self.send(from, to as usize, Packet::Attempt(partition, Box::new(attempt)))
                }
                GatewayAction::SendRead { to, number, read } => {
                    self.send(from, to as usize, Packet::Read(partition, Box::new((number, read))))
                }
                GatewayAction::Redirected(id) => {
                    self.tally.reach("moves: redirected writes");
                    let Checker { refused, committed, .. } =
                        &mut self.partitions[partition].checker;
                    let checked = refused.add(id, committed);
                    self.require(checked);
                }
                GatewayAction::Complete(Purpose::Operation(sent), completion) => {
                    let ending = if completion.result == CallResult::Unknown {
                        Ending::Unanswered
                    } else {
                        Ending::Answered
                    };
                    let checked = self.complete_operation((gateway, partition), &sent, completion);
                    self.require(checked);
                    self.complete_surge_operation(sent.number, ending);
                }
                GatewayAction::Complete(Purpose::Action(origin), completion) => {
                    let completion = match completion.result {
                        CallResult::Done(response) => Completion::Executed(
                            DeliveryResponse::decode(&response[..]).expect("the response is valid"),
                        ),
                        CallResult::Refused(refusal) => refusal.into(),
                        CallResult::Unknown => Completion::failed("timeout"),
                    };
                    self.schedule_completion(origin, completion);
                }
                GatewayAction::Complete(Purpose::Webhook(tenant, key), completion) => {
                    self.complete_webhook(tenant, &key, &completion);
                }
                GatewayAction::Complete(Purpose::Operator, _) => {}
            }
        }
    }
}
