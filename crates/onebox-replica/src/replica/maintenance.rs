//! Background jobs, and the shutdown of the node.

use onebox_service::FaultKind;
use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_store::state::DiskReserve;

use super::job::{Job, JobDone};
use super::{Replica, Role};
use crate::archive::archiver::Shortage;
use crate::consensus::durability::{Durability, UncleanFile};
use crate::consensus::generations::Generation;
use crate::limits::{Limits, MEMORY_QUORUM_VOTERS_MIN};
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::StopReason;

impl Replica {
    /// Starts the jobs that are due.
    pub(super) fn start_jobs(&mut self) {
        let synced = self.consensus.synced_index();
        let flushable = self.peers.flush_gate.flushable(synced);
        if !self.has_doubtful_rows() {
            self.effects.jobs.extend(self.jobs.release_flush(flushable));
        }
        let queue = match &self.role {
            Role::AwaitingSnapshot(Some(divergence)) if divergence.is_confirmed => {
                let (state, limits, ticks) =
                    (&mut self.executor.writer.state, &self.limits, self.ticks);
                return self.effects.jobs.extend(self.jobs.flush(state, synced, limits, ticks));
            }
            Role::AwaitingSnapshot(_) => return,
            Role::Leader(leader) => Some(&leader.queue),
            Role::Replaying { .. } | Role::Follower | Role::Stopped => None,
        };
        let is_disk_low = self.is_disk_low();
        let (jobs, due) = (&mut self.jobs, &mut self.effects.jobs);
        let (state, limits, ticks) = (&mut self.executor.writer.state, &self.limits, self.ticks);
        state.set_reserve(DiskReserve { is_missing: is_disk_low });
        jobs.request_freeing_flush(state, is_disk_low, limits, ticks);
        due.extend(jobs.flush(state, flushable, limits, ticks));
        due.extend(jobs.merge(state));
        due.extend(jobs.survey(state));
        let flushed = state.checkpoint_applied().index;
        let behind = || self.consensus.match_index_min().filter(|last| *last < flushed);
        let needed_after = self.snapshot_sender.log_needed_after(behind).filter(|_| !is_disk_low);
        // A new node receives the entries after the end of the archive from the leader's log.
        let archiver = self.archiver.as_ref().filter(|_| queue.is_some() && !is_disk_low);
        let needed_after = (needed_after, archiver.map(|archiver| archiver.status().end.index));
        // A peer that needs more segments of a nearly full disk fetches a snapshot.
        let short =
            Limits { log_segments_kept_max: 1, log_segments_kept_by_followers: 1, ..*limits };
        let kept = if is_disk_low { &short } else { limits };
        due.extend(jobs.shorten_log(state, needed_after, &mut self.consensus, kept, ticks));
        due.extend(jobs.prefetch(queue, &self.executor, &self.view, limits));
        let is_replaying = matches!(self.role, Role::Replaying { .. });
        let state = &self.executor.writer.state;
        jobs.begin_scrubs(state, self.consensus.reader(), is_replaying, ticks);
        let committed = match mutant("uncommitted entries archived") {
            true => self.consensus.reader().last(),
            false => self.consensus.applied_index().min(synced),
        };
        let uploads = self.is_leader() && !self.executor.memory.erasures.is_checkpoint_partial();
        let upload_until = uploads.then_some(committed);
        // The history up to an archived checkpoint can be removed.
        let checkpoint_bytes = self.lacks_room().then_some(self.limits.disk_free_min / 8);
        if let Some(archiver) = &mut self.archiver {
            archiver.shortage = Shortage { is_disk_low, checkpoint_bytes };
            let (state, reader) = (&mut self.executor.writer.state, self.consensus.reader());
            let job = archiver.next_job(state, &self.view, reader, upload_until, ticks);
            self.effects.jobs.extend(job.map(Job::Archive));
        }
        if !is_replaying && !self.draining {
            match self.jobs.tokens.next_job(&mut self.executor.writer, &self.view, ticks) {
                Ok(job) => self.effects.jobs.extend(job.map(Job::LoadTokens)),
                Err(fault) => self.stop(StopReason::Fault(fault)),
            }
        }
    }

    /// Decides whether this turn acknowledges unsynced entries, and updates the file `unclean`.
    pub(super) fn update_durability(&mut self) {
        if self.consensus.complete_rejoin() {
            self.effects.notices.push(Notice::Rejoined);
        }
        if self.consensus.is_rejoining() {
            return;
        }
        let is_wanted = self.should_acknowledge_unsynced();
        let should_exist = is_wanted || self.consensus.has_acknowledged_unsynced();
        if self.unclean_file.change(should_exist, self.ticks) {
            self.effects.jobs.push(Job::SetUncleanFile { should_exist });
        }
        let is_allowed = is_wanted && self.unclean_file == UncleanFile::Durable;
        self.consensus.set_acknowledges_unsynced(is_allowed);
    }

    /// Returns false also if a stop of this replica is likely, so that the stop is clean.
    fn should_acknowledge_unsynced(&self) -> bool {
        let members = self.consensus.membership();
        self.durability == Durability::Memory
            && members.voters.len() >= MEMORY_QUORUM_VOTERS_MIN
            && members.is_voter(self.consensus.id())
            && self.consensus.leader().is_some()
            && self.has_readable_state()
            && self.snapshot_receiver.progress().is_none()
            && !self.draining
            && !self.is_disk_low()
            && !self.sync_stall.is_stalled()
    }

    /// Continues the jobs that take many ticks.
    pub(super) fn continue_jobs(&mut self) {
        if buggify("a flush is asked for early", 64) {
            self.executor.writer.state.request_flush();
        }
        self.effects.jobs.extend(self.jobs.continue_scrubs(self.ticks));
    }

    /// Begins to preallocate the next log segment.
    pub(super) fn preallocate_segment(&mut self) {
        // On a nearly full disk, the remaining space is needed for the entries in flight.
        if !self.is_disk_low() {
            self.effects.jobs.extend(self.jobs.preallocate_segment(&self.limits));
        }
    }

    /// Processes the result of a job.
    pub(super) fn finish_job(&mut self, done: JobDone) {
        let (state, ticks, notices) =
            (&mut self.executor.writer.state, self.ticks, &mut self.effects.notices);
        match done {
            JobDone::Flush(Ok(flushed)) => {
                self.effects.discard.push(self.jobs.flushed(*flushed, state));
                let at = state.checkpoint_applied().index;
                notices.push(Notice::Flushed { at, rows: state.rows() });
                self.publish();
            }
            JobDone::Flush(Err(fault)) if fault.kind == FaultKind::DiskFull => {
                notices.extend(self.jobs.flush_postponed(fault, state, ticks));
            }
            JobDone::Merge(merged) => {
                self.jobs.merged();
                state.merged(merged);
                self.publish();
            }
            JobDone::Survey(Ok(surveyed)) => {
                self.jobs.surveyed();
                state.surveyed(surveyed);
            }
            JobDone::LoadTokens(result) => {
                match self.jobs.tokens.finish_job(result, state, ticks) {
                    Ok(true) => self.publish(),
                    Ok(false) => {}
                    Err(fault) => self.stop(StopReason::Fault(fault)),
                }
            }
            JobDone::PreallocateSegment(Ok(())) => self.jobs.preallocated(true),
            JobDone::PreallocateSegment(Err(fault)) if fault.kind == FaultKind::DiskFull => {
                self.jobs.preallocated(false);
            }
            JobDone::CopyToHistory(Ok(copied)) => {
                notices.extend(self.jobs.copied(copied, self.consensus.reader()));
                self.read_history_block();
            }
            JobDone::CopyToHistory(Err(fault))
                if matches!(fault.kind, FaultKind::DiskFull | FaultKind::Corruption) =>
            {
                notices.extend(self.jobs.copy_failed(fault, ticks));
            }
            JobDone::RemoveSegments(Ok(())) => self.jobs.segments_removed(),
            JobDone::Prefetch => self.jobs.prefetched(),
            JobDone::Scrub(Ok(progress), job) => {
                notices.extend(self.jobs.scrubbed(progress, job, ticks));
            }
            JobDone::ScrubLog(result) => notices.extend(self.jobs.log_scrubbed(result, ticks)),
            JobDone::ReadRows(Ok((to, chunk))) => self.snapshot_chunk_read(to, *chunk),
            JobDone::ReadEntries(Ok(read)) => self.entries_read(*read),
            JobDone::ReadEntries(Err(fault)) => {
                self.entries_sender.read_failed();
                self.entries_unreadable(fault);
            }
            JobDone::Import(written) => match self.snapshot_receiver.written(written, self.ticks) {
                Ok(None) => {
                    self.request_snapshot_chunk();
                    self.effects
                        .jobs
                        .extend(self.snapshot_receiver.next_job(self.node, ticks).map(Job::Import));
                }
                Ok(Some(notice)) => notices.push(notice),
                Err(stop) => self.stop(stop),
            },
            JobDone::SetUncleanFile(result) => {
                if let Err(fault) = self.unclean_file.changed(result, ticks) {
                    self.stop(StopReason::Fault(fault));
                }
            }
            JobDone::Archive(step) => {
                let history = self.consensus.reader().history();
                if let Some(fault) = step.corrupt_entries()
                    && let Some(fault) = self.history_upkeep.read_failed(fault, history)
                {
                    // This leader then resigns, and its successor uploads the entries.
                    notices.push(self.jobs.log_scrub_failed(fault));
                }
                let archiver = self.archiver.as_mut().expect("the archiver has started the job");
                let generation = Generation::of(step.foreign_term());
                let trim = archiver.finish_job(*step, self.consensus.reader(), notices, ticks);
                self.effects.jobs.extend(trim.map(Job::TrimHistory));
                if self.is_left_behind(generation) {
                    self.stop_as_left_behind();
                }
            }
            JobDone::ReadArchive(read) => match self.archive_reader.finish_job(*read) {
                Ok((to, chunk)) => self.send_entries(to, chunk),
                Err(fault) => notices.push(Notice::ArchiveUnreadable(fault)),
            },
            JobDone::TrimHistory(Ok(())) => {}
            JobDone::DestroyKeys(result) => self.keys_destroyed(result),
            JobDone::ReadHistory(read) => self.history_block_read(read),
            JobDone::HistoryUpkeep(done) => self.finish_history_upkeep(*done),
            JobDone::WriteHistory(written) => self.history_block_written(written),
            JobDone::Flush(Err(fault))
            | JobDone::PreallocateSegment(Err(fault))
            | JobDone::CopyToHistory(Err(fault))
            | JobDone::TrimHistory(Err(fault))
            | JobDone::RemoveSegments(Err(fault))
            | JobDone::Survey(Err(fault))
            | JobDone::Scrub(Err(fault), _)
            | JobDone::ReadRows(Err(fault)) => self.stop(StopReason::Fault(fault)),
        }
    }

    /// Returns true if this replica has diverged, and no majority has confirmed its rows.
    fn has_doubtful_rows(&self) -> bool {
        matches!(&self.role, Role::AwaitingSnapshot(Some(divergence)) if !divergence.is_confirmed)
    }

    /// Reports the end of a shutdown, once all accepted requests are finished and all rows are in
    /// the checkpoint.
    pub(super) fn finish_drain(&mut self) {
        // The next start computes disputed rows again.
        let omits_flush = (self.peers.flush_gate.is_disputed() || self.has_doubtful_rows())
            && self.jobs.is_flush_held();
        if !self.draining
            || !self.executor.is_empty()
            || self.leader().is_some_and(|leader| !leader.is_idle())
            || (self.jobs.is_flushing() && !omits_flush)
            || self.has_successor()
            || (self.unclean_file != UncleanFile::Absent && !self.consensus.is_rejoining())
        {
            return;
        }
        let state = &mut self.executor.writer.state;
        if matches!(self.role, Role::AwaitingSnapshot(_))
            || omits_flush
            || state.checkpoint_applied() == state.applied()
        {
            let (last, is_leader) = (state.applied().index, self.is_leader());
            if let Some(archiver) = self.archiver.as_mut().filter(|_| is_leader) {
                if !archiver.drain(last, self.ticks) {
                    return;
                }
                let end = archiver.status().end.index;
                self.effects
                    .notices
                    .extend((end < last).then_some(Notice::ArchiveIncomplete { end, last }));
            }
            self.reject_position_reads("this node is stopping");
            self.effects.drained = true;
        } else {
            state.request_flush();
            self.effects.needs_turn = !self.jobs.is_flush_postponed();
        }
    }
}
