//! Builds the state of a moment from an archive: imports a checkpoint and applies the later entries.
//!
//! The state lives in files that a replica ignores, until [`ArchivedState::into_snapshot`]. After a
//! crash or a failure, the next attempt continues with these files.

use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Service, Time};
use onebox_store::log::{self, LogEntry, LogOptions, OfflineLog};
use onebox_store::state::{
    CHECKPOINT_FILE, CheckpointMetadata, SNAPSHOT_FILE, SnapshotImport, SnapshotSource, State,
    StateOptions, StatePosition, install_snapshot,
};
use onebox_store::{Disk, LogHash, LogIndex};

use super::follower;
use super::staging::Staging;
use crate::archive::objects::{hash_after, time_of};
use crate::archive::{Archive, ArchiveConfig, CheckpointName};
use crate::capabilities::placement::vacancy;
use crate::consensus::membership_after;
use crate::log::entry::KIND_DATA;
use crate::transfer::snapshot_transfer::metadata_of;
use crate::{Bootstrap, Executor, Limits, Membership, PeerId, ReplicaConfig, StopReason};

/// A point in the log of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// After this entry.
    Entry(LogIndex),
    /// Before the first entry with a later log time.
    Time(Time),
    /// After the last archived entry.
    End,
}

impl Moment {
    pub fn includes(self, index: LogIndex, time: Time) -> bool {
        match self {
            Moment::Entry(last) => index <= last,
            Moment::Time(last) => time <= last,
            Moment::End => true,
        }
    }
}

/// The progress of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The rows of a checkpoint that were read so far, and their total.
    Rows(u64, u64),
    /// The last applied entry.
    Entries(StatePosition),
}

/// The options of an [`ArchivedState`].
#[derive(Debug, Clone)]
pub struct RebuildOptions {
    /// The limits of the executor.
    pub limits: Limits,
    /// The options of the state.
    pub state: StateOptions,
    /// The members of a new cluster. `None` follows the members of the archived cluster.
    pub members: Option<Membership>,
    /// Begins with the oldest entries, and accepts rows that differ from the logged hashes.
    pub events_only: bool,
}

impl From<&ReplicaConfig> for RebuildOptions {
    fn from(config: &ReplicaConfig) -> RebuildOptions {
        let ReplicaConfig { limits, node, seed, cache_bytes, flush_bytes_target, .. } = *config;
        let state = StateOptions { cache_bytes, hash_seed: seed, flush_bytes_target, node };
        RebuildOptions { limits, state, members: None, events_only: false }
    }
}

/// The state of a partition as of an archived entry.
pub struct ArchivedState {
    /// The source of the entries.
    pub archive: Archive,
    /// Holds the rows. Its state is replaying, see [`State::set_replaying`].
    pub executor: Executor,
    staging: Arc<Staging>,
    options: RebuildOptions,
    hash: LogHash,
    /// Bytes of entries since the last flush.
    unflushed: u64,
}

impl ArchivedState {
    /// Continues an earlier attempt on this disk, or imports the last checkpoint up to `until`.
    ///
    /// # Errors
    /// The store or the disk failed, or the archive begins after `until`.
    pub fn open(
        mut archive: Archive,
        disk: &Arc<dyn Disk>,
        service: &Arc<dyn Service>,
        options: RebuildOptions,
        until: Moment,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<ArchivedState, Fault> {
        let staging = Arc::new(Staging::new(disk));
        if !can_continue(&mut archive, &staging, until)?
            && let Some(name) = select_checkpoint(&archive, until, options.events_only)?
        {
            import(&archive, name, &staging, &options, progress)?;
        }
        ArchivedState::resume(archive, disk, service, options)
    }

    /// Opens the state on this disk as it is, without a request to the store.
    pub fn resume(
        archive: Archive,
        disk: &Arc<dyn Disk>,
        service: &Arc<dyn Service>,
        options: RebuildOptions,
    ) -> Result<ArchivedState, Fault> {
        let staging = Arc::new(Staging::new(disk));
        let (mut state, metadata) = State::open(Arc::clone(&staging) as _, options.state)?;
        state.set_replaying(true);
        if let Some(members) = &options.members {
            state.set_membership(members.encode());
        }
        let executor = Executor::open(Arc::clone(service), options.limits, state)?;
        let hash = metadata.log_hash;
        Ok(ArchivedState { archive, executor, staging, options, hash, unflushed: 0 })
    }

    /// Returns the last applied entry.
    pub fn position(&self) -> StatePosition {
        self.executor.writer.state.applied()
    }

    /// Returns the log hash as of the last applied entry.
    pub fn log_hash(&self) -> LogHash {
        self.hash
    }

    /// Returns the next entries up to a moment. Returns none at the end of the archive.
    ///
    /// # Errors
    /// Returns the store's fault, or corruption.
    pub fn next_entries(&mut self, until: Moment) -> Result<Vec<LogEntry>, Fault> {
        let StatePosition { index, time, .. } = self.position();
        if !until.includes(index.next(), time) {
            return Ok(Vec::new());
        }
        let is_included = |entry: &LogEntry| {
            until.includes(entry.index, time_of(entry).unwrap_or(time))
                || mutant("restore passes its moment")
        };
        let entries = self.archive.entries(index.next(), usize::MAX)?;
        Ok(entries.into_iter().take_while(is_included).collect())
    }

    /// Applies the entries up to a moment, or up to the end of the archive.
    ///
    /// # Errors
    /// The store or the disk failed, or this build writes other rows than the archived cluster.
    pub fn advance(
        &mut self,
        until: Moment,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), Fault> {
        loop {
            let entries = self.next_entries(until).or_else(|fault| self.flush().and(Err(fault)))?;
            if entries.is_empty() {
                return Ok(());
            }
            for entry in &entries {
                if let Some(what) = self.apply(entry)?.filter(|_| !self.options.events_only) {
                    let detail = format!(
                        "entry {}: {what} (see docs/reference/disasters.md#rows-that-differ)",
                        entry.index
                    );
                    return Err(self.archive.fault("apply", detail));
                }
            }
            progress(Progress::Entries(self.position()));
        }
    }

    /// Applies the next entry. Returns the first difference from the rows of the entry's leader.
    ///
    /// # Errors
    /// The disk failed, or this build cannot apply the entry. The state is unusable then.
    pub fn apply(&mut self, entry: &LogEntry) -> Result<Option<String>, Fault> {
        self.apply_with(entry, Executor::apply_and_compare)
    }

    /// Like [`ArchivedState::apply`]. `apply` writes the rows of an entry with requests.
    pub fn apply_with<F>(&mut self, entry: &LogEntry, apply: F) -> Result<Option<String>, Fault>
    where
        F: FnOnce(&mut Executor, LogIndex, &[u8]) -> Result<(Time, Option<String>), StopReason>,
    {
        let LogEntry { index, kind, ref data, .. } = *entry;
        assert_eq!(index, self.position().index.next(), "entries are applied in order");
        // The flush comes first, so that no attempt continues after an entry with a difference.
        if self.unflushed > self.options.limits.log_replay_bytes_max {
            self.executor.writer.state.request_flush();
        }
        self.run_flushes()?;
        self.unflushed += data.len() as u64;
        self.hash = hash_after(self.hash, entry);
        let invalid = |what| self.archive.fault("apply", format!("entry {index}: {what}"));
        let state = &mut self.executor.writer.state;
        state.set_log_hash(self.hash);
        if kind != KIND_DATA && self.options.members.is_none() {
            let members = state.membership().and_then(Membership::decode).unwrap_or_default();
            state.set_membership(membership_after(&members, data).map_err(invalid)?.encode());
        }
        follower::commit(&mut self.executor, entry, apply).map_err(|stop| match stop {
            StopReason::Fault(fault) => fault,
            StopReason::CannotApply { what, .. } | StopReason::Diverged { what, .. } => {
                invalid(format!("{what}; use a build that supports the entry"))
            }
            StopReason::SnapshotReceived | StopReason::Reopen => invalid(stop.to_string()),
        })
    }

    /// Makes all applied entries durable.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn flush(&mut self) -> Result<(), Fault> {
        self.executor.writer.state.request_flush();
        self.run_flushes()
    }

    fn run_flushes(&mut self) -> Result<(), Fault> {
        if follower::run_flushes(self.executor.state_mut())? {
            self.unflushed = 0;
        }
        Ok(())
    }

    /// Turns the state into a snapshot, which the next start of a replica on this disk installs.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn into_snapshot(self) -> Result<StatePosition, Fault> {
        self.into_file(SNAPSHOT_FILE)
    }

    fn into_file(mut self, name: &str) -> Result<StatePosition, Fault> {
        self.flush()?;
        let position = self.position();
        drop(self.executor);
        self.staging.publish(CHECKPOINT_FILE, name)?;
        Ok(position)
    }
}

/// Returns true if an earlier attempt has left a state on the way to `until`. Removes other states.
fn can_continue(archive: &mut Archive, staging: &Staging, until: Moment) -> Result<bool, Fault> {
    match SnapshotSource::open(staging).map(|source| source.map(|source| source.metadata())) {
        Ok(None) => return Ok(false),
        Ok(Some(CheckpointMetadata { applied, log_hash, .. })) => {
            let is_on_the_way = applied.index.0 > 0 && until.includes(applied.index, applied.time);
            if is_on_the_way && archive.hash_at(applied.index)? == Some(log_hash) {
                return Ok(true);
            }
        }
        Err(fault) if fault.kind == FaultKind::Corruption => {}
        Err(fault) => return Err(fault),
    }
    staging.clear().map(|()| false)
}

/// Returns the checkpoint to begin with, or `None` for the empty state.
pub fn select_checkpoint(
    archive: &Archive,
    until: Moment,
    is_oldest: bool,
) -> Result<Option<CheckpointName>, Fault> {
    let mut checkpoints = archive.checkpoints()?;
    checkpoints.retain(|name| until.includes(name.index, name.time));
    let (missing, _) = archive.start();
    let mut starts = checkpoints.into_iter().map(Some).chain((missing.0 == 0).then_some(None));
    if is_oldest { starts.next_back() } else { starts.next() }.ok_or_else(|| {
        let reason = if archive.given_up() == missing { "has given up" } else { "lacks" };
        let detail = format!(
            "the archive {reason} the entries up to {missing}, and has no checkpoint before the \
             requested moment; choose a later moment"
        );
        archive.fault("read", detail)
    })
}

fn import(
    archive: &Archive,
    name: CheckpointName,
    staging: &Staging,
    options: &RebuildOptions,
    progress: &mut dyn FnMut(Progress),
) -> Result<(), Fault> {
    let manifest = archive.manifest(name)?;
    let mut metadata = metadata_of(&manifest.head)?;
    if let Some(members) = &options.members {
        metadata.membership = Some(members.encode());
    }
    let mut import = SnapshotImport::resume(staging, metadata)?;
    let done = manifest.parts.partition_point(|part| part.rows_before < import.rows());
    let keys = staging.keys();
    for part in done..manifest.parts.len() {
        let rows = archive
            .rows(&keys, &manifest, part)
            .or_else(|fault| import.flush().and(Err(fault)))?
            .rows;
        let rows = rows.iter().map(|row| (row.key[..].into(), row.value[..].into()));
        import.add(&rows.collect::<Vec<_>>())?;
        progress(Progress::Rows(import.rows(), manifest.head.rows_total));
    }
    import.finish(staging, options.state.node).or_else(|fault| staging.clear().and(Err(fault)))?;
    staging.rename(SNAPSHOT_FILE, CHECKPOINT_FILE)?;
    staging.sync_folder("")
}

/// Fetches the newest state from the archive for a replica that joins a cluster, or that has lost
/// its checkpoint and lacks old entries. Call it before [`Replica::open`](crate::Replica::open).
/// Returns `None` if the replica needs no state, or the archive has no suitable one.
///
/// # Errors
/// The store or the disk failed. The replica can still fetch a snapshot from its peers.
pub fn fetch_missing_state(
    archive: &ArchiveConfig,
    disk: &Arc<dyn Disk>,
    service: &Arc<dyn Service>,
    config: &ReplicaConfig,
    progress: &mut dyn FnMut(Progress),
) -> Result<Option<StatePosition>, Fault> {
    let options = LogOptions { segment_bytes: config.segment_bytes, node: config.node };
    install_snapshot(disk, options)?;
    if SnapshotSource::open(&**disk)?.is_some_and(|rows| rows.metadata().applied.index.0 > 0) {
        return Staging::new(disk).clear().map(|()| None);
    }
    let log = log::open_offline(disk, options)?;
    let missing = log.as_ref().and_then(|log| log.reader.missing());
    let (first, last) =
        log.as_ref().map_or((1, 0), |log| (log.reader.first().0, log.reader.last().0));
    let is_joining = last == 0 && config.bootstrap == Bootstrap::Join;
    if !is_joining && first == 1 {
        return Ok(None);
    }
    // The archive may end before the floor, where this node still was a voter.
    if is_joining && vacancy::floor(&**disk)?.is_some_and(|floor| floor.0 > 0) {
        return Ok(None);
    }
    let mut archive = match (archive.open()?, missing) {
        (Some(archive), _) => archive,
        (None, Some((last, hash))) => Archive::with_parent(
            &archive.store,
            archive.descriptor.clone().starting_after(last, hash),
        )?,
        (None, None) => return Ok(None),
    };
    if archive.own_checkpoints(1)?.is_empty() {
        return log.map_or(Ok(None), |log| {
            repeat_restore(archive, &log, disk, service, config, progress)
        });
    }
    // The checkpoints of a parent have the members of another cluster.
    archive.parent = None;
    let mut state =
        ArchivedState::open(archive, disk, service, config.into(), Moment::End, progress)?;
    // The entries alone do not contain the first members.
    if state.executor.writer.state.membership().is_none() {
        return Ok(None);
    }
    state.advance(Moment::End, progress)?;
    if missing == Some((state.position().index, state.hash)) {
        // The local entries continue exactly where the archive ends.
        return state.into_file(CHECKPOINT_FILE).map(Some);
    }
    // A snapshot before the log would restart the log, and so remove acknowledged entries.
    (state.position().index.0 >= first).then(|| state.into_snapshot()).transpose()
}

/// Rebuilds the state before the log of a restored node, whose timeline has no checkpoint yet.
///
/// After `restore --events-only`, the node has had other rows than the checkpoints of its parent.
/// This function therefore begins with the oldest state, and fails at the first difference.
fn repeat_restore(
    mut archive: Archive,
    log: &OfflineLog,
    disk: &Arc<dyn Disk>,
    service: &Arc<dyn Service>,
    config: &ReplicaConfig,
    progress: &mut dyn FnMut(Progress),
) -> Result<Option<StatePosition>, Fault> {
    let Some((last, hash)) = log.reader.missing() else { return Ok(None) };
    let members = log.membership.as_deref().and_then(Membership::decode);
    let is_founder = members == Some(Membership::of_voters([PeerId::of(config.node)]));
    if !is_founder || archive.hash_at(last)? != Some(hash) {
        return Ok(None);
    }
    let restored = Moment::Entry(last.min(log.restarted_after));
    let options = RebuildOptions { members, events_only: true, ..config.into() };
    let mut state = ArchivedState::open(archive, disk, service, options, restored, progress)?;
    // The option has only selected the oldest state. Rows must still match their hashes.
    state.options.events_only = false;
    state.advance(restored, progress)?;
    state.options.members = None;
    state.advance(Moment::Entry(last), progress)?;
    (state.hash == hash).then(|| state.into_file(CHECKPOINT_FILE)).transpose()
}
