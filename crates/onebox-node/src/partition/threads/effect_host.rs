//! Performs the effects of a turn: passes them to the threads and to the handle of the partition.

use std::sync::Arc;

use onebox_replica::turn::Host;
use onebox_replica::{Job, Notice, PeerMessage, PersistBatch, Query, StopReason, Token};
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::LogIndex;
use onebox_store::state::{Retired, View};

use super::job_thread::JobThread;
use super::{PartitionReport, Reports, Work, notices};
use crate::partition::handle::PartitionHandle;
use crate::partition::queries::Readers;
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::turn_scheduler::TurnScheduler;

/// Performs the effects of a turn: passes them to the threads of the partition.
pub(super) struct EffectHost {
    pub(super) background: JobThread<Work>,
    pub(super) late_flushes: JobThread<Work>,
    pub(super) prefetch: JobThread<Work>,
    pub(super) merges: JobThread<Work>,
    pub(super) frees: JobThread<Work>,
    pub(super) segments: JobThread<Work>,
    pub(super) log_reads: JobThread<Work>,
    pub(super) snapshots: JobThread<Work>,
    pub(super) uploads: JobThread<Work>,
    pub(super) archive_reads: JobThread<Work>,
    pub(super) scheduler: Arc<TurnScheduler>,
    pub(super) handle: Arc<PartitionHandle>,
    pub(super) readers: Readers,
    pub(super) slow_request_file: Arc<SlowRequestFile>,
    pub(super) events: Reports,
    /// The replies of the current turn.
    pub(super) replies: Vec<(Token, Reply, LogIndex)>,
    pub(super) has_stopped: bool,
}

impl EffectHost {
    /// Delivers all replies on this thread. The requests without a reply fail afterwards.
    fn deliver_last_replies(&mut self) {
        self.handle.queue_replies(&mut self.replies);
        self.handle.deliver_replies();
    }
}

impl Host for EffectHost {
    fn persist(&mut self, batch: PersistBatch) {
        self.scheduler.queue_frame(batch);
    }

    fn send(&mut self, message: Box<PeerMessage>) {
        self.handle.send_peer_message(message);
    }

    fn publish(&mut self, view: View) {
        self.handle.publish(view);
    }

    fn reply(&mut self, to: Token, reply: Reply, at: LogIndex) {
        self.replies.push((to, reply, at));
    }

    fn send_request_status(&mut self, to: Token, request_status: RequestStatus) {
        self.handle.on_request_status(to, request_status);
    }

    fn query(&mut self, query: Query) {
        self.readers.run(query);
    }

    fn start(&mut self, job: Job) {
        // The queues have room, because only one job of each kind is in progress.
        match job {
            Job::Prefetch(_) | Job::Survey(_) | Job::LoadTokens(_) => {
                self.prefetch.send(Work::Run(job))
            }
            Job::Merge(_) => self.merges.send(Work::Run(job)),
            Job::PreallocateSegment { .. } | Job::RemoveSegments(_) => {
                self.segments.send(Work::Run(job))
            }
            Job::ReadEntries(_) => self.log_reads.send(Work::Run(job)),
            Job::ReadRows(_) => self.snapshots.send(Work::Run(job)),
            Job::Archive(_) => self.uploads.send(Work::Run(job)),
            Job::ReadArchive(_) => self.archive_reads.send(Work::Run(job)),
            Job::HistoryUpkeep(ref step) if step.reads_archive() => {
                self.archive_reads.send(Work::Run(job))
            }
            Job::Flush(ref flush) if flush.is_late() => self.late_flushes.send(Work::Run(job)),
            Job::Flush(_)
            | Job::TrimHistory(_)
            | Job::CopyToHistory(_)
            | Job::Scrub { .. }
            | Job::ScrubLog(_)
            | Job::HistoryUpkeep(_)
            | Job::Import(_)
            | Job::ReadHistory(_)
            | Job::SetUncleanFile { .. }
            | Job::DestroyKeys(_)
            | Job::DestroyPersonKeys(_)
            | Job::WriteHistory(_) => self.background.send(Work::Run(job)),
        }
    }

    fn discard(&mut self, retired: Retired) {
        self.frees.send(Work::Free(retired));
    }

    fn notify(&mut self, notice: Notice) {
        notices::log(notice, &self.handle, &self.slow_request_file);
    }

    fn drained(&mut self) {
        self.deliver_last_replies();
        self.has_stopped = true;
        (self.events)(PartitionReport::Drained);
    }

    fn stop(&mut self, stop: StopReason) {
        self.deliver_last_replies();
        self.has_stopped = true;
        // The node opens the replica again, and its requests go to other nodes meanwhile.
        if stop != StopReason::SnapshotReceived {
            self.handle.replica_stopped(&stop.to_string());
        }
        (self.events)(PartitionReport::Stopped(stop));
    }
}
