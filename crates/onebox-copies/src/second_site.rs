//! The copy of a partition at a second site. It reads committed entries from the primary, or else
//! from the archive, and is not a member of the cluster.
//!
//! Invariants: an entry is in the local log before readers see its rows. An entry leaves the disk
//! only if the archive has it. Only the first start needs the store.

pub mod promotion;
mod scrub;

use std::sync::Arc;

use onebox_replica::archive::upload::other_log;
use onebox_replica::archive::{Archive, ArchiveConfig};
use onebox_replica::capabilities::growth::Growth;
use onebox_replica::capabilities::timelines;
use onebox_replica::health::disk_space::DiskSpace;
use onebox_replica::rebuild::archived_state::{ArchivedState, Moment, Progress, RebuildOptions};
use onebox_replica::rebuild::follower;
use onebox_replica::rebuild::staging::Staging;
use onebox_replica::{PeerId, ReplicaConfig, TimelineId};
use onebox_service::migration::layout::is_other_layout;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Service, Time};
use onebox_store::history::{ArchivedRange, History, HistoryName, HistoryTrim, HistoryWriter};
use onebox_store::log::{self, Batch, HistoryCopy, LogEntry, LogOptions};
use onebox_store::state::{
    CHECKPOINT_FILE, DiskReserve, ScrubProgress, SnapshotSource, StatePosition, View,
};
use onebox_store::{Disk, LogIndex};

use self::scrub::Scrub;
use super::restore::{restart_log, sole_voter};
use super::survivor::Survivor;

/// Bytes that a log frame needs for an entry in addition to its data, and for its own header if the
/// entry is the first one. Not less than the real number.
const ENTRY_OVERHEAD_BYTES: u64 = 128;

/// The leaders of the followed cluster. Each call blocks, and returns the reason of a failure.
pub trait Primary {
    /// Returns the last committed entry.
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String>;
    /// Returns some committed entries from `from` on.
    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String>;
    /// Commits a fence for a second site. An earlier fence stays in effect.
    fn fence(&mut self, partition: u32, site: PeerId) -> Result<(), String>;
    /// Waits for about one election timeout.
    fn pause(&mut self);
}

/// The distance of a [`Follower`] from the primary.
#[derive(Debug, Clone, Default)]
pub struct Lag {
    /// The last entry that is known to exist.
    pub newest: LogIndex,
    /// The follower has all writes before this time.
    pub complete_until: Time,
    /// The failure of the last read from the primary.
    pub primary_error: Option<String>,
    /// The failure of the last read from the archive.
    pub archive_error: Option<Fault>,
    /// The failure of the last comparison of old entries with the archive. They stay on the disk.
    pub trim_error: Option<Fault>,
    /// The follower fetches nothing, because the free space is below `disk_free_min`.
    pub is_disk_low: bool,
    /// A damaged file that is not repaired yet.
    pub damage: Option<Fault>,
}

/// The copy of one partition. After an error of any method, the caller must open it again.
pub struct Follower {
    config: ArchiveConfig,
    /// `None` until the store has responded.
    archive: Option<Archive>,
    disk: Arc<dyn Disk>,
    options: LogOptions,
    log: log::Opened,
    state: ArchivedState,
    lag: Lag,
    disk_space: DiskSpace,
    is_trim_due: bool,
    scrub: Scrub,
    service: Arc<dyn Service>,
    replica: ReplicaConfig,
}

impl Follower {
    /// Opens the copy on a disk. The first start imports the newest archived checkpoint. So does a
    /// start that cannot reproduce the rows of an entry, if the checkpoint contains that entry: its
    /// leader may have logged a wrong hash, and the cluster has agreed on the rows since. A Rust
    /// build with another layout also begins there.
    ///
    /// # Errors
    /// The disk failed, this build cannot apply an entry, or the store failed in the first start.
    pub fn open(
        config: ArchiveConfig,
        disk: Arc<dyn Disk>,
        service: &Arc<dyn Service>,
        replica: &ReplicaConfig,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Follower, Fault> {
        loop {
            let opened =
                Follower::open_files(config.clone(), Arc::clone(&disk), service, replica, progress);
            let applied = opened.and_then(|mut it| Ok((it.apply_until_difference()?, it)));
            if applied.as_ref().is_err_and(is_other_layout)
                && has_later_layout(&config, &disk, &**service).unwrap_or(false)
            {
                Staging::new(&disk).clear()?;
                continue;
            }
            let (difference, mut follower) = applied?;
            let Some(difference) = difference else {
                follower.lag.complete_until = follower.position().time;
                follower.state.executor.writer.state.set_replaying(false);
                return Ok(follower);
            };
            let checkpoints = open_archive(&config).and_then(|archive| archive.checkpoints());
            let differs_at = follower.position().index;
            if checkpoints.unwrap_or_default().iter().all(|name| name.index < differs_at) {
                return Err(difference);
            }
            drop(follower);
            Staging::new(&disk).clear()?;
        }
    }

    fn open_files(
        config: ArchiveConfig,
        disk: Arc<dyn Disk>,
        service: &Arc<dyn Service>,
        replica: &ReplicaConfig,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Follower, Fault> {
        let options = LogOptions { segment_bytes: replica.segment_bytes, node: replica.node };
        let rebuild = RebuildOptions { members: Some(sole_voter(options)), ..replica.into() };
        let (first, last) = log::open_offline(&disk, options)?
            .map(|log| (log.reader.first(), log.reader.last()))
            .unzip();
        // A crash in a restart of the log leaves only the history, which the archive may lack.
        let has_entries = last.is_some() || History::open(Arc::clone(&disk))?.end().0 > LogIndex(0);
        let has_rows = Staging::new(&disk).list("")?.iter().any(|name| name == CHECKPOINT_FILE);
        let mut state = if has_entries && has_rows {
            ArchivedState::resume(unopened(&config), &disk, service, rebuild)?
        } else {
            let archive = open_archive(&config)?;
            ArchivedState::open(archive, &disk, service, rebuild, Moment::End, progress)?
        };
        if let Some(first) = first.filter(|first| state.position().index.next() < *first) {
            // The rows are being rebuilt, and the entries after them have left the disk.
            state.archive = open_archive(&config)?;
            state.advance(Moment::Entry(LogIndex(first.0 - 1)), progress)?;
            state.flush()?;
        }
        let StatePosition { index, term, .. } = state.position();
        if last < Some(index) {
            disk.sync_folder("")?;
            restart_log(&disk, options, index, term)?;
        }
        let mut log = log::open(Arc::clone(&disk), options, index, term, None)?;
        log.reader.continue_history(index, state.log_hash())?;
        Ok(Follower {
            config,
            archive: None,
            disk,
            options,
            log,
            state,
            lag: Lag::default(),
            disk_space: DiskSpace::default(),
            is_trim_due: false,
            scrub: Scrub::default(),
            service: Arc::clone(service),
            replica: replica.clone(),
        })
    }

    /// Returns the added partitions, if this is the first one.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn growth(&self) -> Result<Growth, Fault> {
        Growth::read(self.state.executor.state())
    }

    /// Continues the scrub, and fetches and applies the next entries. Returns true if more are
    /// waiting. [`Follower::lag`] reports damage, and the failures of the primary and of the store.
    ///
    /// # Errors
    /// The disk failed, or this build cannot apply an entry.
    pub fn step(&mut self, now: Time, primary: &mut dyn Primary) -> Result<bool, Fault> {
        self.disk_space.update(self.disk.free_bytes()?, self.replica.limits.disk_free_min);
        self.lag.is_disk_low = self.disk_space.is_low();
        let state = self.state.executor.state_mut();
        state.set_reserve(DiskReserve { is_missing: self.lag.is_disk_low });
        self.scrub.follow(state);
        if self.lag.is_disk_low {
            state.release_space()?;
            return self.trim_history();
        }
        let mut scrub = std::mem::take(&mut self.scrub);
        scrub.step(self, now, primary)?;
        self.lag.damage = scrub.damage().cloned();
        self.scrub = scrub;
        match self.fetch(now, primary) {
            Err(fault)
                if fault.kind == FaultKind::Corruption
                    && fault.file.ends_with(CHECKPOINT_FILE)
                    && self.replace_rows()? =>
            {
                self.scrub.restart(fault);
                Ok(true)
            }
            fetched => fetched,
        }
    }

    /// Takes a step, and may use the space that `disk_free_min` reserves.
    pub(super) fn fetch(&mut self, now: Time, primary: &mut dyn Primary) -> Result<bool, Fault> {
        let live = self.read_primary(primary);
        self.lag.primary_error = live.as_ref().err().cloned();
        let entries = live.unwrap_or_else(|_| self.read_archive().unwrap_or_default());
        let has_advanced = !entries.is_empty();
        entries
            .first()
            .map_or(Ok(()), |next| follower::check_continues(self.position().term, next))?;
        self.append(entries)?;
        self.apply_until_difference()?.map_or(Ok(()), Err)?;
        if !self.log.reader.sealed_below(self.position().index).is_empty() {
            if let Err(fault) = self.shorten_log() {
                let is_damage =
                    fault.kind == FaultKind::Corruption && fault.file.starts_with("log/");
                if !(is_damage && self.replace_log(primary)?) {
                    return Err(fault);
                }
                // The running scrub may refer to the old segments.
                self.scrub.restart(fault);
            }
            self.is_trim_due = true;
        }
        self.is_trim_due = self.is_trim_due && self.trim_history()?;
        let is_current =
            self.lag.primary_error.is_none() && self.position().index >= self.lag.newest;
        // After a fence, the writes go to another timeline.
        if self.fenced_by()?.is_none() {
            let known = self.lag.complete_until.max(self.position().time);
            self.lag.complete_until = if is_current { now } else { known };
        }
        Ok(has_advanced && !is_current)
    }

    fn read_primary(&mut self, primary: &mut dyn Primary) -> Result<Vec<LogEntry>, String> {
        let (committed, next) =
            (primary.committed(self.partition())?, self.position().index.next());
        self.lag.newest = self.lag.newest.max(committed);
        if committed < next {
            return Ok(Vec::new());
        }
        let entries = primary.entries(self.partition(), next)?;
        if entries.is_empty() || entries.iter().zip(next.0..).any(|(entry, at)| entry.index.0 != at)
        {
            return Err(format!("the leader lacks entry {next}"));
        }
        Ok(entries)
    }

    fn read_archive(&mut self) -> Option<Vec<LogEntry>> {
        let (last, hash, newest) = (self.position().index, self.state.log_hash(), self.lag.newest);
        let (entries, newest) = self.with_archive(|archive| {
            if archive.hash_at(last)?.is_some_and(|archived| archived != hash) {
                return Err(other_log(archive, last));
            }
            let entries = archive.entries(last.next(), usize::MAX)?;
            let is_new = entries.last().is_some_and(|entry| entry.index > newest);
            // The search uses a copy, which keeps the current chunk in the cache.
            Ok((entries, if is_new { archive.clone().end()?.index } else { newest }))
        })?;
        self.lag.newest = newest;
        Some(entries)
    }

    /// Returns `None` and records the fault if the store fails.
    fn with_archive<T>(
        &mut self,
        read: impl FnOnce(&mut Archive) -> Result<T, Fault>,
    ) -> Option<T> {
        let archive = self.archive.take().map_or_else(|| open_archive(&self.config), Ok);
        let result = archive.and_then(|archive| read(self.archive.insert(archive)));
        self.lag.archive_error = result.as_ref().err().cloned();
        result.ok()
    }

    fn append(&mut self, mut entries: Vec<LogEntry>) -> Result<(), Fault> {
        while !entries.is_empty() {
            let mut bytes = 0;
            let fits = |entry: &&LogEntry| {
                bytes += entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
                bytes <= self.options.frame_bytes_max()
            };
            let count = entries.iter().take_while(fits).count().max(1);
            let batch = Batch { entries: entries.drain(..count).collect(), ..Batch::default() };
            self.log.reader.extend(self.log.writer.append(&batch)?);
        }
        Ok(())
    }

    /// Applies the local log. Describes an entry whose rows differ from those of its leader.
    fn apply_until_difference(&mut self) -> Result<Option<Fault>, Fault> {
        let (last, bytes) = (self.log.reader.last(), self.config.chunk_bytes as u64);
        while self.position().index < last {
            for entry in self.log.reader.read(self.position().index.next(), last.next(), bytes)? {
                if let Some(what) = self.state.apply(&entry)? {
                    let detail = format!(
                        "entry {}: {what}; use the primary's build; if this is its build, run \
                         `backup --to URL` at the primary, and start again",
                        entry.index
                    );
                    return Ok(Some(self.state.archive.fault("apply", detail)));
                }
            }
        }
        self.lag.newest = self.lag.newest.max(last);
        self.destroy_keys().map(|()| None)
    }

    /// Destroys the keys of the tenants that the primary has erased.
    fn destroy_keys(&mut self) -> Result<(), Fault> {
        follower::destroy_keys(&mut self.state.executor, &*self.disk)?;
        if self.state.executor.state().flush_due() { self.state.flush() } else { Ok(()) }
    }

    /// Flushes all rows, copies all entries to the history, and removes the sealed log segments.
    fn shorten_log(&mut self) -> Result<(), Fault> {
        self.state.flush()?;
        let (last, reader) = (self.position().index, &mut self.log.reader);
        while reader.history().end().0 < last {
            let copied =
                HistoryCopy::new(reader, last, self.state.log_hash(), false).run(&*self.disk)?;
            reader.history_mut().add(copied.range);
        }
        let sealed = reader.sealed_below(last);
        reader.retire(&sealed);
        log::remove_segments(&*self.disk, &sealed)
    }

    /// Returns true if the oldest history file was removed.
    fn trim_history(&mut self) -> Result<bool, Fault> {
        let (history, kept) = (self.log.reader.history(), self.config.history_bytes);
        let trim = match history.oldest_file(self.position().index, kept) {
            Ok(Some(trim)) => trim,
            Ok(None) => return Ok(false),
            Err(fault) if HistoryName::of_path(&fault.file).is_some() => {
                self.lag.damage = Some(fault);
                self.scrub.end_pause();
                return Ok(false);
            }
            Err(fault) => return Err(fault),
        };
        let is_archived = self.is_archived(trim);
        self.lag.trim_error = is_archived.as_ref().err().cloned();
        if is_archived != Ok(true) && !mutant("second site trims entries that are not archived") {
            return Ok(false);
        }
        self.log.reader.history_mut().forget(trim);
        trim.run(&*self.disk).map(|()| true)
    }

    /// Reads the entries of a history file back. Returns false if the archive ends before them.
    fn is_archived(&self, trim: HistoryTrim) -> Result<bool, Fault> {
        // Cached objects would hide that someone has emptied the store.
        let mut archive = open_archive(&self.config)?;
        if trim.last < archive.given_up() {
            return Ok(true);
        }
        match archive.hash_at(trim.last)? {
            None => Ok(false),
            Some(hash) if hash != trim.hash => Err(other_log(&archive, trim.last)),
            Some(_) => archive.check_chunks(trim.first, trim.last).map(|()| true),
        }
    }

    /// Returns some entries from `from` on, if the primary or the archive has them.
    fn fetch_again(&mut self, from: LogIndex, primary: &mut dyn Primary) -> Option<Vec<LogEntry>> {
        let are_requested = |entries: &[LogEntry]| {
            !entries.is_empty()
                && entries.iter().zip(from.0..).all(|(entry, at)| entry.index.0 == at)
        };
        if self.lag.primary_error.is_none()
            && let Ok(entries) = primary.entries(self.partition(), from)
            && are_requested(&entries)
        {
            return Some(entries);
        }
        let mut archive = self.archive.take().or_else(|| open_archive(&self.config).ok())?;
        let entries = archive.entries(from, usize::MAX).ok()?;
        self.archive = Some(archive);
        are_requested(&entries).then_some(entries)
    }

    /// Moves all entries of a damaged log to the history, and begins an empty log. Returns false,
    /// and keeps the log, if no source has the damaged entries.
    fn replace_log(&mut self, primary: &mut dyn Primary) -> Result<bool, Fault> {
        self.state.flush()?;
        let last = self.position();
        let history = self.log.reader.history();
        if history.end().0 < last.index {
            let mut file = HistoryWriter::continue_after(history, &*self.disk, &self.options)?;
            let bytes = self.options.history_block_bytes();
            while file.next() <= last.index {
                let next = file.next();
                // A reader forgets a missing segment, so each read uses a copy.
                let own = self.log.reader.fork().read(next, last.index.next(), bytes);
                let Some(entries) = own.ok().or_else(|| self.fetch_again(next, primary)) else {
                    return Ok(false);
                };
                for entry in entries.iter().take_while(|entry| entry.index <= last.index) {
                    file.push(entry)?;
                }
            }
            if file.hash() != self.state.log_hash() {
                return Ok(false);
            }
            self.log.reader.history_mut().add(file.finish(&*self.disk)?);
        }
        // The new log opens the history again, which must be repaired first.
        if History::open(Arc::clone(&self.disk)).is_err() {
            return Ok(false);
        }
        restart_log(&self.disk, self.options, last.index, last.term)?;
        self.log = log::open(Arc::clone(&self.disk), self.options, last.index, last.term, None)?;
        self.log.reader.continue_history(last.index, self.state.log_hash())?;
        Ok(true)
    }

    /// Rebuilds damaged rows from the archive and the local entries, which all stay. Returns false,
    /// and changes nothing, if these sources do not lead to the present rows.
    fn replace_rows(&mut self) -> Result<bool, Fault> {
        let first = self.log.reader.first();
        let has_state = open_archive(&self.config).and_then(|mut archive| {
            let has_start = archive.start().0 == LogIndex(0) || !archive.checkpoints()?.is_empty();
            Ok(has_start && archive.end()?.index.next() >= first)
        });
        if has_state != Ok(true) || self.verify_entries().is_err() {
            return Ok(false);
        }
        Staging::new(&self.disk).clear()?;
        let disk = Arc::clone(&self.disk);
        let mut rebuilt =
            Follower::open(self.config.clone(), disk, &self.service, &self.replica, &mut |_| {})?;
        rebuilt.lag = Lag { newest: self.lag.newest.max(rebuilt.lag.newest), ..self.lag.clone() };
        *self = rebuilt;
        Ok(true)
    }

    /// Returns a reader whose history counts the archived entries as present.
    fn reader_with_archive(&self) -> Result<log::LogReader, Fault> {
        let mut reader = self.log.reader.fork();
        if reader.history().newest_gap().is_some() {
            let end = open_archive(&self.config)?.end()?;
            let archived = ArchivedRange { first: LogIndex(1), last: end.index, hash: end.hash };
            reader.history_mut().set_archived(archived);
        }
        Ok(reader)
    }

    /// Reads all rows back from the disk.
    pub(super) fn verify_rows(&self) -> Result<(), Fault> {
        let mut rows = self.state.executor.state().scrub_job();
        while let ScrubProgress::Ongoing { .. } = rows.step(usize::MAX)? {}
        Ok(())
    }

    /// Reads all entries back from the disk.
    pub(super) fn verify_entries(&mut self) -> Result<(), Fault> {
        let reader = &mut self.log.reader;
        reader.scrub().finish(&*self.disk)?;
        let (mut next, end) = (reader.first(), reader.last().next());
        while next < end {
            let entries = reader.read(next, end, self.config.chunk_bytes as u64)?;
            next = entries.last().expect("a read returns at least one entry").index.next();
        }
        Ok(())
    }

    /// Returns the checkpoint and the entries, for a promotion that must give up some of them. The
    /// copy includes the archive if the store responds.
    pub fn survivor(&self) -> Survivor {
        let rows = self.state.executor.writer.state.snapshot();
        let mut survivor = Survivor::of(rows, self.log.reader.fork());
        // Without the store, a cut can still go back to the local checkpoint.
        let _ = open_archive(&self.config).and_then(|archive| survivor.use_archive(archive));
        survivor
    }

    /// Prepares the files for [`convert_to_replica`]. Returns the last entry.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn close(mut self) -> Result<LogIndex, Fault> {
        self.shorten_log().map(|()| self.position().index)
    }

    /// Returns the rows as of the last entry.
    pub fn publish(&mut self) -> View {
        let state = &mut self.state.executor.writer.state;
        while let Some(job) = state.merge_job() {
            state.merged(job.run());
        }
        state.publish()
    }

    /// Returns the last entry.
    pub fn position(&self) -> StatePosition {
        self.state.position()
    }

    /// Returns the distance from the primary as of the last step.
    pub fn lag(&self) -> &Lag {
        &self.lag
    }

    /// Returns the number of the partition.
    pub fn partition(&self) -> u32 {
        self.config.descriptor.partition
    }

    pub(super) fn site(&self) -> PeerId {
        PeerId::of(self.options.node)
    }

    /// Returns the site of the applied fence. A copy with a fence has all writes of the primary.
    pub(super) fn fenced_by(&self) -> Result<Option<PeerId>, Fault> {
        let followed = TimelineId(self.config.descriptor.timeline);
        let fence = timelines::fenced(&self.state.executor.writer.state)?;
        Ok(fence.filter(|fence| fence.timeline == followed).map(|fence| fence.site))
    }

    /// Returns another site that has a fence in the log, or in the archive if the store responds.
    pub(super) fn other_site(&self) -> Result<Option<PeerId>, Fault> {
        let archived = self.config.read_fence().ok().flatten().map(|fence| fence.site);
        Ok(self.fenced_by()?.into_iter().chain(archived).find(|site| *site != self.site()))
    }

    /// Creates the object that makes the primary's leader log a fence. The first object stays.
    pub(super) fn fence_archive(&self) -> Result<(), Fault> {
        open_archive(&self.config)?.fence(self.site())
    }
}

/// Gives a fault of a follower's disk the name that its file has in the directory of the site.
pub fn locate(partition: u32, mut fault: Fault) -> Fault {
    if fault.file == CHECKPOINT_FILE {
        fault.file.insert_str(0, "archived.");
    }
    fault.detail.insert_str(0, &format!("in partition {partition}, "));
    fault
}

/// Turns the files of a closed follower into those of a partition's only voter, which must then
/// begin a timeline. Requires a successful [`take_over`](super::second_site::promotion::take_over)
/// and [`Follower::close`]. After a crash, the caller must repeat this call, and must not open the
/// follower.
///
/// # Errors
/// Returns the disk's fault.
pub fn convert_to_replica(disk: &Arc<dyn Disk>, options: LogOptions) -> Result<(), Fault> {
    let staging = Staging::new(disk);
    let Some(last) = SnapshotSource::open(&staging)?.map(|rows| rows.metadata().applied) else {
        return disk.sync_folder("");
    };
    // A replica ignores the membership changes before a restart of its log.
    restart_log(disk, options, last.index, last.term)?;
    staging.publish(CHECKPOINT_FILE, CHECKPOINT_FILE)
}

fn open_archive(config: &ArchiveConfig) -> Result<Archive, Fault> {
    let missing = || unopened(config).fault("read", "the timeline is missing; check the URL");
    config.open()?.ok_or_else(missing)
}

/// Returns an archive that serves only to name its location in faults.
fn unopened(ArchiveConfig { store, descriptor, .. }: &ArchiveConfig) -> Archive {
    Archive::alone(store, descriptor.clone())
}

/// Returns true if the newest archived checkpoint follows the local one, and fits this build.
fn has_later_layout(
    config: &ArchiveConfig,
    disk: &Arc<dyn Disk>,
    service: &dyn Service,
) -> Result<bool, Fault> {
    let flushed = SnapshotSource::open(&Staging::new(disk))?.map(|it| it.metadata().applied.index);
    let archive = open_archive(config)?;
    match archive.checkpoints()?.first().filter(|newest| Some(newest.index) > flushed) {
        Some(newest) => {
            Ok(crate::archived_layout::layout_since(&archive, *newest, service, &**disk)?.is_some())
        }
        None => Ok(false),
    }
}
