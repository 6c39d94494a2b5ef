//! Opens a replica. Every start takes the same steps, no matter how the last process ended.
//!
//! The start installs a received snapshot, opens the checkpoint, reads the log entries after the
//! checkpoint, and starts the consensus.

use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Format, Service};
use onebox_store::history::History;
use onebox_store::log::{self, HardState, LogOptions, TornWrite};
use onebox_store::state::{State, StateOptions, install_snapshot};
use onebox_store::{Disk, LogIndex, NodeId, Term};

use super::background_jobs::BackgroundJobs;
use super::effect::Effects;
use super::format::Formats;
use super::history_upkeep::HistoryUpkeep;
use super::reads::PositionReads;
use super::{Replica, Role};
use crate::archive::reader::ArchiveReader;
use crate::capabilities::placement::vacancy;
use crate::consensus::durability::{Durability, UncleanFile};
use crate::consensus::{Consensus, Start};
use crate::executor::Executor;
use crate::health::ack_policy::AckPolicy;
use crate::health::confirmation::Confirmations;
use crate::health::disk_space::DiskSpace;
use crate::health::lag::Lag;
use crate::health::log_clock::LogClock;
use crate::health::lost_checkpoint::LostCheckpoint;
use crate::health::peers::Peers;
use crate::health::state_comparison::StateComparison;
use crate::health::sync_stall::SyncStall;
use crate::health::versions;
use crate::limits::{ELECTION_TICKS_MIN, Limits};
use crate::protocol::membership::{Membership, PeerId};
use crate::transfer::entries_transfer::EntriesSender;
use crate::transfer::history_transfer::{HistoryReceiver, HistorySender};
use crate::transfer::snapshot_transfer::{SnapshotReceiver, SnapshotSender};
use crate::writer::reexecution::Reexecution;

/// The configuration of a replica.
#[derive(Debug, Clone)]
pub struct ReplicaConfig {
    /// The limits.
    pub limits: Limits,
    /// The identity of this node, as stored on its disk.
    pub node: NodeId,
    /// The source of all randomness, except for `random_key`.
    pub seed: u64,
    /// Secret bytes. A leader logs them as the key of `crypto` if its partition has none.
    pub random_key: [u8; 32],
    /// The size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// The size of the checkpoint's cache, in bytes.
    pub cache_bytes: usize,
    /// The size of a memtable, in bytes of rows, that triggers a flush to the checkpoint.
    pub flush_bytes_target: usize,
    /// The minimum election timeout, in ticks. The replica draws each timeout between this value
    /// and twice this value.
    pub election_ticks: usize,
    /// The membership with which the replica begins if its disk has no data.
    pub bootstrap: Bootstrap,
    /// The way in which the partition was created.
    pub origin: Origin,
    /// The condition for sending the response to a write.
    pub ack_policy: AckPolicy,
    /// The condition for acknowledging an entry.
    pub durability: Durability,
    /// [`Format::NEWEST`], unless a simulation runs the replica as an older build.
    pub format_max: Format,
}

/// The way in which a partition was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The partition is as old as its cluster.
    WithCluster,
    /// The partition was [added](crate::capabilities::growth), and inherits its format and version.
    Added,
}

impl Origin {
    /// Returns the origin of a partition in a cluster that was created with `homes` partitions.
    #[must_use]
    pub fn of(partition: u32, homes: u32) -> Origin {
        if partition < homes { Origin::WithCluster } else { Origin::Added }
    }
}

/// The membership with which a replica without data begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Bootstrap {
    /// The replica is the only member of a new partition.
    Single,
    /// The replica and others are the voters of a new partition. All of them must be started with
    /// the same list.
    Voters(Vec<PeerId>),
    /// The replica waits until it is added to an existing partition.
    Join,
}

/// An opened replica.
pub struct Opened {
    /// The replica.
    pub replica: Replica,
    /// The writer of its log. The host runs it on another thread.
    pub writer: log::LogWriter,
    /// The torn write that was removed from the end of the log, if there was one.
    pub torn_write: Option<TornWrite>,
}

impl Replica {
    /// Opens the replica on a disk. Creates its files if the disk is empty. Call [`vacancy::clear`]
    /// first if the folder can be vacant.
    ///
    /// # Errors
    /// A file is corrupt, or has a version that this build does not support, or the disk failed.
    pub fn open(
        disk: &Arc<dyn Disk>,
        service: Arc<dyn Service>,
        config: ReplicaConfig,
    ) -> Result<Opened, Fault> {
        let ReplicaConfig {
            limits,
            node,
            seed,
            random_key,
            segment_bytes,
            cache_bytes,
            flush_bytes_target,
            election_ticks,
            bootstrap,
            origin,
            ack_policy,
            durability,
            format_max,
        } = config;
        let floor = vacancy::floor(&**disk)?;
        // The node that has created the cluster must not create the partition again.
        let bootstrap = if floor.is_some() { Bootstrap::Join } else { bootstrap };
        let formats = Formats::open(disk, &bootstrap, origin, format_max)?;
        let log_options = LogOptions { segment_bytes, node };
        install_snapshot(disk, log_options)?;
        let options = StateOptions { cache_bytes, hash_seed: seed, flush_bytes_target, node };
        let (mut state, checkpoint) = State::open(Arc::clone(disk), options)?;
        state.begin_token_map();
        state.switch_token_map();
        let formats = formats.with_checkpoint(checkpoint.format, format_max)?;
        // The file may have been deleted.
        onebox_store::format_file::raise(&**disk, checkpoint.format)?;
        versions::check_active(&*service, &state)?;
        let lost = find_lost_checkpoint(disk, log_options, checkpoint.applied.index)?;
        let (applied, term) = lost.unwrap_or((checkpoint.applied.index, checkpoint.applied.term));
        let members = checkpoint.membership.as_deref().and_then(Membership::decode);
        let has_peers = members.is_some_and(|members| members.peers().len() > 1);
        let mut moved_aside = Vec::new();
        let mut log = loop {
            match log::open(Arc::clone(disk), log_options, applied, term, None) {
                Ok(log) => break log,
                Err(fault) if has_peers && History::move_aside(&**disk, &fault)? => {
                    moved_aside.push(fault);
                }
                Err(fault) => return Err(moved_aside.pop().unwrap_or(fault)),
            }
        };
        check_log_continues(&log, applied)?;
        if lost.is_none() {
            log.reader.continue_history(applied, checkpoint.log_hash)?;
        }

        let id = PeerId::of(node);
        let stored = if applied < log.restarted_after {
            // The state is being rebuilt from the history, which has no earlier membership.
            log.membership
        } else {
            checkpoint.membership.or(log.membership)
        };
        let is_new = stored.is_none();
        let membership = match stored {
            Some(bytes) => decode_membership(&bytes)?,
            None => bootstrap.membership(id),
        };
        let lost_checkpoint = lost.map(|(last, _)| LostCheckpoint::new(last));
        // If the log has lost its first segments, their entries may have added voters.
        if let Some(lost) = &lost_checkpoint
            && membership.voters == [id.0]
            && applied == log.restarted_after
        {
            return Err(lost.fault(FaultKind::Corruption));
        }
        let awaits_snapshot = lost.is_some() || membership.is_empty();
        let first_membership = (is_new && !membership.is_empty()).then(|| membership.encode());
        if !membership.is_empty() {
            state.set_membership(membership.encode());
        }

        let replay_until = log.hard_state.commit.max(applied);
        // The only voter of a partition replays its log until it is the leader. Before that, the
        // end of its log may not be committed.
        let is_replaying = membership == Membership::of_voters([id]) || replay_until > applied;
        state.set_replaying(is_replaying);
        let role = if awaits_snapshot {
            Role::AwaitingSnapshot(None)
        } else if is_replaying {
            Role::Replaying { until: replay_until }
        } else {
            Role::Follower
        };
        let unclean_file = UncleanFile::find(&**disk)?;
        let consensus = Consensus::start(Start {
            limits,
            id,
            membership,
            hard_state: restored_hard_state(log.hard_state),
            applied: replay_start(applied),
            log_hash: checkpoint.log_hash,
            membership_since: log.restarted_after,
            seed,
            reader: log.reader,
            frame_bytes_max: log_options.frame_bytes_max(),
            election_ticks: election_ticks.max(ELECTION_TICKS_MIN),
            first_membership,
            awaiting_snapshot: awaits_snapshot,
            is_unclean: unclean_file != UncleanFile::Absent && !mutant("unclean stop ignored"),
        });
        let view = state.publish();
        let mut comparison = StateComparison::default();
        let deployment = super::deployment::PublishedDeployment::new(&*service);
        let mut executor = Executor::open(service, limits, state)?;
        if !executor.is_partial() {
            comparison.applied(checkpoint.applied.index, checkpoint.digest);
        }
        executor.format_max = format_max;
        executor.memory.growth.is_added = origin == Origin::Added;
        executor.writer.reexecution = Reexecution::new(ack_policy.build());
        if floor.is_some() {
            vacancy::occupy(&**disk)?;
        }
        let replica = Replica {
            floor: floor.filter(|_| !mutant("deleted replica forgotten")).unwrap_or_default(),
            limits,
            ack_policy,
            durability,
            unclean_file,
            node,
            role,
            consensus,
            executor,
            view,
            clock: LogClock::after(checkpoint.applied.time),
            entry_seed: seed,
            random_key,
            timer_keys: None,
            peers: Peers::default(),
            heartbeats_of: (0, None),
            comparison,
            confirmations: Confirmations::new(applied),
            position_reads: PositionReads::default(),
            snapshot_receiver: SnapshotReceiver::default(),
            snapshot_sender: SnapshotSender::default(),
            history_receiver: HistoryReceiver::default(),
            history_sender: HistorySender::default(),
            history_upkeep: HistoryUpkeep::new(moved_aside),
            entries_sender: EntriesSender::default(),
            archiver: None,
            archive_reader: ArchiveReader::default(),
            lost_checkpoint,
            jobs: BackgroundJobs::new(segment_bytes),
            disk_space: DiskSpace::default(),
            sync_stall: SyncStall::default(),
            lag: Lag::default(),
            unapplied: Default::default(),
            draining: false,
            destroy_keys_at: 0,
            keyring_failures: 0,
            lacks_keyring: false,
            formats,
            deployment,
            ticks: 0,
            rest: Default::default(),
            write_position: log.writer.write_position(),
            persisted_at: 0,
            effects: Effects::default(),
            observer: None,
        };
        Ok(Opened { replica, writer: log.writer, torn_write: log.torn_write })
    }
}

/// Detects a lost checkpoint that cannot be rebuilt: the checkpoint is empty, and the history lacks
/// entries before the log. Returns the last entry that only the checkpoint contained.
///
/// The log still has the later entries, which this replica has acknowledged. The replica keeps
/// these entries, and fetches the state from a peer.
fn find_lost_checkpoint(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
    applied: LogIndex,
) -> Result<Option<(LogIndex, Term)>, Fault> {
    if applied > LogIndex(0) {
        return Ok(None);
    }
    let Some((before, term)) = log::preceding_entry(&**disk, options)? else { return Ok(None) };
    let is_complete = History::open(Arc::clone(disk))?.start_of(before.next()) == LogIndex(1);
    Ok((before > LogIndex(0) && !is_complete).then_some((before, term)))
}

fn check_log_continues(log: &log::Opened, applied: LogIndex) -> Result<(), Fault> {
    let (first, last) = (log.reader.first(), log.reader.last());
    if last >= applied && first <= applied.next() {
        return Ok(());
    }
    let detail = format!(
        "entries are missing: checkpoint.redb contains everything up to entry {applied}, and the \
         log has entries {first} to {last}; replace this node"
    );
    Err(Fault::new(FaultKind::Corruption, "open", "log", detail))
}

fn decode_membership(stored: &[u8]) -> Result<Membership, Fault> {
    Membership::decode(stored).ok_or_else(|| {
        let detail = "the membership record is corrupt; replace this node";
        Fault::new(FaultKind::Corruption, "open", "checkpoint.redb", detail)
    })
}

fn restored_hard_state(hard_state: HardState) -> HardState {
    if mutant("term and vote not restored") {
        HardState { commit: hard_state.commit, ..HardState::default() }
    } else {
        hard_state
    }
}

fn replay_start(applied: LogIndex) -> LogIndex {
    if mutant("applied twice after a restart") {
        LogIndex(applied.0.saturating_sub(1))
    } else {
        applied
    }
}

impl Bootstrap {
    fn membership(&self, id: PeerId) -> Membership {
        match self {
            Bootstrap::Single => Membership::of_voters([id]),
            Bootstrap::Voters(voters) => Membership::of_voters(voters.iter().copied()),
            Bootstrap::Join => Membership::default(),
        }
    }
}
