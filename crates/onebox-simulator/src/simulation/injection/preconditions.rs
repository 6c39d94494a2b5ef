//! Decides whether the cluster can survive another fault. The invariants hold only while a majority
//! keeps its disks and its clocks.

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::buggify;

use crate::invariants::partition::Partition;
use crate::simulation::Simulation;
use crate::world::machine::{Machine, RunningReplica};

/// Microseconds between two starts with a clock that is months or years wrong.
const WRONG_YEAR_INTERVAL: u64 = 30_000_000;

/// Microseconds of a day.
pub(crate) const DAY: u64 = 24 * 3_600_000_000;

/// Microseconds after which a request to remove a node has arrived or is lost.
const REMOVAL_IN_DOUBT: u64 = 10_000_000;

impl Simulation {
    /// Returns true if a majority of the clocks is right while the clock of this machine is wrong.
    pub(crate) fn may_have_wrong_year(&self, machine: usize) -> bool {
        if self.now < self.wrong_year_at + WRONG_YEAR_INTERVAL && self.wrong_year_at > 0 {
            // Other machines remember a clock for a while.
            return false;
        }
        let is_growing = |it: &Partition| it.members.1.voters.len() < self.machines.len();
        if self.restored_at > 0 && self.partitions.iter().any(is_growing) {
            // The clocks of the machines that have not joined yet do not count.
            return false;
        }
        let is_wrong = |(number, other): &(usize, &Machine)| {
            *number == machine || other.clock_ahead.unsigned_abs() > DAY
        };
        let wrong = self.machines.iter().enumerate().filter(is_wrong).count();
        wrong * 2 < self.machines.len()
    }

    /// Returns true if a checkpoint of the machine can be damaged. The node rebuilds it from its
    /// own log and history, so that several machines can have damaged checkpoints at once.
    pub(crate) fn may_damage_checkpoint(&self, machine: usize) -> bool {
        let damaged = &self.machines[machine];
        let has_all_events = damaged
            .process
            .as_ref()
            .is_some_and(|process| process.replicas.values().all(RunningReplica::has_all_events));
        has_all_events && !damaged.corrupted && !buggify::happened(LEADER_MEMORY_FAILS)
    }

    /// Returns true if a majority of the disks is intact and works while the disk of this machine
    /// hangs.
    pub(crate) fn may_hang(&self, machine: usize) -> bool {
        let hangs = |(number, other): &(usize, &Machine)| {
            *number == machine || other.disk_hangs_until > self.now || other.corrupted
        };
        let hanging = self.machines.iter().enumerate().filter(hangs).count();
        self.machines.len() == 1 || hanging * 2 < self.machines.len()
    }

    /// Returns true if a machine may lose its data. The invariants hold only while a majority keeps
    /// its disks, so all other machines must have intact disks, and must be voters. Their disks
    /// must already contain the membership that makes them voters. Another machine must have all
    /// events.
    pub(crate) fn may_lose_disk(&self, machine: usize) -> bool {
        let has_all_events = |(number, other): (usize, &Machine)| {
            let process = other.process.as_ref().filter(|_| number != machine);
            process.is_some_and(|it| it.replicas.values().all(RunningReplica::has_all_events))
        };
        self.machines.len() > 2
            && self.machines.iter().enumerate().any(has_all_events)
            && self.machines[machine].power_fails_at.is_none()
            && self.all_machines_are_intact_voters()
    }

    /// Returns true if all other machines have applied everything in the log of a machine. It can
    /// then return to an older copy of its data: until another node tells it so, it votes with the
    /// old log.
    pub(crate) fn others_have_all(&self, machine: usize) -> bool {
        let last = |partition: usize| {
            let running = self.machines[machine].running(partition)?;
            Some(running.replica.status().last)
        };
        (0..self.partitions.len()).all(|partition| {
            let applied =
                |other: &Machine| Some(other.running(partition)?.replica.status().applied);
            self.machines
                .iter()
                .all(|other| last(partition).is_some() && applied(other) >= last(partition))
        })
    }

    /// Returns true if all machines have intact disks, are voters of all partitions, and know that
    /// they are.
    pub(crate) fn all_machines_are_intact_voters(&self) -> bool {
        if buggify::happened(LEADER_MEMORY_FAILS) {
            // The state of each machine may be needed to decide which one is correct.
            return false;
        }
        // A diverged machine is broken already: it needs a majority to confirm another state.
        let awaits_state = |machine: &Machine| {
            let mut replicas = machine.process.iter().flat_map(|process| process.replicas.values());
            replicas.any(|running| running.replica.status().snapshot_progress.is_some())
        };
        if self.has_diverged && self.machines.iter().any(awaits_state) {
            return false;
        }
        let all_vote = |(number, partition): (usize, &Partition)| {
            let (since, members) = &partition.members;
            let votes = |machine: &Machine| {
                members.voters.contains(&machine.id().0)
                    && machine.committed.get(number) >= Some(since)
            };
            members.peers().len() == self.machines.len()
                && !members.is_joint()
                && self.machines.iter().all(votes)
        };
        // A newer keyring can invalidate a checkpoint, which only a complete history replaces.
        let has_state = |machine: &Machine| {
            let replicas = machine.process.as_ref().map(|process| &process.replicas);
            !machine.has_replaced_keyring
                || replicas.is_some_and(|all| all.values().all(RunningReplica::has_all_events))
        };
        self.machines.iter().all(|machine| !machine.corrupted && has_state(machine))
            && self.placement.is_none()
            && !self.is_removal_possible()
            && self.unclean_machines() == 0
            && self.partitions.iter().enumerate().all(all_vote)
    }

    /// Returns true if a node may still be removed by an earlier request: the request is recent, or
    /// a replica has entries that are not applied yet.
    fn is_removal_possible(&self) -> bool {
        let requested = self.machines.iter().filter_map(|machine| machine.removal_requested_at);
        let Some(last) = requested.max() else { return false };
        let is_idle = |running: &RunningReplica| {
            let status = running.replica.status();
            let (applied, last) = (status.applied, status.last);
            applied == last
        };
        let are_idle = |machine: &Machine| {
            machine.paused_until <= self.now
                && machine
                    .process
                    .as_ref()
                    .is_some_and(|process| process.replicas.values().all(is_idle))
        };
        self.now < last + REMOVAL_IN_DOUBT || !self.machines.iter().all(are_idle)
    }
}
