//! Shared code of the state tests: a map as the model, reference implementations of the digest and
//! of write hashes, and full reads.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use fastrand::Rng;
use onebox_service::{Fault, Keyspace, KeyspaceMut, Time};
use onebox_store::keys::{KeyTree, Keys};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{
    Chain, CheckpointMetadata, ScrubJob, ScrubProgress, State, StateOptions, StatePosition,
};
use onebox_store::{Disk, DiskFile, LogIndex, NodeId, OpenMode, Term};
use xxhash_rust::xxh3::xxh3_128;

/// A key and its value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

pub(crate) type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The writes of one entry in order.
pub(crate) type Writes = Vec<(Vec<u8>, Option<Vec<u8>>)>;

pub(crate) const NODE: NodeId = NodeId(0x1234);

pub(crate) fn options(flush_bytes_target: usize) -> StateOptions {
    StateOptions { cache_bytes: 1 << 20, hash_seed: 7, flush_bytes_target, node: NODE }
}

/// The free space that a flush needs besides its rows and regions.
pub(crate) const FLUSH_RESERVE_BYTES: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct EncryptedDisk {
    files: MemoryDisk,
    pub(crate) tree: Mutex<KeyTree>,
    pub(crate) free_bytes: Mutex<u64>,
}

impl EncryptedDisk {
    pub(crate) fn new(files: MemoryDisk) -> Arc<EncryptedDisk> {
        let tree = Mutex::new(KeyTree::new([1; 32]));
        Arc::new(EncryptedDisk { files, tree, free_bytes: Mutex::new(u64::MAX) })
    }
}

impl Disk for EncryptedDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.files.open(path, mode)
    }
    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        self.files.make_folder(folder)
    }
    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        self.files.list(folder)
    }
    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.files.rename(from, to)
    }
    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.files.remove(path)
    }
    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        self.files.sync_folder(folder)
    }
    fn free_bytes(&self) -> Result<u64, Fault> {
        Ok(*self.free_bytes.lock().expect("nothing panics"))
    }
    fn keys(&self) -> Keys {
        Keys::new(&self.tree.lock().expect("nothing panics"), 0)
    }
}

pub(crate) fn open(
    disk: &MemoryDisk,
    flush_bytes_target: usize,
) -> Result<(State, CheckpointMetadata), Fault> {
    State::open(Arc::new(disk.clone()), options(flush_bytes_target))
}

/// The hash of a row as defined in FORMAT.md.
pub(crate) fn row_hash(key: &[u8], value: &[u8]) -> u128 {
    xxh3_128(&[&(key.len() as u32).to_le_bytes(), key, value].concat())
}

/// The hash of a removal as defined in FORMAT.md.
pub(crate) fn removal_hash(key: &[u8]) -> u128 {
    xxh3_128(&[&(key.len() as u32 | 1 << 31).to_le_bytes(), key].concat())
}

pub(crate) fn digest_of(rows: &Rows) -> u128 {
    rows.iter().fold(0u128, |sum, (key, value)| sum.wrapping_add(row_hash(key, value)))
}

/// The hashes of writes as defined in FORMAT.md.
pub(crate) fn write_hashes(writes: &Writes) -> Vec<u8> {
    let hashes = writes.iter().map(|(key, value)| {
        value.as_ref().map_or_else(|| removal_hash(key), |value| row_hash(key, value))
    });
    hashes.flat_map(u128::to_le_bytes).collect()
}

/// A hash chain as a replica could compute it.
pub(crate) fn chain_after(chain: u128, writes: &Writes) -> u128 {
    xxh3_128(&[&chain.to_le_bytes()[..], &write_hashes(writes)].concat())
}

pub(crate) fn apply(rows: &mut Rows, writes: &Writes) {
    for (key, value) in writes {
        match value {
            Some(value) => rows.insert(key.clone(), value.clone()),
            None => rows.remove(key),
        };
    }
}

pub(crate) fn write(state: &mut State, writes: &Writes) {
    for (key, value) in writes {
        match value {
            Some(value) => state.put(key, value).expect("puts"),
            None => state.delete(key).expect("deletes"),
        }
    }
}

/// Writes, seals and commits an entry.
pub(crate) fn commit(state: &mut State, writes: &Writes, index: u64) {
    write(state, writes);
    state.seal_entry(Chain(chain_after(state.chain().0, writes)));
    let at = position(index);
    state.commit_entry(at.index, at.term, at.time);
}

pub(crate) fn position(index: u64) -> StatePosition {
    StatePosition { index: LogIndex(index), term: Term(1 + index / 10), time: Time(index * 1000) }
}

pub(crate) fn scan(space: &dyn Keyspace, from: &[u8], to: &[u8]) -> Result<Vec<Row>, Fault> {
    let mut found = Vec::new();
    space.scan(from, to, &mut |key, value| {
        found.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

fn assert_descends(space: &dyn Keyspace, rows: &Rows, what: &str) {
    let mut expected = rows.iter().rev();
    let ended = space.scan_backward(&[], &[0xff; 64], &mut |key, value| {
        assert_eq!(expected.next(), Some((&key.to_vec(), &value.to_vec())), "{what}");
        ControlFlow::Continue(())
    });
    assert_eq!((ended, expected.next()), (Ok(()), None), "{what}");
}

/// Asserts that a keyspace contains exactly these rows, with a scan and with lookups.
pub(crate) fn assert_holds(space: &dyn Keyspace, rows: &Rows, what: &str) {
    assert_descends(space, rows, what);
    let expected: Vec<_> = rows.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    assert_eq!(scan(space, &[], &[0xff; 8]).expect("scans"), expected, "{what}");
    for (key, value) in rows {
        assert_eq!(
            space.get(key).expect("reads").as_deref(),
            Some(&value[..]),
            "{what}: key {key:?}"
        );
    }
}

pub(crate) fn flush_all(state: &mut State) -> Result<(), Fault> {
    state.request_flush();
    while let Some(job) = state.begin_flush() {
        drop(state.flushed(job.run()?));
    }
    Ok(())
}

pub(crate) fn scrub(mut job: ScrubJob, rows_max: usize) -> Result<u64, Fault> {
    loop {
        match job.step(rows_max)? {
            ScrubProgress::Ongoing { .. } => {}
            ScrubProgress::Sound { rows } => return Ok(rows),
        }
    }
}

/// Returns up to `len_max` random bytes.
pub(crate) fn random_bytes(rng: &mut Rng, len_max: usize) -> Vec<u8> {
    (0..rng.usize(..=len_max)).map(|_| rng.u8(..)).collect()
}
