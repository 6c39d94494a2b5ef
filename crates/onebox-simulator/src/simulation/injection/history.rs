//! Damages a history file after all replicas have caught up. The run ends only after the replica
//! has found the damage, and has repaired the file from its peers.

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::buggify;
use onebox_store::history::{HistoryName, HistoryScrub};

use crate::plan::faults::Fault;
use crate::random::Random;
use crate::report::trace::Location;
use crate::simulation::Simulation;

/// One in so many runs damages a file.
const DAMAGE_ONE_IN: u64 = 2;
/// The file is among so many of the oldest ones, so that the scrub reaches it soon.
const CANDIDATES_MAX: usize = 4;

pub(crate) struct DamagedHistory {
    machine: usize,
    partition: usize,
    name: HistoryName,
}

impl Simulation {
    /// Flips a bit of a history file or cuts it short, once in some runs. Returns true if it did.
    pub(crate) fn damage_history(&mut self) -> bool {
        let mut random = Random::stream(self.options.seed, "damaged history", 0);
        let machine = random.index(self.machines.len());
        let partition = random.index(self.partitions.len());
        // With an archive, the file can be the last copy of entries that are given up.
        let is_due = self.damaged_history.is_none()
            && random.one_in(DAMAGE_ONE_IN)
            && self.options.faults.contains(&Fault::CorruptLog)
            && !self.options.is_without_faults()
            && self.archive.is_none()
            && self.machines.iter().all(|machine| !machine.checkpoint_corrupted)
            && self.may_lose_disk(machine);
        let Some(running) = self.machines[machine].running_mut(partition).filter(|_| is_due) else {
            return false;
        };
        let log = running.replica.entries();
        let history = log.history();
        let names =
            std::iter::successors(history.file_after(None), |it| history.file_after(Some(*it)));
        let names = Vec::from_iter(names.take(CANDIDATES_MAX));
        let Some(&name) = names.get(random.index(names.len().max(1))) else { return false };
        running.replica.scrub_history();
        let path = format!("{}{}", self.plan.folder(partition), name.path());
        let disk = &self.machines[machine].disk;
        let Some(bytes) = disk.read_file(&path) else { return false };
        let offset = random.index(bytes.len());
        if random.one_in(3) {
            disk.write_file(&path, &bytes[..offset]);
        } else {
            disk.flip_bit(&path, offset as u64);
        }
        // A wrong block makes the whole repair begin again, and a divergence restarts the process.
        for point in ["a peer sends a wrong block", "memory fails", LEADER_MEMORY_FAILS] {
            buggify::disable(point);
        }
        self.note(Location::Machine(machine), format!("{path} is damaged at offset {offset}"));
        self.tally.reach("history: a damaged file");
        self.damaged_history = Some(DamagedHistory { machine, partition, name });
        true
    }

    /// Returns false from the damage until the repair.
    pub(crate) fn is_history_intact(&self) -> bool {
        let Some(DamagedHistory { machine, partition, name }) = self.damaged_history else {
            return true;
        };
        let Some(running) = self.machines[machine].running(partition) else { return false };
        let mut scrub = HistoryScrub::new(name);
        let mut steps = std::iter::repeat_with(|| scrub.step(&*running.disk));
        steps.find(|step| *step != Ok(true)) == Some(Ok(false))
    }
}
