//! Runs with a quorum in memory. All safety invariants apply, with any number of crashes.
//!
//! The cluster may stay unavailable in one case: without its rejoining replicas, a partition has no
//! majority. The run then continues after `cluster recover`.

use onebox_copies::survivor::have_quorum;
use onebox_replica::peer::PeerBody;
use onebox_replica::{Durability, PeerId};
use onebox_store::log::LogEntry;
use onebox_store::{LogIndex, Term};

use crate::invariants::tenants::NewWorkload;
use crate::plan::faults::{Fault, OF_STORE};
use crate::random::Random;
use crate::report::tally::UNFINISHED;
use crate::report::trace::Location;
use crate::report::verdict::Violation;
use crate::simulation::copies::disaster::Way;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::{Machine, ReplicaId};
use crate::world::turn_effects::TurnEffects;

/// The faults that end no process uncleanly.
const WITHOUT_CRASH: [Fault; 14] = [
    Fault::Isolate,
    Fault::StaleLeader,
    Fault::CutPair,
    Fault::CutOneWay,
    Fault::Lossy,
    Fault::Duplicated,
    Fault::Slow,
    Fault::Congested,
    Fault::SlowDisk,
    Fault::DiskHang,
    Fault::ClockJump,
    Fault::ClockDrift,
    Fault::Transfer,
    Fault::Restart,
];

impl Machine {
    fn is_rejoining(&self, partition: usize) -> bool {
        self.running(partition).is_some_and(|running| running.replica.status().is_rejoining)
    }
}

impl Simulation {
    /// Returns the number of machines that rejoin, or may have to rejoin after their next start.
    pub(crate) fn unclean_machines(&self) -> usize {
        if self.plan.durability == Durability::Disk {
            return 0;
        }
        let is_unclean = |machine: &&Machine| {
            machine.process.is_none()
                || machine.power_fails_at.is_some()
                || machine.messages_left.is_some()
                || machine.is_in_endless_turn()
                || (0..self.partitions.len()).any(|partition| machine.is_rejoining(partition))
        };
        self.machines.iter().filter(is_unclean).count()
    }

    /// Returns true if this run omits the fault now. Otherwise most runs would lose their majority
    /// within seconds, and test nothing afterwards.
    pub(crate) fn omits(&self, fault: Fault) -> bool {
        // After these faults, a node applies older entries again, which may need the previous build.
        let replays = matches!(
            fault,
            Fault::CorruptCheckpoint
                | Fault::CorruptCluster
                | Fault::BadSector
                | Fault::OldCopy
                | Fault::MisdirectedWrite
        );
        (replays && self.deploying.is_some())
            || (self.plan.spares_majority
                && !WITHOUT_CRASH.contains(&fault)
                && !OF_STORE.contains(&fault)
                && 2 * (self.unclean_machines() + 1) >= self.machines.len())
    }

    /// Checks a turn. Also passes the sent entries to the checker, because they can be committed
    /// before they are in any log frame.
    pub(crate) fn check_memory_quorum(
        &mut self,
        ReplicaId { machine, partition }: ReplicaId,
        effects: &TurnEffects,
    ) -> Result<(), Violation> {
        let machine = &mut self.machines[machine];
        let running = machine.running(partition).expect("only a running replica takes turns");
        let status = running.replica.status();
        for message in &effects.messages {
            let Some(PeerBody::Raft(raft)) = &message.body else { continue };
            if !machine.corrupted {
                machine.promises[partition].check_rejoin(PeerId(message.from), &status, raft)?;
            }
            for entry in &raft.entries {
                self.partitions[partition].checker.entries_logged(&[LogEntry {
                    index: LogIndex(entry.index),
                    term: Term(entry.term),
                    kind: entry.kind as u8,
                    data: entry.data.to_vec(),
                }])?;
            }
        }
        Ok(())
    }

    /// Recovers the cluster if too few replicas can vote when the time limit for recovery is over.
    pub(crate) fn recover_if_majority_is_lost(&mut self, new_workload: &mut NewWorkload<'_>) {
        let since = match self.phase {
            Phase::Degraded { since }
            | Phase::Recovering { since }
            | Phase::CatchingUp { since } => since,
            Phase::Faults | Phase::Done => return,
        };
        if self.plan.durability == Durability::Disk
            || self.now <= since + self.recovery_limit()
            || !(0..self.partitions.len()).any(|partition| self.has_lost_majority(partition))
        {
            return;
        }
        self.needs_recovery = true;
        self.note(Location::Cluster, "too few replicas can vote after unclean stops".to_owned());
        self.rehearse_recovery_now(&mut Random::stream(self.options.seed, "recovery", self.now));
        self.end_all_faults();
        if self.lose_cluster(Way::Survivors(self.machines.len()), new_workload) {
            self.phase = Phase::Recovering { since: self.now };
            return self.wake_gateways(self.now);
        }
        self.end_unfinished(UNFINISHED);
    }

    fn has_lost_majority(&self, partition: usize) -> bool {
        let can_vote = |(number, machine): &(usize, &Machine)| {
            !self.broken.contains(number) && !machine.is_rejoining(partition)
        };
        let voting = self.machines.iter().enumerate().filter(can_vote);
        let voting: Vec<PeerId> = voting.map(|(_, machine)| machine.id()).collect();
        // A replica uses the last membership that it has applied.
        let mut replicas = self.machines.iter().filter_map(|machine| machine.running(partition));
        self.machines.iter().any(|machine| machine.is_rejoining(partition))
            && (!have_quorum(&self.partitions[partition].members.1, &voting)
                || !replicas.any(|running| {
                    voting.contains(&running.replica.id())
                        && have_quorum(running.replica.membership(), &voting)
                }))
    }
}
