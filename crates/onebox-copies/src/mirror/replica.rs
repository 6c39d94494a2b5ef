//! The rows of one partition on the disk of a mirror. The replica has a checkpoint and no log.
//!
//! Invariant: `changes` has every key written after `base`. A flush happens only at `base`,
//! so a restart finds the database at or after the checkpoint, and needs no copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox_replica::capabilities::growth::Growth;
use onebox_replica::capabilities::timelines::{self, EndedTimelines};
use onebox_replica::limits::MIRROR_REPLAY_BYTES_MAX;
use onebox_replica::log::rows;
use onebox_replica::protocol::peer::SnapshotRequest;
use onebox_replica::rebuild::archived_state::RebuildOptions;
use onebox_replica::rebuild::follower;
use onebox_replica::tenants::directory;
use onebox_replica::transfer::snapshot_transfer::ImportJob;
use onebox_replica::{Executor, Limits, StopReason, TimelineId};
use onebox_service::keyspace::{PLATFORM_TABLE, unpack_first};
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::mutant::mutant;
use onebox_service::person::erased_by_key;
use onebox_service::personal::Opener;
use onebox_service::{Fault, FaultKind, Service, TenantId, Time, row_numbers};
use onebox_store::log::LogEntry;
use onebox_store::state::{CHECKPOINT_FILE, SNAPSHOT_FILE, SnapshotImport, State, StateOptions};
use onebox_store::{Disk, LogIndex, NodeId};

use super::{Cluster, Header, Lag, Owner, Position, Progress, Source};

pub(super) struct LocalReplica {
    service: Arc<dyn Service>,
    disk: Arc<dyn Disk>,
    limits: Limits,
    options: StateOptions,
    timeline: TimelineId,
    partition: u32,
    has_default_tenant: bool,
    phase: Phase,
    /// The replica has all writes before this time.
    complete_until: Time,
    lag: Lag,
}

enum Phase {
    /// The import is `None` before the first chunk.
    AwaitingSnapshot(Option<Box<SnapshotImport>>),
    Following(Box<Following>),
}

struct Following {
    executor: Executor,
    timeline: TimelineId,
    base: Position,
    changes: Changes,
    /// Bytes of entries since the last flush.
    unflushed: u64,
}

/// The changes that the database may lack.
#[derive(Default)]
pub(super) struct Changes {
    /// The keys of rows in the tables of the schema.
    pub(super) keys: BTreeSet<Vec<u8>>,
    /// The tenants that were created or erased, have arrived or have left.
    pub(super) tenants: BTreeSet<String>,
    /// The erased persons of each tenant. An erasure changes no row of a table.
    pub(super) erased: BTreeMap<TenantId, BTreeSet<String>>,
}

/// The result of a read from the cluster: true if more is waiting, or the reason of a failure.
type Read = Result<bool, String>;

impl LocalReplica {
    pub(super) fn open(
        service: &Arc<dyn Service>,
        cluster: &Cluster,
        partition: u32,
    ) -> Result<LocalReplica, Fault> {
        let RebuildOptions { limits, state, .. } = (&cluster.config).into();
        let mut replica = LocalReplica {
            service: Arc::clone(service),
            disk: Arc::clone(&cluster.disks[partition as usize]),
            limits,
            // The checkpoint of another timeline then belongs to another node.
            options: StateOptions { node: NodeId(1 << 32 | cluster.timeline.0 as u128), ..state },
            timeline: cluster.timeline,
            partition,
            has_default_tenant: partition == cluster.default_partition,
            phase: Phase::AwaitingSnapshot(None),
            complete_until: Time(0),
            lag: Lag::default(),
        };
        if replica.disk.list("")?.iter().any(|name| name == CHECKPOINT_FILE) {
            replica.open_checkpoint().or_else(|fault| {
                use FaultKind::{Corruption, Version, WrongNode};
                let is_unusable = [Corruption, Version, WrongNode].contains(&fault.kind);
                if is_unusable { replica.discard() } else { Err(fault) }
            })?;
        }
        Ok(replica)
    }

    fn open_checkpoint(&mut self) -> Result<(), Fault> {
        let (state, _) = State::open(Arc::clone(&self.disk), self.options)?;
        let (timeline, base) = (self.timeline, position(self.timeline, &state));
        let executor = Executor::open(Arc::clone(&self.service), self.limits, state)?;
        let following =
            Following { executor, timeline, base, changes: Changes::default(), unflushed: 0 };
        self.phase = Phase::Following(Box::new(following));
        Ok(())
    }

    fn discard(&mut self) -> Result<(), Fault> {
        self.phase = Phase::AwaitingSnapshot(None);
        self.disk.remove(CHECKPOINT_FILE)?;
        self.disk.sync_folder("")
    }

    /// Fetches one chunk of rows or entries. Returns true if more is waiting.
    pub(super) fn advance(
        &mut self,
        now: Time,
        header: &Header,
        source: &mut dyn Source,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<bool, Fault> {
        if self.is_stored(header) {
            self.rebase()?;
        }
        let read = match source.committed(self.partition) {
            Err(error) => Err(error),
            Ok(committed) => {
                self.lag.newest = committed;
                match self.phase {
                    Phase::AwaitingSnapshot(_) => self.fetch_rows(source, progress)?,
                    Phase::Following(_) => self.fetch_entries(now, header, source)?,
                }
            }
        };
        self.lag.error = read.clone().err();
        Ok(read == Ok(true))
    }

    fn fetch_rows(
        &mut self,
        source: &mut dyn Source,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Read, Fault> {
        let Phase::AwaitingSnapshot(import) = &mut self.phase else { return Ok(Ok(true)) };
        let request = SnapshotRequest {
            snapshot_index: import.as_ref().map_or(0, |it| it.metadata().applied.index.0),
            index_min: self.lag.newest.0.max(1),
            after_key: import.as_ref().map(|it| it.last_key().to_vec()).unwrap_or_default().into(),
            ..SnapshotRequest::default()
        };
        let chunk = match source.rows(self.partition, request) {
            Ok(chunk) => chunk,
            Err(error) => return Ok(Err(error)),
        };
        let (earlier, total) =
            (import.take().filter(|_| !chunk.after_key.is_empty()), chunk.rows_total);
        *import = ImportJob::new(earlier, chunk, self.options.node).run(&*self.disk)?;
        let rows = import.as_ref().map_or(total, |import| import.rows());
        progress(Progress::Fetched(self.partition, rows, total));
        if import.is_none() {
            self.disk.rename(SNAPSHOT_FILE, CHECKPOINT_FILE)?;
            self.disk.sync_folder("")?;
            self.open_checkpoint()?;
        }
        Ok(Ok(true))
    }

    fn fetch_entries(
        &mut self,
        now: Time,
        header: &Header,
        source: &mut dyn Source,
    ) -> Result<Read, Fault> {
        let (last, committed) = (self.position().entry, self.lag.newest);
        let catch_up_until = self.stored_ahead(header);
        if committed < catch_up_until.unwrap_or(last) {
            return Ok(Err(format!("the leader has committed only {committed} entries")));
        }
        // The changes of a failed transaction must not grow.
        if committed > last && (self.changes().keys.is_empty() || catch_up_until.is_some()) {
            let entries = match source.entries(self.partition, last.next()) {
                Ok(entries) => entries,
                Err(error) => return Ok(Err(error)),
            };
            match entries.first() {
                None => return Ok(Err(format!("the leader sent no entry after {last}"))),
                Some(first) if first.index > last.next() => {
                    return self.discard().map(|()| Ok(true));
                }
                Some(_) => {}
            }
            let is_wanted = |entry: &&LogEntry| catch_up_until.is_none_or(|it| entry.index <= it);
            for entry in entries.iter().take_while(is_wanted) {
                self.apply(entry)?;
                // A small entry can remove many rows. The next rebase flushes them.
                if self.state().dirty_bytes() > self.limits.dirty_bytes_max {
                    break;
                }
            }
            if catch_up_until.is_some() {
                self.rebase()?;
            }
        }
        // After a fence, the writes go to another timeline.
        if timelines::fenced(self.state())?.is_some_and(|fence| fence.timeline == self.timeline) {
            return Ok(Err("a second site has replaced the cluster; mirror that site".to_owned()));
        }
        let is_current = self.position().entry >= committed;
        if is_current {
            self.complete_until = now;
        }
        Ok(Ok(!is_current))
    }

    fn apply(&mut self, entry: &LogEntry) -> Result<(), Fault> {
        let Phase::Following(following) = &mut self.phase else { unreachable!("rows come first") };
        let what = match following.apply(entry) {
            Ok(()) => return Ok(()),
            Err(StopReason::Fault(fault)) => return Err(fault),
            Err(StopReason::Diverged { what, .. }) => {
                self.discard()?;
                format!("{what}; restart with the cluster's build, which copies all rows again")
            }
            Err(StopReason::CannotApply { what, .. }) => format!("{what}; use the cluster's build"),
            Err(stop @ (StopReason::SnapshotReceived | StopReason::Reopen)) => stop.to_string(),
        };

        let object = format!("entry {} of partition {}", entry.index, self.partition);
        Err(Fault::new(FaultKind::Version, "apply", object, what))
    }

    /// Records that the database has confirmed a transaction with the present position.
    pub(super) fn committed(&mut self) -> Result<(), Fault> {
        self.lag.written = Some((self.position().entry, self.complete_until()));
        self.rebase()
    }

    /// Discards the changes, flushes if that is due, and destroys the keys of erased tenants.
    fn rebase(&mut self) -> Result<(), Fault> {
        let Phase::Following(following) = &mut self.phase else { return Ok(()) };
        (following.base, following.changes) = (following.position(), Changes::default());
        follower::destroy_keys(&mut following.executor, &*self.disk)?;
        let state = following.executor.state_mut();
        if following.unflushed > self.limits.log_replay_bytes_max.min(MIRROR_REPLAY_BYTES_MAX)
            || state.dirty_bytes() > self.limits.dirty_bytes_max
        {
            state.request_flush();
        }
        if follower::run_flushes(state)? {
            following.unflushed = 0;
        }
        Ok(())
    }

    /// Returns the entry of the database if it is after the last entry of this replica.
    fn stored_ahead(&self, header: &Header) -> Option<LogIndex> {
        let stored = header.positions.get(&self.partition)?;
        let is_ahead = stored.timeline == self.timeline && stored.entry > self.position().entry;
        is_ahead.then_some(stored.entry)
    }

    /// Returns true if this replica has rows that are not older than those of the database.
    pub(super) fn is_ready(&self, header: &Header) -> bool {
        matches!(self.phase, Phase::Following(_)) && self.stored_ahead(header).is_none()
    }

    /// Returns true if the database is at the last entry of this replica.
    pub(super) fn is_stored(&self, header: &Header) -> bool {
        let Phase::Following(following) = &self.phase else { return false };
        header.positions.get(&self.partition) == Some(&following.position())
    }

    /// Returns true if the changes do not suffice to bring the database to this replica's position.
    pub(super) fn has_gap(&self, header: &Header) -> bool {
        header.positions.get(&self.partition) != Some(&self.following().base)
            && !mutant("mirror ignores a gap")
    }

    /// Returns the id under which this partition serves a tenant.
    pub(super) fn owner(&self, name: &str) -> Result<Option<Owner>, Fault> {
        let tenant = directory::tenant(self.state(), name)?;
        let tenant = tenant.filter(|id| *id != TenantId::DEFAULT || self.has_default_tenant);
        Ok(tenant.map(|tenant| Owner { partition: self.partition, tenant }))
    }

    pub(super) fn ended_timelines(&self) -> Result<EndedTimelines, Fault> {
        match self.phase {
            Phase::Following(_) => EndedTimelines::read(self.state()),
            Phase::AwaitingSnapshot(_) => Ok(EndedTimelines::default()),
        }
    }

    pub(super) fn growth(&self) -> Result<Growth, Fault> {
        match self.phase {
            Phase::Following(_) => Growth::read(self.state()),
            Phase::AwaitingSnapshot(_) => Ok(Growth::default()),
        }
    }

    pub(super) fn position(&self) -> Position {
        self.following().position()
    }

    pub(super) fn complete_until(&self) -> Time {
        self.complete_until.max(self.state().applied().time)
    }

    pub(super) fn state(&self) -> &State {
        self.following().executor.state()
    }

    /// Returns the rows of a tenant as the database receives them.
    pub(super) fn opener(&self, tenant: TenantId) -> Result<Opener<'_>, Fault> {
        Opener::new(&*self.service, self.state(), tenant)
    }

    pub(super) fn changes(&self) -> &Changes {
        &self.following().changes
    }

    pub(super) fn lag(&self) -> &Lag {
        &self.lag
    }

    fn following(&self) -> &Following {
        match &self.phase {
            Phase::Following(following) => following,
            Phase::AwaitingSnapshot(_) => unreachable!("the caller has checked the phase"),
        }
    }
}

impl Following {
    fn position(&self) -> Position {
        position(self.timeline, self.executor.state())
    }

    fn apply(&mut self, entry: &LogEntry) -> Result<(), StopReason> {
        let LogEntry { index, term, ref data, .. } = *entry;
        let before = self.executor.writer.state.applied();
        if index != before.index.next() || term < before.term {
            let what = "it does not continue the mirror's log".to_owned();
            return Err(StopReason::Diverged { at: index, what });
        }
        self.unflushed += data.len() as u64;
        follower::commit(&mut self.executor, entry, |executor, index, data| {
            let time = executor.apply_entry(index, data)?;
            let schema = executor.writer.active_schema().map_err(StopReason::Fault)?;
            // The database has the tables of partition 0, which may have switched to them already.
            let fill = PartitionProgress::read(executor.state()).map_err(StopReason::Fault)?.fill;
            let is_table = |id| {
                schema.tables.iter().any(|it| it.id == id)
                    || fill.as_ref().is_some_and(|fill| fill.owns(id, 0))
            };
            executor.state().sealed_keys().for_each(|key| self.changes.add(&is_table, key));
            Ok((time, ()))
        })
    }
}

impl Changes {
    fn add(&mut self, is_table: &dyn Fn(u32) -> bool, key: &[u8]) {
        match split_key(key) {
            (
                TenantId::PLATFORM,
                PLATFORM_TABLE,
                row_numbers::TENANT | row_numbers::ERASED_NAME,
                name,
            ) => {
                self.tenants.insert(rows::unpack(name));
            }
            (_, table, 0, _) if is_table(table) => {
                self.keys.insert(key.to_vec());
            }
            _ => {
                if let Some((tenant, person)) = erased_by_key(key) {
                    self.erased.entry(tenant).or_default().insert(person);
                }
            }
        }
    }
}

/// Returns the tenant, the table, the index and the encoded fields of a key.
pub(super) fn split_key(mut key: &[u8]) -> (TenantId, u32, u32, &[u8]) {
    let (tenant, table, index) = unpack_first(&mut key).expect("the keys of a state are valid");
    (TenantId(tenant), table, index, key)
}

fn position(timeline: TimelineId, state: &State) -> Position {
    Position { timeline, entry: state.applied().index, chain: state.chain().0 }
}
