//! Schedules the jobs that run outside the turns of the replica: at most one job of each kind at a
//! time.
//!
//! Responses never wait for a job. Execution slows down, and then pauses, while too many rows wait
//! for a flush.

use std::sync::Arc;

use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind};
use onebox_store::LogIndex;
use onebox_store::log::{Copied, HistoryCopy, LogReader, LogScrub, SegmentNumber};
use onebox_store::state::{Flushed, Retired, ScrubJob, ScrubProgress, State, View};

use super::admission::Queue;
use super::job::Job;
use super::pace::Pace;
use super::token_loading::TokenLoading;
use crate::consensus::Consensus;
use crate::executor::Executor;
use crate::executor::prefetch::{PREFETCH_READS_MIN, PREFETCH_REQUESTS_MAX, PrefetchJob};
use crate::limits::Limits;
use crate::protocol::notice::Notice;

/// Ticks after which a flush or a copy to the history is repeated if the disk was full: one second.
const FLUSH_RETRY_TICKS: u64 = 20;
/// Ticks after which a corrupt log is read again to copy its entries: one minute.
const CORRUPT_LOG_RETRY_TICKS: u64 = 1_200;
/// Ticks without a new entry after which a partition is idle: five seconds.
const IDLE_TICKS: u64 = 100;
/// An idle partition flushes if that frees at least so many bytes. Smaller flushes would only add
/// layers to the checkpoint.
const IDLE_FLUSH_BYTES_MIN: usize = 4 << 20;
/// Ticks between two flushes that only free space: one second.
const FREEING_FLUSH_TICKS: u64 = 20;
/// On a nearly full disk, deletions are flushed once they free this fraction of `disk_free_min`.
const FREED_DIVISOR: u64 = 16;
/// Rows of the checkpoint that are scrubbed per tick.
const SCRUB_ROWS_PER_TICK: usize = 8_000;

/// Ticks between two scrubs of the checkpoint: ten minutes.
const SCRUB_PAUSE_TICKS: u64 = 12_000;
/// Ticks between two scrubs of the log: four minutes.
const LOG_SCRUB_PAUSE_TICKS: u64 = 4_800;
/// Ticks between two segments of a log scrub: one second.
const SEGMENT_SCRUB_TICKS: u64 = 20;

/// The running jobs, and the ticks at which further jobs may start.
#[derive(Default)]
pub(crate) struct BackgroundJobs {
    segment_bytes: u64,
    flush: Flushes,
    merging: bool,
    surveying: bool,
    pub(super) tokens: TokenLoading,
    prefetching: bool,
    /// Lookups that waited for the disk, up to the last turn.
    checkpoint_reads: u64,
    preallocation: Preallocation,
    shortening: LogShortening,
    scrub: CheckpointScrub,
    log_scrub: LogScrubs,
    /// A read of old entries has found corruption in the log.
    has_unreadable_entries: bool,
}

#[derive(Default)]
struct Flushes {
    running: bool,

    /// The running flush, while it waits for the sync of this entry, or for a peer to apply it.
    held: Option<(LogIndex, Job)>,
    /// The last flush failed because the disk was full. It is repeated at tick `retry_at`.
    postponed: bool,
    retry_at: u64,
    /// Bytes added to the log since the last flush began.
    log_bytes: u64,
    /// The tick of the last new entry. `None` if that entry is newer than the last turn.
    written_at: Option<u64>,
    pace: Pace,
    /// The first tick for the next flush that only frees space.
    freeing_at: u64,
}

/// The move of entries from the log to the history.
#[derive(Default)]
struct LogShortening {
    /// A job copies entries to the history.
    copying: bool,
    /// A job removes log segments.
    removing: bool,
    /// The checkpoint position and the tick of the last search for removable segments.
    searched_at: Option<(LogIndex, u64)>,
    /// The last copy found no disk space, or a corrupt log. The next one may begin at this
    /// tick.
    retry_at: u64,
    /// A peer needs the entries up to this one from the history.
    requested: LogIndex,
}

/// The preallocation of the next log segment.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Preallocation {
    #[default]
    Missing,
    Running,
    /// The segment exists. The next log frame notifies the log writer.
    Ready,
}

#[derive(Default)]
struct CheckpointScrub {
    running: bool,
    next_at: u64,

    /// The scrub, between two of its jobs.
    paused: Option<Box<ScrubJob>>,
}

#[derive(Default)]
struct LogScrubs {
    running: bool,
    /// The tick at which the last scrub ended. 0 before the first scrub, because the start has
    /// verified the entries that it replayed.
    ended_at: u64,
    /// The scrub, between two of its jobs.
    paused: Option<Box<LogScrub>>,
    /// A scrub found corruption, and no later scrub has found the log intact.
    found_corruption: bool,
}

impl BackgroundJobs {
    pub(crate) fn new(segment_bytes: u64) -> BackgroundJobs {
        BackgroundJobs { segment_bytes, ..BackgroundJobs::default() }
    }

    /// Records bytes that were added to the log. Until the next flush, a restart must replay them.
    pub(crate) fn add_log_bytes(&mut self, bytes: usize) {
        self.flush.log_bytes += bytes as u64;
        self.flush.written_at = None;
    }

    pub(crate) fn unflushed_log_bytes(&self) -> u64 {
        self.flush.log_bytes
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.flush.running
    }

    pub(crate) fn is_flush_held(&self) -> bool {
        self.flush.held.is_some()
    }

    /// Allots the room for the writes of a tick.
    pub(crate) fn pace_writes(&mut self, state: &State, limits: &Limits, uptime: u64) {
        self.flush.pace.tick(state.dirty_bytes(), limits.dirty_bytes_max, uptime);
    }

    /// Returns true if the writes of this tick have used their room.
    pub(crate) fn are_writes_ahead(&self, state: &State) -> bool {
        self.flush.pace.is_exceeded(|| state.dirty_bytes())
    }

    /// Returns true if the last flush failed because the disk was full.
    pub(crate) fn is_flush_postponed(&self) -> bool {
        self.flush.postponed
    }

    /// Returns true if the last scrub of the log found corruption.
    pub(crate) fn is_log_corrupt(&self) -> bool {
        self.log_scrub.found_corruption
    }

    /// Requests a flush that returns the space of deleted rows. On a nearly full disk, each flush of a quiet
    /// partition also lets the log become shorter.
    pub(crate) fn request_freeing_flush(
        &mut self,
        state: &mut State,
        is_disk_low: bool,
        limits: &Limits,
        ticks: u64,
    ) {
        if self.flush.running || ticks < self.flush.freeing_at {
            return;
        }
        let quiet = self.flush.written_at.map_or(0, |written_at| ticks - written_at);
        let is_due = if is_disk_low {
            let has_work = state.dirty_bytes() > 0 || state.needs_sweep() || state.needs_upkeep();
            state.freed_bytes() > limits.disk_free_min / FREED_DIVISOR
                || (quiet >= FREEING_FLUSH_TICKS && has_work)
        } else {
            quiet >= IDLE_TICKS
                && (state.freed_bytes() >= IDLE_FLUSH_BYTES_MIN as u64 || state.needs_sweep())
        };
        if is_due {
            self.flush.freeing_at = ticks + FREEING_FLUSH_TICKS;
            state.request_flush();
        }
    }

    /// Returns the job that writes a memtable to the checkpoint, if a flush is due.
    pub(crate) fn flush(
        &mut self,
        state: &mut State,
        synced: LogIndex,
        limits: &Limits,
        ticks: u64,
    ) -> Option<Job> {
        if self.flush.log_bytes > limits.log_replay_bytes_max {
            self.flush.log_bytes = 0;
            state.request_flush();
        }
        if state.dirty_bytes() > limits.dirty_bytes_max {
            // Execution is paused until this flush ends. The state itself may not request it yet,
            // because its memtables may grow larger than this limit.
            state.request_flush();
        }
        if self.flush.running || ticks < self.flush.retry_at {
            return None;
        }
        let is_idle = ticks >= *self.flush.written_at.get_or_insert(ticks) + IDLE_TICKS;
        if is_idle && (state.dirty_bytes() >= IDLE_FLUSH_BYTES_MIN || state.needs_upkeep()) {
            state.request_flush();
        }
        let job = state.begin_flush()?;
        self.flush.running = true;
        self.flush.pace.begin_flush(state.dirty_bytes());
        self.flush.log_bytes = 0;
        self.flush.held = Some((state.applied().index, Job::Flush(Box::new(job))));
        self.release_flush(synced)
    }

    /// Returns the held flush once its entries are synced. A start requires that the log reaches
    /// the checkpoint. The history and the snapshots end at or before the checkpoint.
    pub(crate) fn release_flush(&mut self, synced: LogIndex) -> Option<Job> {
        let is_early = mutant("checkpoint ahead of the synced log");
        self.flush.held.take_if(|(last, _)| *last <= synced || is_early).map(|(_, job)| job)
    }

    /// Records a successful flush. Returns the memory to free.
    pub(crate) fn flushed(&mut self, flushed: Flushed, state: &mut State) -> Retired {
        (self.flush.running, self.flush.postponed) = (false, false);
        self.flush.pace.end_flush();
        state.flushed(flushed)
    }

    /// Records that a flush failed because the disk was full. Returns a notice, unless the flush
    /// before it failed too.
    pub(crate) fn flush_postponed(
        &mut self,
        fault: Fault,
        state: &mut State,
        ticks: u64,
    ) -> Option<Notice> {
        self.flush.running = false;
        self.flush.pace.end_flush();
        self.flush.retry_at = ticks + FLUSH_RETRY_TICKS;
        state.flush_failed();
        let is_first = !std::mem::replace(&mut self.flush.postponed, true);
        is_first.then_some(Notice::FlushPostponed(fault))
    }

    /// Returns the job that merges sorted runs of rows, if a merge is due.
    pub(crate) fn merge(&mut self, state: &mut State) -> Option<Job> {
        if self.merging {
            return None;
        }
        let job = state.merge_job()?;
        self.merging = true;
        Some(Job::Merge(job))
    }

    pub(crate) fn merged(&mut self) {
        self.merging = false;
    }

    /// Returns the next step of the survey of keys, if one is due.
    pub(crate) fn survey(&mut self, state: &mut State) -> Option<Job> {
        if self.surveying {
            return None;
        }
        let job = state.survey_job()?;
        self.surveying = true;
        Some(Job::Survey(job))
    }

    pub(crate) fn surveyed(&mut self) {
        self.surveying = false;
    }

    /// Returns the job that preallocates a log segment, unless a preallocated segment exists.
    pub(crate) fn preallocate_segment(&mut self, limits: &Limits) -> Option<Job> {
        if self.preallocation != Preallocation::Missing {
            return None;
        }
        self.preallocation = Preallocation::Running;
        // Near the minimum, the rest is for rows.
        let free_min = limits.disk_free_min.saturating_add(limits.disk_free_min / 2);
        Some(Job::PreallocateSegment { segment_bytes: self.segment_bytes, free_min })
    }

    /// Records the end of the preallocation. If it failed, the log writer creates its next segment
    /// itself.
    pub(crate) fn preallocated(&mut self, succeeded: bool) {
        self.preallocation = if succeeded { Preallocation::Ready } else { Preallocation::Missing };
    }

    /// Returns true for the first call after each preallocation. The caller then notifies the log
    /// writer.
    pub(crate) fn take_preallocated(&mut self) -> bool {
        let is_ready = self.preallocation == Preallocation::Ready;
        if is_ready {
            self.preallocation = Preallocation::Missing;
        }
        is_ready
    }

    /// Requests that the entries up to this one are copied, although the log keeps them.
    pub(crate) fn request_history(&mut self, to: LogIndex) {
        self.shortening.requested = self.shortening.requested.max(to);
    }

    /// Begins to remove segments that neither a restart nor a peer needs. Copies their entries
    /// first.
    pub(crate) fn shorten_log(
        &mut self,
        state: &State,
        needed_after: (Option<LogIndex>, Option<LogIndex>),
        consensus: &mut Consensus,
        limits: &Limits,
        ticks: u64,
    ) -> Option<Job> {
        let flushed = state.checkpoint_applied().index;
        let shortening = &mut self.shortening;
        let now = Some((flushed, ticks));
        if shortening.copying || shortening.searched_at == now || ticks < shortening.retry_at {
            return None;
        }
        shortening.searched_at = now;
        let (copied, _) = consensus.reader().history().end();
        let mut segments = removable_segments(flushed, needed_after, consensus, limits);
        if buggify("segments stay a while", 4) {
            return None;
        }
        let copied_segments = consensus.reader().sealed_below(copied).len();
        let are_copied = copied_segments >= segments.len();
        // Each segment goes before the next copy. Otherwise the disk would need room for the log twice.
        segments.truncate(copied_segments);
        let is_only_copy = consensus.reader().overlaps_gap();
        if !shortening.removing && !segments.is_empty() && !is_only_copy {
            shortening.removing = true;
            consensus.reader().retire(&segments);
            return Some(Job::RemoveSegments(segments));
        }
        if flushed > copied && (!are_copied || shortening.requested > copied) {
            shortening.copying = true;
            let (hash, has_peers) = (state.checkpoint_log_hash(), !consensus.is_sole_voter());
            let job = HistoryCopy::new(consensus.reader(), flushed, hash, has_peers);
            return Some(Job::CopyToHistory(Box::new(job)));
        }
        None
    }

    /// Records that entries were copied, and the corruption that was found in the log.
    pub(crate) fn copied(&mut self, copied: Copied, reader: &mut LogReader) -> Option<Notice> {
        (self.shortening.copying, self.shortening.searched_at) = (false, None);
        reader.history_mut().add(copied.range);
        copied.found.map(|fault| self.log_scrub_failed(fault))
    }

    /// Records that no entries could be copied. The log keeps them.
    pub(crate) fn copy_failed(&mut self, fault: Fault, ticks: u64) -> Option<Notice> {
        self.shortening.copying = false;
        let is_corrupt = fault.kind == FaultKind::Corruption;
        self.shortening.retry_at =
            ticks + if is_corrupt { CORRUPT_LOG_RETRY_TICKS } else { FLUSH_RETRY_TICKS };
        is_corrupt.then(|| self.log_scrub_failed(fault))
    }

    pub(crate) fn segments_removed(&mut self) {
        self.shortening.removing = false;
    }

    /// Returns the job that prefetches the rows of queued requests, if this turn often waited
    /// for the disk. Skips the requests of the next turn, which are executed before the job
    /// could read their rows.
    pub(crate) fn prefetch(
        &mut self,
        queue: Option<&Queue>,
        executor: &Executor,
        view: &View,
        limits: &Limits,
    ) -> Option<Job> {
        let total = executor.writer.state.checkpoint_reads();
        let reads = total - std::mem::replace(&mut self.checkpoint_reads, total);
        let queue = queue.filter(|queue| queue.len() > limits.turn_requests_max)?;
        if self.prefetching || reads < PREFETCH_READS_MIN {
            return None;
        }
        self.prefetching = true;
        let upcoming = queue.upcoming(limits.turn_requests_max + PREFETCH_REQUESTS_MAX);
        let commands = upcoming
            .iter()
            .skip(limits.turn_requests_max)
            .filter_map(|task| Some(&task.attempt()?.1.command));
        let commands = commands.filter(|command| !executor.is_slow(command)).cloned().collect();
        Some(Job::Prefetch(PrefetchJob {
            service: Arc::clone(&executor.writer.service),
            view: view.clone(),
            commands,
            budget: limits.budget,
        }))
    }

    pub(crate) fn prefetched(&mut self) {
        self.prefetching = false;
    }

    /// Begins the scrubs that are due. Their first jobs start with the next tick.
    pub(crate) fn begin_scrubs(
        &mut self,
        state: &State,
        reader: &LogReader,
        is_replaying: bool,
        ticks: u64,
    ) {
        let scrub = &mut self.scrub;
        if !scrub.running && ticks >= scrub.next_at && !is_replaying {
            scrub.running = true;

            scrub.paused = Some(Box::new(state.scrub_job()));
        }
        if let Some(job) = &mut scrub.paused {
            job.follow(state);
        }
        let scrub = &mut self.log_scrub;
        if !scrub.running
            && (ticks >= scrub.ended_at + LOG_SCRUB_PAUSE_TICKS
                || buggify("the log is scrubbed early", 1_024))
        {
            scrub.running = true;
            scrub.paused = Some(Box::new(reader.scrub()));
        }
    }

    /// Returns the next jobs of the running scrubs.
    pub(crate) fn continue_scrubs(&mut self, ticks: u64) -> impl Iterator<Item = Job> {
        let segment_is_due = ticks.is_multiple_of(SEGMENT_SCRUB_TICKS);
        let log = if segment_is_due { self.log_scrub.paused.take() } else { None };
        let rows = self.scrub.paused.take();
        let rows = rows.map(|job| Job::Scrub { job, rows: SCRUB_ROWS_PER_TICK });
        log.map(Job::ScrubLog).into_iter().chain(rows)
    }

    /// Records the progress of a checkpoint scrub.
    pub(crate) fn scrubbed(
        &mut self,
        progress: ScrubProgress,
        job: Box<ScrubJob>,
        ticks: u64,
    ) -> Option<Notice> {
        let scrub = &mut self.scrub;
        let notice = match progress {
            ScrubProgress::Ongoing { .. } => {
                scrub.paused = Some(job);
                return None;
            }

            ScrubProgress::Sound { rows } => Some(Notice::Scrubbed { rows }),
        };
        scrub.running = false;
        scrub.next_at = ticks + SCRUB_PAUSE_TICKS;
        notice
    }

    /// Records the progress of a log scrub.
    pub(crate) fn log_scrubbed(
        &mut self,
        result: Result<Option<Box<LogScrub>>, Fault>,
        ticks: u64,
    ) -> Option<Notice> {
        let scrub = &mut self.log_scrub;
        match result {
            Ok(Some(job)) => {
                scrub.paused = Some(job);
                return None;
            }
            Ok(None) => scrub.found_corruption = false,
            Err(_) => {}
        }
        (scrub.running, scrub.ended_at) = (false, ticks);
        result.err().map(|fault| self.log_scrub_failed(fault))
    }

    pub(crate) fn entries_unreadable(&mut self, fault: Fault) -> Notice {
        self.has_unreadable_entries |= fault.kind == FaultKind::Corruption;
        Notice::EntriesUnreadable(fault)
    }

    pub(crate) fn has_damaged_entries(&self) -> bool {
        self.has_unreadable_entries || self.is_log_corrupt()
    }

    pub(crate) fn log_scrub_failed(&mut self, fault: Fault) -> Notice {
        self.log_scrub.found_corruption |= fault.kind == FaultKind::Corruption;
        Notice::LogScrubFailed(fault)
    }
}

/// Returns the segments whose rows are in the checkpoint and whose entries no peer needs. Also
/// returns the oldest segments that peers need, if there are more of them than the limits allow.
fn removable_segments(
    flushed: LogIndex,
    (receivers_need_after, archive_end): (Option<LogIndex>, Option<LogIndex>),
    consensus: &mut Consensus,
    limits: &Limits,
) -> Vec<SegmentNumber> {
    let mut segments = consensus.reader().sealed_below(flushed);
    let is_alone = consensus.is_sole_voter() && consensus.membership().learners.is_empty();
    if segments.is_empty() || (is_alone && archive_end.is_none()) {
        return segments;
    }
    let followers_need_after = consensus.match_index_min();
    let needed_after =
        [followers_need_after, receivers_need_after, archive_end].into_iter().flatten().min();
    let not_needed =
        consensus.reader().sealed_below(needed_after.unwrap_or(flushed).min(flushed)).len();
    let kept_max = match (receivers_need_after, needed_after) {
        (Some(_), _) => limits.log_segments_kept_for_snapshots.max(limits.log_segments_kept_max),
        (None, Some(_)) => limits.log_segments_kept_max,
        (None, None) => limits.log_segments_kept_by_followers,
    };
    let excess = segments.len().saturating_sub(kept_max);
    // A follower also keeps segments for its peers: it may become the leader.
    let is_leader = followers_need_after.is_some();
    segments.truncate(if is_leader { not_needed.max(excess) } else { not_needed.min(excess) });
    segments
}
