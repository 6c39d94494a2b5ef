//! The cluster of a simulated mirror: commits recorded entries again, and serves them with faults.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_replica::archive::RebuildOptions;
use onebox_replica::entry::KIND_DATA;
use onebox_replica::mirror::Source;
use onebox_replica::peer::{SnapshotChunk, SnapshotRequest, SnapshotRow};
use onebox_replica::{Executor, ReplicaConfig, TimelineId, erasure};
use onebox_service::{Keyspace, Service, TenantId, keyspace};
use onebox_store::log::LogEntry;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{SnapshotSource, State};
use onebox_store::{LogIndex, Term};

use crate::folder::FolderDisk;
use crate::keyring::Keyring;
use crate::moves::CommittedLogs;
use crate::random::Random;
use crate::register::RegisterWorkload;
use crate::workload::{TENANTS, Workload};

const READABLE: &str = "no fault reaches the disks of the cluster";

/// The rows of a tenant, by table and key.
pub(super) type TenantRows = BTreeMap<(u32, Vec<u8>), Vec<u8>>;

/// The logs of a run, and the expected content of a mirror after each entry.
pub(super) struct RecordedCluster {
    logs: CommittedLogs,
    /// For each partition, all entries from the first one on.
    entries: Vec<Vec<(LogEntry, Expected)>>,
}

/// The tenants of a partition after an entry.
#[derive(Clone, Default)]
pub(super) struct Expected {
    pub(super) served: BTreeMap<&'static str, (TenantId, TenantRows)>,
    pub(super) erased: Vec<&'static str>,
}

pub(super) struct Cluster<'r> {
    recorded: &'r RecordedCluster,
    /// The number of recorded entries that are committed.
    committed: usize,
    partitions: Vec<Partition>,
    random: Random,
    pub(super) has_faults: bool,
}

struct Partition {
    committed: LogIndex,
    /// The leader lacks the entries up to this one.
    trimmed: LogIndex,
    /// The number of requests that fail next.
    failures: u64,
    /// Advances only for a snapshot.
    executor: Executor,
    snapshot: Option<SnapshotSource>,
}

impl RecordedCluster {
    pub(super) fn new(logs: CommittedLogs) -> RecordedCluster {
        let mut executors = Vec::from_iter((0..logs.partitions).map(|it| executor(&logs, it)));
        let mut entries = vec![Vec::<(LogEntry, Expected)>::new(); logs.partitions];
        for (partition, entry) in &logs.entries {
            let (executor, log) = (&mut executors[*partition], &mut entries[*partition]);
            let empty = |index| LogEntry { index, term: entry.term, kind: KIND_DATA, data: vec![] };
            let skipped = (log.len() as u64 + 1..entry.index.0).map(LogIndex).map(empty);
            for entry in skipped.chain([entry.clone()]) {
                apply(executor, &entry);
                log.push((entry, Expected::of(executor.state(), *partition)));
            }
        }
        // A partition without requests has only the entry of its first leader.
        for (partition, log) in entries.iter_mut().enumerate().filter(|(_, log)| log.is_empty()) {
            let entry =
                LogEntry { index: LogIndex(1), term: Term(1), kind: KIND_DATA, data: vec![] };
            log.push((entry, Expected::of(executors[partition].state(), partition)));
        }
        RecordedCluster { logs, entries }
    }
}

fn service() -> Arc<dyn Service> {
    RegisterWorkload::default().service()
}

/// Returns the empty state of a partition.
pub(crate) fn executor(logs: &CommittedLogs, partition: usize) -> Executor {
    let (disk, keyring) = (Arc::new(MemoryDisk::new()), logs.keyring.original());
    let disk = FolderDisk::new(disk, String::new(), keyring, partition).expect(READABLE);
    let RebuildOptions { limits, state, .. } = (&logs.config).into();
    Executor::new(service(), limits, State::open(Arc::new(disk), state).expect(READABLE).0)
}

pub(crate) fn apply(executor: &mut Executor, LogEntry { index, term, data, .. }: &LogEntry) {
    if data.is_empty() {
        let time = executor.state().applied().time;
        return executor.state_mut().advance(*index, *term, time);
    }
    let time = executor.apply_entry(*index, data).expect("the replicas have applied the entry");
    executor.state_mut().commit_entry(*index, *term, time);
}

impl Expected {
    fn of(state: &State, partition: usize) -> Expected {
        let mut expected = Expected::default();
        // The tenant `default` is in partition 0.
        for name in TENANTS.into_iter().skip(usize::from(partition > 0)) {
            expected.erased.extend(erasure::refusal(state, name).expect(READABLE).map(|_| name));
            let Some(id) = onebox_replica::tenant(state, name).expect(READABLE) else { continue };
            let mut rows = TenantRows::new();
            for table in service().schema().tables {
                let head = keyspace::key(id, table.id, 0, &());
                let end = keyspace::end_of_prefix(head.clone());
                let scanned = state.scan(&head, &end, &mut |key, value| {
                    rows.insert((table.id, key[head.len()..].to_vec()), value.to_vec());
                    ControlFlow::Continue(())
                });
                scanned.expect(READABLE);
            }
            expected.served.insert(name, (id, rows));
        }
        expected
    }
}

impl<'r> Cluster<'r> {
    pub(super) fn new(recorded: &'r RecordedCluster, random: &mut Random) -> Cluster<'r> {
        let partition = |number| Partition {
            committed: LogIndex(1),
            trimmed: LogIndex(0),
            failures: 0,
            executor: executor(&recorded.logs, number),
            snapshot: None,
        };
        let partitions = (0..recorded.logs.partitions).map(partition).collect();
        let random = Random::stream(random.next_u64(), "cluster", 0);
        Cluster { recorded, committed: 0, partitions, random, has_faults: true }
    }

    /// Commits the next entries. Returns false if all entries were committed before.
    pub(super) fn commit_entries(&mut self, count: u64) -> bool {
        let rest = &self.recorded.logs.entries[self.committed..];
        for (partition, entry) in rest.iter().take(count as usize) {
            self.partitions[*partition].committed = entry.index;
            self.committed += 1;
        }
        !rest.is_empty()
    }

    /// Makes the next requests to one partition fail.
    pub(super) fn disconnect(&mut self, failures: u64) {
        let partition = self.random.index(self.partitions.len());
        self.partitions[partition].failures = failures;
    }

    /// Removes the committed entries of one partition, except the last one.
    pub(super) fn trim(&mut self) {
        let number = self.random.index(self.partitions.len());
        let partition = &mut self.partitions[number];
        partition.trimmed = LogIndex(partition.committed.0.saturating_sub(1));
    }

    pub(super) fn expected(&self, partition: u32, entry: LogIndex) -> &Expected {
        &self.recorded.entries[partition as usize][entry.0 as usize - 1].1
    }

    pub(super) fn last_entries(&self) -> impl Iterator<Item = LogIndex> {
        self.partitions.iter().map(|partition| partition.committed)
    }

    pub(super) fn timeline(&self) -> TimelineId {
        TimelineId(self.recorded.logs.seed as u32)
    }

    pub(super) fn partitions(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn service(&self) -> Arc<dyn Service> {
        service()
    }

    pub(super) fn keyring(&self) -> Keyring {
        self.recorded.logs.keyring.original()
    }

    pub(super) fn config(&self) -> ReplicaConfig {
        self.recorded.logs.config.clone()
    }

    fn reach(&mut self, partition: u32) -> Result<(), String> {
        let Partition { failures, .. } = &mut self.partitions[partition as usize];
        let is_down = *failures > 0 || self.random.one_in(16);
        *failures = failures.saturating_sub(1);
        match is_down && self.has_faults {
            true => Err("injected fault".to_owned()),
            false => Ok(()),
        }
    }
}

impl Source for Cluster<'_> {
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String> {
        self.reach(partition).map(|()| self.partitions[partition as usize].committed)
    }

    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        self.reach(partition)?;
        let Partition { committed, trimmed, .. } = self.partitions[partition as usize];
        let first = from.max(trimmed.next());
        let log = &self.recorded.entries[partition as usize];
        let entries = log[first.0 as usize - 1..committed.0 as usize].iter();
        let count = self.random.between(1, 40) as usize;
        Ok(entries.take(count).map(|(entry, _)| entry.clone()).collect())
    }

    fn rows(&mut self, number: u32, request: SnapshotRequest) -> Result<SnapshotChunk, String> {
        self.reach(number)?;
        let partition = &mut self.partitions[number as usize];
        let is_requested =
            |kept: &SnapshotSource| kept.metadata().applied.index.0 == request.snapshot_index;
        let kept = partition.snapshot.take().filter(is_requested);
        let (source, after_key) = match kept.filter(|_| !self.random.one_in(16)) {
            Some(source) => (source, request.after_key),
            None => {
                (partition.new_snapshot(&self.recorded.entries[number as usize]), [][..].into())
            }
        };
        let bytes = self.random.between(2_000, 40_000) as usize;
        let (rows, is_last) = source.rows_after(&after_key, bytes).expect(READABLE);
        let (metadata, hash) = (source.metadata(), |hash: u128| hash.to_le_bytes().to_vec().into());
        let rows =
            rows.into_iter().map(|(key, value)| (key.to_vec().into(), value.to_vec().into()));
        Ok(SnapshotChunk {
            snapshot_index: metadata.applied.index.0,
            term: metadata.applied.term.0,
            time: metadata.applied.time.0,
            chain: hash(metadata.chain.0),
            digest: hash(metadata.digest.0),
            log_hash: hash(metadata.log_hash.0),
            rows_total: metadata.rows,
            rows: rows.map(|(key, value)| SnapshotRow { key, value }).collect(),
            keyring: partition.snapshot.insert(source).keys().id(),
            after_key,
            is_last,
            ..SnapshotChunk::default()
        })
    }
}

impl Partition {
    fn new_snapshot(&mut self, log: &[(LogEntry, Expected)]) -> SnapshotSource {
        let applied = self.executor.state().applied().index;
        for (entry, _) in &log[applied.0 as usize..self.committed.0 as usize] {
            apply(&mut self.executor, entry);
        }
        let state = self.executor.state_mut();
        state.request_flush();
        while let Some(job) = state.begin_flush() {
            drop(state.flushed(job.run().expect(READABLE)));
        }
        state.snapshot()
    }
}
