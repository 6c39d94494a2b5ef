//! Moves tenants between partitions: the operator starts and cancels moves, and each leader runs
//! the mover of a node. Some commands of movers arrive a second time, seconds late.

use std::ops::ControlFlow;

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::moves::mover::{COMMAND_TIME_MAX, MoverStep};
use onebox_replica::capabilities::moves::{MoveCommand, Step, is_moving};
use onebox_service::attempt::Reply;
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{Code, Keyspace, Outcome, keyspace};
use prost::Message;

use crate::invariants::tenants::{OTHER, Role};
use crate::plan::capabilities::Capability;
use crate::plan::faults::Fault;
use crate::report::verdict::Violation;
use crate::simulation::event::{Event, Packet};
use crate::simulation::{Phase, Simulation};
use crate::world::callers::{Mover, PendingCaller};
use crate::world::machine::ReplicaId;

const MOVES_END: &str = "moves end, and leave one copy";
/// Microseconds by which the repetition of a command is late at most.
const DELAY_MAX: u64 = 2_000_000;
/// The first platform rows of a tenant that must leave with it. Retained responses come before
/// them, and expire later.
const IDEMPOTENCY_KEYS: u32 = 3;

impl Simulation {
    /// Sometimes starts or cancels a move.
    pub(crate) fn operate_moves(&mut self) {
        if !self.plan.has(Capability::Moves) || self.phase != Phase::Faults || self.random.one_in(2)
        {
            return;
        }
        let drawn = self.tenants.draw(&mut self.random);
        let is_resident = self.tenants.all[drawn].role == Role::Resident;
        let tenant = &self.tenants.all[if is_resident { OTHER } else { drawn }];
        let Some((from, _)) = tenant.history.served else { return };
        let to = self.random.index(self.additions.open);
        let step = if self.random.one_in(5) { Step::Cancel } else { Step::Start };
        let command = MoveCommand::of_operator(step, &tenant.name, (from as u32, to as u32));
        if let Some(leader) = self.leader(from) {
            self.admin_command(leader, PartitionCommand::Move(Box::new(command)));
        }
    }

    /// Lets the mover of a leader search for work, unless it waits.
    pub(crate) fn poll_mover(&mut self, replica: ReplicaId) {
        let running = self.machines[replica.machine].running(replica.partition);
        let running =
            running.filter(|it| it.mover_due <= self.now && it.replica.status().is_leader);
        if let Some(Ok(step)) = running.map(|it| MoverStep::search(it.replica.view())) {
            self.take_mover_step(replica, step);
        }
    }

    fn take_mover_step(&mut self, replica: ReplicaId, step: MoverStep) {
        let Some(running) = self.machines[replica.machine].running_mut(replica.partition) else {
            return;
        };
        match step {
            MoverStep::Wait(micros, result) => {
                running.mover_due = self.now + micros;
                match result {
                    Some(Ok(end)) if end.error.is_empty() => {
                        self.tally.meet(Capability::Moves);
                        self.tally.reach("moves: finished");
                        let stage =
                            PartitionProgress::read(running.replica.view()).map(|it| it.stage());
                        if let Ok(stage @ (Stage::Running | Stage::Cancelling | Stage::Finished)) =
                            stage
                        {
                            self.tally.reach(&format!("moves: during a migration: {stage:?}"));
                        }
                    }
                    Some(Ok(end)) => self.tally.reach(&format!("moves: cancelled: {}", end.error)),
                    Some(Err(_)) | None => {}
                }
            }
            MoverStep::Send(partition, command) => {
                running.mover_due = self.now + COMMAND_TIME_MAX;
                let mover = Mover { replica, deadline: running.mover_due };
                match self
                    .leader(partition as usize)
                    .filter(|_| (partition as usize) < self.additions.open)
                {
                    Some(leader) => self.send_move_command(mover, leader, *command),
                    None => self.continue_move(mover, Err(Code::Unavailable.into())),
                }
            }
        }
    }

    fn send_move_command(&mut self, mover: Mover, to: ReplicaId, command: MoveCommand) {
        // Random times rarely hit the few milliseconds around a switch.
        if command.step() == Step::Activate
            && self.injects(Fault::PowerLoss)
            && self.random.one_in(16)
        {
            let machine = self.random.choose(&[mover.replica.machine, to.machine]);
            let when = self.now + self.random.below(2 * self.plan.sync_delay.1);
            self.at(when, Event::PowerLoss(machine, self.machines[machine].incarnation));
        }
        let (from, packet) =
            (mover.replica.machine, Packet::Move(to.partition, Box::new((mover, command))));
        if self.fails_one_in(16) {
            let (when, packet) = (self.now + self.random.below(DELAY_MAX), packet.clone());
            self.at(when, Event::Deliver { from, to: to.machine, packet });
        }
        self.send_within_cluster(from, to.machine, packet);
    }

    fn send_within_cluster(&mut self, from: usize, to: usize, packet: Packet) {
        match from == to {
            true => self.at(self.now + 1, Event::Deliver { from, to, packet }),
            false => self.send(from, to, packet),
        }
    }

    pub(crate) fn receive_move_command(
        &mut self,
        to: ReplicaId,
        mover: Mover,
        command: MoveCommand,
    ) {
        let command = PartitionCommand::Move(Box::new(command));
        self.give_command(to, PendingCaller::Mover(mover), command);
    }

    pub(crate) fn reply_to_mover(&mut self, from: usize, mover: Mover, reply: Reply) {
        let response = match reply {
            Reply::Done { response, .. } => {
                Ok(MoveCommand::decode(&response[..]).expect("it is valid"))
            }
            Reply::Refused(refusal) => Err(refusal),
            _ => Err(Code::Unavailable.into()),
        };
        let packet = Packet::MoveReply(Box::new((mover, response)));
        self.send_within_cluster(from, mover.replica.machine, packet);
    }

    pub(crate) fn continue_move(&mut self, mover: Mover, response: Outcome<MoveCommand>) {
        let running = self.machines[mover.replica.machine].running(mover.replica.partition);
        if running.is_some_and(|running| running.mover_due == mover.deadline) {
            self.take_mover_step(mover.replica, MoverStep::after(response));
        }
    }

    /// Checks that exactly one id serves each tenant, and that its other ids have no rows.
    pub(crate) fn check_moves_ended(&self) -> Result<(), Violation> {
        for tenant in self.tenants.all.iter().filter(|tenant| tenant.history.ids.len() > 1) {
            let (name, history) = (&tenant.name, &tenant.history);
            for &(partition, id) in &history.ids {
                let Some(running) = self.machines[0].running(partition) else { continue };
                let (view, mut has_rows) = (running.replica.view(), false);
                let end = keyspace::key(id, u32::MAX, 0, &());
                let _ =
                    view.scan(&keyspace::key(id, 0, IDEMPOTENCY_KEYS, &()), &end, &mut |_, _| {
                        has_rows = true;
                        ControlFlow::Break(())
                    });
                let serves = history.served == Some((partition, id));
                if is_moving(view, name) != Ok(false)
                    || (history.served.is_none() && !tenant.is_doomed)
                    || (has_rows && !serves)
                    || serves != (onebox_replica::tenant(view, name) == Ok(Some(id)))
                {
                    let served = history.served;
                    let what = format!(
                        "partition {partition} has {id} of {name}, which {served:?} serves; rows: {has_rows}"
                    );
                    return Err((MOVES_END, what));
                }
            }
        }
        Ok(())
    }
}
