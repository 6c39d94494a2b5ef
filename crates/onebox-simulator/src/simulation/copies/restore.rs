//! Verifies the archive at the end of a run, and restores random moments from a copy of the store,
//! as `archive verify` and `restore --until` do. Store faults and power losses interrupt the restores.

use onebox_copies::{ArchivedState, Moment, RebuildOptions, Verified};
use onebox_replica::archive::Archive;
use onebox_replica::capabilities::timelines::{self, CopyMark};
use onebox_replica::{Bootstrap, EndedTimeline, Input, Membership, PartitionCommand};
use onebox_service::Fault;
use onebox_store::LogIndex;

use crate::invariants::log::erased_tenants_are_gone;
use crate::plan::faults::{self, OF_STORE};
use crate::random::Random;
use crate::report::archive_paths::ArchivePath;
use crate::report::tally::WRONG_HASHES;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::recovery::{NEW_TIMELINE, NODE};
use crate::world::cluster_archive::ClusterArchive;
use crate::world::keyring::Keyring;
use crate::world::lone_replica::LoneReplica;
use crate::world::machine::Machine;

const VERIFIES: &str = "the archive passes its verification";
const EXACT: &str = "a restore has the state of its moment";
const CONTINUES: &str = "a new timeline continues the archive";

/// The attempts of a restore that faults may interrupt.
const INTERRUPTIONS_MAX: usize = 8;
/// The power fails during one of so many disk operations of an attempt.
const POWER_LOSS_OPERATIONS_MAX: u64 = 100;
/// Ticks within which a new timeline must have archived its entries and a checkpoint.
const UPLOAD_TICKS_MAX: u64 = 400;

impl Simulation {
    /// `has_wrong_hashes` is true if a leader with a memory failure has logged hashes of wrong rows.
    pub(crate) fn check_archive(&mut self, has_wrong_hashes: bool) -> Result<(), Violation> {
        let Some(archive) = self.archive.clone() else { return Ok(()) };
        let mut random = Random::stream(self.options.seed, "restore", 0);
        let mut compacted = Vec::new();
        for partition in 0..self.partitions.len() {
            self.check_uploads(partition)?;
            let archived = &self.partitions[partition].archived;
            archived.check_chunks(&archive.reliable(partition))?;
            let last = archived.last();
            if has_wrong_hashes {
                self.tally.skip("restores and compactions of the archive", WRONG_HASHES);
            }
            if !archived.exists() || last == LogIndex(0) || has_wrong_hashes {
                continue;
            }
            let verified = self
                .verify(&archive, &self.erasures.keyring, partition)
                .map_err(|what| (VERIFIES, what))?;
            self.compare_state(partition, (verified.last.index, verified.digest.0), last)
                .map_err(|what| (VERIFIES, what))?;
            let index = LogIndex(random.between(1, last.0));
            let time = archived.time_of(LogIndex(random.between(1, last.0)));
            let other = [(Moment::Entry(index), index), (Moment::End, last)];
            let moments = [(Moment::Time(time), archived.last_until(time)), random.choose(&other)];
            let mut restore = |(moment, last)| {
                let copy = archive.copy(self.timeline);
                self.restore(&copy, partition, (moment, last), &mut random)
                    .map_err(|what| (EXACT, format!("{moment:?}: {what}")))
            };
            restore(moments[0])?.machine.kill();
            let mut restored = restore(moments[1])?;
            self.check_new_timeline(&mut restored)?;
            restored.machine.kill();
            compacted.extend(self.check_compaction(partition)?);
        }
        self.check_moved_tenants(compacted)
    }

    pub(crate) fn verify(
        &self,
        archive: &ClusterArchive,
        keyring: &Keyring,
        partition: usize,
    ) -> Result<Verified, String> {
        let mut machine = Machine::new(0, 0, NODE, Bootstrap::Single);
        machine.keyring = keyring.newest();
        let config = machine.replica_config(&self.plan);
        let verified = open(archive, partition).and_then(|opened| {
            let scratch = machine.disk_of(partition, &self.plan)?;
            onebox_copies::verify(
                opened,
                &scratch,
                &self.service,
                (&config).into(),
                None,
                &mut |_| {},
            )
        });
        verified.map_err(|fault| fault.to_string())
    }

    /// Compares a position and a digest with the state of the cluster after the expected entry.
    fn compare_state(
        &self,
        partition: usize,
        (index, digest): (LogIndex, u128),
        expected: LogIndex,
    ) -> Result<(), String> {
        let known = self.partitions[partition].checker.entries.get(expected);
        let is_equal = known.is_some_and(|known| known.digest == digest);
        if index == expected && (is_equal || self.is_partial(partition, index)) {
            return Ok(());
        }
        Err(format!("found entry {index} with digest {digest}, expected {known:?}"))
    }

    /// Restores a moment whose last entry is known, starts the node and begins its timeline.
    pub(crate) fn restore(
        &self,
        archive: &ClusterArchive,
        partition: usize,
        (moment, last): (Moment, LogIndex),
        random: &mut Random,
    ) -> Result<LoneReplica, String> {
        let mut machine = Machine::new(random.next_u64(), 0, NODE, Bootstrap::Single);
        machine.keyring = self.erasures.keyring.newest();
        let members = Some(Membership::of_voters([machine.id()]));
        let options = RebuildOptions { members, ..(&machine.replica_config(&self.plan)).into() };
        let attempt = |machine: &Machine| {
            let (from, disk) = (open(archive, partition)?, machine.disk_of(partition, &self.plan)?);
            let (service, options) = (&self.service, options.clone());
            let mut state =
                ArchivedState::open(from, &disk, service, options, moment, &mut |_| {})?;
            state.advance(moment, &mut |_| {})?;
            state.flush().map(|()| state)
        };
        let mut interruptions = 0;
        while interruptions < INTERRUPTIONS_MAX {
            // Sporadic errors interrupt an attempt at any point.
            let faults = [random.choose(&OF_STORE), faults::Fault::StoreError];
            archive.store.begin_fault(0, random.mostly_last(&faults));
            machine.lose_power_after(random.below(POWER_LOSS_OPERATIONS_MAX));
            let is_complete = attempt(&machine).is_ok();
            machine.lose_power();
            if is_complete {
                break;
            }
            interruptions += 1;
        }
        archive.store.end_all_faults();
        let restored = attempt(&machine).and_then(ArchivedState::into_snapshot);
        restored.map_err(|fault| fault.to_string())?;
        if interruptions > 0 {
            self.count(ArchivePath::ResumedRestore);
        }
        machine.lose_power();
        machine.skipped = self.machines[0].skipped;
        machine
            .start(self.now, &self.service, &self.plan)
            .map_err(|(_, fault)| fault.to_string())?;
        let mut restored = LoneReplica::new(machine, partition, self.now);
        self.compare_state(partition, restored.running().state(), last)?;
        restored.take_turns()?;
        let ended = EndedTimeline { id: self.timeline, last };
        restored.send(|token| Input::command(token, PartitionCommand::BeginTimeline(ended)))?;
        for tenant in restored.machine.keyring.keys(partition).destroyed() {
            erased_tenants_are_gone::check_restored(&restored.machine, partition, tenant)
                .map_err(|(_, what)| what)?;
        }
        Ok(restored)
    }

    /// Lets a recovered or restored node upload to a copy of the store, and verifies its archive.
    pub(crate) fn check_new_timeline(&self, node: &mut LoneReplica) -> Result<(), Violation> {
        let is_archived = |_: &_| self.partitions[node.partition].archived.exists();
        let Some(archive) = self.archive.as_ref().filter(is_archived) else { return Ok(()) };
        let (archive, partition) = (archive.copy(NEW_TIMELINE), node.partition);
        // The cluster may have been a copy at that entry. A restore with a fence removes the mark.
        if timelines::is_copy(node.running().replica.view()) == Ok(true) {
            let unmark = PartitionCommand::MarkCopy(CopyMark { is_copy: false });
            node.send(|token| Input::command(token, unmark)).map_err(|what| (CONTINUES, what))?;
        }
        let local_from = node.running().replica.status().local_from;
        node.running_mut().replica.set_archive(archive.config(partition));
        let verified =
            upload_all(node).and_then(|()| self.verify(&archive, &node.machine.keyring, partition));
        let Verified { first, last, digest, .. } = verified.map_err(|what| (CONTINUES, what))?;
        let is_complete = local_from <= self.partitions[partition].archived.last().next();
        let state = node.running().state();
        if (last.index, digest.0) != state || (is_complete && first > LogIndex(1)) {
            let what = format!(
                "the archive has entries {first} to {} and digest {}, the node has {state:?}",
                last.index, digest.0
            );
            return Err((CONTINUES, what));
        }
        if first < local_from {
            self.count(ArchivePath::ChildTimeline);
        }
        Ok(())
    }
}

pub(crate) fn open(archive: &ClusterArchive, partition: usize) -> Result<Archive, Fault> {
    Ok(archive.config(partition).open()?.expect("an archive with entries has a descriptor"))
}

pub(crate) fn upload_all(node: &mut LoneReplica) -> Result<(), String> {
    for _ in 0..UPLOAD_TICKS_MAX {
        node.running_mut().inbox.push(Input::Tick);
        node.take_turns()?;
        let status = node.running().replica.status();
        let archive = status.archive.unwrap_or_default();
        if archive.end.index == status.applied && archive.checkpoint > LogIndex(0) {
            return Ok(());
        }
    }
    Err(format!("the upload does not end: {:?}", node.running().replica.status()))
}
