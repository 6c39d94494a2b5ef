//! The copies from which a lost cluster continues.

use onebox_copies::pipeline::{Candidates, Damage, Error, Source};
use onebox_copies::{ArchivedCopy, Moment};
use onebox_service::Fault;
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;

use super::Way;
use crate::simulation::Simulation;
use crate::simulation::copies::restore::open;
use crate::world::keyring::Keyring;
use crate::world::machine::Machine;

/// The copy of one partition.
pub(super) type Copy = Box<dyn Source>;

impl Simulation {
    /// Returns a copy of each partition, or `None` if one of them has no complete copy.
    pub(super) fn find_copies(
        &mut self,
        way: Way,
        keyring: &Keyring,
    ) -> Result<Option<Vec<Copy>>, Error> {
        let partitions = 0..self.partitions.len();
        let survivors = match way {
            Way::Archive => {
                let archive = self.archive.as_ref().expect("the run has an archive");
                let open = |partition| {
                    let copy = ArchivedCopy::open(
                        open(archive, partition)?,
                        keyring.keys(partition),
                        Moment::End,
                        false,
                    )?;
                    Ok(Some(Box::new(copy) as Copy))
                };
                return partitions.map(open).collect();
            }
            Way::Backup => {
                self.open_backup(self.last_backup.as_ref().expect("it exists"), keyring)?
            }
            Way::Promotion => {
                self.second_site.take().expect("it exists").take_over(self, keyring.clone())?
            }
            Way::Survivors(count) => {
                let first = self.random.index(self.machines.len());
                let machines = self.machines[first..].iter().chain(&self.machines[..first]);
                let machines = Vec::from_iter(machines.take(count));
                return partitions.map(|it| self.choose_copy(&machines, keyring, it)).collect();
            }
        };
        Ok(Some(survivors.into_iter().map(|it| Box::new(it) as Copy).collect()))
    }

    fn choose_copy(
        &self,
        machines: &[&Machine],
        keyring: &Keyring,
        number: usize,
    ) -> Result<Option<Copy>, Error> {
        let partition = &self.partitions[number];
        let mut candidates = Candidates::new(number as u32, keyring.keys(number));
        let mut damage = Damage::Refused;
        for machine in machines {
            let survivor = self.plan.open_survivor((&machine.disk, machine.node), keyring, number);
            let is_damaged = machine.corrupted || machine.checkpoint_corrupted;
            if is_damaged {
                damage = Damage::Accepted;
                self.tally.reach("disasters: with a damaged survivor");
            }
            // A replica that waits for its first snapshot has no state.
            let has_state = survivor
                .as_ref()
                .map_or(is_damaged, |it| !partition.checker.is_before_timeline(it.log_end().index));
            candidates.survivors.extend(has_state.then(|| (machine.id().to_string(), survivor)));
        }
        let archive = self.archive.as_ref().filter(|_| partition.archived.exists());
        candidates.archive = archive.map(|it| open(it, number)).transpose()?;
        let chosen = match candidates.choose(damage) {
            Err(Error::NoCopy(_, faults)) if faults.is_empty() || damage == Damage::Accepted => {
                return Ok(None);
            }
            chosen => chosen?.0,
        };
        Ok((chosen.events_from <= partition.archived.last().next()).then_some(chosen.source))
    }
}

/// Returns the last entry that a copy shares with the committed log, and its later entries.
pub(super) fn compare(
    copy: &mut Copy,
    log: &[(LogEntry, u64)],
) -> Result<(LogIndex, Vec<LogEntry>), Fault> {
    let (mut shared, mut later) = (copy.states()[0], Vec::new());
    loop {
        let entries = copy.entries(LogIndex(shared.0 + later.len() as u64 + 1))?;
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
