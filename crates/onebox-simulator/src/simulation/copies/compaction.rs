//! Compacts a copy of the archive at the end of a run, in several steps, and gives up its
//! originals. Store faults, power losses and competing compactions interrupt the steps.

mod moved;

use std::collections::BTreeMap;

use onebox_copies::{
    Compacted, CompactedStream, Compaction, CompactionError, CompactionOptions, CompactionProgress,
    Moment,
};
use onebox_replica::Bootstrap;
use onebox_replica::archive::CheckpointName;
use onebox_service::{Fault, TenantId};
use onebox_store::LogIndex;

use crate::plan::faults::{self, OF_STORE};
use crate::random::Random;
use crate::report::archive_paths::ArchivePath;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::recovery::{NEW_TIMELINE, NODE};
use crate::simulation::copies::restore::{open, upload_all};
use crate::world::cluster_archive::ClusterArchive;
use crate::world::keyring::Keyring;
use crate::world::machine::Machine;

const EQUAL: &str = "compacted events write the rows of the checkpoint";
const COMPLETE: &str = "a published stream is readable, and stands for all events";
const USABLE: &str = "an archive without its originals verifies, restores and continues";

/// The attempts of a step that faults may interrupt.
const INTERRUPTIONS_MAX: usize = 3;
/// The power fails during one of so many disk operations of an attempt, if it has so many.
const POWER_LOSS_OPERATIONS_MAX: u64 = 400;

/// The archive of one partition, in a copy of the store.
struct Rehearsal<'s> {
    simulation: &'s Simulation,
    archive: ClusterArchive,
    partition: usize,
    keyring: Keyring,
}

/// The copy of the store in which a rehearsal has compacted one partition.
pub(crate) struct CompactedCopy {
    archive: ClusterArchive,
    partition: usize,
}

impl Simulation {
    pub(crate) fn check_compaction(
        &self,
        partition: usize,
    ) -> Result<Option<CompactedCopy>, Violation> {
        let Some(archive) = &self.archive else { return Ok(None) };
        let random = &mut Random::stream(self.options.seed, "compaction", partition as u64);
        let (archive, keyring) = (archive.copy(self.timeline), self.erasures.keyring.original());
        let mut rehearsal = Rehearsal { simulation: self, archive, partition, keyring };
        let checkpoints = open(&rehearsal.archive, partition).and_then(|archive| {
            let is_own = |name: &CheckpointName| name.index.0 >= archive.descriptor().first;
            Ok(Vec::from_iter(archive.checkpoints()?.into_iter().filter(is_own)))
        });
        let mut checkpoints = checkpoints.map_err(|fault| (COMPLETE, fault.to_string()))?;
        checkpoints.retain(|it| !self.partitions[partition].checker.is_migrating_at(it.index));
        let Some(newest) = checkpoints.first() else { return Ok(None) };
        if self.is_partial(partition, self.partitions[partition].archived.last()) {
            // The command refuses this, too.
            self.tally
                .skip("the compaction", "the archive ends before the erasure of a destroyed key");
            return Ok(None);
        }
        // The first compaction still has the keys of the tenants that are erased later.
        let first = checkpoints[random.index(checkpoints.len())].index;
        rehearsal.compact(first, random)?;
        rehearsal.keyring = self.erasures.keyring.newest();
        rehearsal.check_stream(first)?;
        let gives_up_first = random.one_in(2);
        if gives_up_first {
            rehearsal.give_up(random)?;
        }
        if first < newest.index {
            self.count(ArchivePath::ContinuedCompaction);
            rehearsal.compact(newest.index, random)?;
            rehearsal.check_stream(newest.index)?;
        }
        if !gives_up_first {
            rehearsal.give_up(random)?;
        }
        rehearsal.check_restore(random).map_err(|what| (USABLE, what))?;
        Ok(Some(CompactedCopy { archive: rehearsal.archive, partition }))
    }
}

impl Rehearsal<'_> {
    /// Calls `work` on a new machine. Its power fails after a number of disk operations.
    fn attempt<T>(
        &self,
        operations: Option<u64>,
        progress: &mut dyn FnMut(CompactionProgress),
        work: impl FnOnce(&mut Compaction<'_>) -> Result<T, CompactionError>,
    ) -> Result<T, CompactionError> {
        let Simulation { plan, service, .. } = self.simulation;
        let mut machine = Machine::new(0, 0, NODE, Bootstrap::Single);
        machine.keyring = self.keyring.clone();
        let (scratch, states) =
            (&machine.disk_of(self.partition, plan)?, (&machine.replica_config(plan)).into());
        if let Some(operations) = operations {
            machine.lose_power_after(operations);
        }
        let archive = open(&self.archive, self.partition)?;
        work(&mut Compaction { archive, service, scratch, states, progress })
    }

    fn begin_fault(&self, random: &mut Random) {
        let faults = [random.choose(&OF_STORE), faults::Fault::StoreLostReply];
        self.archive.store.begin_fault(0, random.choose(&faults));
    }

    /// Repeats a compaction until its stream exists. Only faults may fail it, and no wrong rule.
    fn compact(&self, until: LogIndex, random: &mut Random) -> Result<(), Violation> {
        let options = |random: &mut Random| CompactionOptions {
            until: Moment::Entry(until),
            from_originals: false,
            run: random.next_u64(),
            part_bytes: random.choose(&[1 << 10, 1 << 20, 1 << 20]),
        };
        for _ in 0..random.index(INTERRUPTIONS_MAX + 1) {
            self.begin_fault(random);
            let (options, operations) = (options(random), random.below(POWER_LOSS_OPERATIONS_MAX));
            let result = self.attempt(Some(operations), &mut |_| {}, |it| it.run(options));
            self.archive.store.end_all_faults();
            if let Err(error @ CompactionError::Refused(..)) = result {
                return Err((EQUAL, format!("{error:?}")));
            }
        }
        let competitor = options(random);
        let mut competitor = random.one_in(4).then_some(competitor);
        let (options, mut other) = (options(random), Ok(Compacted::Overtaken));
        let compete = &mut |step| {
            if let Some(options) = competitor.take_if(|_| step == CompactionProgress::Compared(0)) {
                other = self.attempt(None, &mut |_| {}, |it| it.run(options));
            }
        };
        match (self.attempt(None, compete, |it| it.run(options)), other) {
            (Err(error), _) | (_, Err(error)) => Err((EQUAL, format!("{error:?}"))),
            (Ok(Compacted::Published(..)), Ok(Compacted::Published(..))) => {
                Err((COMPLETE, "two compactions have published the same stream".to_owned()))
            }
            (Ok(own), Ok(_)) => {
                if matches!(own, Compacted::Overtaken) {
                    self.simulation.count(ArchivePath::CompetingCompaction);
                }
                Ok(())
            }
        }
    }

    /// Reads the newest stream, and compares its tenants with the events of the cluster.
    fn check_stream(&self, index: LogIndex) -> Result<(), Violation> {
        let failed = |fault: Fault| (COMPLETE, fault.to_string());
        let keys = self.keyring.keys(self.partition);
        let stream = open(&self.archive, self.partition)
            .and_then(|archive| CompactedStream::open(&archive, &keys))
            .map_err(failed)?;
        let stream = stream.filter(|stream| stream.index() == index);
        let mut stream = stream.ok_or((COMPLETE, format!("no stream ends at entry {index}")))?;
        while let Some(batch) = stream.next_batch().map_err(failed)? {
            if keys.is_destroyed(batch.tenant()) {
                return Err(("erased tenants are gone", format!("{} is readable", batch.tenant())));
            }
        }
        let mut expected = self.events_until(index);
        for (id, tenant) in stream.tenants() {
            let range = (tenant.first_event, tenant.last_event);
            if Some(range).filter(|(first, last)| first <= last) != expected.remove(id) {
                return Err((COMPLETE, format!("the stream has {tenant:?}")));
            }
        }
        // The default tenant is never erased, and never moves.
        match expected.get(&TenantId::DEFAULT) {
            Some((_, last)) => Err((COMPLETE, format!("the stream lacks {last} events"))),
            None => Ok(()),
        }
    }

    /// Returns the numbers of the first and the last event of each id, up to an entry.
    fn events_until(&self, last: LogIndex) -> BTreeMap<TenantId, (u64, u64)> {
        let mut numbers = BTreeMap::new();
        let events = self.simulation.partitions[self.partition].checker.events.iter();
        for (id, position) in events.take_while(|(_, position)| position.entry <= last) {
            numbers.entry(*id).or_insert((position.number, 0)).1 = position.number;
        }
        numbers
    }

    /// Gives up the originals. The last attempt may be one that a fault interrupts.
    fn give_up(&self, random: &mut Random) -> Result<(), Violation> {
        let cut = self.attempt(None, &mut |_| {}, |it| it.plan_cut(Moment::End));
        let Some(cut) = cut.map_err(|error| (USABLE, format!("{error:?}")))? else { return Ok(()) };
        let attempt = || open(&self.archive, self.partition)?.give_up(&cut, &mut |_| {});
        self.simulation.count(ArchivePath::OriginalsGivenUp);
        self.begin_fault(random);
        let interrupted = attempt();
        self.archive.store.end_all_faults();
        if interrupted.is_err() && random.one_in(2) {
            attempt().map_err(|fault| (USABLE, fault.to_string()))?;
        }
        Ok(())
    }

    /// Restores the end of the archive. The new timeline then continues the stream of its parent.
    fn check_restore(&self, random: &mut Random) -> Result<(), String> {
        let Rehearsal { simulation, ref archive, partition, ref keyring } = *self;
        let last = simulation.partitions[partition].archived.last();
        simulation.verify(archive, keyring, partition)?;
        if !random.one_in(3) || simulation.partitions[partition].checker.is_migrating_at(last) {
            return Ok(());
        }
        let mut node = simulation.restore(archive, partition, (Moment::End, last), random)?;
        let (archive, keyring) = (archive.copy(NEW_TIMELINE), node.machine.keyring.clone());
        node.running_mut().replica.set_archive(archive.config(partition));
        let uploaded = upload_all(&mut node);
        node.machine.kill();
        uploaded?;
        let child = Rehearsal { simulation, archive, partition, keyring };
        child.compact(LogIndex(u64::MAX), random).map_err(|(_, what)| what)?;
        simulation.verify(&child.archive, &child.keyring, partition).map(drop)
    }
}
