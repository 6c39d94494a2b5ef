//! The phase after the random faults. A minority of the machines breaks and stays broken, and the
//! others must serve requests. Then the broken machines are repaired, and must catch up while clients
//! continue.

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::buggify;
use onebox_store::LogIndex;

use crate::plan::faults::Fault;
use crate::random::Random;
use crate::report::trace::Location;
use crate::simulation::Simulation;
use crate::world::machine::ReplicaId;

/// The number under which the network registers the machines that stay cut off.
const CUT_OFF: usize = usize::MAX;
/// Microseconds after which a disk would respond again. The run ends earlier.
const HANGS_FOR: u64 = 24 * 3_600_000_000;

impl Simulation {
    /// Breaks a minority of the machines. Returns false if the other machines could not serve
    /// requests without it, for example because one of them has lost its disk.
    pub(crate) fn break_minority(&mut self) -> bool {
        let minority_max = (self.machines.len() - 1) / 2;
        if !self.options.faults.contains(&Fault::BrokenMinority)
            || self.options.is_without_faults()
            || minority_max == 0
        {
            return false;
        }
        let is_possible = self.all_machines_are_intact_voters();
        let count = self.fault_counts.entry(Fault::BrokenMinority).or_default();
        if !is_possible {
            count.1 += 1;
            return false;
        }
        count.0 += 1;
        // A replica with a wrong state would be a further broken machine. A leader cannot prevent
        // this itself, because a machine with a hanging disk still looks reachable.
        buggify::disable(LEADER_MEMORY_FAILS);
        buggify::disable("memory fails");
        let mut random = Random::stream(self.options.seed, "broken minority", 0);
        let mut working: Vec<usize> = (0..self.machines.len()).collect();
        for _ in 0..=random.index(minority_max) {
            let machine = working.swap_remove(random.index(working.len()));
            self.break_machine(machine, &mut random);
            self.broken.push(machine);
        }
        true
    }

    fn break_machine(&mut self, machine: usize, random: &mut Random) {
        let what = match random.below(4) {
            0 => {
                self.machines[machine].kill();
                self.machines[machine].is_off = true;
                "off"
            }
            1 => {
                // The gateways reach the other machines, and perhaps also this one.
                self.cut(machine, CUT_OFF, random.below(2), true);
                "cut off"
            }
            2 => {
                self.machines[machine].disk_hangs_until = self.now + HANGS_FOR;
                "without a responding disk"
            }
            _ => {
                self.machines[machine].fill_disk(random.below(300_000));
                "without disk space"
            }
        };
        self.note(Location::Machine(machine), format!("the machine stays {what}"));
    }

    /// Repairs the broken machines, and records which entries they must apply while clients
    /// continue.
    pub(crate) fn repair_minority(&mut self) {
        self.end_all_faults();
        for (number, partition) in self.partitions.iter_mut().enumerate() {
            partition.has_recovered = false;
            let last = partition.checker.entries.last();
            let replicas =
                self.broken.iter().map(|&machine| ReplicaId { machine, partition: number });
            self.lagging.extend(replicas.map(|replica| (replica, last)));
        }
        self.broken.clear();
    }

    /// Returns true if the repaired machines have applied the entries that they lacked.
    pub(crate) fn have_lagging_caught_up(&self) -> bool {
        let applied = |ReplicaId { machine, partition }| {
            let running = self.machines[machine].running(partition);
            running.map_or(LogIndex(0), |running| running.replica.status().applied)
        };
        self.lagging.iter().all(|(replica, last)| applied(*replica) >= *last)
    }
}
