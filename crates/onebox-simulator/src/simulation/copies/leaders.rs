//! The leaders of the cluster, as a mirror and a second site see them. They serve the recorded log,
//! as far as the present leader has it.

use onebox_copies::second_site::Primary;
use onebox_replica::PeerId;
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;

use crate::random::Random;
use crate::simulation::{Phase, Simulation};

/// The largest number of entries in a response.
const ENTRIES_MAX: u64 = 80;

pub(crate) struct Leaders<'s> {
    pub(crate) simulation: &'s Simulation,
    pub(crate) random: Random,
    /// The whole cluster is gone.
    pub(crate) are_lost: bool,
}

impl Leaders<'_> {
    /// Returns the first and the last entry that the leader can send.
    pub(crate) fn reach(&mut self, partition: u32) -> Result<(LogIndex, LogIndex), String> {
        let (simulation, partition) = (self.simulation, partition as usize);
        let fails = self.are_lost || (simulation.phase == Phase::Faults && self.random.one_in(16));
        let leader =
            simulation.leader(partition).filter(|it| simulation.paused_until(it.machine).is_none());
        let running =
            leader.and_then(|leader| simulation.machines[leader.machine].running(partition));
        let status = running.filter(|_| !fails).ok_or("no leader responds")?.replica.status();
        let recorded = simulation.partitions[partition].checker.entries.last();
        Ok((status.events_from.max(LogIndex(1)), status.applied.min(recorded)))
    }
}

impl Primary for Leaders<'_> {
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String> {
        Ok(self.reach(partition)?.1)
    }

    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        let (first, last) = self.reach(partition)?;
        let log = &self.simulation.partitions[partition as usize].checker.log[..last.0 as usize];
        let entries =
            log.iter().skip(from.max(first).0 as usize - 1).map(|(entry, _)| entry.clone());
        Ok(entries.take(self.random.between(1, ENTRIES_MAX) as usize).collect())
    }

    fn fence(&mut self, _: u32, _: PeerId) -> Result<(), String> {
        Err("only the loss of the cluster causes a promotion".to_owned())
    }

    fn pause(&mut self) {}
}
