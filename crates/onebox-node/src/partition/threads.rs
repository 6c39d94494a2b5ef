//! The threads of one partition, and the host of its replica, which performs the effects of each
//! turn.
//!
//! A turn never waits for a sync of the log: the log thread writes the frame of a turn after the
//! turn. All queues are bounded, except for the few inputs and events of the node's own threads.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use onebox_gateway::Health;
use onebox_replica::api_keys::{self, ApiKey};
use onebox_replica::replica::Opened;
use onebox_replica::turn::{Host, take_turn};
use onebox_replica::{
    EndedTimelines, Input, Job, Membership, Notice, PeerId, PeerMessage, PersistBatch, Query,
    Readiness, Replica, SlowRequest, Status, StopReason, Token, timeline,
};
use onebox_service::FaultKind;
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::log::LogWriter;
use onebox_store::state::{Retired, View};
use onebox_store::{Disk, LogIndex, Term};

use crate::machine::clocks::Clocks;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::{PartitionHandle, PartitionStatus};
use crate::partition::partitions::span_of;
use crate::partition::queries::{ReaderPool, Readers};
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::turn_scheduler::TurnScheduler;
use crate::partition::watchdog::{PartitionWatchdog, Suspect};

/// The niceness of the background thread, from 0 to 19.
#[cfg(target_os = "linux")]
const BACKGROUND_NICENESS: i32 = 10;

/// Lowers the priority of a thread whose jobs take long and are never urgent. If that fails, they
/// still run. On other systems than Linux, `nice` would slow down the whole process.
fn lower_priority() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(BACKGROUND_NICENESS);
}
/// Ticks between two checks of the free disk space.
const DISK_FREE_TICKS: u64 = 4;
/// Ticks between two log messages about the progress of a node that is not ready.
const PROGRESS_TICKS: u64 = 40;

/// An event of a partition, for the node.
#[derive(Debug)]
pub(crate) enum PartitionReport {
    /// The partition has drained: everything is flushed.
    Drained,
    /// The replica has stopped.
    Stopped(StopReason),
    /// A request does not end. Only a restart of the process ends its thread.
    EndlessRequest,
    /// A thread has panicked. Only the data on the disk is reliable afterwards.
    Panicked {
        /// The name of the thread, or "turn" if a turn of the replica panicked.
        thread: &'static str,
    },
}

/// Everything that the threads of a partition need.
pub(crate) struct PartitionParts {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) opened: Opened,
    pub(crate) scheduler: Arc<TurnScheduler>,
    pub(crate) handle: Arc<PartitionHandle>,
    pub(crate) readers: Readers,
    pub(crate) reader_pool: ReaderPool,
    pub(crate) slow_request_file: Arc<SlowRequestFile>,
    pub(crate) clocks: Clocks,
    pub(crate) events: Reports,
    /// The interval between two ticks of the replica.
    pub(crate) tick: Duration,
}

/// Receives the events of a partition.
pub(crate) type Reports = Arc<dyn Fn(PartitionReport) + Send + Sync>;

/// Starts the threads. They end when the replica has drained or stopped.
pub(crate) fn start(parts: PartitionParts) {
    let PartitionParts {
        disk,
        opened,
        scheduler,
        handle,
        readers,
        reader_pool,
        slow_request_file,
        clocks,
        events,
        tick,
    } = parts;
    let threads = Arc::new(ThreadTimes::default());
    spawn("watchdog", &events, {
        let watchdog = PartitionWatchdog {
            handle: Arc::clone(&handle),
            scheduler: Arc::clone(&scheduler),
            running: opened.replica.running_request(),
            readers: reader_pool,
            slow_request_file: Arc::clone(&slow_request_file),
            events: Arc::clone(&events),
            threads: Arc::clone(&threads),
            suspect: Suspect::default(),
            heartbeat: tick,
        };
        move || watchdog.run()
    });
    let (background, received_work) = sync_channel(64);
    let start_thread = |name| {
        let (sender, work) = sync_channel(1);
        let (disk, scheduler) = (Arc::clone(&disk), Arc::clone(&scheduler));
        spawn(name, &events, move || do_work(&*disk, &work, &scheduler));
        sender
    };
    let [prefetch, log_reads, uploads, archive_reads] =
        ["prefetcher", "log reader", "archiver", "archive reader"].map(start_thread);
    // Reads slow down while runs wait for a merge, so merges do not wait for a flush.
    let (merges, received_merges) = sync_channel(1);
    spawn("merger", &events, {
        let (disk, scheduler) = (Arc::clone(&disk), Arc::clone(&scheduler));
        move || {
            lower_priority();
            do_work(&*disk, &received_merges, &scheduler)
        }
    });
    spawn("worker", &events, {
        let (disk, scheduler) = (Arc::clone(&disk), Arc::clone(&scheduler));
        move || {
            lower_priority();
            do_work(&*disk, &received_work, &scheduler)
        }
    });
    let (recent_syncs, disk_faults) = (handle.recent_syncs.clone(), handle.disk_faults.clone());
    let span = span_of(handle.partition, handle.partitions);
    let sync_duration = handle.sync_duration.clone();
    let measurements = Arc::clone(&handle.measurements);
    let effects = EffectHost {
        background,
        prefetch,
        merges,
        log_reads,
        uploads,
        archive_reads,
        scheduler: Arc::clone(&scheduler),
        handle,
        readers,
        slow_request_file,
        events: Arc::clone(&events),
        replies: Vec::new(),
        has_stopped: false,
    };
    let host = ReplicaHost {
        replica: opened.replica,
        batch: Vec::new(),
        effects,
        disk,
        clocks,
        ticks: 0,
        serving: None,
        span,
        api_keys: (0, Arc::from([])),
    };
    scheduler.set_replica(host);
    spawn("log", &events, {
        let (scheduler, mut writer) = (Arc::clone(&scheduler), opened.writer);
        let threads = Arc::clone(&threads);
        move || {
            threads.add_current();
            scheduler.run_log_thread(|frame| {
                let started = Instant::now();
                let last = frame.batch.entries.last().map(|entry| entry.index);
                disk_faults.delay_sync();
                let written = write_frame(&mut writer, frame);
                recent_syncs.add(started);
                if let Some(last) = last {
                    measurements.synced.add(last, clocks.uptime());
                }
                sync_duration.observe(started.elapsed().as_secs_f64());
                written
            })
        }
    });
    spawn("ticks", &events, move || {
        threads.add_current();
        scheduler.run_tick_thread(tick)
    });
}

/// Starts a thread. If it panics, reports [`PartitionReport::Panicked`].
pub(crate) fn spawn(thread: &'static str, events: &Reports, run: impl FnOnce() + Send + 'static) {
    let events = Arc::clone(events);
    let guarded = move || {
        if catch_unwind(AssertUnwindSafe(run)).is_err() {
            events(PartitionReport::Panicked { thread });
        }
    };
    thread::Builder::new()
        .name(thread.to_owned())
        .spawn(guarded)
        .expect("the system should start a thread");
}

/// Writes and syncs a frame. Returns the result as an input of the replica.
fn write_frame(writer: &mut LogWriter, frame: PersistBatch) -> Input {
    let PersistBatch { number, batch, has_preallocated_segment } = frame;
    if has_preallocated_segment {
        writer.on_preallocated();
    }
    match writer.append(&batch) {
        Ok(appended) => {
            Input::Persisted { number, appended, needs_preallocation: writer.needs_preallocation() }
        }
        Err(fault) => Input::StorageFailed(fault),
    }
}

enum Work {
    Run(Job),
    Free(Retired),
}

fn do_work(disk: &dyn Disk, work: &Receiver<Work>, scheduler: &TurnScheduler) {
    while let Ok(work) = work.recv() {
        match work {
            Work::Run(job) => {
                if scheduler.submit_internal(Input::JobDone(job.run(disk))).is_err() {
                    return;
                }
            }
            Work::Free(retired) => drop(retired),
        }
    }
}

/// A replica with the host that performs its effects.
pub(crate) struct ReplicaHost {
    replica: Replica,
    /// The inputs of the next turn.
    batch: Vec<Input>,
    effects: EffectHost,
    disk: Arc<dyn Disk>,
    clocks: Clocks,
    ticks: u64,
    /// The leader that accepts requests, and its term, as of the last turn.
    serving: Option<(PeerId, Term)>,
    span: tracing::Span,
    /// The API keys, and the number of their last change.
    api_keys: (u64, Arc<[ApiKey]>),
}

impl ReplicaHost {
    /// Returns true after the replica has drained or stopped.
    pub(crate) fn has_stopped(&self) -> bool {
        self.effects.has_stopped
    }

    /// The inputs of the next turn.
    pub(crate) fn batch(&mut self) -> &mut Vec<Input> {
        &mut self.batch
    }

    /// Runs one turn. Returns true if another turn must follow even without inputs.
    pub(crate) fn take_turn(&mut self) -> bool {
        let _span = self.span.clone().entered();
        let clock = self.clocks.read();
        let needs_turn =
            take_turn(&mut self.replica, clock, self.batch.drain(..), &mut self.effects);
        self.effects.handle.set_log_time_estimate(self.replica.log_time(clock), clock.uptime);
        self.effects.handle.queue_replies(&mut self.effects.replies);
        let serving = self.replica.status().serving_leader;
        if serving != self.serving {
            self.serving = serving;
            if serving.is_some() {
                // Requests wait for this leader, so the status is updated now and not at the next
                // tick.
                self.update_status(true);
            }
        }
        needs_turn
    }

    /// Reports that a turn has panicked.
    pub(crate) fn report_panic(&self) {
        (self.effects.events)(PartitionReport::Panicked { thread: "turn" });
    }

    /// Replies to the requests that were in the inbox when the replica stopped.
    pub(crate) fn reject_inbox(self) {
        self.effects.handle.reject_inbox();
    }

    /// Updates the partition's status. Returns the inputs that are due at a tick.
    pub(crate) fn tick(&mut self) -> Vec<Input> {
        let _span = self.span.clone().entered();
        self.ticks += 1;
        let mut inputs = vec![Input::Tick];
        if self.ticks.is_multiple_of(DISK_FREE_TICKS) {
            match self.disk.free_bytes() {
                Ok(_) if self.effects.handle.disk_faults.is_full() => {
                    inputs.push(Input::DiskFree { bytes: 0 })
                }
                Ok(bytes) => inputs.push(Input::DiskFree { bytes }),
                Err(fault) => tracing::warn!(%fault, "cannot determine the free disk space"),
            }
        }
        self.update_status(false);
        inputs
    }

    fn update_status(&mut self, leader_began_serving: bool) {
        let replica = self.replica.status();
        let members = self.replica.membership().clone();
        let health = self.health(&replica, &members);
        let is_reported = replica.sync_stall.is_some();
        if !health.ready && !is_reported && self.ticks.is_multiple_of(PROGRESS_TICKS) {
            let (applied, last) = (replica.applied.0, replica.last.0);
            match replica.leader {
                Some(_) => tracing::info!(applied, last, "not ready: {}", health.reason),
                None => tracing::warn!(applied, last, "not ready: {}", health.reason),
            }
        }
        let digest = self.replica.digests().1 as u64;
        // A row that cannot be read stops the replica when a request or the scrub reads it.
        let view = self.replica.view();
        if health.ready && self.effects.handle.published_view().is_none() {
            // A follower that starts in an idle partition has no new entry to publish.
            self.effects.handle.publish(view.clone());
        }
        self.effects.handle.events.find_tenants(view);
        let is_paused =
            self.replica.has_started_paused() || timeline::is_paused(view).unwrap_or(false);
        let ended_timelines = EndedTimelines::read(view).unwrap_or_default();
        let version = api_keys::version(view).unwrap_or(self.api_keys.0);
        if version != self.api_keys.0
            && let Ok(keys) = api_keys::read(view)
        {
            self.api_keys = (version, keys.into());
        }
        let (api_keys_version, api_keys) = self.api_keys.clone();
        let status = PartitionStatus {
            replica,
            members,
            digest,
            is_paused,
            ended_timelines,
            api_keys,
            api_keys_version,
        };
        self.effects.handle.update_status(status, health, leader_began_serving);
    }

    fn health(&self, status: &Status, members: &Membership) -> Health {
        let (readiness, Status { applied, last, .. }) = (self.replica.readiness(status), status);
        let reason = match readiness {
            Readiness::Leading if status.disk_low => {
                "ready for reads; writes are refused because the disk is nearly full".to_owned()
            }
            Readiness::Leading if members.voters.len() < 2 => "ready".to_owned(),
            Readiness::Leading => "ready: this node is the leader".to_owned(),
            Readiness::Following(leader) => format!("ready: node {leader} is the leader"),
            Readiness::DiskHangs(micros) => {
                format!("the disk hangs: a sync of the log began {} s ago", micros / 1_000_000)
            }
            Readiness::Fenced => timeline::FENCED.to_owned(),
            Readiness::Removed => {
                "removed from its cluster: stop this node, or add it with cluster add".to_owned()
            }
            Readiness::Rejoining => "rejoining after an unclean stop, which needs a majority \
                                     without this node (see docs/durability.md)"
                .to_owned(),
            Readiness::NoLeader | Readiness::Behind => match status.snapshot_progress {
                Some((_, 0)) => "waiting for a snapshot".to_owned(),
                Some((rows, of)) => format!("fetching a snapshot: {rows} of {of} rows"),
                None if status.is_joining => "waiting to be added to the cluster".to_owned(),
                None if readiness == Readiness::NoLeader && members.voters.len() > 1 => {
                    format!("no leader{}", self.effects.handle.unreachable_voters(&members.voters))
                }
                None => format!("applying the log: {applied} of {last} entries"),
            },
        };
        Health { ready: readiness.is_ready(), reason }
    }
}

/// Formats nodes as admin commands name them.
fn format_nodes(nodes: &[u64]) -> String {
    nodes.iter().map(|node| format!("{node:x}")).collect::<Vec<_>>().join(" ")
}

/// Performs the effects of a turn: passes them to the threads of the partition.
struct EffectHost {
    background: SyncSender<Work>,
    prefetch: SyncSender<Work>,
    merges: SyncSender<Work>,
    log_reads: SyncSender<Work>,
    uploads: SyncSender<Work>,
    archive_reads: SyncSender<Work>,
    scheduler: Arc<TurnScheduler>,
    handle: Arc<PartitionHandle>,
    readers: Readers,
    slow_request_file: Arc<SlowRequestFile>,
    events: Reports,
    /// The replies of the current turn.
    replies: Vec<(Token, Reply, LogIndex)>,
    has_stopped: bool,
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
        // The channels have room, because only one job of each kind is in progress. If the thread
        // has ended, it has reported the reason.
        let _ = match job {
            Job::Prefetch(_) => self.prefetch.send(Work::Run(job)),
            Job::Merge(_) => self.merges.send(Work::Run(job)),
            Job::ReadEntries(_) => self.log_reads.send(Work::Run(job)),
            Job::Archive(_) => self.uploads.send(Work::Run(job)),
            Job::ReadArchive(_) => self.archive_reads.send(Work::Run(job)),
            Job::Flush(_)
            | Job::TrimHistory(_)
            | Job::PreallocateSegment { .. }
            | Job::CopyToHistory(_)
            | Job::RemoveSegments(_)
            | Job::Scrub { .. }
            | Job::ScrubLog(_)
            | Job::ReadRows(_)
            | Job::Import(_)
            | Job::ReadHistory(_)
            | Job::SetUncleanFile { .. }
            | Job::DestroyKeys(_)
            | Job::WriteHistory(_) => self.background.send(Work::Run(job)),
        };
    }

    fn discard(&mut self, retired: Retired) {
        let _ = self.background.send(Work::Free(retired));
    }

    fn notify(&mut self, notice: Notice) {
        match notice {
            Notice::ServicePanicked { method, what } => tracing::error!(
                method,
                what,
                "a request failed because of a bug in the service; it had no effect"
            ),
            Notice::SlowRequestRefused(request) => {
                let SlowRequest { tenant, method, .. } = &request;
                tracing::warn!(
                    tenant,
                    method,
                    request = self.handle.describe_id(&request),
                    "refusing a request for ten minutes, because a node did not finish it"
                );
                self.slow_request_file.add(request);
            }
            Notice::BecameLeader { term, at } => {
                tracing::info!(
                    term,
                    entry = at.0,
                    "this node is the leader: all log entries are applied"
                )
            }
            Notice::Flushed { at, rows } => {
                tracing::debug!(entry = at.0, rows, "flushed rows to the checkpoint")
            }
            Notice::FlushPostponed(fault) => tracing::warn!(
                %fault,
                "cannot flush rows to the checkpoint because the disk is full; writes are refused; \
                 retrying every second"
            ),
            Notice::DiskLow { free, min } => tracing::warn!(
                free,
                min,
                "the disk is nearly full: writes are refused, reads continue"
            ),
            Notice::DiskSpaceRecovered { free } => {
                tracing::info!(free, "the disk has enough free space again: writes are accepted")
            }
            Notice::SyncStalled { micros } => {
                let seconds = micros as f64 / 1e6;
                tracing::error!(
                    seconds,
                    "the disk hangs: a sync of the log has not returned; another node leads if a \
                     majority is reachable, and this node follows when the disk returns"
                );
            }
            Notice::SyncStallEnded { micros } => {
                let seconds = micros as f64 / 1e6;
                tracing::info!(seconds, "the disk works again: the sync of the log has returned");
            }
            Notice::ClockJumped { micros } => {
                let seconds = micros as f64 / 1e6;
                tracing::warn!(
                    seconds,
                    "the clock jumped forward, or is far ahead of the last write; log time ignores \
                     the jump until the clocks of other nodes agree; if the clock is right, restart \
                     this node, after a long time off with a larger `clock_leap_days_max`"
                );
            }
            Notice::LogTimeAhead { micros } => {
                let seconds = micros as f64 / 1e6;
                tracing::error!(
                    seconds,
                    "log time is ahead of this machine's clock, and stands still until the clock \
                     reaches it: sessions and idempotency keys do not expire, and `now()` is wrong; \
                     correct the clock; if the clock is right, run `cluster reset-time` (see \
                     docs/operations.md#set-log-time-back)"
                );
            }
            Notice::ClockSkewed { ahead } => {
                let others_ahead_seconds = ahead as f64 / 1e6;
                tracing::warn!(
                    others_ahead_seconds,
                    "this machine's clock differs from those of the other nodes: this node does \
                     not lead until the clock is corrected"
                );
            }
            Notice::ClockSkewEnded => tracing::info!(
                "this machine's clock agrees with those of the other nodes again: this node may \
                 lead"
            ),
            Notice::MembershipChanged { at, members } => {
                let voters = format_nodes(&members.voters);
                let learners = format_nodes(&members.learners);
                let in_progress = members.is_joint();
                tracing::info!(entry = at.0, voters, learners, in_progress, "membership changed");
            }
            Notice::SnapshotRequired { at_least } => {
                tracing::info!(at_least = at_least.0, "fetching a snapshot from the leader")
            }
            Notice::Diverged { at, what } => tracing::error!(
                entry = at.0,
                what,
                "the state diverged from the log: fetching a snapshot from the leader"
            ),
            Notice::StateConfirmed { at } => tracing::error!(
                entry = at.0,
                "most voters have the same state as this node: its leader wrote wrong hashes into \
                 the log, test the memory of that machine; this node continues"
            ),
            Notice::EntryDisputed { at, method, what } => tracing::error!(
                entry = at.0,
                method,
                what,
                "this node computed another result than the leader: check that the feature is \
                 deterministic, and test the memory of both machines"
            ),
            Notice::EntryUnconfirmed { at } => tracing::error!(
                entry = at.0,
                "no majority confirmed the results of a committed entry: its events may be wrong \
                 (see docs/operations.md#confirm-results)"
            ),
            Notice::TimerFailed { tenant, method, refusal } => tracing::warn!(
                %tenant,
                method,
                code = refusal.code.name(),
                // The message of a schema's refusal may quote the request.
                reason = if refusal.kind.is_empty() { &refusal.message } else { refusal.kind },
                "the request of a timer was refused or has failed; see the command `timers`"
            ),
            Notice::IndexFill { index, rows, next_tenant } => match next_tenant {
                Some(tenant) => tracing::info!(rows, tenant = tenant.0, "filling {index}"),
                None => tracing::info!(rows, "filled {index}"),
            },
            Notice::MigrationEnded => tracing::info!("a migration has deleted its obsolete rows"),
            Notice::EntriesUnreadable(fault) => tracing::error!(
                %fault,
                "cannot read old entries for a backup; back up another node, and replace this one"
            ),
            Notice::SnapshotCorrupt(fault) => {
                tracing::warn!(%fault, "a fetched snapshot is invalid; fetching it again")
            }
            Notice::HistoryBlockInvalid { from, fault } => tracing::warn!(
                %from,
                %fault,
                "a peer sent wrong old entries; fetching them from another node"
            ),
            Notice::ArchiveFailed { fault, failures } => tracing::error!(
                %fault,
                failures,
                "the archive fails: retrying; entries stay on this disk, and writes continue while \
                 it has room (see docs/archive.md#when-the-store-fails)"
            ),
            Notice::ArchiveIncomplete { end, last } => tracing::warn!(
                archived = end.0,
                last = last.0,
                "stopping before the last entries are archived; keep this data directory"
            ),
            Notice::ArchiveRecovered => tracing::info!("the archive works again"),
            Notice::ArchiveUnreadable(fault) => {
                tracing::warn!(%fault, "cannot read old events from the archive")
            }
            Notice::CheckpointArchived { at } => {
                tracing::info!(entry = at.0, "the archive has a checkpoint")
            }
            Notice::KeyringNotWritten(fault) => {
                tracing::error!(%fault, "an erasure is incomplete; retrying")
            }
            Notice::Rejoined => tracing::info!("this node has rejoined after an unclean stop"),
            Notice::FormatActivated(format) => tracing::info!(%format, "the format is active"),
            Notice::HistoryComplete => {
                tracing::info!("this node has all events: the missing ones were fetched from peers")
            }
            Notice::InvalidPeerMessage { from, what } => {
                tracing::warn!(%from, what, "ignored an invalid message from a peer")
            }
            Notice::LogScrubFailed(fault) if fault.kind == FaultKind::Corruption => {
                tracing::error!(
                    %fault,
                    "the log is corrupt: another node takes over as leader; this node may be unable to restart; \
                     add a new node, then remove this one"
                )
            }
            Notice::LogScrubFailed(fault) => {
                tracing::warn!(%fault, "cannot scrub the log; retrying in some minutes")
            }
            Notice::Scrubbed { rows } => tracing::debug!(rows, "scrubbed the checkpoint"),
        }
    }

    fn drained(&mut self) {
        self.deliver_last_replies();
        self.has_stopped = true;
        (self.events)(PartitionReport::Drained);
    }

    fn stop(&mut self, stop: StopReason) {
        self.deliver_last_replies();
        self.has_stopped = true;
        self.handle.replica_stopped(&stop.to_string());
        (self.events)(PartitionReport::Stopped(stop));
    }
}
