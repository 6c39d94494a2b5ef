//! The limits of a mirror's local replica. The simulator tests its faults.

use std::sync::Arc;

use onebox_copies::RebuildOptions;
use onebox_copies::mirror::{
    Cluster, Commit, Database, Header, Mirror, Row, Source, Target, Tenants,
};
use onebox_replica::limits::MIRROR_REPLAY_BYTES_MAX;
use onebox_replica::peer::{SnapshotChunk, SnapshotRequest};
use onebox_replica::{Limits, ReplicaConfig, TimelineId};
use onebox_service::Time;
use onebox_store::log::LogEntry;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::State;
use onebox_store::{Disk, LogIndex, NodeId, Term};

use crate::copies::second_site::config;
use crate::harness::Harness;
use crate::service::{Cells, Replay};

/// Sends all remaining entries at once.
struct Leader(Vec<LogEntry>);

impl Source for Leader {
    fn committed(&mut self, _: u32) -> Result<LogIndex, String> {
        Ok(LogIndex(self.0.len() as u64))
    }
    fn entries(&mut self, _: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        Ok(self.0[from.0 as usize - 1..].to_vec())
    }
    fn rows(&mut self, _: u32, _: SnapshotRequest) -> Result<SnapshotChunk, String> {
        unreachable!("the mirror has a checkpoint")
    }
}

/// Keeps only the header.
struct Positions(Header);

impl Database for Positions {
    fn begin(&mut self) -> Result<Header, String> {
        Ok(self.0.clone())
    }
    fn set_schema(&mut self, _: &'static onebox_service::Schema) {}

    fn claim(&mut self, writer: u64) -> Result<Tenants, String> {
        self.0.writer = writer;
        Ok(Tenants::new())
    }
    fn write(&mut self, _: Target, _: u32, _: &[Row]) -> Result<(), String> {
        Ok(())
    }
    fn swap(&mut self, _: &[String]) -> Result<(), String> {
        Ok(())
    }
    fn commit(&mut self, commit: &Commit) -> Result<(), String> {
        self.0.positions.insert(0, commit.positions[0].0);
        Ok(())
    }
}

/// Returns the last entries of the database and of the checkpoint after one step of a mirror.
fn after_one_step(limits: Limits, entries: Vec<LogEntry>) -> (u64, u64) {
    let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    // FORMAT.md defines the node id of a mirror's checkpoint.
    let node = NodeId(1 << 32 | 1);
    let config = ReplicaConfig { limits, node, flush_bytes_target: 1 << 30, ..config() };
    let options = RebuildOptions::from(&config).state;
    let checkpoint = || State::open(Arc::clone(&disk), options).unwrap().0.applied().index.0;
    assert_eq!(checkpoint(), 0);
    let (timeline, disks) = (TimelineId(1), vec![Arc::clone(&disk)]);
    let mut mirror = Mirror::new(Arc::new(Cells(Replay::Correct)));
    mirror.follow(&Cluster { timeline, default_partition: 0, disks, config }).unwrap();
    let mut database = Positions(Header::default());
    mirror.step(Time(1), (&mut Leader(entries), &mut database), &mut |_| {}).unwrap();
    drop(mirror);
    (database.0.positions[&0].entry.0, checkpoint())
}

#[test]
fn a_mirror_flushes_above_its_limit_of_replayed_bytes() {
    for (bytes, flushed) in [(MIRROR_REPLAY_BYTES_MAX, 0), (MIRROR_REPLAY_BYTES_MAX + 1, 1)] {
        let data = vec![0; bytes as usize];
        // An entry of this kind changes no rows.
        let entry = LogEntry { index: LogIndex(1), term: Term(1), kind: 1, data };
        assert_eq!(after_one_step(Limits::default(), vec![entry]), (1, flushed));
    }
}

#[test]
fn a_mirror_stops_applying_and_flushes_above_the_limit_of_dirty_bytes() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    for key in ["a", "b", "c"] {
        harness.set(session, key, &[0; 20_000]);
    }
    let last = harness.replica.status().applied;
    let entries = harness.replica.entries().read(LogIndex(1), last.next(), 1 << 20).unwrap();
    assert_eq!(after_one_step(Limits::default(), entries.clone()), (last.0, 0));
    let limits = Limits { dirty_bytes_max: 30_000, ..Limits::default() };
    let (written, flushed) = after_one_step(limits, entries);
    assert!(0 < written && written < last.0, "{written} of {last}");
    assert_eq!(flushed, written);
}
