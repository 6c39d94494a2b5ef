//! Uploads the entries and checkpoints of a leader, and finds the history files that a replica may
//! remove. One background job at a time takes one step.
//!
//! Invariant: a replica removes a history file only if the archive has the same entries and a later
//! checkpoint. A failing store never stops the replica, and no response waits for the store.

use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::{Backoff, Fault, FaultKind, Keyspace, Time};
use onebox_store::history::{ArchivedRange, HistoryTrim};
use onebox_store::keys::Keys;
use onebox_store::log::LogReader;
use onebox_store::objects::ObjectStore;
use onebox_store::state::{SnapshotSource, State};
use onebox_store::{LogHash, LogIndex, Term};

use super::objects::{self, Manifest};
use super::samples::SampleBatch;
use super::upload::other_log;
use super::{Archive, ArchiveEnd, CheckpointUpload, Descriptor, EntriesUpload, LogEnd, lineage};
use crate::capabilities::recovery::Recovered;
use crate::capabilities::timelines::{self, BegunArchive, Fence};
use crate::consensus::generations::Generation;
use crate::limits::{
    ARCHIVE_DELAY_TICKS_MAX, ARCHIVE_DRAIN_TICKS_MAX, ARCHIVE_GAP_FAILURES_MAX,
    CHECKPOINT_UPLOAD_FAILURES_MAX,
};
use crate::protocol::notice::Notice;
use crate::transfer::snapshot_transfer::{metadata_of, read_chunk};
use crate::writer::samples::SampleBuffer;
use crate::{EndedTimelines, Membership, PeerId, TimelineId};

/// The archive of a replica.
#[derive(Debug, Clone)]
pub struct ArchiveConfig {
    /// The object store.
    pub store: Arc<dyn ObjectStore>,
    /// Names the timeline and the partition.
    pub descriptor: Descriptor,
    /// Ticks between two uploads, unless a full chunk is waiting.
    pub interval_ticks: u64,
    /// The uncompressed size of an object.
    pub chunk_bytes: usize,
    /// Bytes of entries between two checkpoints, unless the last checkpoint is larger.
    pub checkpoint_bytes: u64,
    /// Bytes of the newest history files that stay on the disk although they are archived.
    pub history_bytes: u64,
    /// [Samples](crate::writer::samples) per interval, method and kind of result; 0 for none.
    pub samples: u32,
}

impl ArchiveConfig {
    /// Opens the archive, if it exists.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn open(&self) -> Result<Option<Archive>, Fault> {
        Archive::open(&self.store, TimelineId(self.descriptor.timeline), self.descriptor.partition)
    }

    /// Like [`ArchiveConfig::open`]. A timeline without uploads reads its parent, up to the entry
    /// with the index and the log hash of `missing`.
    pub(super) fn open_for_reading(
        &self,
        (last, hash): (LogIndex, LogHash),
    ) -> Result<Option<Archive>, Fault> {
        if let Some(archive) = self.open()? {
            return Ok(Some(archive));
        }
        let descriptor = self.descriptor.clone().starting_after(last, hash);
        Ok(Some(Archive::with_parent(&self.store, descriptor)?).filter(|it| it.parent.is_some()))
    }

    /// Returns the entries that a copy can read, if they reach this one. A follower may not know of
    /// `resume` yet, and then finds an archive of its own timeline that has only begun.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn range_until(
        &self,
        (last, hash): (LogIndex, LogHash),
    ) -> Result<Option<ArchivedRange>, Fault> {
        let Some(mut archive) = self.open_for_reading((last, hash))? else { return Ok(None) };
        let is_reached = archive.hash_at(last)? == Some(hash);
        Ok(is_reached.then(|| ArchivedRange { first: archive.lost_until().next(), last, hash }))
    }

    /// Returns true if the archive ends before a recovery in place. Its last entries may be given up.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn ends_before(&self, generation: Generation) -> Result<bool, Fault> {
        let Some(mut archive) = self.open()? else { return Ok(false) };
        Ok(Generation::of(LogEnd::of_archive(&mut archive)?.term) < generation)
    }

    fn exists(&self) -> Result<bool, Fault> {
        let Descriptor { timeline, partition, .. } = self.descriptor;
        Ok(self.store.get(&Descriptor::name(TimelineId(timeline), partition))?.is_some())
    }

    fn missing(&self) -> Fault {
        let detail = "the store lacks the archive of this cluster; mount its folder, or correct the \
                      setting archive; if the archive is lost, `archive replace --to URL` begins it anew";
        Fault::new(FaultKind::Archive, "use", self.descriptor.path(""), detail)
    }

    /// Returns the fence in the archive. A damaged object still fences, for the unknown site 0.
    ///
    /// # Errors
    /// Returns the store's fault.
    pub fn read_fence(&self) -> Result<Option<Fence>, Fault> {
        let site = match objects::read::<u64>(&*self.store, &self.descriptor.fence_name()) {
            Err(Fault { kind: FaultKind::Corruption | FaultKind::Version, .. }) => Some(0),
            read => read?,
        };
        let timeline = TimelineId(self.descriptor.timeline);
        Ok(site.map(|site| Fence { timeline, site: PeerId(site) }))
    }
}

/// The condition of the archive. Only the leader follows its end closely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ArchiveStatus {
    /// The last entry that is known to be archived.
    pub end: ArchiveEnd,
    /// The last entry in the newest complete checkpoint; 0 for none.
    pub checkpoint: LogIndex,
    /// The number of steps that have failed since the last successful one.
    pub failures: u32,
    /// Whether this leader has lately uploaded all entries that it had.
    pub is_current: bool,
    /// The archive is known to restore all writes up to this time.
    pub restorable_until: Option<Time>,
    /// Whether the cluster is a copy, which only reads the archive.
    pub is_copy: bool,
    /// The timeline that has replaced the original of this copy.
    pub rival: Option<TimelineId>,
    /// Whether a step has ended since the start of the process. Until then, `rival` is unknown.
    pub has_stepped: bool,
}

/// The last committed entry at the beginning of a leader's step.
#[derive(Clone, Copy)]
struct Target {
    last: LogIndex,
    ticks: u64,
    time: Time,
}

/// The ways in which the archive relieves nearly full disks.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Shortage {
    /// This node keeps no archived history.
    pub(crate) is_disk_low: bool,
    /// While writes are refused: the bytes of entries after which a checkpoint is due, however large.
    pub(crate) checkpoint_bytes: Option<u64>,
}

/// Schedules the steps.
pub(crate) struct Archiver {
    pub(crate) config: ArchiveConfig,
    pub(crate) shortage: Shortage,
    status: ArchiveStatus,
    /// `None` while a job has the worker.
    worker: Option<Worker>,
    next_at: u64,
    samples: Arc<SampleBuffer>,
    /// The tick from which a step takes the samples and renews their quotas.
    samples_at: u64,
    is_uploading_samples: bool,
    was_leader: bool,
    /// The state named this archive at the last step.
    is_recorded: bool,
    fence: Option<Fence>,
    given_up: LogIndex,
    /// The tick at which a shutdown began to wait for the last upload.
    draining_since: Option<u64>,
    /// The wall clock of this turn.
    now: Time,
    /// The target of the running step, and the last target that a step has reached.
    target: Option<Target>,
    reached: Option<Target>,
    /// The archive needs a checkpoint with this entry, whatever the size of the later entries.
    required: LogIndex,
}

impl Archiver {
    pub(crate) fn new(config: ArchiveConfig, samples: Arc<SampleBuffer>) -> Archiver {
        let (status, worker) = (ArchiveStatus::default(), Some(Worker::default()));
        Archiver {
            config,
            shortage: Shortage::default(),
            status,
            worker,
            next_at: 0,
            samples,
            samples_at: 0,
            is_uploading_samples: false,
            was_leader: false,
            is_recorded: false,
            fence: None,
            given_up: LogIndex(0),
            draining_since: None,
            now: Time(0),
            target: None,
            reached: None,
            required: LogIndex(0),
        }
    }

    pub(crate) fn status(&self) -> ArchiveStatus {
        self.status
    }

    /// Returns true if the archive has a checkpoint with an entry. Otherwise a leader uploads one.
    pub(crate) fn require_checkpoint(&mut self, index: LogIndex) -> bool {
        self.required = index;
        self.status.checkpoint >= index || self.status.is_copy
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.now = now;
    }

    /// Returns true if a step has reached its target lately. A store that hangs returns no fault,
    /// so only this time exposes it.
    fn is_current(&self, ticks: u64) -> bool {
        let age_max = self.config.interval_ticks.saturating_add(ARCHIVE_DELAY_TICKS_MAX);
        self.reached.is_some_and(|reached| ticks - reached.ticks <= age_max)
    }

    /// Records whether a step has reached its target. Returns the last restorable moment, which is
    /// later than the last entry of an idle partition.
    fn record_progress(&mut self, worker: &Worker, has_uploaded: bool) -> Option<Time> {
        let is_restorable = worker.is_restorable();
        let is_reached = |target: &Target| is_restorable && target.last <= worker.end.index;
        let target = self.target.take().filter(|_| has_uploaded);
        self.reached = target.filter(is_reached).or(self.reached.filter(is_reached));
        let time = self.reached.map_or(Time(0), |reached| reached.time).max(worker.end.time);
        (is_restorable && time > Time(0)).then_some(time)
    }

    /// Returns the last entry that is given up, as of the last upload.
    pub(crate) fn given_up(&self) -> LogIndex {
        self.given_up
    }

    /// Returns the fence that a promotion has left in the archive.
    pub(crate) fn requested_fence(&self) -> Option<Fence> {
        self.fence
    }

    pub(crate) fn request_fence(&mut self, fence: Fence) {
        self.fence = Some(fence);
    }

    /// Returns the archive if it has entries, and the state may not name it.
    pub(crate) fn unrecorded(&self) -> Option<BegunArchive> {
        (!self.is_recorded && self.status.end.index > LogIndex(0)).then(|| self.record())
    }

    fn record(&self) -> BegunArchive {
        BegunArchive { timeline: self.config.descriptor.timeline }
    }

    /// Returns the next step if it is due. A leader passes its last committed and synced entry.
    pub(crate) fn next_job(
        &mut self,
        state: &mut State,
        committed: &dyn Keyspace,
        reader: &LogReader,
        upload_until: Option<LogIndex>,
        ticks: u64,
    ) -> Option<Box<ArchiveJob>> {
        let is_leader = upload_until.is_some();
        self.status.is_current = self.is_current(ticks);
        // Only the rows show whether this cluster is a copy, or was recovered without the archive.
        if state.applied().index == LogIndex(0) {
            return None;
        }
        let is_copy = || {
            timelines::is_copy(committed).unwrap_or(true) && !mutant("copy writes to the archive")
        };
        let is_resumed = self.status.is_copy && !is_copy();
        let is_due = ticks >= self.next_at || is_leader != self.was_leader || is_resumed;
        if !is_due || self.worker.is_none() {
            return None;
        }
        // Without this row, a step could take lost entries in the archive for those of this log.
        let recovered = Recovered::read(committed).ok()?;
        let mut worker = self.worker.take()?;
        self.was_leader = is_leader;
        self.status.is_copy = is_copy();
        let upload_until = upload_until.filter(|_| !self.status.is_copy);
        self.target = upload_until.map(|last| Target { last, ticks, time: self.now });
        self.take_samples(&mut worker.batch, ticks);
        let flushed = state.checkpoint_applied().index;
        match worker.checkpoint {
            _ if !is_leader => (worker.entries, worker.checkpoint) = (None, Checkpoint::NotDue),
            Checkpoint::Due(at_least) if flushed < at_least => state.request_flush(),
            Checkpoint::Due(_) => {
                worker.checkpoint = Checkpoint::Uploading(state.snapshot(), Box::default());
            }
            Checkpoint::NotDue | Checkpoint::Uploading(..) => {}
        }
        // A row that cannot be read stops the replica when the scrub reads it.
        let ended = EndedTimelines::read(state).unwrap_or_default();
        let must_exist = self.record().is_recorded(state).unwrap_or(true);
        self.is_recorded = must_exist;
        let members = state.membership().and_then(Membership::decode).unwrap_or_default();
        // After a recovery, the entries that the only member lacks are lost.
        let is_alone = members.peers().len() == 1;
        let is_inherited = |last: &LogIndex| is_alone || last.next() == reader.first();
        let inherited = ended.iter().map(|ended| ended.last).filter(is_inherited).max();
        // A start reads the last entry of the checkpoint, and Raft the one before `first_kept`.
        let keep_from = flushed.min(LogIndex(reader.first_kept().0.saturating_sub(1)));
        let (config, reader) = (self.config.clone(), reader.fork());
        let keys = state.keys().clone();
        let job = ArchiveJob {
            config,
            keys,
            worker,
            reader,
            upload_until,
            inherited,
            is_copy: self.status.is_copy,
            recovered,
            ended,
            keep_from,
            must_exist,
            required: self.required,
            shortage: self.shortage,
        };
        Some(Box::new(job))
    }

    /// Fills the batch once per interval and at a shutdown, unless its last upload has failed.
    fn take_samples(&mut self, batch: &mut SampleBatch, ticks: u64) {
        let is_due = ticks >= self.samples_at;
        if batch.samples.is_empty() && (is_due || self.draining_since.is_some()) {
            batch.samples = self.samples.take();
            self.is_uploading_samples = !batch.samples.is_empty();
        }
        if is_due {
            self.samples.renew_quotas();
            self.samples_at = ticks + self.config.interval_ticks;
        }
    }

    /// Records the result of a step. Returns the job that removes history files, if one is due.
    pub(crate) fn finish_job(
        &mut self,
        ArchiveStep { mut worker, result }: ArchiveStep,
        reader: &mut LogReader,
        notices: &mut Vec<Notice>,
        ticks: u64,
    ) -> Option<HistoryTrim> {
        let has_uploaded = result.is_ok();
        // A failed trim raises the alarm, but must not slow down the uploads.
        let (has_more, result) =
            result.map_or_else(|fault| (false, Err(fault)), |step| (step.has_more, step.trim));
        let failures = if result.is_ok() { 0 } else { self.status.failures.saturating_add(1) };
        let checkpoint = worker.newest_checkpoint();
        if checkpoint > self.status.checkpoint && self.was_leader {
            notices.push(Notice::CheckpointArchived { at: checkpoint });
        }
        if failures == 0 && self.status.failures > 0 {
            notices.push(Notice::ArchiveRecovered);
        }
        if failures >= CHECKPOINT_UPLOAD_FAILURES_MAX && !has_uploaded {
            worker.checkpoint = Checkpoint::NotDue;
        }
        if let Some(range) = worker.archived_range() {
            reader.history_mut().set_archived(range);
        }
        let restorable_until = self.record_progress(&worker, has_uploaded);
        let is_current = self.is_current(ticks);
        let (end, is_copy) = (worker.end, self.status.is_copy);
        let rival = worker.rival.filter(|_| is_copy);
        self.status = ArchiveStatus {
            end,
            checkpoint,
            failures,
            is_current,
            restorable_until,
            is_copy,
            rival,
            has_stepped: true,
        };
        self.is_uploading_samples = !worker.batch.samples.is_empty();
        self.fence = self.fence.or(worker.fence);
        self.given_up = worker.entries.as_ref().map_or(self.given_up, |it| it.archive.given_up());
        let is_expected = worker.lacks_entries && failures <= ARCHIVE_GAP_FAILURES_MAX;
        self.worker = Some(worker);
        let interval = self.config.interval_ticks;
        match result {
            Ok(trim) => {
                self.next_at = ticks + if has_more || trim.is_some() { 0 } else { interval };
                trim.inspect(|trim| reader.history_mut().forget(*trim))
            }
            Err(fault) => {
                let backoff = Backoff { first: 1, max: interval }.delay(failures);
                self.next_at = ticks + if has_more { 0 } else { backoff };
                notices.push(if is_expected {
                    Notice::ArchiveAwaitsEntries
                } else {
                    Notice::ArchiveFailed { fault, failures }
                });
                None
            }
        }
    }

    /// Returns true once a stopping leader has uploaded this entry, or has waited long enough.
    pub(crate) fn drain(&mut self, last: LogIndex, ticks: u64) -> bool {
        if self.status.is_copy {
            return true;
        }
        if self.draining_since.is_none() || self.status.failures == 0 {
            self.next_at = self.next_at.min(ticks + 1);
        }
        let since = *self.draining_since.get_or_insert(ticks);
        let has_samples = !self.samples.is_empty() || self.is_uploading_samples;
        (self.status.end.index >= last && !has_samples) || ticks - since >= ARCHIVE_DRAIN_TICKS_MAX
    }
}

/// The state that one step passes to the next one.
#[derive(Debug, Default)]
struct Worker {
    archive: Option<Archive>,
    end: ArchiveEnd,
    /// The newest complete checkpoint of this timeline.
    manifest: Option<Manifest>,
    entries: Option<EntriesUpload>,
    checkpoint: Checkpoint,
    batch: SampleBatch,
    fence: Option<Fence>,
    /// The latest term that another uploader has archived.
    foreign_term: Term,
    /// The last step lacked the entries that follow the archive.
    lacks_entries: bool,
    /// The entries that a copy can read from the archive of its original.
    of_original: Option<ArchivedRange>,
    rival: Option<TimelineId>,
    /// The archive has no entry that a recovery up to this generation has given up.
    checked_generation: u32,
}

/// The next checkpoint of a leader.
#[derive(Debug, Default)]
enum Checkpoint {
    #[default]
    NotDue,
    /// Waits for the flush of this entry.
    Due(LogIndex),
    Uploading(SnapshotSource, Box<CheckpointUpload>),
}

impl Worker {
    fn newest_checkpoint(&self) -> LogIndex {
        self.manifest.as_ref().map_or(LogIndex(0), |manifest| manifest.name().index)
    }

    /// Returns true if a restore has a starting point: a checkpoint, or the first entry.
    fn is_restorable(&self) -> bool {
        self.manifest.is_some()
            || self.archive.as_ref().is_some_and(|archive| archive.lost_until() == LogIndex(0))
    }

    fn archived_range(&self) -> Option<ArchivedRange> {
        let Some(archive) = &self.archive else { return self.of_original };
        let first = archive.lost_until().next();
        Some(ArchivedRange { first, last: self.end.index, hash: self.end.hash })
    }
}

/// One step: uploads at most one chunk of entries and one part of a checkpoint.
#[derive(Debug)]
pub struct ArchiveJob {
    config: ArchiveConfig,
    keys: Keys,
    worker: Worker,
    reader: LogReader,
    upload_until: Option<LogIndex>,
    /// The last entry of an earlier timeline, if no peer can have the missing entries up to it.
    inherited: Option<LogIndex>,
    is_copy: bool,
    recovered: Recovered,
    ended: EndedTimelines,
    /// The first entry that the replica needs on its disk.
    keep_from: LogIndex,
    /// The log states that the archive has begun.
    must_exist: bool,
    required: LogIndex,
    shortage: Shortage,
}

/// The result of an [`ArchiveJob`].
#[derive(Debug)]
pub struct ArchiveStep {
    worker: Worker,
    result: Result<StepResult, Fault>,
}

impl ArchiveStep {
    pub(crate) fn foreign_term(&self) -> Term {
        self.worker.foreign_term
    }

    /// Returns the fault if the entries for an upload are corrupt on this node.
    pub(crate) fn corrupt_entries(&self) -> Option<Fault> {
        let fault = self.result.as_ref().err()?;
        let is_local = fault.file.starts_with("log/") || fault.file.starts_with("history/");
        (is_local && fault.kind == FaultKind::Corruption).then(|| fault.clone())
    }
}

#[derive(Debug)]
struct StepResult {
    /// The next step has work at once.
    has_more: bool,
    trim: Result<Option<HistoryTrim>, Fault>,
}

impl ArchiveJob {
    /// Takes the step.
    pub fn run(mut self) -> Box<ArchiveStep> {
        self.worker.lacks_entries = false;
        let result = self.step();
        Box::new(ArchiveStep { worker: self.worker, result })
    }

    fn step(&mut self) -> Result<StepResult, Fault> {
        if self.is_copy {
            return self.find_original().map(|()| StepResult { has_more: false, trim: Ok(None) });
        }
        if self.must_exist && !self.config.exists()? {
            // Only the fence stays valid, because an operator may begin the archive anew.
            self.worker = Worker { fence: self.worker.fence, ..Worker::default() };
            return Err(self.config.missing());
        }
        if self.upload_until.is_some() && self.worker.fence.is_none() {
            self.worker.fence = self.config.read_fence()?;
            // The leader accepts writes until this step ends, and an upload may take long.
            if self.worker.fence.is_some() {
                return Ok(StepResult { has_more: true, trim: Ok(None) });
            }
        }
        self.check_generation()?;
        let has_more = match self.upload_until {
            Some(last) => self.upload(last),
            None => Ok(false),
        };
        // A leader that lacks entries needs the end of the archive to fetch them from its peers.
        let refreshed = self.refresh();
        let has_more = has_more?;
        refreshed?;
        let sampled = self.worker.batch.upload(&self.config, &self.keys);
        let is_checkpoint_due = self.upload_until.is_some() && self.schedule_checkpoint();
        // A failed upload of samples is reported once nothing is left to trim.
        let trim = match self.find_trim() {
            Ok(None) => sampled.map(|()| None),
            trim => trim,
        };
        Ok(StepResult { has_more: has_more || is_checkpoint_due, trim })
    }

    /// The step of a copy, which writes nothing.
    fn find_original(&mut self) -> Result<(), Fault> {
        if let Some(original) = self.ended.iter().max_by_key(|it| it.last) {
            let own = TimelineId(self.config.descriptor.timeline);
            self.worker.rival = lineage::rival(&self.config.store, original.id, own)?;
        }
        if let (None, Some(missing)) = (self.worker.of_original, self.reader.missing()) {
            self.worker.of_original = self.config.range_until(missing)?;
        }
        Ok(())
    }

    /// Fails if a recovery in place has given up archived entries. No replica may read these.
    fn check_generation(&mut self) -> Result<(), Fault> {
        let Recovered { generation, from, .. } = self.recovered;
        if generation <= self.worker.checked_generation {
            return Ok(());
        }
        let Some(mut archive) = self.config.open()? else { return Ok(()) };
        let end = LogEnd::of_archive(&mut archive)?;
        if Generation::of(end.term) < Generation(generation) && end.index.0 >= from {
            let detail = "it has writes that a recovery in place has given up; run `archive \
                          replace --to NEW_URL`";
            return Err(archive.fault("continue", detail));
        }
        self.worker.checked_generation = generation;
        Ok(())
    }

    /// Returns true if more is waiting. After a failure, the next step searches the end again.
    fn upload(&mut self, last: LogIndex) -> Result<bool, Fault> {
        let mut upload = match self.worker.entries.take() {
            Some(upload) => upload,
            None => {
                let (before, hash) = self.reader.missing().unwrap_or_default();
                let descriptor = self.config.descriptor.clone().starting_after(before, hash);
                if descriptor.partition == 0 && !self.must_exist {
                    let (store, own) = (&self.config.store, TimelineId(descriptor.timeline));
                    let mut ended = self.ended.iter();
                    ended.try_for_each(|it| lineage::record_successor(store, it.id, own))?;
                }
                EntriesUpload::begin(
                    &self.config.store,
                    descriptor,
                    self.inherited.unwrap_or_default(),
                )?
            }
        };
        self.worker.foreign_term = upload.foreign_term();
        self.upload_entries(&mut upload, last)?;
        self.worker.end = upload.end();
        let has_more = self.upload_rows(&mut upload)? || upload.end().index < last;
        self.worker.entries = Some(upload);
        Ok(has_more)
    }

    fn upload_entries(&mut self, upload: &mut EntriesUpload, last: LogIndex) -> Result<(), Fault> {
        if upload.end().index > self.reader.last() {
            let detail = "the archive is ahead of this node's log; if this failure lasts, the data \
                          directory is an old copy: restore from the archive instead";
            return Err(upload.archive.fault("continue", detail));
        }
        let mut next = upload.next().max(self.reader.first());
        self.worker.lacks_entries = next > upload.end().index.next();
        let (mut entries, mut room) = (Vec::new(), self.config.chunk_bytes);
        while next <= last && room > 0 {
            for entry in self.reader.read(next, last.next(), room as u64)? {
                (next, room) = (entry.index.next(), room.saturating_sub(entry.data.len()));
                entries.push(entry);
            }
        }
        upload.append(entries)
    }

    /// Returns true if more rows are waiting.
    fn upload_rows(&mut self, to: &mut EntriesUpload) -> Result<bool, Fault> {
        let Checkpoint::Uploading(source, upload) = &mut self.worker.checkpoint else {
            return Ok(false);
        };
        if let Some(after) = upload.next_key() {
            let rows = read_chunk(source, after, self.config.chunk_bytes);
            let added = rows.and_then(|rows| upload.add(to, source.keys(), &rows));
            if added.as_ref().is_err_and(|fault| fault.kind != FaultKind::Archive) {
                self.worker.checkpoint = Checkpoint::NotDue;
            }
            return added.map(|()| true);
        }
        if source.metadata().applied.index <= to.end().index {
            upload.finish(to)?;
            self.worker.checkpoint = Checkpoint::NotDue;
        }
        Ok(false)
    }

    /// Reads the newest checkpoint. Reads the end, too, if it may close a gap in the history.
    fn refresh(&mut self) -> Result<(), Fault> {
        let (known, worker) = (self.worker.newest_checkpoint(), &mut self.worker);
        if worker.archive.as_ref().is_none_or(Archive::lacks_parent) {
            worker.archive = self.config.open()?;
        }
        let Some(archive) = &mut worker.archive else { return Ok(()) };
        if let Some(name) = archive.own_checkpoints(1)?.pop().filter(|name| name.index > known) {
            let manifest = archive.manifest(name)?;
            if name.index > worker.end.index {
                let (hash, bytes) = (metadata_of(&manifest.head)?.log_hash, manifest.entries_bytes);
                worker.end = ArchiveEnd { index: name.index, hash, time: name.time, bytes };
            }
            worker.manifest = Some(manifest);
        }
        if self.reader.history().newest_gap().is_some() {
            worker.end = archive.end()?;
        }
        Ok(())
    }

    /// Returns true if a checkpoint has become due.
    fn schedule_checkpoint(&mut self) -> bool {
        let is_required = (self.worker.newest_checkpoint().next()..=self.worker.end.index)
            .contains(&self.required);
        let Worker { end, manifest, checkpoint, .. } = &mut self.worker;
        let due_at = manifest.as_ref().map_or(0, |manifest| {
            let distance = self.config.checkpoint_bytes.max(manifest.rows_bytes);
            let distance = distance.min(self.shortage.checkpoint_bytes.unwrap_or(u64::MAX));
            manifest.entries_bytes.saturating_add(distance)
        });
        let is_due =
            matches!(checkpoint, Checkpoint::NotDue) && (end.bytes > due_at || is_required);
        if is_due {
            *checkpoint = Checkpoint::Due(end.index);
        }
        is_due
    }

    fn find_trim(&mut self) -> Result<Option<HistoryTrim>, Fault> {
        let kept = if self.shortage.is_disk_low { 0 } else { self.config.history_bytes };
        let history = self.reader.history();
        if mutant("history trimmed before its upload") {
            return history.oldest_file(self.keep_from, kept);
        }
        let trim =
            history.oldest_file(self.keep_from.min(self.worker.newest_checkpoint()), kept)?;
        let (Some(trim), Some(known)) = (trim, &self.worker.archive) else { return Ok(None) };
        // Cached objects would hide that someone has emptied the store.
        let (store, own) = (&self.config.store, &known.descriptor);
        let name = Descriptor::name(TimelineId(own.timeline), own.partition);
        let mut archive = Archive::with_parent(store, objects::require(&**store, &name)?)?;
        let missing = archive.lost_until();
        // Only an operator who accepts their loss begins an archive without entries of its timeline.
        if trim.first <= missing && self.ended.iter().any(|it| missing <= it.last) {
            let detail = format!(
                "the archive lacks the entries up to {missing}, so they stay on this node; run \
                 `archive replace --to NEW_URL`, with the archive of the earlier timeline in --from"
            );
            return Err(archive.fault("use", detail));
        }
        archive.check_chunks(trim.first.max(missing.next()), trim.last)?;
        let first_hash = archive.given_up().max(missing);
        if archive.hash_at(trim.last)? != Some(trim.hash) && trim.last >= first_hash {
            return Err(other_log(&archive, trim.last));
        }
        Ok(Some(trim))
    }
}
