//! Keeps the tables of a cluster in a SQL database.
//!
//! A mirror applies the committed entries of each partition to a local replica, and writes the rows
//! that they have changed. One transaction contains these rows and the new positions.
//!
//! Invariant: the rows of each tenant with an [`Owner`] are those at the position of the owner's
//! partition. The database alone records the progress. After any failure, the mirror reads the
//! positions again and compares them with its replicas:
//!
//! | position in the database | cause | next step |
//! |---|---|---|
//! | at the last confirmed commit | the transaction failed | write the same changes again |
//! | at the replica's last entry | the reply to a commit was lost | discard the changes |
//! | after the replica | the mirror has restarted | apply entries without writing |
//! | any other | a *gap* | copy the partition's tenants |

mod replica;
mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_replica::capabilities::timelines::EndedTimelines;
use onebox_replica::protocol::peer::{SnapshotChunk, SnapshotRequest};
use onebox_replica::{ReplicaConfig, TimelineId};
use onebox_service::mutant::mutant;
use onebox_service::pushed::active_schema;
use onebox_service::row_defaults::RowDefaults;
use onebox_service::{Fault, Schema, Service, TenantId, Time};
use onebox_store::log::LogEntry;
use onebox_store::{Disk, LogIndex};

use self::replica::LocalReplica;
use self::transaction::Transaction;

/// Microseconds after which an idle mirror updates its positions, so that readers see its lag.
const IDLE_COMMIT_INTERVAL: u64 = 1_000_000;

/// The leaders of the mirrored cluster. Each call blocks, and returns the reason of a failure.
pub trait Source {
    /// Returns the last committed entry.
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String>;
    /// Returns some committed entries from `from` on. They begin later if the leader lacks `from`.
    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String>;
    /// Returns the requested chunk of a snapshot, or the first chunk of another snapshot.
    fn rows(&mut self, partition: u32, request: SnapshotRequest) -> Result<SnapshotChunk, String>;
}

/// The database. Each call blocks, and returns the reason of a failure. A failed commit may have
/// taken effect.
pub trait Database {
    /// Abandons an open transaction, and begins one that excludes all other mirrors.
    fn begin(&mut self) -> Result<Header, String>;
    /// Selects the schema for the next claim, and for the writes after it.
    fn set_schema(&mut self, schema: &'static Schema);
    /// Stores the writer, adapts the tables to the schema if it has one, and commits. If the tables
    /// have changed, all tenants lose their owners.
    fn claim(&mut self, writer: u64) -> Result<Tenants, String>;
    /// Writes or deletes rows of a table. Their keys are distinct.
    fn write(&mut self, target: Target, table: u32, rows: &[Row]) -> Result<(), String>;
    /// Replaces all rows of these tenants by the rows of the shadow tables.
    fn swap(&mut self, tenants: &[String]) -> Result<(), String>;
    /// Replaces the positions, changes the list of tenants, and commits.
    fn commit(&mut self, commit: &Commit) -> Result<(), String>;
}

/// The part of the database that each transaction compares with its expected value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Header {
    /// Identifies the process that may write. Each new process stores a higher number.
    pub writer: u64,
    /// The position of each partition.
    pub positions: BTreeMap<u32, Position>,
}

/// The last entry of a partition that the database contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The timeline of the entry.
    pub timeline: TimelineId,
    /// The index of the entry.
    pub entry: LogIndex,
    /// The hash chain after the entry.
    pub chain: u128,
}

/// The partition and the id whose changes the rows of a tenant follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The partition.
    pub partition: u32,
    /// The id in that partition.
    pub tenant: TenantId,
}

/// The tenants in the database, by name. A tenant without an owner keeps its rows until a copy
/// replaces them.
pub type Tenants = BTreeMap<String, Option<Owner>>;

/// The tables that a write changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// The tables that readers use.
    Live,
    /// Tables that exist only in this transaction.
    Shadow,
}

/// A changed row.
#[derive(Debug, Clone)]
pub struct Row {
    /// The name of the tenant.
    pub tenant: Arc<str>,
    /// The encoded fields of the primary key.
    pub key: Vec<u8>,
    /// The encoded message. `None` deletes the row.
    pub value: Option<Vec<u8>>,
}

/// The end of a transaction.
#[derive(Debug, Default)]
pub struct Commit {
    /// The position of each partition, and the time before which it has all writes.
    pub positions: Vec<(Position, Time)>,
    /// The tenants that are new or have another owner.
    pub changed: Tenants,
    /// The tenants that no longer exist.
    pub removed: Vec<String>,
}

/// A cluster, and the local disks for its rows.
pub struct Cluster {
    /// The timeline of the cluster.
    pub timeline: TimelineId,
    /// The partition of the tenant `default`.
    pub default_partition: u32,
    /// One disk for each partition. The disks may have the rows of another timeline.
    pub disks: Vec<Arc<dyn Disk>>,
    /// The limits and the memory of each local replica.
    pub config: ReplicaConfig,
}

/// The distance between the database and a partition.
#[derive(Debug, Clone, Default)]
pub struct Lag {
    /// The last entry that is known to be committed.
    pub newest: LogIndex,
    /// The last entry of this process's last commit, and the time before which it has all writes.
    pub written: Option<(LogIndex, Time)>,
    /// The failure of the last read from the cluster.
    pub error: Option<String>,
}

/// The progress of long work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The partition, the rows of its snapshot so far, and their total.
    Fetched(u32, u64, u64),
    /// The number of tenants whose rows are about to be replaced.
    Replacing(usize),
    /// The rows that the open transaction has written so far.
    Written(u64),
}

/// The reason why a mirror cannot continue.
#[derive(Debug)]
pub enum Stop {
    /// The local disk failed, or this build cannot apply an entry.
    Fault(Fault),
    /// A mirror that started later has claimed the database.
    Replaced,
}

enum Failure {
    Stop(Stop),
    Database(String),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Failure::Stop(Stop::Fault(fault))
    }
}

/// The content of the database as of the last confirmed commit.
struct Stored {
    header: Header,
    tenants: Tenants,
    /// The time of the last commit. `None` after a claim, when any tenant may need a copy.
    committed_at: Option<Time>,
}

/// See the module's documentation.
pub struct Mirror {
    service: Arc<dyn Service>,
    /// The schema of the tables. A pushed service has none until the rows of partition 0 name it.
    schema: Option<&'static Schema>,
    replicas: Vec<LocalReplica>,
    /// `None` until the first claim has succeeded.
    writer: Option<u64>,
    /// `None` at the start, and after a failure of the database.
    stored: Option<Stored>,
    database_error: Option<String>,
}

impl Mirror {
    /// Creates a mirror without a cluster.
    pub fn new(service: Arc<dyn Service>) -> Mirror {
        let schema = service.pushed().is_none().then(|| service.schema());
        Mirror {
            service,
            schema,
            replicas: Vec::new(),
            writer: None,
            stored: None,
            database_error: None,
        }
    }

    /// Opens the local replicas of a cluster, instead of the present ones.
    ///
    /// # Errors
    /// Returns the fault of a disk.
    pub fn follow(&mut self, cluster: &Cluster) -> Result<(), Fault> {
        self.replicas.clear();
        let open = |partition| LocalReplica::open(&self.service, cluster, partition);
        self.replicas = (0..cluster.disks.len() as u32).map(open).collect::<Result<_, _>>()?;
        Ok(())
    }

    /// Reads from the cluster, and writes at most one transaction. Returns true if more work is
    /// waiting. [`Mirror::lags`] and [`Mirror::database_error`] report the failures of both sides.
    ///
    /// # Errors
    /// The reason why the process must end.
    ///
    /// # Panics
    /// Panics before [`Mirror::follow`].
    pub fn step(
        &mut self,
        now: Time,
        (source, database): (&mut dyn Source, &mut dyn Database),
        progress: &mut dyn FnMut(Progress),
    ) -> Result<bool, Stop> {
        assert!(!self.replicas.is_empty(), "a mirror without a cluster would remove all tenants");
        let result = self.try_step(now, (source, database), progress);
        self.database_error = None;
        result.or_else(|failure| match failure {
            Failure::Stop(stop) => Err(stop),
            Failure::Database(error) => {
                self.database_error = Some(error);
                Ok(false)
            }
        })
    }

    fn try_step(
        &mut self,
        now: Time,
        (source, database): (&mut dyn Source, &mut dyn Database),
        progress: &mut dyn FnMut(Progress),
    ) -> Result<bool, Failure> {
        let mut stored = match self.stored.take() {
            Some(stored) => stored,
            None => self.claim(now, database)?,
        };
        let (was_ready, mut has_more) = (self.is_ready(&stored.header), false);
        for replica in &mut self.replicas {
            if was_ready || !replica.is_ready(&stored.header) {
                has_more |= replica.advance(now, &stored.header, source, progress)?;
            }
        }
        if self.is_ready(&stored.header)
            && self.is_commit_due(now, &stored)
            && !self.lacks_partitions()?
        {
            let schema = active_schema(&*self.service, self.replicas[0].state())?;
            if !self.schema.is_some_and(|last| std::ptr::eq(last, schema)) {
                if self.lacks_defaults()? {
                    self.stored = Some(stored);
                    return Ok(has_more);
                }
                self.schema = Some(schema);
                // The next step claims the database again.
                return Ok(true);
            }
            let found = database.begin().map_err(Failure::Database)?;
            if found != stored.header && !mutant("mirror does not compare the positions") {
                return Ok(true);
            }
            let transaction = Transaction::new(schema, database, progress);
            let commit = transaction.run(&self.replicas, &stored)?;
            for replica in &mut self.replicas {
                replica.committed()?;
            }
            stored.update(commit, now);
        }
        self.stored = Some(stored);
        Ok(has_more)
    }

    fn claim(&mut self, now: Time, database: &mut dyn Database) -> Result<Stored, Failure> {
        let found = database.begin().map_err(Failure::Database)?;
        // A lower number comes from a backup of the database.
        let writer = match self.writer {
            Some(own) if own < found.writer => return Err(Failure::Stop(Stop::Replaced)),
            Some(own) => own,
            None => now.0.max(found.writer + 1),
        };
        if let Some(schema) = self.schema {
            database.set_schema(schema);
        }
        let tenants = database.claim(writer).map_err(Failure::Database)?;
        self.writer = Some(writer);
        Ok(Stored { header: Header { writer, ..found }, tenants, committed_at: None })
    }

    fn is_ready(&self, header: &Header) -> bool {
        self.replicas.iter().all(|replica| replica.is_ready(header))
    }

    /// A default writes no row, so a table must not be copied from a partition that has not reached the
    /// push of partition 0.
    fn lacks_defaults(&self) -> Result<bool, Fault> {
        let first = self.replicas[0].state();
        if RowDefaults::of(first)? == RowDefaults::default() {
            return Ok(false);
        }
        let schema = active_schema(&*self.service, first)?;
        for replica in &self.replicas {
            if !std::ptr::eq(schema, active_schema(&*self.service, replica.state())?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_commit_due(&self, now: Time, stored: &Stored) -> bool {
        stored.committed_at.is_none_or(|last| now.0.abs_diff(last.0) >= IDLE_COMMIT_INTERVAL)
            || self.replicas.iter().any(|replica| !replica.is_stored(&stored.header))
    }

    /// Returns true if the cluster has added partitions. The mirror then writes nothing until it
    /// [follows](Mirror::follow) all of them, because it would remove their tenants.
    ///
    /// # Errors
    /// Returns the fault of a disk.
    pub fn lacks_partitions(&self) -> Result<bool, Fault> {
        let Some(first) = self.replicas.first() else { return Ok(false) };
        Ok(first.growth()?.partitions() as usize > self.replicas.len())
    }

    /// Returns the lag of each partition as of the last step.
    pub fn lags(&self) -> impl Iterator<Item = &Lag> {
        self.replicas.iter().map(LocalReplica::lag)
    }

    /// Returns the timelines that the followed one has ended, as far as the replicas have rows.
    ///
    /// # Errors
    /// Returns the fault of a disk.
    pub fn ended_timelines(&self) -> Result<EndedTimelines, Fault> {
        let mut ended = Vec::new();
        for replica in &self.replicas {
            ended.extend(replica.ended_timelines()?.iter());
        }
        Ok(ended.into_iter().collect())
    }

    /// Returns the failure of the database in the last step.
    pub fn database_error(&self) -> Option<&str> {
        self.database_error.as_deref()
    }
}

impl Stored {
    fn update(&mut self, Commit { positions, changed, removed }: Commit, now: Time) {
        self.header.positions = (0..).zip(positions.into_iter().map(|(at, _)| at)).collect();
        self.tenants.extend(changed);
        for name in &removed {
            self.tenants.remove(name);
        }
        self.committed_at = Some(now);
    }
}
