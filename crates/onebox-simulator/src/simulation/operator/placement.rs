//! Runs the production planner, opens and deletes replicas as a node does, and lets machines leave,
//! return and lose their disks.
//!
//! After the last fault, the layout must settle. The run then turns the placement off, so that the
//! final checks compare all partitions on all machines.

use std::collections::BTreeSet;

use onebox_replica::capabilities::placement::layout::{Condition, Layout, Node, Partition};
use onebox_replica::capabilities::placement::planner::{Planner, PlannerConfig, progress_of};
use onebox_replica::capabilities::placement::{PlacementCommand, vacancy};
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{Membership, PartitionCommand};
use onebox_service::attempt::Reply;
use onebox_service::buggify;
use onebox_store::LogIndex;
use prost::Message;

use crate::plan::faults::Fault;
use crate::random::Random;
use crate::report::trace::{Location, TraceEventKind};
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::world::callers::PendingCaller;
use crate::world::machine::{Machine, ReplicaId};

const CONFIG: PlannerConfig =
    PlannerConfig { lost_after: 2_000_000, move_interval: 100_000, stall_max: 8_000_000 };
/// The longest microseconds after which a command arrives a second time.
const DELAY_MAX: u64 = 8_000_000;

/// The changes of members per partition within which a layout must settle. A move takes six.
const SETTLING_CHANGES_MAX: usize = 60;

/// The state of a run while it places replicas.
pub(crate) struct Placement {
    /// The planner and its machine.
    planner: (usize, Planner),
    replicas_min: usize,
    /// The partition that has one more replica, if it exists.
    important: usize,
    /// The machine that leaves, if it exists.
    leaving: usize,
    zones: usize,
    /// The nodes that a planner has given up. Their hosts can get another replica.
    lost: BTreeSet<u64>,
    /// Commands with the time of their arrival and their partition.
    late: Vec<(u64, usize, PlacementCommand)>,
    /// The changes of members after the last fault, and the time by which the last copy must end.
    settling: (usize, u64),
    random: Random,
}

impl Placement {
    pub(crate) fn new(seed: u64, replicas_min: usize) -> Placement {
        // These faults assume that a majority of all machines votes in each partition.
        buggify::disable(LEADER_MEMORY_FAILS);
        buggify::disable("memory fails");
        let mut random = Random::stream(seed, "placement", 0);
        Placement {
            planner: (0, Planner::new(CONFIG)),
            replicas_min,
            important: usize::MAX,
            leaving: usize::MAX,
            zones: 1 + random.index(3),
            lost: BTreeSet::new(),
            late: Vec::new(),
            settling: (0, 0),
            random,
        }
    }

    fn replicas(&self, partition: usize) -> usize {
        self.replicas_min + usize::from(partition == self.important)
    }
}

/// The first two machines share a host.
fn host_of(machine: usize) -> usize {
    machine.max(1)
}

impl Simulation {
    pub(crate) fn operate_placement(&mut self) {
        self.change_cluster();
        for (partition, command) in self.due_placement_commands() {
            if let Some(leader) = self.leader(partition) {
                self.note(self.location(leader), format!("planner sends {command:x?}"));
                let command = PartitionCommand::Placement(command);
                self.admin_command(leader, command);
            }
        }
        for machine in 0..self.machines.len() {
            self.replicas_of(machine).for_each(|replica| self.adjust_replica(replica));
        }
    }

    fn change_cluster(&mut self) {
        let may_lose_disk = self.injects(Fault::WipedDisk)
            && self.is_placement_settled()
            && self.unclean_machines() == 0;
        let Some(it) = self.placement.as_mut().filter(|_| self.phase == Phase::Faults) else {
            return;
        };
        match it.random.below(24) {
            0 | 1 => it.leaving = it.random.index(self.machines.len() + 1),
            2 => it.important = it.random.index(self.partitions.len() + 1),
            3 | 4 if may_lose_disk => {
                let machine = it.random.index(self.machines.len());
                self.trace.add(self.now, Location::Machine(machine), TraceEventKind::DiskReplaced);
                self.tally.reach("placement: lost disks");
                self.machines[machine].wipe();
                self.at(self.now + CONFIG.lost_after, Event::Start(machine));
            }
            _ => {}
        }
    }

    fn due_placement_commands(&mut self) -> Vec<(usize, PlacementCommand)> {
        let (Some(leader), Some(it)) = (self.leader(0), &self.placement) else { return Vec::new() };
        let (mut layout, now) = (self.layout_seen_by(leader.machine, it), self.now);
        let it = self.placement.as_mut().expect("the run places replicas");
        if it.planner.0 != leader.machine {
            it.planner = (leader.machine, Planner::new(CONFIG));
        }
        let next = it.planner.1.step(now, &mut layout);
        let lost = layout.nodes.iter().filter(|(_, node)| node.condition == Condition::Lost);
        it.lost.extend(lost.map(|(id, _)| *id));
        if let Some((partition, command)) = next.clone().filter(|_| self.phase == Phase::Faults) {
            it.late.push((now + it.random.below(DELAY_MAX), partition, command));
        }
        let late = it.late.extract_if(.., |(at, ..)| *at <= now);
        late.map(|(_, partition, command)| (partition, command)).chain(next).collect()
    }

    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        let runs =
            |it: usize| self.machines[it].process.is_some() && self.paused_until(it).is_none();
        let is_cut = from != to && (self.network.is_cut(from, to) || self.network.is_cut(to, from));
        runs(from) && runs(to) && !is_cut
    }

    fn layout_seen_by(&self, planner: usize, placement: &Placement) -> Layout {
        let node = |(number, machine): (usize, &Machine)| {
            let condition = match self.reaches(planner, number) {
                false => Condition::Down,
                true if number == placement.leaving => Condition::Leaving,
                true => Condition::Up,
            };
            let [host, zone] =
                [host_of(number), host_of(number) % placement.zones].map(|it| it.to_string());
            (machine.id().0, Node { host, zone, condition })
        };
        let partition = |number: usize| {
            let reached = (0..self.machines.len()).filter(|it| self.reaches(planner, *it));
            let replicas =
                reached.filter_map(|it| Some(&self.machines[it].running(number)?.replica));
            // This can be a leader that another one has replaced.
            let leader = replicas.clone().find(|it| it.status().is_leader);
            let learner = leader.and_then(|it| it.membership().learners.first());
            let progress = replicas.clone().find(|it| Some(&it.id().0) == learner).map(|learner| {
                let it = learner.status();
                progress_of(
                    learner.readiness(&it).is_ready(),
                    it.applied.0,
                    it.snapshot_progress,
                    it.events_missing,
                )
            });
            let ready = replicas.filter(|it| it.readiness(&it.status()).is_ready());
            Partition {
                members: leader.map(|it| it.membership().clone()).unwrap_or_default(),
                leader: leader.map(|it| it.id().0),
                replicas: placement.replicas(number),
                progress,
                ready: ready.map(|it| (it.id().0, it.status().events_missing)).collect(),
            }
        };
        Layout {
            nodes: self.machines.iter().enumerate().map(node).collect(),
            partitions: (0..self.partitions.len()).map(partition).collect(),
        }
    }

    /// Opens the replica of a member, and closes and deletes that of any other machine. Unlike a node,
    /// a machine restarts its process to open or close a replica.
    fn adjust_replica(&mut self, ReplicaId { machine, partition }: ReplicaId) {
        let leader = self.leader(partition).filter(|it| self.reaches(machine, it.machine));
        let adjusted = &mut self.machines[machine];
        let (id, incarnation) = (adjusted.id(), adjusted.incarnation);
        if self.additions.unaware.contains(&(id, partition)) {
            return;
        }
        let is_member = self.partitions[partition].members.1.contains(id);
        if self.placement.is_none() || (is_member && leader.is_some()) {
            if adjusted.closed.remove(&partition).is_some() {
                self.drain(machine);
            }
            return;
        }
        let Some(leader) = leader else { return };
        let is_vacant = *adjusted.closed.entry(partition).or_insert(false);
        if adjusted.running(partition).is_some() {
            self.drain(machine);
        } else if !is_vacant {
            let command = PartitionCommand::Placement(PlacementCommand::confirm_absence(id));
            self.give_command(leader, PendingCaller::Absence { machine, incarnation }, command);
        }
    }

    /// Deletes a replica that has been closed since the question, if the leader confirms its absence.
    pub(crate) fn absence_reported(&mut self, replica: ReplicaId, incarnation: u64, reply: &Reply) {
        let (ReplicaId { machine: number, partition }, Reply::Done { response, .. }) =
            (replica, reply)
        else {
            return;
        };
        if !self.is_running(number, incarnation) {
            return;
        }
        let floor = LogIndex(u64::decode(&response[..]).expect("the response is valid"));
        self.note(self.location(replica), format!("deletes its replica at entry {floor}"));
        let is_interrupted = self.injects(Fault::PowerLossAtWork) && self.random.one_in(8);
        let machine = &mut self.machines[number];
        if is_interrupted {
            machine.lose_power_after(self.random.below(16));
        }
        let disk = machine.disk_of(partition, &self.plan);
        if disk.and_then(|disk| vacancy::vacate(&*disk, floor)).is_ok() {
            machine.closed.entry(partition).and_modify(|is_vacant| *is_vacant = true);
            self.tally.reach("placement: deleted replicas");
        }
        if machine.has_lost_power() {
            self.tally.reach("placement: interrupted deletions");
            self.power_loss(number);
        }
    }

    pub(crate) fn machine_of(&self, node: u64) -> Option<usize> {
        self.machines.iter().position(|machine| machine.id().0 == node)
    }

    /// Checks the members that follow the last known ones.
    pub(crate) fn check_placement(&mut self, partition: usize, members: &Membership) {
        let copied_at = self.now + self.recovery_limit() + self.fetch_limit();
        if let Some(Placement { settling, .. }) = &mut self.placement
            && self.phase != Phase::Faults
            && settling.0 < SETTLING_CHANGES_MAX * self.partitions.len()
        {
            *settling = (settling.0 + 1, copied_at);
        }
        let Some(placement) = &self.placement else { return };
        let (before, after) = (&self.partitions[partition].members.1.voters, &members.voters);
        let change =
            format!("the voters of partition {partition} change from {before:x?} to {after:x?}");
        let host = |node: &u64| self.machine_of(*node).map(host_of);
        let kept = before.iter().filter(|node| !placement.lost.contains(node));
        let taken = BTreeSet::from_iter(kept.filter_map(host));
        let mut new = after.iter().filter(|node| !before.contains(node)).filter_map(host);
        if after.len() < before.len().min(placement.replicas_min) {
            self.violated("a partition keeps its number of replicas", change);
        } else if new.any(|host| taken.contains(&host)) {
            self.violated("replicas are on different hosts", change);
        }
    }

    /// Returns true if each partition has its number of complete voters on different hosts, and no other
    /// machine has its data.
    pub(crate) fn is_placement_settled(&self) -> bool {
        let Some(placement) = &self.placement else { return true };
        self.partitions.iter().enumerate().all(|(number, partition)| {
            let (since, members) = &partition.members;
            let holders = members.voters.iter().filter_map(|node| self.machine_of(*node));
            let hosts =
                BTreeSet::from_iter(holders.filter(|it| *it != placement.leaving).map(host_of));
            let is_in_place = |machine: &Machine| match members.contains(machine.id()) {
                true => machine.running(number).is_some_and(|it| {
                    it.has_all_events()
                        && it.replica.status().applied >= *since
                        && machine.committed[number] >= *since
                }),
                false => machine.closed.get(&number) == Some(&true),
            };
            [hosts.len(), members.peers().len()] == [placement.replicas(number); 2]
                && !members.is_joint()
                && self.machines.iter().all(is_in_place)
        })
    }

    /// Returns true if the planner has no further move. The placement must be settled.
    pub(crate) fn is_placement_balanced(&self) -> bool {
        let Some(placement) = &self.placement else { return true };
        let layout = self.layout_seen_by(0, placement);
        layout.nodes.values().all(|it| it.condition != Condition::Down)
            && layout.partitions.iter().all(|it| it.leader.is_some())
            && layout.next_change().is_none()
    }

    /// Returns true if the cluster serves, and its replicas may still move, one after the other.
    pub(crate) fn is_placement_settling(&self) -> bool {
        self.placement.as_ref().is_some_and(|it| self.now < it.settling.1)
            && self.partitions.iter().all(|partition| partition.has_recovered)
    }

    /// Returns the machine that reads a partition for another one: that one, or else the leader.
    pub(crate) fn holder_for(&self, machine: usize, partition: usize) -> usize {
        let is_voter = self.partitions[partition].members.1.is_voter(self.machines[machine].id());
        let leader = self.leader(partition).filter(|_| self.placement.is_some() && !is_voter);
        leader.map_or(machine, |leader| leader.machine)
    }
}
