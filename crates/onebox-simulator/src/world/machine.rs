//! A machine: its disk, its clock, and its process with its replicas.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use onebox_client::home_partition;
use onebox_replica::capabilities::deliveries::dispatcher::Dispatcher;
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::rebuild::archived_state::fetch_missing_state;
use onebox_replica::replica::{self, Opened};
use onebox_replica::turn::take_turn;
use onebox_replica::{
    AckPolicy, Bootstrap, Clock, Input, Job, JobDone, Origin, PeerId, PersistBatch, Replica, Token,
};
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Format, Service, Time};
use onebox_store::log::LogWriter;
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::{Disk, LogIndex, NodeId, Term};

use crate::plan::Plan;
use crate::random::Random;
use crate::report::archive_paths::ArchivePath;
use crate::report::verdict::Violation;
use crate::workload::TENANTS;
use crate::world::callers::PendingCaller;
use crate::world::cluster_archive::ClusterArchive;
use crate::world::folder::FolderDisk;
use crate::world::keyring::Keyring;
use crate::world::processor::Processor;
use crate::world::promises_are_kept::Promises;
use crate::world::slow_requests::{LongTurn, ReceivedReports};
use crate::world::turn_effects::TurnEffects;
use crate::world::watchers::Watchers;

/// The real time at which a run begins: a day in November 2023.
pub(crate) const START: u64 = 1_700_000_000_000_000;

/// A build of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    Old,
    New,
}

impl Build {
    pub(crate) fn other(self) -> Build {
        match self {
            Build::Old => Build::New,
            Build::New => Build::Old,
        }
    }
}

pub(crate) struct Machine {
    pub(crate) disk: MemoryDisk,
    pub(crate) keyring: Keyring,
    /// The operator has installed a keyring that may lack keys which a checkpoint needs.
    pub(crate) has_replaced_keyring: bool,
    /// The identity of the node whose data is on the disk.
    pub(crate) node: NodeId,
    pub(crate) bootstrap: Bootstrap,
    pub(crate) archive: Option<ClusterArchive>,
    pub(crate) process: Option<Process>,
    /// The partitions that the next process does not open, each with true once its files are deleted.
    pub(crate) closed: BTreeMap<usize, bool>,
    /// The first members of each partition that was added since this node exists.
    pub(crate) added: BTreeMap<usize, Bootstrap>,
    /// The build that the next process runs.
    pub(crate) build: Build,
    /// The newest format of the next process.
    pub(crate) format_max: Format,
    /// Changes with each process, so that events for an earlier process are ignored.
    pub(crate) incarnation: u64,
    /// For each partition, the commit index that is on the disk.
    pub(crate) committed: Vec<LogIndex>,
    /// For each partition, the number of committed entries in the log and the history on the disk.
    pub(crate) events: Vec<u64>,
    /// For each partition, the last commit index in a log frame. A checkpoint can be ahead of it.
    pub(crate) commit_in_log: BTreeMap<usize, LogIndex>,
    /// The virtual time until which the process is suspended.
    pub(crate) paused_until: u64,
    /// The time before which the operator does not add the removed node again.
    pub(crate) removed_until: u64,
    /// The time of the last request to remove the node.
    pub(crate) removal_requested_at: Option<u64>,
    /// For each partition, the last term in which this machine's replica was seen as the leader.
    pub(crate) last_led_term: BTreeMap<usize, Term>,
    /// The number of messages that this machine still sends to peers before it stops sending.
    /// `None` means no limit.
    pub(crate) messages_left: Option<u64>,
    pub(crate) disk_slow_until: u64,
    /// The virtual time until which the disk hangs: no log frame and no job ends earlier.
    pub(crate) disk_hangs_until: u64,
    /// The machine stays off until it is repaired.
    pub(crate) is_off: bool,
    /// The number of the disk operation at which the power fails.
    pub(crate) power_fails_at: Option<u64>,
    /// Microseconds by which the machine's wall clock is ahead.
    pub(crate) clock_ahead: i64,
    /// Microseconds that all clocks have skipped.
    pub(crate) skipped: u64,
    /// Microseconds that the machine's wall clock gains per second since `drift_from`.
    pub(crate) drift: i64,
    pub(crate) drift_from: u64,
    /// The number of disk operations of the next process after which the power fails again.
    pub(crate) next_power_failure: Option<u64>,
    /// The time until which a pending log frame is written between two disk operations of a job.
    pub(crate) disk_shared_until: u64,
    /// A snapshot was on the disk when a process started. Older entries may have come from peers.
    pub(crate) has_installed_snapshot: bool,
    /// A fault has corrupted a file, so reports of corruption are expected.
    pub(crate) corrupted: bool,
    /// The disk may have lost writes without an error.
    pub(crate) has_lost_writes: bool,
    /// A fault has corrupted the present checkpoint.
    pub(crate) checkpoint_corrupted: bool,
    /// The disk as of the last start, if a fault needs it.
    pub(crate) copy: Option<MemoryDisk>,
    /// What the replica of each partition has promised to its peers.
    pub(crate) promises: Vec<Promises>,
    /// Requests that ran too long on some machine.
    pub(crate) received_reports: ReceivedReports,
    pub(crate) random: Random,
}

pub(crate) struct Process {
    pub(crate) started: u64,
    /// Microseconds that the clocks had skipped before the start.
    skipped: u64,
    pub(crate) build: Build,
    pub(crate) format_max: Format,
    pub(crate) ticks: u64,
    /// By partition.
    pub(crate) replicas: BTreeMap<usize, RunningReplica>,
}

/// The replica of a partition on a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplicaId {
    pub(crate) machine: usize,
    pub(crate) partition: usize,
}

/// A replica in a process, with its pending work.
pub(crate) struct RunningReplica {
    pub(crate) replica: Replica,
    pub(crate) dispatcher: Dispatcher,
    /// The time until which the mover waits.
    pub(crate) mover_due: u64,
    /// In a mutex, because the disk calls [`Log::write`] during a job.
    log: Arc<Mutex<Log>>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) inbox: Vec<Input>,
    pub(crate) turn_scheduled: bool,
    /// The ticks that a resting replica has not received.
    pub(crate) collected_ticks: u64,
    pub(crate) ticks_per_batch: u64,
    /// Pending jobs by number. A pending job keeps its files open until the job has run or the
    /// process ends.
    pub(crate) jobs: BTreeMap<u64, Job>,
    pub(crate) jobs_started: u64,
    pub(crate) callers: BTreeMap<Token, PendingCaller>,
    /// The replica reported in its last turn that it has drained.
    pub(crate) drained: bool,
    /// The turn that the replica has not finished.
    pub(crate) long_turn: Option<Box<LongTurn>>,
    /// `None` while code takes no time.
    pub(crate) processor: Option<Processor>,
    pub(crate) watchers: Watchers,
    pub(crate) sync_times: onebox_replica::SyncTimes,
}

impl RunningReplica {
    fn open(
        disk: &Arc<dyn Disk>,
        service: &Arc<dyn Service>,
        config: replica::ReplicaConfig,
        (plan, partition): (&Plan, usize),
    ) -> Result<RunningReplica, Fault> {
        let origin = Origin::of(partition as u32, plan.homes as u32);
        let config = replica::ReplicaConfig { origin, ..config };
        let Opened { replica, writer, torn_write: _ } =
            Replica::open(disk, Arc::clone(service), config)?;
        let has_default = home_partition(TENANTS[0], plan.homes as u32) as usize == partition;
        Ok(RunningReplica {
            mover_due: 0,
            replica,
            log: Arc::new(Mutex::new(Log { writer, frame: None, written: None })),
            disk: Arc::clone(disk),
            inbox: Vec::new(),
            turn_scheduled: false,
            collected_ticks: 0,
            ticks_per_batch: 1,
            jobs: BTreeMap::new(),
            jobs_started: 0,
            callers: BTreeMap::new(),
            drained: false,
            long_turn: None,
            processor: None,
            watchers: Watchers::default(),
            sync_times: onebox_replica::SyncTimes::default(),
            dispatcher: Dispatcher::new(&**service, plan.dispatcher, has_default),
        })
    }
}

/// A log with the frame that is being written.
struct Log {
    writer: LogWriter,
    frame: Option<PersistBatch>,
    /// The result of the last frame, until it is reported to the replica: the input, and the commit
    /// index that the frame contained.
    written: Option<(Input, LogIndex)>,
}

impl Log {
    fn write(&mut self) {
        let Some(PersistBatch { number, batch, has_preallocated_segment }) = self.frame.take()
        else {
            return;
        };
        if has_preallocated_segment {
            self.writer.on_preallocated();
        }
        self.written = Some(match self.writer.append(&batch) {
            Ok(appended) => {
                let needs_preallocation = self.writer.needs_preallocation();
                let committed = batch.hard_state.map_or(LogIndex(0), |state| state.commit);
                (Input::Persisted { number, appended, needs_preallocation }, committed)
            }
            Err(fault) => (Input::StorageFailed(fault), LogIndex(0)),
        });
    }
}

impl RunningReplica {
    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().expect("the log does not panic")
    }

    /// Returns true if the machine has all entries of the partition from the first one on.
    pub(crate) fn has_all_events(&self) -> bool {
        let status = self.replica.status();
        status.events_from <= LogIndex(1) && status.events_missing == 0
    }

    /// Returns the last applied entry and the digest of the rows. No entry may be in flight.
    pub(crate) fn state(&self) -> (LogIndex, u128) {
        (self.replica.status().applied, self.replica.digests().1)
    }

    /// Begins to write a log frame.
    pub(crate) fn begin_frame(&mut self, frame: PersistBatch) {
        let pending = self.log().frame.replace(frame);
        assert!(pending.is_none(), "the replica writes a frame while another one is pending");
    }
}

impl Machine {
    pub(crate) fn new(seed: u64, number: usize, node: NodeId, bootstrap: Bootstrap) -> Machine {
        Machine {
            disk: MemoryDisk::new(),
            keyring: Keyring::default(),
            has_replaced_keyring: false,
            node,
            bootstrap,
            archive: None,
            process: None,
            closed: BTreeMap::new(),
            added: BTreeMap::new(),
            build: Build::New,
            format_max: Format::NEWEST,
            incarnation: 0,
            committed: Vec::new(),
            events: Vec::new(),
            commit_in_log: BTreeMap::new(),
            paused_until: 0,
            removed_until: 0,
            removal_requested_at: None,
            last_led_term: BTreeMap::new(),
            messages_left: None,
            disk_slow_until: 0,
            disk_hangs_until: 0,
            is_off: false,
            power_fails_at: None,
            next_power_failure: None,
            disk_shared_until: 0,
            has_installed_snapshot: false,
            clock_ahead: 0,
            skipped: 0,
            drift: 0,
            drift_from: 0,
            corrupted: false,
            has_lost_writes: false,
            checkpoint_corrupted: false,
            copy: None,
            promises: Vec::new(),
            received_reports: ReceivedReports::default(),
            random: Random::stream(seed, "machine", number as u64),
        }
    }

    pub(crate) fn id(&self) -> PeerId {
        PeerId::of(self.node)
    }

    /// Returns the time of its wall clock.
    pub(crate) fn wall_time(&self, now: u64) -> u64 {
        let drifted = (now - self.drift_from) as i64 * self.drift / 1_000_000;
        ((START + now + self.skipped) as i64 + self.clock_ahead + drifted) as u64
    }

    /// Changes the speed of its wall clock, and keeps the time that it shows now.
    pub(crate) fn set_drift(&mut self, now: u64, drift: i64) {
        self.clock_ahead += (now - self.drift_from) as i64 * self.drift / 1_000_000;
        (self.drift, self.drift_from) = (drift, now);
    }

    /// Returns the disk of a partition: a folder, if there are several partitions.
    pub(crate) fn disk_of(&self, partition: usize, plan: &Plan) -> Result<Arc<dyn Disk>, Fault> {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let folder = plan.folder(partition);
        Ok(Arc::new(FolderDisk::new(disk, folder, self.keyring.clone(), partition)?))
    }

    /// Starts a process with the data on the disk.
    ///
    /// # Errors
    /// The partition that could not be opened, and the fault.
    pub(crate) fn start(
        &mut self,
        now: u64,
        service: &Arc<dyn Service>,
        plan: &Plan,
    ) -> Result<(), (usize, Fault)> {
        assert!(self.process.is_none(), "the machine already runs a process");
        self.incarnation += 1;
        self.paused_until = 0;
        self.has_installed_snapshot |=
            self.disk.files().iter().any(|file| file.ends_with("snapshot.redb"));
        if let Some(operations) = self.next_power_failure.take() {
            self.lose_power_after(operations);
        }
        let mut replicas = BTreeMap::new();
        for partition in 0..plan.partitions {
            if self.closed.contains_key(&partition) {
                continue;
            }
            match self.open_replica(partition, service, plan) {
                Ok(running) => drop(replicas.insert(partition, running)),
                Err(fault) => {
                    self.abandon(replicas);
                    return Err((partition, fault));
                }
            }
        }
        let committed =
            |partition| replicas.get(&partition).map(|it| it.replica.status().committed);
        self.committed = (0..plan.partitions).map(|it| committed(it).unwrap_or_default()).collect();
        self.promises.resize_with(plan.partitions, Promises::default);
        let (build, format_max) = (self.build, self.format_max);
        self.process = Some(Process {
            started: now,
            skipped: self.skipped,
            build,
            format_max,
            ticks: 0,
            replicas,
        });
        Ok(())
    }

    pub(crate) fn replica_config(&mut self, plan: &Plan) -> replica::ReplicaConfig {
        replica::ReplicaConfig {
            limits: plan.limits,
            node: self.node,
            seed: self.random.next_u64(),
            random_key: [1; 32],
            segment_bytes: plan.segment_bytes,
            cache_bytes: plan.cache_bytes,
            flush_bytes_target: plan.flush_bytes,
            election_ticks: plan.election_ticks,
            bootstrap: self.bootstrap.clone(),
            durability: plan.durability,
            format_max: self.format_max,
            origin: Origin::WithCluster,
            ack_policy: match plan.ack_policy {
                AckPolicy::Executed { .. } => AckPolicy::Executed { build: self.build as u64 },
                AckPolicy::Committed | AckPolicy::Applied => plan.ack_policy,
            },
        }
    }

    fn open_replica(
        &mut self,
        partition: usize,
        service: &Arc<dyn Service>,
        plan: &Plan,
    ) -> Result<RunningReplica, Fault> {
        let mut config = self.replica_config(plan);
        config.bootstrap = self.added.get(&partition).cloned().unwrap_or(config.bootstrap);
        let disk = self.disk_of(partition, plan)?;
        if vacancy::is_vacant(&*disk)? {
            vacancy::clear(&*disk)?;
            self.commit_in_log.remove(&partition);
            self.promises.get_mut(partition).map(std::mem::take);
            self.events.get_mut(partition).map(std::mem::take);
        }
        let Some(cluster) = &self.archive else {
            return RunningReplica::open(&disk, service, config, (plan, partition));
        };
        let archive = cluster.config(partition);
        // After a failure, a node starts without a state from the archive.
        if let Ok(Some(_)) = fetch_missing_state(&archive, &disk, service, &config, &mut |_| {}) {
            cluster.store.count(ArchivePath::FetchedState);
        }
        let mut running = RunningReplica::open(&disk, service, config, (plan, partition))?;
        running.replica.set_archive(archive);
        Ok(running)
    }

    /// Returns the replica of a partition, if the process is running.
    pub(crate) fn running(&self, partition: usize) -> Option<&RunningReplica> {
        self.process.as_ref()?.replicas.get(&partition)
    }

    /// Returns the replica of a partition, if the process is running.
    pub(crate) fn running_mut(&mut self, partition: usize) -> Option<&mut RunningReplica> {
        self.process.as_mut()?.replicas.get_mut(&partition)
    }

    /// Kills the process. Its writes remain, synced or not.
    pub(crate) fn kill(&mut self) {
        if let Some(process) = self.process.take() {
            self.abandon(process.replicas);
        }
        self.incarnation += 1;
        (self.power_fails_at, self.messages_left) = (None, None);
        self.disk.restart_process();
    }

    /// Cuts the power. Any part of the unsynced writes may survive.
    pub(crate) fn lose_power(&mut self) {
        let kind = self.random.choose(&[
            CrashKind::DropAll,
            CrashKind::KeepAll,
            CrashKind::Random,
            CrashKind::Random,
            CrashKind::Random,
        ]);
        let image = self.disk.crash_image(self.random.next_u64(), kind);
        if let Some(process) = self.process.take() {
            self.abandon(process.replicas);
        }
        self.incarnation += 1;
        (self.power_fails_at, self.messages_left) = (None, None);
        self.disk.erase();
        self.disk = image;
    }

    /// Ends the replicas of a killed process. From now on, all disk operations fail. A killed
    /// process writes nothing, so the destructors of its replicas must not write either.
    fn abandon(&mut self, replicas: BTreeMap<usize, RunningReplica>) {
        self.disk.fail_after(0);
        drop(replicas);
    }

    /// Cuts the power after the next `operations` disk operations.
    pub(crate) fn lose_power_after(&mut self, operations: u64) {
        self.power_fails_at = Some(self.disk.operations() + operations);
        self.disk.fail_after(operations);
    }

    /// Leaves so many free bytes on the disk.
    pub(crate) fn fill_disk(&mut self, free: u64) {
        let files = self.disk.files();
        let sizes = files.iter().filter_map(|file| self.disk.read_file(file));
        let used: u64 = sizes.map(|bytes| bytes.len() as u64).sum();
        self.disk.set_capacity(used + free);
    }

    /// Replaces the disk by an empty one. The machine is a new node from here on.
    pub(crate) fn wipe(&mut self) {
        self.kill();
        self.disk.erase();
        self.disk = MemoryDisk::new();
        (self.corrupted, self.checkpoint_corrupted) = (false, false);
        self.has_lost_writes = false;
        self.copy = None;
        (self.keyring, self.has_replaced_keyring) = (self.keyring.original(), false);
        if self.keyring.is_outdated() && self.random.one_in(2) {
            self.keyring.update();
        }
        self.promises.clear();
        self.closed.clear();
        self.added.clear();
        self.committed.clear();
        self.received_reports = ReceivedReports::default();
        self.events.clear();
        self.commit_in_log.clear();
        if mutant("wiped node keeps its identity") {
            return;
        }
        let (high, low) = (self.random.next_u64(), self.random.next_u64());
        self.node = NodeId(u128::from(high) << 64 | u128::from(low));
        self.bootstrap = Bootstrap::Join;
    }

    /// Replaces the whole machine by one with the newest build and the same keyring.
    pub(crate) fn replace(&mut self) {
        self.kill();
        self.disk.erase();
        let node =
            NodeId(u128::from(self.random.next_u64()) << 64 | u128::from(self.random.next_u64()));
        let new = Machine::new(self.random.next_u64(), 0, node, Bootstrap::Join);
        let (keyring, incarnation, skipped) =
            (self.keyring.clone(), self.incarnation, self.skipped);
        *self = Machine { keyring, incarnation, skipped, ..new };
    }

    /// Returns true if the power failed during the disk operations that were just executed.
    pub(crate) fn has_lost_power(&self) -> bool {
        self.power_fails_at.is_some_and(|at| self.disk.operations() > at)
    }

    /// Executes one turn of a replica and collects its effects. Returns true if another turn should
    /// follow immediately.
    ///
    /// # Errors
    /// The replica has broken a promise to its peers.
    pub(crate) fn turn(
        &mut self,
        partition: usize,
        now: u64,
        effects: &mut TurnEffects,
    ) -> Result<bool, Violation> {
        let clock = Clock { wall: Time(self.wall_time(now)), uptime: self.uptime(now) };
        let process = self.process.as_mut().expect("only a running process takes turns");
        let running =
            process.replicas.get_mut(&partition).expect("only an open replica takes turns");
        running.turn_scheduled = false;
        let peer_messages = running.inbox.iter().filter_map(|input| match input {
            Input::Peer(message) => Some(running.replica.lacks_writes(message)),
            _ => None,
        });
        let lacks_writes = peer_messages.reduce(|one, other| one || other);
        let again = take_turn(&mut running.replica, clock, running.inbox.drain(..), effects);
        running.ticks_per_batch =
            running.replica.ticks_per_batch(clock, onebox_replica::replica::TICK_MICROS);
        let promises = &mut self.promises[partition];
        effects.messages.iter().for_each(|message| promises.sent(message));
        if effects.stop.is_none()
            && let Some(lacks_writes) = lacks_writes
        {
            promises.check_turn(lacks_writes)?;
        }
        Ok(again)
    }

    /// Checks that the replicas of a process that has just started keep their promises.
    pub(crate) fn check_promises(&self) -> Result<(), Violation> {
        let Some(process) = self.process.as_ref().filter(|_| !self.has_lost_writes) else {
            return Ok(());
        };
        let mut replicas = process.replicas.iter();
        replicas
            .try_for_each(|(number, running)| self.promises[*number].check_start(&running.replica))
    }

    /// Stops counting the entries whose commit only a lost checkpoint has recorded. The node cannot
    /// tell them from uncommitted ones, and fetches them again after a snapshot.
    pub(crate) fn lose_checkpoint(&mut self, partition: usize) {
        let in_log = self.commit_in_log.get(&partition).map_or(0, |index| index.0);
        let committed = self.committed.get(partition).map_or(0, |index| index.0);
        if let Some(events) = self.events.get_mut(partition) {
            *events = events.saturating_sub(committed.saturating_sub(in_log));
        }
    }

    fn record_events(&mut self, partition: usize) {
        let missing =
            self.running(partition).map_or(0, |running| running.replica.status().events_missing);
        self.events.resize(self.committed.len(), 0);
        let present = self.committed[partition].0.saturating_sub(missing);
        self.events[partition] = self.events[partition].max(present);
    }

    /// Returns the microseconds since the process started.
    pub(crate) fn uptime(&self, now: u64) -> u64 {
        self.process
            .as_ref()
            .map_or(0, |process| now - process.started + self.skipped - process.skipped)
    }

    /// Runs a job. Until `disk_shared_until`, a pending log frame is written between two disk
    /// operations of the job, as in a node with several threads.
    pub(crate) fn run_job(&mut self, now: u64, partition: usize, number: u64) -> JobDone {
        let operations =
            if now < self.disk_shared_until { Some(self.random.below(8)) } else { None };
        let running = self.running_mut(partition).expect("the process is running");
        let job = running.jobs.remove(&number).expect("a job runs once");
        let (disk, log) = (Arc::clone(&running.disk), Arc::clone(&running.log));
        let Some(operations) = operations else { return job.run(&*disk) };
        let write = move || log.lock().expect("the log does not panic").write();
        self.disk.interrupt_after(operations, write);
        let done = job.run(&*disk);
        self.disk.interrupt_after(0, || {});
        done
    }

    /// Writes the pending log frame, unless it was already written in the middle of a job. Returns
    /// the input that reports the result to the replica.
    pub(crate) fn persist(&mut self, partition: usize) -> Option<Input> {
        let mut log = self.running(partition)?.log();
        log.write();
        let (input, committed) = log.written.take()?;
        drop(log);
        self.committed[partition] = self.committed[partition].max(committed);
        let in_log = self.commit_in_log.entry(partition).or_default();
        *in_log = committed.max(*in_log);
        self.record_events(partition);
        Some(input)
    }
}
