//! Adds partitions during a run. Each founder learns of a partition at its own time, and some commands
//! of an opening arrive a second time, seconds late.

use std::collections::{BTreeSet, VecDeque};

use onebox_replica::capabilities::growth::{Growth, GrowthCommand};
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, RecordKind};
use onebox_replica::{Bootstrap, Membership, PartitionCommand, PeerId};
use onebox_service::attempt::Reply;

use crate::invariants::partition::Partition;
use crate::random::Random;
use crate::report::trace::Location;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::world::callers::PendingCaller;

/// Microseconds after which an opening without a response starts over.
const COMMAND_TIME_MAX: u64 = 500_000;

/// The added partitions of a run.
pub(crate) struct Additions {
    /// The partitions below this number accept tenants.
    pub(crate) open: usize,
    /// The founders that have not learned of their partition.
    pub(super) unaware: BTreeSet<(PeerId, usize)>,
    /// The remaining commands of an opening, and the time of its last command.
    opening: (VecDeque<(u32, GrowthCommand)>, u64),
    late: Vec<(u32, GrowthCommand)>,
    random: Random,
}

impl Additions {
    pub(crate) fn new(seed: u64, open: usize) -> Additions {
        let (unaware, opening, late) = Default::default();
        Additions { open, unaware, opening, late, random: Random::stream(seed, "growth", 0) }
    }
}

impl Simulation {
    pub(crate) fn operate_growth(&mut self) {
        let may_grow = self.plan.partitions_max > self.plan.homes;
        let Some(leader) = self.leader(0).filter(|_| may_grow) else { return };
        let view = self.machines[leader.machine].running(0).expect("a leader runs").replica.view();
        let (Ok(row), Ok(opening)) = (Growth::read(view), GrowthCommand::opening(view)) else {
            return;
        };
        while let Some(founders) = row.founders(self.partitions.len() as u32) {
            self.add_partition(founders);
        }
        (self.additions.open..row.open as usize).for_each(|it| self.open_partition(it));
        self.inform_founders(leader.machine);
        if self.now > self.additions.opening.1 + COMMAND_TIME_MAX {
            self.additions.opening.0 = opening.into();
            self.continue_opening();
        }
        let Additions { random, late, .. } = &mut self.additions;
        if self.phase == Phase::Faults && random.one_in(3) {
            let total = random.between(self.plan.homes as u64 + 1, self.plan.partitions_max as u64);
            let add = (0, GrowthCommand::add(self.plan.homes as u32, total as u32));
            let command = late.pop().unwrap_or(add);
            self.send_growth_command(command, PendingCaller::Operator);
        }
    }

    /// Begins to check the next partition. No machine has a replica of it yet.
    pub(crate) fn add_partition(&mut self, founders: &[u64]) {
        let (number, voters) =
            (self.partitions.len(), Vec::from_iter(founders.iter().copied().map(PeerId)));
        let (members, keys) =
            (Membership::of_voters(voters.clone()), self.erasures.keyring.keys(number));
        self.partitions.push(Partition::new(number, false, members, keys));
        let allowed = self.partitions[0].checker.formats.allowed();
        self.partitions[number].checker.formats.allow(allowed);
        self.plan.partitions += 1;
        self.additions.unaware.extend(voters.iter().map(|voter| (*voter, number)));
        for machine in &mut self.machines {
            let is_founder = voters.contains(&machine.id());
            let bootstrap =
                if is_founder { Bootstrap::Voters(voters.clone()) } else { Bootstrap::Join };
            machine.added.insert(number, bootstrap);
            machine.closed.insert(number, false);
        }
        // The checks of a disaster need a copy of each partition.
        (self.backup, self.last_backup) = (None, None);
        self.note(Location::Cluster, format!("partition {number} is added on {founders:x?}"));
    }

    /// A founder opens its replica even if the partition has removed it meanwhile.
    fn inform_founders(&mut self, leader: usize) {
        for (id, partition) in self.additions.unaware.clone() {
            let machine = self.machine_of(id.0);
            if let Some(machine) = machine.filter(|it| self.reaches(*it, leader))
                && self.additions.random.one_in(2)
            {
                self.additions.unaware.remove(&(id, partition));
                self.machines[machine].closed.remove(&partition);
                self.drain(machine);
            }
        }
    }

    fn open_partition(&mut self, number: usize) {
        let checker = &self.partitions[number].checker;
        let mut entries =
            checker.log.iter().flat_map(|(it, _)| decrypt_entry(&checker.keys, &it.data));
        let inherits = |entry: Entry<'_>| {
            entry.records().map_while(Result::ok).any(|it| it.kind == RecordKind::Growth)
        };
        if !entries.any(|data| Entry::decode(&data).is_ok_and(inherits)) {
            let message = format!("partition {number} is open, and has not committed them");
            self.violated("an added partition has the defaults of its cluster", message);
        }
        self.additions.open = number + 1;
        self.tally.reach(match self.phase {
            Phase::Faults => "placement: partitions added during faults",
            _ => "placement: partitions added after faults",
        });
    }

    pub(crate) fn continue_opening(&mut self) {
        let Some(command) = self.additions.opening.0.pop_front() else { return };
        self.additions.opening.1 = self.now;
        if self.additions.random.one_in(4) {
            self.additions.late.push(command.clone());
        }
        self.send_growth_command(command, PendingCaller::Opening(self.now));
    }

    pub(crate) fn opening_reported(&mut self, sent_at: u64, reply: &Reply) {
        if sent_at == self.additions.opening.1 && matches!(reply, Reply::Done { .. }) {
            // The operator must not start over before the next command.
            self.additions.opening.1 = self.now;
            self.at(self.now + 1, Event::Opening);
        }
    }

    fn send_growth_command(&mut self, (to, command): (u32, GrowthCommand), caller: PendingCaller) {
        if let Some(leader) = self.leader(to as usize) {
            self.give_command(leader, caller, PartitionCommand::Growth(command));
        }
    }
}
