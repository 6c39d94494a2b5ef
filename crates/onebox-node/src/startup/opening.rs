//! Opens the partitions of a data directory before their threads start.
//!
//! If a checkpoint is corrupt, a node of a cluster moves the file aside and rebuilds the checkpoint
//! from its log and history, or fetches a snapshot from another node.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use onebox_replica::archive::{ArchiveConfig, Descriptor};
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::capabilities::timers::RecordedKeys;
use onebox_replica::rebuild::archived_state::{Progress, fetch_missing_state};
use onebox_replica::replica::Opened;
use onebox_replica::{
    Bootstrap, Generation, Input, Origin, PeerId, Replica, ReplicaConfig, Status, StopReason,
};
use onebox_service::{Fault, FaultKind, Format, Service};
use onebox_store::names::NodeId;
use onebox_store::objects::ObjectStore;
use onebox_store::{Disk, LogIndex, Term};
use tokio::sync::mpsc;

use crate::access::client_ids::ClientIds;
use crate::directory::corrupt_checkpoint::FILE as CORRUPT_CHECKPOINT;
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::directory::keyring::Keyring;
use crate::directory::partition_count::{
    PartitionCount, bootstrap_of_added, check_count, folder_of, store_founders,
};
use crate::directory::usage::Usage;
use crate::exit::{Exit, StartError};
use crate::machine::clocks::{Clocks, TurnStopwatch};
use crate::machine::memory_limit::{memory_limit, usable_memory};
use crate::partition::handle::PartitionHandle;
use crate::partition::queries::Readers;
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::threads::{self, PartitionParts, PartitionReport, Reports, span_of};
use crate::partition::turn_scheduler::TurnScheduler;
use crate::settings::{DurabilitySetting, Settings};
use crate::startup::cluster::Cluster;
use crate::startup::evidence::Evidence;

/// The shortest election timeout, in heartbeat intervals. Each replica draws a random timeout
/// between this value and twice this value.
pub(crate) const ELECTION_TICKS: usize = 5;

/// The interval between two log messages about the progress of a start.
pub const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Opens the partitions of a node.
pub(crate) struct PartitionOpener {
    pub(crate) settings: Settings,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) node: NodeId,
    pub(crate) keyring: Keyring,
    /// `None` for a node without `peer_listen`.
    pub(crate) cluster: Option<Cluster>,
    /// The store of the archive.
    pub(crate) store: Option<Arc<dyn ObjectStore>>,
    pub(crate) clocks: Clocks,
    pub(crate) evidence: Evidence,
    /// `None` unless the service is a Rust build with timers.
    pub(crate) timer_keys: Option<RecordedKeys>,
}

/// The parts of a partition that outlive its replica.
pub(crate) struct PartitionSlot {
    pub(crate) data: PathBuf,
    pub(crate) handle: Arc<PartitionHandle>,
    pub(crate) scheduler: Arc<TurnScheduler>,
    pub(crate) usage: Usage,
    /// The partition was added while outgoing work ran, so `start_paused` does not apply to it.
    was_resumed: bool,
}

/// An opened partition whose threads have not started.
pub(crate) struct OpenPartition {
    pub(crate) slot: PartitionSlot,
    /// `None` if the node holds no replica of the partition.
    replica: Option<(Arc<dyn Disk>, Opened)>,
}

impl OpenPartition {
    pub(super) fn vacant(slot: PartitionSlot) -> OpenPartition {
        slot.handle.set_vacant(true);
        OpenPartition { slot, replica: None }
    }

    /// Returns the replica, if the node holds one. It has not replayed its log yet.
    pub(super) fn replica_mut(&mut self) -> Option<&mut Replica> {
        Some(&mut self.replica.as_mut()?.1.replica)
    }
}

impl PartitionOpener {
    /// Returns true if the node holds only the partitions that the planner gives it.
    pub(super) fn is_placed(&self) -> bool {
        self.settings.replicas > 0 && self.cluster.is_some()
    }

    /// Opens all partitions. Creates them at the first start.
    pub(crate) fn open_all(&self, client_ids: ClientIds) -> Result<Vec<OpenPartition>, StartError> {
        let count = self.cluster.as_ref().and_then(|cluster| cluster.partitions);
        let partitions = check_count(&self.settings, count)?;
        let is_initialized = identity::is_initialized(&self.settings.data)?;
        let open = |partition| {
            let _span = span_of(partition, partitions.all).entered();
            let data = folder_of(&self.settings.data, partition, partitions.homes);
            let has_joined = self.cluster.as_ref().is_some_and(|cluster| cluster.joined);
            if self.is_placed() && has_joined && !is_initialized && !data.join("log").exists() {
                vacancy::vacate(&Folder::open(&data)?, LogIndex(0))?;
            }
            let is_vacant = vacancy::is_vacant(&Folder::existing(&data))?;
            if is_vacant && self.is_placed() {
                vacancy::clear(&Folder::existing(&data))?;
                return Ok(self.begin_vacant(self.slot(data, (partition, partitions), client_ids)));
            }
            // The file `reset` exists during the installation of a snapshot. The log may be missing
            // at that time.
            if is_initialized && !is_vacant && !has_segments(&data) && !data.join("reset").exists()
            {
                return Err(StartError::Other(self.missing_log(&data)));
            }
            let opened = self.open(self.slot(data, (partition, partitions), client_ids));
            opened.map_err(|error| {
                if partitions.all == 1 {
                    error
                } else {
                    StartError::Other(format!("partition {partition}: {error}"))
                }
            })
        };
        let opened = (0..partitions.all).map(open).collect::<Result<_, _>>()?;
        if !is_initialized {
            identity::set_initialized(&self.settings.data)?;
        }
        Ok(opened)
    }

    /// Creates the partition that follows the known ones. A crash before the new count is stored
    /// repeats this call, which is safe because the replica has not started.
    pub(super) fn open_added(&self, first: &PartitionHandle) -> Result<OpenPartition, StartError> {
        let (partition, homes, growth) =
            (first.partitions(), first.homes, first.growth.borrow().clone());
        let _span = span_of(partition, growth.partitions()).entered();
        let data = folder_of(&self.settings.data, partition, homes);
        let folder = Folder::open(&data)?;
        let count = PartitionCount { homes, all: growth.partitions() };
        let mut slot = self.slot(data, (partition, count), first.client_ids);
        slot.was_resumed = !first.overview().is_paused;
        let founders = growth.founders(partition).expect("the partition was added");
        let opened = if founders.contains(&PeerId::of(self.node).0) {
            store_founders(&slot.data, founders)?;
            self.open(slot)?
        } else if self.is_placed() {
            vacancy::vacate(&folder, LogIndex(0))?;
            self.begin_vacant(slot)
        } else {
            self.open(slot)?
        };
        PartitionCount { homes, all: partition + 1 }.store(&self.settings.data)?;
        tracing::info!("the cluster has added this partition");
        Ok(opened)
    }

    fn begin_vacant(&self, slot: PartitionSlot) -> OpenPartition {
        slot.scheduler.close();
        slot.handle.set_log_time_estimate(self.clocks.read().wall, self.clocks.uptime());
        OpenPartition::vacant(slot)
    }

    /// Returns the error message for a node that has lost its log. Starting with an empty log could
    /// lose committed entries:
    ///
    /// 1. A voter acknowledges an entry and loses its log.
    /// 2. It restarts without the log and votes for a candidate that lacks the entry.
    /// 3. The new leader does not have the entry, although a majority had acknowledged it.
    fn missing_log(&self, data: &Path) -> String {
        let solution = match self.cluster {
            Some(_) => {
                "this node must not vote: start it with an empty --data, and it joins the cluster \
                 as a new node"
            }
            None => "put it back, or start with an empty --data",
        };
        format!("the log {} is missing; {solution}", data.join("log").display())
    }

    fn slot(
        &self,
        data: PathBuf,
        partition: (u32, PartitionCount),
        client_ids: ClientIds,
    ) -> PartitionSlot {
        let scheduler = Arc::new(TurnScheduler::default());
        if matches!(self.settings.durability, DurabilitySetting::Memory) {
            tracing::info!("durability is memory: four or more voters acknowledge before the sync");
        }
        scheduler.set_durability(self.settings.durability.into());
        let handle = PartitionHandle::new(
            Arc::clone(&self.service),
            PeerId::of(self.node),
            partition,
            Arc::clone(&scheduler),
            self.clocks,
            client_ids,
        );
        handle.archive_url.get_or_init(|| self.settings.archive.clone());
        if self.is_placed() {
            handle.enable_placement(self.keyring.clone());
        }
        PartitionSlot { data, handle, scheduler, usage: Usage::default(), was_resumed: false }
    }

    /// Opens the replica of a partition, which installs a received snapshot.
    pub(super) fn open(&self, slot: PartitionSlot) -> Result<OpenPartition, StartError> {
        let PartitionSlot { data, handle, usage, .. } = &slot;
        let PartitionHandle { partition, homes, client_ids, .. } = **handle;
        let partitions = handle.partitions();
        let disk = Folder::with_usage(data, &self.keyring, partition, usage.clone())?;
        handle.set_vacant(false);
        vacancy::clear(&*disk)?;
        crate::directory::newest_segment::check(data)?;
        let joined = self.cluster.as_ref().is_some_and(|cluster| cluster.joined);
        let seed = u64::from_le_bytes(identity::entropy()?);
        let bootstrap = if partition >= homes {
            bootstrap_of_added(data)?
        } else if joined {
            Bootstrap::Join
        } else {
            Bootstrap::Single
        };
        let config = replica_config(&self.settings, self.node, bootstrap, seed, partitions)?;
        let config = ReplicaConfig { origin: Origin::of(partition, homes), ..config };
        let service = self.service.schema().service;
        let mut descriptor = Descriptor::new(service, client_ids.timeline, partition, homes);
        descriptor.added = partitions - homes;
        let archive = self
            .store
            .as_ref()
            .map(|store| crate::archive_store::config(&self.settings, store, descriptor));
        let at_join = self.cluster.as_ref().and_then(|it| it.generations.get(partition as usize));
        let generation = Generation(at_join.copied().unwrap_or(0))
            .max(self.evidence.generation(partition))
            .max(Generation::of(Term(handle.overview().term)));
        let open = || open(&disk, &self.service, config.clone(), (archive.as_ref(), generation));
        let mut opened =
            if self.cluster.is_some() { open_or_rebuild(data, &disk, open)? } else { open()? };

        self.evidence.apply(&self.settings.data, partition, &mut opened.replica)?;
        opened.replica.set_observer(handle.measurements.observer(self.clocks));
        opened.replica.set_stopwatch(Box::new(TurnStopwatch::start(self.clocks)));
        handle.set_published(opened.replica.view().position().index);
        let clock = self.clocks.read();
        handle.set_log_time_estimate(opened.replica.log_time(clock), clock.uptime);
        // Neither a snapshot nor a new replica undoes a `resume` that this node has seen.
        let was_paused = match handle.is_remote() {
            true => handle.overview().is_paused,
            false => handle.status().is_none_or(|it| it.has_started_paused),
        };
        if self.settings.start_paused && was_paused && !slot.was_resumed {
            opened.replica.start_paused();
        }
        Ok(OpenPartition { slot, replica: Some((disk, opened)) })
    }

    /// Starts the threads of a partition. They report to `events`.
    pub(super) fn start(
        &self,
        OpenPartition { slot, replica }: OpenPartition,
        events: &mpsc::UnboundedSender<(u32, PartitionReport)>,
    ) -> PartitionSlot {
        let Some((disk, mut opened)) = replica else { return slot };
        opened.replica.set_timer_keys(self.timer_keys.clone());
        let (settings, service, clocks) = (&self.settings, &self.service, self.clocks);
        let (handle, scheduler) = (Arc::clone(&slot.handle), Arc::clone(&slot.scheduler));
        let (sender, partition, usage) = (events.clone(), handle.partition, slot.usage.clone());
        let events: Reports = Arc::new(move |event| {
            // Each thread holds this function until it ends.
            let _held = &usage;
            // The receiver is gone once the node has stopped.
            let _ = sender.send((partition, event));
        });
        let threads = settings.query_threads / handle.partitions() as usize;
        let budget = settings.limits().query_budget;
        let on_fault = {
            let handle = Arc::clone(&handle);
            move |fault| handle.report_fault(fault)
        };
        let (readers, reader_pool) =
            Readers::start(threads, &handle, service, budget, on_fault, &events);
        let slow_request_file = Arc::new(SlowRequestFile::open(&slot.data, clocks));
        for request in slow_request_file.refused() {
            // This cannot fail, because the replica has not started. Its first turn takes the
            // inputs.
            let _ = scheduler.submit_internal(Input::SlowRequest(request));
        }
        let tick = Duration::from_millis(settings.heartbeat_ms);
        threads::start(PartitionParts {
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
        });
        slot
    }
}

/// Returns the configuration of a partition's replica. All partitions of a node share its cache
/// equally.
pub fn replica_config(
    settings: &Settings,
    node: NodeId,
    bootstrap: Bootstrap,
    seed: u64,
    partitions: u32,
) -> Result<ReplicaConfig, String> {
    let limit = memory_limit();
    let (given, settings) = (settings, &settings.fitted(limit, partitions));
    if settings != given {
        let Settings { cache_bytes, flush_bytes, dirty_bytes_max, .. } = settings;
        tracing::info!(
            limit,
            cache_bytes,
            flush_bytes,
            dirty_bytes_max,
            "lowered the default sizes to fit the memory limit"
        );
    }
    Ok(ReplicaConfig {
        limits: settings.limits(),
        node,
        seed,
        random_key: identity::entropy()?,
        segment_bytes: settings.segment_bytes,
        cache_bytes: settings.cache_bytes_in(usable_memory()) / partitions as usize,
        // With 0, an empty memtable would be due for a flush, too.
        flush_bytes_target: settings.flush_bytes.max(1),
        election_ticks: ELECTION_TICKS,
        bootstrap,
        origin: Origin::WithCluster,
        ack_policy: settings.ack_policy.try_into()?,
        durability: settings.durability.into(),
        format_max: Format::NEWEST,
    })
}

/// Opens a replica and logs the result.
fn open(
    disk: &Arc<dyn Disk>,
    service: &Arc<dyn Service>,
    config: ReplicaConfig,
    (archive, generation): (Option<&ArchiveConfig>, Generation),
) -> Result<Opened, Fault> {
    let is_current =
        |it: &&ArchiveConfig| generation.0 == 0 || it.ends_before(generation) == Ok(false);
    if let Some(archive) = archive.filter(is_current) {
        fetch_state(archive, disk, service, &config);
    }
    let mut opened = Replica::open(disk, Arc::clone(service), config)?;
    if let Some(archive) = archive {
        opened.replica.set_archive(archive.clone());
    }
    if let Some(torn) = &opened.torn_write {
        tracing::info!(
            file = torn.file,
            offset = torn.offset,
            "truncated a torn write at the end of the log; it was never synced"
        );
    }
    let Status { applied: checkpoint, last: log, .. } = opened.replica.status();
    tracing::info!(
        checkpoint = checkpoint.0,
        log = log.0,
        to_apply = log.0 - checkpoint.0,
        "opened the partition; applying the log entries after the checkpoint"
    );
    Ok(opened)
}

/// Fetches a missing state from the archive, and logs the progress.
fn fetch_state(
    archive: &ArchiveConfig,
    disk: &Arc<dyn Disk>,
    service: &Arc<dyn Service>,
    config: &ReplicaConfig,
) {
    let mut logged_at = Instant::now();
    let fetched = fetch_missing_state(archive, disk, service, config, &mut |progress| {
        if logged_at.elapsed() >= PROGRESS_INTERVAL {
            logged_at = Instant::now();
            match progress {
                Progress::Rows(rows, total) => tracing::info!(rows, total, "reading archived rows"),
                Progress::Entries(at) => tracing::info!(entry = at.index.0, "applying the archive"),
            }
        }
    });
    match fetched {
        Ok(Some(at)) => tracing::info!(entry = at.index.0, "fetched the state from the archive"),
        Ok(None) => {}
        Err(fault) => tracing::warn!(%fault, "starting without a state from the archive"),
    }
}

/// Moves the checkpoint aside and requests a restart if the node stopped because the checkpoint is
/// damaged and can be rebuilt. Otherwise returns `exit` unchanged.
pub(crate) fn recover_checkpoint(exit: Exit, data: &Path) -> Result<Exit, StartError> {
    match exit {
        Exit::Failed(StopReason::Fault(fault))
            if is_damaged_checkpoint(&fault) && can_rebuild_checkpoint(data) =>
        {
            move_checkpoint_aside(&Folder::existing(data), &fault)?;
            Ok(Exit::Restart)
        }
        exit => Ok(exit),
    }
}

fn has_segments(data: &Path) -> bool {
    std::fs::read_dir(data.join("log")).is_ok_and(|mut entries| {
        entries.any(|entry| {
            entry.is_ok_and(|entry| entry.file_name().to_string_lossy().ends_with(".seg"))
        })
    })
}

/// Returns true if the log exists, and no checkpoint was moved aside in the last
/// [`REBUILD_INTERVAL_SECONDS`]. A second corruption in a short time points to a defective disk.
fn can_rebuild_checkpoint(data: &Path) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() as i64);
    // The last change of the file's metadata was the rename, so `ctime` is the time of the rename.
    let is_rebuild_allowed = std::fs::metadata(data.join(CORRUPT_CHECKPOINT))
        .map_or(true, |file| now - file.ctime() > REBUILD_INTERVAL_SECONDS);
    has_segments(data) && is_rebuild_allowed
}

/// Returns true if the checkpoint is corrupt, or a part of it cannot be read. The operating system
/// has already repeated the read, so another attempt would fail, too.
fn is_damaged_checkpoint(fault: &Fault) -> bool {
    let is_unreadable = fault.kind == FaultKind::Io && fault.operation == "read";
    (fault.kind == FaultKind::Corruption || is_unreadable) && fault.file.ends_with(CHECKPOINT)
}

const CHECKPOINT: &str = "checkpoint.redb";
/// The shortest time between two rebuilds of the checkpoint.
const REBUILD_INTERVAL_SECONDS: i64 = 30;

/// Opens a replica. If its checkpoint is corrupt, opens it without the checkpoint.
fn open_or_rebuild(
    data: &Path,
    disk: &Arc<dyn Disk>,
    open: impl Fn() -> Result<Opened, Fault>,
) -> Result<Opened, StartError> {
    match open() {
        Err(fault) if is_damaged_checkpoint(&fault) && can_rebuild_checkpoint(data) => {
            move_checkpoint_aside(&**disk, &fault)?;
            Ok(open()?)
        }
        opened => Ok(opened?),
    }
}

fn move_checkpoint_aside(disk: &dyn Disk, fault: &Fault) -> Result<(), StartError> {
    tracing::error!(
        %fault,
        "the checkpoint is corrupt: rebuilding it; the corrupt file is kept as \
         {CORRUPT_CHECKPOINT}; check this machine's disk"
    );
    disk.rename(CHECKPOINT, CORRUPT_CHECKPOINT)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_checkpoint_is_rebuilt_like_a_corrupt_one() {
        let is_damaged = |kind, operation, file: &str| {
            is_damaged_checkpoint(&Fault::new(kind, operation, file, "at offset 4096"))
        };
        assert!(is_damaged(FaultKind::Corruption, "open", CHECKPOINT));
        assert!(is_damaged(FaultKind::Io, "read", CHECKPOINT));
        assert!(!is_damaged(FaultKind::Io, "write", CHECKPOINT));
        assert!(!is_damaged(FaultKind::Io, "read", "log/0000000000000001.seg"));
    }
}
