//! The copies from which a lost cluster continues.

use std::sync::Arc;

use onebox_replica::copies::consistent_cut::{PartitionCopy, Ties};
use onebox_replica::copies::restore::RestoredPartition;
use onebox_replica::copies::survivor::{Survivor, most_complete};
use onebox_replica::copies::{ArchivedCopy, ArchivedState, Moment, Progress, RebuildOptions};
use onebox_replica::{Membership, PeerId};
use onebox_service::Fault;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::{Disk, LogIndex};

use super::Way;
use crate::plan::Plan;
use crate::simulation::Simulation;
use crate::simulation::copies::restore::open;
use crate::world::keyring::Keyring;
use crate::world::machine::Machine;

/// The copy of one partition.
pub(super) enum Copy {
    OnDisk(Box<Survivor>),
    Archived(Box<ArchivedCopy>),
}

impl Simulation {
    /// Returns a copy of each partition, or `None` if one of them has no complete copy.
    pub(super) fn find_copies(
        &mut self,
        way: Way,
        keyring: &Keyring,
    ) -> Result<Option<Vec<Copy>>, Fault> {
        let partitions = 0..self.partitions.len();
        let survivors = match way {
            Way::Archive => {
                let archive = self.archive.as_ref().expect("the run has an archive");
                let open = |partition| {
                    let (archive, keys) = (open(archive, partition)?, keyring.keys(partition));
                    Ok(Copy::Archived(Box::new(ArchivedCopy::open(
                        archive,
                        keys,
                        Moment::End,
                        false,
                    )?)))
                };
                return partitions.map(open).collect::<Result<_, _>>().map(Some);
            }
            Way::Backup => {
                self.open_backup(self.last_backup.as_ref().expect("it exists"), keyring)?
            }
            Way::Promotion => {
                self.second_site.take().expect("it exists").take_over(self, keyring.clone())?
            }
            Way::Survivors(count) => {
                let is_intact = |it: &&Machine| !it.corrupted && !it.checkpoint_corrupted;
                let first = self.random.index(self.machines.len());
                let machines = self.machines[first..].iter().chain(&self.machines[..first]);
                let machines = Vec::from_iter(machines.filter(is_intact).take(count));
                let selected =
                    partitions.map(|partition| self.select_survivor(&machines, keyring, partition));
                let Some(survivors) = selected.collect::<Result<_, _>>()? else { return Ok(None) };
                survivors
            }
        };
        Ok(Some(survivors.into_iter().map(|it| Copy::OnDisk(Box::new(it))).collect()))
    }

    fn select_survivor(
        &self,
        machines: &[&Machine],
        keyring: &Keyring,
        partition: usize,
    ) -> Result<Option<Survivor>, Fault> {
        // A replica that waits for its first snapshot has no state.
        let open_disk =
            |it: &&Machine| self.plan.open_survivor((&it.disk, it.node), keyring, partition).ok();
        let mut survivors = Vec::from_iter(machines.iter().filter_map(open_disk));
        let selected = most_complete(&Vec::from_iter(survivors.iter().map(Survivor::log_end)));
        let Some(mut survivor) = selected.map(|it| survivors.swap_remove(it)) else {
            return Ok(None);
        };
        let archived = &self.partitions[partition].archived;
        let is_joining =
            self.partitions[partition].checker.is_before_timeline(survivor.log_end().index);
        if let Some(archive) = self.archive.as_ref().filter(|_| archived.exists() && !is_joining) {
            survivor.use_archive(open(archive, partition)?)?;
            survivor.use_later_entries(open(archive, partition)?)?;
        }

        Ok((survivor.first_entry() <= archived.last().next() && !is_joining).then_some(survivor))
    }

    /// Writes a partition up to an entry to the disk of a new node.
    pub(super) fn write_copy(
        &self,
        (copy, last): (Copy, LogIndex),
        (machine, plan): (&mut Machine, &Plan),
        partition: usize,
    ) -> Result<(), Fault> {
        let disk: Arc<dyn Disk> = machine.disk_of(partition, plan)?;
        match copy {
            Copy::OnDisk(mut survivor) => {
                survivor.give_up_after(last);
                let restored = RestoredPartition::new(disk, plan.log_options(machine.node));
                survivor.copy_to(restored, &mut |_, _| {}).map(drop)
            }
            Copy::Archived(_) => {
                let members = Some(Membership::of_voters([PeerId::of(machine.node)]));
                let options = RebuildOptions { members, ..(&machine.replica_config(plan)).into() };
                let archive = open(self.archive.as_ref().expect("it has the copy"), partition)?;
                let (service, moment) = (&self.service, Moment::Entry(last));
                let mut state =
                    ArchivedState::open(archive, &disk, service, options, moment, &mut |_| {})?;
                state.advance(moment, &mut |_| {})?;
                state.into_snapshot().map(drop)
            }
        }
    }
}

impl Copy {
    /// Returns the last entry that the copy shares with the committed log, and its later entries.
    pub(super) fn compare(
        &mut self,
        log: &[(LogEntry, u64)],
    ) -> Result<(LogIndex, Vec<LogEntry>), Fault> {
        let (mut shared, mut later) = (self.states()[0], Vec::new());
        loop {
            let entries = self.entries(LogIndex(shared.0 + later.len() as u64 + 1))?;
            if entries.is_empty() {
                return Ok((shared, later));
            }
            for entry in entries {
                match later.is_empty()
                    && log.get(shared.0 as usize).is_some_and(|it| it.0.term == entry.term)
                {
                    true => shared = entry.index,
                    false => later.push(entry),
                }
            }
        }
    }

    fn inner(&mut self) -> &mut dyn PartitionCopy {
        match self {
            Copy::OnDisk(survivor) => &mut **survivor,
            Copy::Archived(archived) => &mut **archived,
        }
    }
}

impl PartitionCopy for Copy {
    fn keys(&self) -> Keys {
        match self {
            Copy::OnDisk(survivor) => survivor.keys(),
            Copy::Archived(archived) => archived.keys(),
        }
    }

    fn states(&self) -> Vec<LogIndex> {
        match self {
            Copy::OnDisk(survivor) => survivor.states(),
            Copy::Archived(archived) => archived.states(),
        }
    }

    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        self.inner().ties(state, progress)
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        self.inner().entries(from)
    }
}
