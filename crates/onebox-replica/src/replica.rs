//! One replica of a partition: a state machine that turns inputs into effects.
//!
//! [`take_turn`](crate::replica::turn::take_turn) passes inputs to `step` and performs the effects
//! that `finish_turn` returns. A response is sent only after all entries that it depends on are
//! committed and published. After a fault the replica stops, and a restart continues from its disk.
//!
//! - `write.rs` and `read.rs` follow a request from its admission to its response. Begin there.
//! - `commands.rs` admits the commands of all capabilities.
//! - `messages.rs`, `leadership.rs`, `divergence.rs` and `transfers.rs` work with the peers.
//! - `maintenance.rs` runs background jobs and completes a shutdown.
//! - `open.rs` opens a replica.

pub(crate) mod admission;
pub(crate) mod background_jobs;
mod commands;
mod deployment;
mod divergence;
pub mod effect;
pub(crate) mod execution_observer;
mod format;
mod history_upkeep;
pub mod input;
pub(crate) mod job;
mod keyring;
pub(crate) mod leader;
mod leadership;
mod maintenance;
mod messages;
mod open;
mod pace;
mod read;
pub mod reader_queue;
mod readiness;
pub(crate) mod reads;
mod rest;
mod room;
mod successors;
mod token_loading;
mod transfers;
pub mod turn;
mod write;

use std::collections::VecDeque;
use std::sync::Arc;

use onebox_service::attempt::Reply;
use onebox_service::{Format, Time};
use onebox_store::log::{LogReader, WritePosition};
use onebox_store::state::{ChangedKeys, View};
use onebox_store::{LogIndex, NodeId, Term};

use self::background_jobs::BackgroundJobs;
use self::commands::Turn;
use self::effect::Effects;
use self::execution_observer::ExecutionObserver;
use self::input::Input;
use self::leader::Leader;
pub use self::open::{Bootstrap, Opened, Origin, ReplicaConfig};
pub use self::readiness::Readiness;
use self::reads::PositionReads;
pub use self::write::LEADER_MEMORY_FAILS;
use crate::archive::archiver::Archiver;
use crate::archive::reader::ArchiveReader;
use crate::archive::{ArchiveConfig, ArchiveStatus};
use crate::capabilities;
use crate::capabilities::timers::RecordedKeys;
use crate::consensus::durability::{Durability, UncleanFile};
use crate::consensus::{CommittedEntry, Consensus};
use crate::executor::Executor;
use crate::health::ack_policy::AckPolicy;
use crate::health::confirmation::Confirmations;
use crate::health::disk_space::DiskSpace;
use crate::health::divergence::Divergence;
use crate::health::lag::Lag;
use crate::health::log_clock::LogClock;
use crate::health::lost_checkpoint::LostCheckpoint;
use crate::health::peers::Peers;
use crate::health::state_comparison::StateComparison;
use crate::health::sync_stall::SyncStall;
use crate::limits::Limits;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::PeerMessage;
use crate::protocol::stop_reason::StopReason;
use crate::transfer::entries_transfer::EntriesSender;
use crate::transfer::history_transfer::{HistoryReceiver, HistorySender};
use crate::transfer::snapshot_transfer::{SnapshotReceiver, SnapshotSender};
use crate::writer::samples::SampleBuffer;
use crate::writer::turn_time::Stopwatch;
use crate::writer::watchdog::RunningRequest;

/// The default time between two [`Input::Tick`]s, in microseconds. A node uses its setting
/// `heartbeat_ms`.
pub const TICK_MICROS: u64 = 50_000;
/// The reason in the response to a request that a stopped replica rejects. The request changed
/// nothing.
const STOPPED: &str = "this node has stopped";

/// A replica of a partition.
pub struct Replica {
    limits: Limits,
    ack_policy: AckPolicy,
    durability: Durability,
    unclean_file: UncleanFile,
    node: NodeId,
    /// See [`vacancy`](capabilities::placement::vacancy). 0 unless this node has deleted a replica.
    floor: LogIndex,
    role: Role,
    consensus: Consensus,
    executor: Executor,
    /// The newest published state.
    view: View,
    clock: LogClock,
    /// Each entry's seed is derived from the seed of the previous entry.
    entry_seed: u64,
    /// See [`ReplicaConfig::random_key`](open::ReplicaConfig::random_key).
    random_key: [u8; 32],
    timer_keys: Option<RecordedKeys>,
    peers: Peers,
    /// The tick and the leader for which the watchdog has heartbeats.
    heartbeats_of: (u64, Option<(PeerId, Term)>),
    comparison: StateComparison,
    confirmations: Confirmations,
    position_reads: PositionReads,
    snapshot_receiver: SnapshotReceiver,
    snapshot_sender: SnapshotSender,
    history_receiver: HistoryReceiver,
    history_sender: HistorySender,
    history_upkeep: history_upkeep::HistoryUpkeep,

    entries_sender: EntriesSender,
    archiver: Option<Archiver>,
    archive_reader: ArchiveReader,
    lost_checkpoint: Option<LostCheckpoint>,
    jobs: BackgroundJobs,
    disk_space: DiskSpace,
    sync_stall: SyncStall,
    lag: Lag,
    /// Committed entries that wait for a flush, because their rows would exceed `dirty_bytes_max`.
    unapplied: VecDeque<CommittedEntry>,
    /// The node is shutting down: it accepts no new writes and finishes the accepted ones.
    draining: bool,
    /// The tick from which the keys of erased tenants may be destroyed.
    destroy_keys_at: u64,
    keyring_failures: u64,
    /// The partition has activated a keyring for persons that this node lacks.
    lacks_keyring: bool,
    deployment: deployment::PublishedDeployment,
    formats: format::Formats,
    ticks: u64,
    rest: rest::Rest,
    /// The position at which the log writes its next frame.
    write_position: WritePosition,
    /// The tick at which a log frame was last persisted.
    persisted_at: u64,
    effects: Effects,
    observer: Option<Box<dyn ExecutionObserver>>,
}

/// The role of a replica.
enum Role {
    /// Applies the entries that were committed before this process started.
    Replaying {
        /// The index of the last entry that was committed before this process started.
        until: LogIndex,
    },
    /// Applies committed entries and serves reads that need not be linearizable.
    Follower,
    /// Executes requests.
    Leader(Box<Leader>),
    /// Persists entries but applies none, because its state is missing or diverged.
    AwaitingSnapshot(Option<Divergence>),
    /// Rejects every request until the process restarts.
    Stopped,
}

/// The condition of a replica at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// Whether the replica accepts writes.
    pub accepts_writes: bool,
    /// The last applied entry.
    pub applied: LogIndex,
    /// The last entry in the log.
    pub last: LogIndex,
    /// The term of the last entry in the log.
    pub last_term: Term,
    /// Requests that wait for execution.
    pub queued: usize,
    /// Bytes of rows that are not in the checkpoint yet.
    pub dirty_bytes: usize,
    /// Whether this node's disk is nearly full.
    pub disk_low: bool,
    /// Whether this replica would reject writes, because its disk or those of a majority lack space.
    pub lacks_room: bool,
    /// Whether this replica leads, and its fill or migration waits for disk space.
    pub lacks_room_to_fill: bool,
    /// The microseconds that a write takes at the leader without a backlog; 0 if unknown.
    pub commit_micros: u64,
    /// Whether a scrub or a read has found a corrupt entry.
    pub has_damaged_entries: bool,
    /// If the disk hangs: the microseconds since it began to sync the current log frame.
    pub sync_stall: Option<u64>,
    /// Whether the replica is the leader and has applied all entries of earlier terms.
    pub is_leader: bool,
    /// The current Raft term.
    pub term: Term,
    /// The newest log time. The deadline of a new request must be later than this, even if the
    /// caller's clock is behind.
    pub time: Time,
    /// The leader, if known.
    pub leader: Option<PeerId>,
    /// Whether the leader sent a message within the last election timeout.
    pub has_active_leader: bool,
    /// The leader and its term, if the leader is known to accept requests.
    pub serving_leader: Option<(PeerId, Term)>,
    /// The last entry known to be committed.
    pub committed: LogIndex,
    /// While a snapshot is being fetched: the rows received and the total; 0 if not known yet.
    pub snapshot_progress: Option<(u64, u64)>,
    /// The first entry from which on this node can read all entries: 1 unless it installed a
    /// snapshot and is still fetching older entries.
    pub events_from: LogIndex,
    /// The first entry from which on all entries are on the disk of this node.
    pub local_from: LogIndex,
    /// The log hash as of the entry before that one.
    pub hash_before_local: onebox_store::LogHash,
    /// The condition of the archive, if there is one.
    pub archive: Option<ArchiveStatus>,
    /// The number of older entries that are missing, or are in a damaged history file.
    pub events_missing: u64,
    /// Whether the replica may have lost acknowledged entries in an unclean stop. It neither votes
    /// nor counts towards a commit until it has caught up.
    pub is_rejoining: bool,
    /// Whether the replica waits to be added to its partition.
    pub is_joining: bool,
    /// The active format, as of the last tick.
    pub format: Format,
    /// The length of the committed list of the keys of erased persons.
    pub obsolete_keys: u64,
    /// The failed writes of the keyring since the last success.
    pub keyring_failures: u64,
    /// Whether lookups by personal fields wait, because the replica loads its first token map.
    pub is_loading_tokens: bool,
    /// The estimated memory of the token maps.
    pub token_map_bytes: usize,
}

impl Status {
    /// Returns true if the replica leads, and its uploads to the archive do not keep up.
    #[must_use]
    pub fn is_archive_behind(&self) -> bool {
        self.is_leader && self.archive.is_some_and(|archive| !archive.is_current)
    }

    /// Returns the time up to which the archive is known to restore all writes.
    #[must_use]
    pub fn restorable_until(&self) -> Option<Time> {
        self.archive?.restorable_until
    }
}

impl Replica {
    /// Connects the replica to an archive. Call it before the first turn.
    pub fn set_archive(&mut self, config: ArchiveConfig) {
        let samples = Arc::new(SampleBuffer::new(&*self.executor.writer.service, config.samples));
        self.executor.writer.sampler.buffer = (config.samples > 0).then(|| Arc::clone(&samples));
        self.archiver = Some(Archiver::new(config, samples));
    }

    /// Passes a fence that the host has found in the archive. A leader logs it before any request.
    pub fn request_fence(&mut self, fence: capabilities::timelines::Fence) {
        self.archiver.iter_mut().for_each(|archiver| archiver.request_fence(fence));
    }

    /// Sets the keys of timers that this replica logs as a leader.
    pub fn set_timer_keys(&mut self, keys: Option<RecordedKeys>) {
        self.timer_keys = keys;
    }

    /// Sets the observer of executions.
    pub fn set_observer(&mut self, observer: Box<dyn ExecutionObserver>) {
        self.observer = Some(observer);
    }

    /// Sets the stopwatch by which turns end, and tenants are charged.
    pub fn set_stopwatch(&mut self, stopwatch: Box<dyn Stopwatch>) {
        self.executor.writer.time.set_stopwatch(stopwatch);
    }

    /// Processes one input.
    pub(crate) fn step(&mut self, clock: Clock, input: Input) {
        if matches!(self.role, Role::Stopped) {
            return self.reject_input(input);
        }
        self.executor.writer.activity.set_uptime(clock.uptime);
        self.rest.observe(&input, clock.uptime);
        match input {
            Input::Attempt(token, attempt) => self.admit(token, attempt),
            Input::Read(read) => self.admit_read(read),
            Input::RequestStatus(token, id, tenant) => {
                self.query_request_status(clock, token, id, &tenant)
            }
            Input::Persisted { number, appended, needs_preallocation } => {
                self.persisted(number, appended, needs_preallocation)
            }
            Input::JobDone(done) => self.finish_job(done),
            Input::StorageFailed(fault) => self.stop(StopReason::Fault(fault)),
            Input::Tick => self.tick(clock),
            Input::DiskFree { bytes } => {
                let notice = self.disk_space.update(bytes, self.limits.disk_free_min);
                self.effects.notices.extend(notice);
            }
            Input::Delays(delays) => self.peers.commit_times.measure(
                &delays,
                self.consensus.id(),
                self.consensus.membership(),
            ),
            Input::Peer(message) => self.receive(clock, message),
            Input::SlowRequest(request) => self.add_slow_request(clock, request),
            Input::GatewayLayout(layout) => self.note_gateway(layout),
            Input::ChangeMembership(token, change) => self.change_membership(token, change),
            Input::TransferLeadership(token, to) => self.transfer_leadership(token, to),
            Input::Command(token, command) => {
                command.submit((Turn { replica: self, clock }, token))
            }
            Input::Drain => {
                self.draining = true;
                self.resign_if_unfit();
            }
        }
    }

    /// Ends a turn: executes queued requests, seals and commits entries, and returns the effects.
    pub(crate) fn finish_turn(&mut self, clock: Clock) -> &mut Effects {
        if !matches!(self.role, Role::Stopped)
            && let Err(stop) = self.advance(clock)
        {
            self.stop(stop);
        }
        &mut self.effects
    }

    fn advance(&mut self, clock: Clock) -> Result<(), StopReason> {
        self.prepare_heartbeats(clock);
        self.update_durability();
        self.commit()?;
        self.fail_unconfirmed_entries(clock)?;
        if self.must_respond_first() {
            self.effects.needs_turn = true;
        } else if let Role::Leader(leader) = &mut self.role {
            leader.set_uptime(clock.uptime);
            self.executor.writer.activity.set_uptime(clock.uptime);
            self.check_keyring().map_err(StopReason::Fault)?;
            self.log_beginnings()?;
            self.executor.writer.time.begin_steps();
            // A timer or a delivery with personal values would stop this replica.
            if !self.lacks_keyring || !self.has_successor() {
                capabilities::take_steps(&mut Turn { replica: self, clock })?;
            }
            self.execute_queue(clock)?;
            self.seal_if_possible()?;
            self.request_read_index();
            self.commit()?;
            self.fail_unconfirmed_entries(clock)?;
        }
        self.persist();
        self.send_messages(clock);
        self.respond();
        self.run_reads(clock);
        if let Some(archiver) = &mut self.archiver {
            archiver.set_time(clock.wall);
        }
        self.start_jobs();
        self.finish_drain();
        Ok(())
    }

    fn tick(&mut self, clock: Clock) {
        self.ticks += 1;
        self.jobs.pace_writes(&self.executor.writer.state, &self.limits, clock.uptime);
        let (is_syncing, stall_max) = (self.consensus.is_syncing(), self.limits.sync_stall_max);
        let stalled = self.sync_stall.tick(clock.uptime, is_syncing, stall_max);
        self.effects.notices.extend(stalled);
        self.check_clock_skew(clock);
        self.measure_lag();
        self.executor.memory.tick(clock.uptime);
        self.executor.writer.slow_requests.expire(clock.uptime);
        if let Err(stop) = self
            .check_divergence()
            .and_then(|()| self.check_lost_checkpoint())
            .and_then(|()| self.compare_states())
            .and_then(|()| self.follow_active_keyring().map_err(StopReason::Fault))
            .and_then(|()| self.follow_deployment().map_err(StopReason::Fault))
            .and_then(|()| self.destroy_keys().map_err(StopReason::Fault))
        {
            return self.stop(stop);
        }
        self.consensus.tick();
        self.continue_snapshot_transfers();
        self.request_history_block();
        self.continue_history_upkeep();

        self.resign_if_unfit();
        self.yield_to_better_leader(clock);
        self.expire_reads(clock);
        self.continue_jobs();
        self.persist_end_marker();
    }

    /// Stops this replica and responds to all waiting callers.
    fn stop(&mut self, stop: StopReason) {
        if let Some(leader) = self.take_leader() {
            self.dismiss_callers(leader, &stop.to_string(), STOPPED);
        }
        self.role = Role::Stopped;
        self.reject_position_reads(STOPPED);
        self.effects.stop = Some(stop);
    }

    fn reject_input(&mut self, input: Input) {
        match input {
            Input::Attempt(token, _)
            | Input::Read(crate::Read { token, .. })
            | Input::RequestStatus(token, ..)
            | Input::ChangeMembership(token, _)
            | Input::TransferLeadership(token, _)
            | Input::Command(token, _) => self.reply(token, Reply::Retry(STOPPED)),
            Input::Persisted { .. }
            | Input::JobDone(_)
            | Input::StorageFailed(_)
            | Input::Tick
            | Input::DiskFree { .. }
            | Input::Delays(_)
            | Input::Peer(_)
            | Input::SlowRequest(_)
            | Input::GatewayLayout(_)
            | Input::Drain => {}
        }
    }

    /// Returns the response to a caller whose request this replica cannot serve.
    fn redirect(&self) -> Reply {
        match self.consensus.leader().filter(|leader| *leader != self.consensus.id()) {
            Some(leader) => Reply::NotLeader(Some(leader.0)),
            None if self.consensus.is_sole_voter() && self.sync_stall.is_stalled() => {
                Reply::Retry("the disk of this node does not respond")
            }
            None if self.consensus.is_sole_voter() || self.draining => {
                Reply::Retry("this node is starting or stopping")
            }
            None => Reply::NotLeader(None),
        }
    }

    fn reply(&mut self, token: Token, reply: Reply) {
        self.effects.replies.push((token, reply, self.view.position().index));
    }

    fn leader(&self) -> Option<&Leader> {
        match &self.role {
            Role::Leader(leader) => Some(leader),
            Role::Replaying { .. } | Role::Follower | Role::AwaitingSnapshot(_) | Role::Stopped => {
                None
            }
        }
    }

    fn is_leader(&self) -> bool {
        self.leader().is_some()
    }

    /// Makes a leader a follower.
    fn take_leader(&mut self) -> Option<Box<Leader>> {
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Leader(leader) => Some(leader),
            role @ (Role::Replaying { .. }
            | Role::Follower
            | Role::AwaitingSnapshot(_)
            | Role::Stopped) => {
                self.role = role;
                None
            }
        }
    }

    /// Returns true if this replica accepts new writes.
    fn accepts_writes(&self) -> bool {
        self.is_leader()
            && !self.draining
            && !self.sync_stall.is_stalled()
            && !self.redirects_writes()
    }

    /// Returns true if this replica can serve stale reads.
    fn has_readable_state(&self) -> bool {
        matches!(self.role, Role::Follower | Role::Leader(_))
    }

    /// Returns true until the replica has loaded its first token map. Without the keyring, it loads
    /// none.
    fn is_loading_tokens(&self) -> bool {
        self.jobs.tokens.is_warming_up() && !self.lacks_keyring
    }

    /// A state from the archive names the members before this replica was added. Unlike a removed
    /// member, such a replica has never received an entry.
    fn is_joining(&self) -> bool {
        let is_from_archive = self.archiver.is_some() && self.consensus.is_log_empty();
        self.membership().is_empty() || (is_from_archive && !self.membership().contains(self.id()))
    }

    /// Returns this replica's condition.
    pub fn status(&self) -> Status {
        let (events_from, local_from, events_missing) = self.consensus.events(|| self.given_up());
        let damaged = self.history_upkeep.damaged_entries();

        Status {
            accepts_writes: self.accepts_writes(),
            applied: self.consensus.applied_index(),
            last: self.consensus.last_index(),
            last_term: self.consensus.last_term(),
            queued: self.leader().map_or(0, |leader| leader.queue.len()),
            dirty_bytes: self.executor.writer.state.dirty_bytes(),
            disk_low: self.is_disk_low(),
            lacks_room: self.lacks_room(),
            lacks_room_to_fill: self.is_leader()
                && self.executor.memory.migrations.space.is_stopped,
            commit_micros: self.commit_micros_of_leader(),
            has_damaged_entries: self.jobs.has_damaged_entries() || damaged > 0,
            sync_stall: self.sync_stall.duration(),
            is_leader: self.is_leader(),
            term: self.consensus.term(),
            time: self.clock.last(),
            leader: self.consensus.leader(),
            has_active_leader: self.consensus.has_active_leader(),
            serving_leader: self.consensus.serving_leader(),
            committed: self.consensus.commit_index(),
            snapshot_progress: self.snapshot_receiver.progress(),
            events_from,
            local_from,
            hash_before_local: self.consensus.hash_before_first(),
            archive: self.archiver.as_ref().map(Archiver::status),
            events_missing: events_missing + damaged,
            is_rejoining: self.consensus.is_rejoining(),
            is_joining: self.is_joining(),
            format: self.formats.reported(),
            obsolete_keys: self.executor.memory.obsolete_keys.listed,
            keyring_failures: self.keyring_failures,
            is_loading_tokens: self.is_loading_tokens(),
            token_map_bytes: self.executor.writer.state.token_map_bytes(),
        }
    }

    /// Pauses the outgoing work of this replica until the next `resume`. This needs no entry, so
    /// it precedes the first timer.
    pub fn start_paused(&mut self) {
        self.executor.memory.timelines.paused_after = Some(self.consensus.last_index());
    }

    /// Returns true from [`Replica::start_paused`] until the next `resume`.
    pub fn has_started_paused(&self) -> bool {
        self.executor.memory.timelines.paused_after.is_some()
    }

    /// Returns the term, and the node that this replica votes for in it; 0 for none.
    pub fn vote(&self) -> (Term, u64) {
        (self.consensus.term(), self.consensus.vote())
    }

    /// Returns the position at which the log writes its next frame.
    pub fn write_position(&self) -> WritePosition {
        self.write_position
    }

    /// Returns true if a message proves that this replica's log lacks writes that were durable.
    pub fn lacks_writes(&self, message: &PeerMessage) -> bool {
        let known = (LogIndex(message.known_floor), WritePosition(message.known_write_position));
        message.to == self.consensus.id().0 && known > (self.floor, self.write_position)
    }

    /// Returns the request that this replica executes now, for a
    /// [watchdog](crate::writer::watchdog).
    pub fn running_request(&self) -> Arc<RunningRequest> {
        Arc::clone(&self.executor.writer.running)
    }

    /// Returns the members as of the last applied entry.
    pub fn membership(&self) -> &Membership {
        self.consensus.membership()
    }

    /// Returns this replica's own identity.
    pub fn id(&self) -> PeerId {
        self.consensus.id()
    }

    /// Returns the hash chain and the digest of the state, including the open entry. Equal states
    /// have equal digests.
    pub fn digests(&self) -> (u128, u128) {
        (self.executor.writer.state.chain().0, self.executor.writer.state.digest().0)
    }

    /// Returns the digest of the state as of [`Status::applied`]. A leader has executed later entries.
    pub fn applied_digest(&self) -> u128 {
        self.executor.writer.state.committed_digests().1.0
    }

    /// Returns a reader of all entries that this node has, for another thread. Entries after
    /// [`Status::committed`] can still be replaced.
    pub fn entries(&mut self) -> LogReader {
        self.consensus.reader().fork()
    }

    /// Returns the arguments of [`Watches::commit`](crate::watches::Watches::commit) after a turn.
    /// `collects` states whether the next call needs the keys.
    pub fn take_changed_keys(&mut self, collects: bool) -> (LogIndex, Option<ChangedKeys>) {
        let state = &mut self.executor.writer.state;
        (state.applied().index, state.take_changed_keys(collects))
    }

    /// Returns the newest published state.
    pub fn view(&self) -> &View {
        &self.view
    }
}
