//! Tests of the hash chain and the state digest. Replicas of different versions compare them, so
//! they must not change within a format version.

use std::sync::Arc;

use onebox_service::{FaultKind, Format, KeyspaceMut};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Chain, SnapshotImport, SnapshotSource, State, StateOptions};
use onebox_store::{Disk, NodeId, format_file};
use xxhash_rust::xxh3::xxh3_128;

use crate::fixture::{self, Writes, options};

fn writes() -> Writes {
    vec![
        (b"a".to_vec(), Some(b"one".to_vec())),
        (b"b".to_vec(), Some(vec![])),
        (b"a".to_vec(), None),
        (b"c".to_vec(), Some(b"two".to_vec())),
    ]
}

#[test]
fn write_hashes_and_digest_match_format_version_1() {
    let (mut state, facts) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    assert_eq!((facts.chain.0, facts.digest.0), (0, 0));
    fixture::write(&mut state, &writes());
    assert_eq!(state.write_hashes(), fixture::write_hashes(&writes()));
    assert_eq!(
        format!("{:032x} {}", xxh3_128(state.write_hashes()), state.digest()),
        "efb1a9419e02915661f11e75a646fee9 4083b12b7be69ad3198f64af247cc5b3"
    );
}

#[test]
fn a_new_checkpoint_or_snapshot_raises_the_format_of_its_folder_and_a_reader_does_not() {
    let format_of = |disk: &MemoryDisk| format_file::check(disk, Format::NEWEST).expect("reads");
    let disk = MemoryDisk::new();
    let (_, metadata) = fixture::open(&disk, usize::MAX).expect("opens");
    assert_eq!(format_of(&disk), Format::OLDEST);
    disk.remove(format_file::FORMAT_FILE).expect("exists");
    drop(fixture::open(&disk, usize::MAX).expect("opens"));
    SnapshotSource::open(&disk).expect("opens");
    assert_eq!(format_of(&disk), Format::V3);
    let import = SnapshotImport::begin(&disk, metadata).expect("begins");
    import.finish(&disk, fixture::NODE).expect("finishes");
    assert_eq!(format_of(&disk), Format::OLDEST);
}

#[test]
fn the_checkpoint_of_another_node_is_rejected() {
    let disk = MemoryDisk::new();
    drop(fixture::open(&disk, usize::MAX).expect("opens"));
    let other = StateOptions { node: NodeId(9), ..options(usize::MAX) };
    let fault = State::open(Arc::new(disk), other).expect_err("it is another node's");
    assert_eq!(fault.kind, FaultKind::WrongNode);
    assert!(fault.detail.contains("belongs to node 00000000000000000000000000001234"), "{fault}");
}

#[test]
fn entries_without_rows_advance_the_position_and_set_the_membership() {
    let disk = MemoryDisk::new();
    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    fixture::commit(&mut state, &writes(), 1);
    state.put(b"d", b"in flight").expect("puts");
    state.seal_entry(Chain(1));
    state.set_membership(vec![1, 2, 3]);
    let (second, third) = (fixture::position(2), fixture::position(3));
    state.advance(second.index, second.term, second.time);
    assert_eq!(state.publish().position(), second);
    state.commit_entry(third.index, third.term, third.time);
    state.advance(fixture::position(4).index, third.term, third.time);
    fixture::flush_all(&mut state).expect("flushes");
    assert_eq!(state.checkpoint_applied().index.0, 4);
    state.request_flush();
    assert!(!state.flush_due(), "all entries are flushed");
    assert!(state.begin_flush().is_none());
    drop(state);
    let (_, facts) = fixture::open(&disk, usize::MAX).expect("opens");
    assert_eq!((facts.applied.index.0, facts.membership, facts.rows), (4, Some(vec![1, 2, 3]), 3));
}
