//! A file in the layout of formats 3 and 4 keeps its rows when it is converted, whenever the node
//! fails.
//!
//! The files `golden/redb-*.lz4` cannot be written again, because no code writes this layout. Each
//! is an LZ4 block after its length. Except in the empty one, each [`entry`] had its own flush.

use std::panic;
use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{FaultKind, Format, TenantId, format, keyspace};
use onebox_store::keys::owner_of;
use onebox_store::log::LogOptions;
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::state::{
    CHECKPOINT_FILE, Chain, CheckpointMetadata, SNAPSHOT_FILE, SnapshotImport, SnapshotSource,
    State, StateDigest, install_snapshot,
};
use onebox_store::{Disk, LogHash, format_file};

use crate::fixture::{self, EncryptedDisk, Rows, Writes};

const EMPTY: &[u8] = include_bytes!("../golden/redb-empty.lz4");
/// The file of a killed process, with four entries.
const PLAIN: &[u8] = include_bytes!("../golden/redb-plain.lz4");
/// A closed file with three entries. Its old layers still have the rows of [`DELETED`].
const ENCRYPTED: &[u8] = include_bytes!("../golden/redb-encrypted.lz4");

const DELETED: TenantId = TenantId(2);
const SECTOR: usize = 4096;

fn entry(index: u64) -> Writes {
    let keys = (0..200_u64).map(|at| keyspace::key(TenantId(1 + at / 50), 1, 0, &(at % 50)));
    let value = |at: usize| [index as u8, at as u8].repeat(150);
    let rows = keys.enumerate().map(|(at, key)| (key, Some(value(at))));
    match index {
        1 => rows.collect(),
        2 => rows.step_by(11).collect(),
        3 => rows.filter(|(key, _)| owner_of(key) == DELETED).map(|(key, _)| (key, None)).collect(),
        4 => vec![(format::key(), Some(Format::V6.encode().to_vec()))],
        _ => rows.step_by(3).collect(),
    }
}

/// Returns the rows and the description as of an entry.
fn model(last: u64) -> (Rows, CheckpointMetadata) {
    let (mut rows, mut chain) = (Rows::new(), 0);
    for writes in (1..=last).map(entry) {
        fixture::apply(&mut rows, &writes);
        chain = fixture::chain_after(chain, &writes);
    }
    let metadata = CheckpointMetadata {
        applied: fixture::position(last),
        chain: Chain(chain),
        digest: StateDigest(fixture::digest_of(&rows)),
        membership: Some(vec![1, 2, 3]),
        rows: rows.len() as u64,
        log_hash: LogHash::default(),
        format: if last < 4 { Format::V3 } else { Format::V6 },
    };
    (rows, metadata)
}

fn unpack(packed: &[u8]) -> Vec<u8> {
    lz4_flex::block::decompress_size_prepended(packed).expect("the file is intact")
}

fn disk_with(name: &str, bytes: &[u8]) -> MemoryDisk {
    let disk = MemoryDisk::new();
    disk.write_file(name, bytes);
    disk
}

fn is_converted(disk: &MemoryDisk) -> bool {
    disk.read_file(CHECKPOINT_FILE).expect("exists")[16..].starts_with(b"oneboxly")
}

fn format_of(disk: &MemoryDisk) -> Format {
    format_file::check(disk, Format::NEWEST).expect("reads")
}

/// Opens the state, and compares it with the model.
fn check(disk: Arc<dyn Disk>, last: u64, what: &str) -> State {
    let opened = State::open(disk, fixture::options(usize::MAX));
    let (state, metadata) = opened.unwrap_or_else(|fault| panic!("{what}: {fault}"));
    let (rows, expected) = model(last);
    assert_eq!(metadata, expected, "{what}");
    fixture::assert_holds(&state.view(), &rows, what);
    assert_eq!(fixture::scrub(state.scrub_job(), 100), Ok(expected.rows), "{what}");
    state
}

#[test]
fn a_converted_checkpoint_has_the_same_rows_and_accepts_flushes() {
    let disk = disk_with(CHECKPOINT_FILE, &unpack(PLAIN));
    disk.write_file("checkpoint.new", &[7; 300_000]);
    assert!(!is_converted(&disk));
    let mut state = check(Arc::new(disk.clone()), 4, "converted");
    assert!(is_converted(&disk));
    assert_eq!(disk.files(), [CHECKPOINT_FILE, format_file::FORMAT_FILE]);
    fixture::commit(&mut state, &entry(5), 5);
    fixture::flush_all(&mut state).unwrap();
    check(Arc::new(disk.crash_image(0, CrashKind::Random)), 5, "flushed");
}

#[test]
fn an_empty_checkpoint_is_converted_in_a_folder_of_any_format() {
    for format in [Format::V3, Format::V6, Format::NEWEST] {
        let disk = disk_with(CHECKPOINT_FILE, &unpack(EMPTY));
        format_file::raise(&disk, format).unwrap();
        let source = SnapshotSource::open(&disk).unwrap().unwrap();
        assert_eq!(source.metadata(), CheckpointMetadata::default());
        for seed in 0..8 {
            let image = disk.crash_image(seed, CrashKind::Random);
            assert!(is_converted(&image), "seed {seed}");
            assert_eq!(format_of(&image), format.max(Format::OLDEST));
        }
    }
}

#[test]
fn a_complete_snapshot_is_converted_and_an_incomplete_one_begins_again() {
    let disk = disk_with(SNAPSHOT_FILE, &unpack(PLAIN));
    disk.write_file(CHECKPOINT_FILE, &unpack(EMPTY));
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let options = LogOptions { segment_bytes: 1 << 20, node: fixture::NODE };
    assert_eq!(install_snapshot(&shared, options), Ok(Some(fixture::position(4))));
    assert!(is_converted(&disk));
    check(shared, 4, "installed");

    let disk = disk_with("snapshot.new", &unpack(PLAIN));
    assert_eq!(SnapshotImport::resume(&disk, model(4).1).unwrap().rows(), 0);
}

#[test]
fn the_rows_of_an_erased_tenant_stay_unreadable() {
    let files = disk_with(CHECKPOINT_FILE, &unpack(ENCRYPTED));
    let fault = fixture::open(&files, usize::MAX).expect_err("the keyring is missing");
    assert!(fault.kind == FaultKind::Keyring && !is_converted(&files), "{fault}");

    for is_erased_before in [true, false] {
        let files = disk_with(CHECKPOINT_FILE, &unpack(ENCRYPTED));
        let disk = EncryptedDisk::new(files.clone());
        if !is_erased_before {
            check(disk.clone(), 3, "with all keys");
        }
        disk.tree.lock().unwrap().destroy(0, DELETED);
        let mut state = check(disk.clone(), 3, "without a key");
        assert!(is_converted(&files));
        assert_eq!(state.snapshot().has_unreadable_rows(DELETED), Ok(true));
        let file = files.read_file(CHECKPOINT_FILE).unwrap();
        assert!(!file.windows(16).any(|bytes| *bytes == [1, 199].repeat(8)), "a row is plain");
        fixture::commit(&mut state, &entry(4), 4);
        fixture::flush_all(&mut state).unwrap();
        check(disk, 4, "flushed");
    }
}

#[test]
fn a_conversion_survives_a_kill_or_a_power_loss_at_each_operation() {
    let bytes = unpack(PLAIN);
    let (mut found_partial, mut found_new) = (0, 0);
    for operations in 0.. {
        let what = format!("after {operations} operations");
        let disk = disk_with(CHECKPOINT_FILE, &bytes);
        disk.fail_after(operations);
        if fixture::open(&disk, usize::MAX).is_ok() {
            break;
        }
        let images = [0, 1].map(|draw| disk.crash_image(2 * operations + draw, CrashKind::Random));
        disk.restart_process();
        for image in images.into_iter().chain([disk]) {
            found_partial += u32::from(image.read_file("checkpoint.new").is_some());
            found_new += u32::from(is_converted(&image));
            assert!(!is_converted(&image) || format_of(&image) >= Format::OLDEST, "{what}");
            check(Arc::new(image.clone()), 4, &what);
            assert!(image.read_file("checkpoint.new").is_none(), "{what}");
            assert!(is_converted(&image.crash_image(0, CrashKind::Random)), "{what}");
        }
    }
    assert!(found_partial > 10 && found_new > 1, "{found_partial} {found_new}");
}

#[test]
fn a_full_disk_keeps_the_old_file_and_its_format() {
    let bytes = unpack(PLAIN);
    for free in [0, 20_000, 50_000] {
        let disk = disk_with(CHECKPOINT_FILE, &bytes);
        disk.set_capacity(bytes.len() as u64 + free);
        let fault = fixture::open(&disk, usize::MAX).expect_err("the copy does not fit");
        assert_eq!((fault.kind, &fault.file[..]), (FaultKind::DiskFull, CHECKPOINT_FILE));
        assert!(fault.detail.ends_with("bytes and try again"), "{fault}");
        assert_eq!(disk.files(), [CHECKPOINT_FILE]);
        disk.set_capacity(u64::MAX);
        check(Arc::new(disk), 4, "with enough space");
    }
}

#[test]
fn a_disk_fault_passes_through_redb_unchanged() {
    let disk = disk_with(CHECKPOINT_FILE, &unpack(PLAIN));
    disk.fail_next("write", CHECKPOINT_FILE);
    let fault = fixture::open(&disk, usize::MAX).expect_err("redb writes its header");
    assert_eq!(fault.to_string(), "disk error: cannot write checkpoint.redb: input/output error");
}

#[test]
fn damage_is_corruption_or_leaves_the_rows_of_a_commit() {
    // redb panics on some corrupt pages. Suppress the messages of these panics.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if !info.location().is_some_and(|at| at.file().contains("redb")) {
            hook(info);
        }
    }));
    let intact = unpack(PLAIN);
    let sectors = intact.chunks(SECTOR).enumerate().filter(|(_, bytes)| **bytes != [0; SECTOR]);
    let used = Vec::from_iter(sectors.map(|(sector, _)| sector * SECTOR));
    let (mut rng, mut faults) = (Rng::with_seed(8), 0);
    for trial in 0..1_000 {
        let (what, mut bytes) = (format!("trial {trial}"), intact.clone());
        let [start, other] = [0, 1].map(|_| used[rng.usize(..used.len())]);
        match trial % 5 {
            0 => bytes[start + rng.usize(..SECTOR)] ^= 1 << rng.u8(..8),
            // The first bytes of a page contain its type and its counts.
            1 => bytes[start + rng.usize(..16)] = rng.u8(..),
            2 => bytes[start..][..SECTOR].fill(0),
            3 => bytes.copy_within(other..other + SECTOR, start),
            _ => bytes.truncate(start),
        }
        let disk = disk_with(CHECKPOINT_FILE, &bytes);
        match SnapshotSource::open(&disk) {
            Ok(source) => {
                let last = source.expect("the file exists").metadata().applied.index.0;
                // The other copy of the first sector can lead to the commit before the last.
                assert!(last == 4 || (last == 3 && start < 2 * SECTOR), "{what}: {last}, {start}");
                check(Arc::new(disk), last, &what);
            }
            Err(fault) => {
                assert_eq!(fault.kind, FaultKind::Corruption, "{what}: {fault}");
                assert_eq!(disk.files(), [CHECKPOINT_FILE], "{what}");
                faults += 1;
            }
        }
    }
    assert!(faults > 300, "{faults}");
}
