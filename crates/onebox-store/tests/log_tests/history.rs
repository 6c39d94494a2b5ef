//! Committed entries never disappear: not when their segments are removed, not when a snapshot
//! restarts the log, and not when the power fails. Missing ones are fetched from peers and
//! verified.

use std::path::PathBuf;
use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{Fault, FaultKind};
use onebox_store::history::{History, HistoryWriter};
use onebox_store::log::{self, LogEntry, Opened, Reset, open, open_offline};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::{Disk, LogIndex, Term};

use crate::model::{Model, copy_to_history, frames, open_all, options, read_all, shorten};

const SEGMENT_BYTES: u64 = 64 << 10;

const GOLDEN: &str = "0000000000000001-0000000000000003.entries";

/// To create the golden file of a new format version, run once with ONEBOX_WRITE_GOLDEN=1.
#[test]
#[expect(clippy::disallowed_methods, reason = "golden files are files of this repository")]
fn format_version_1_matches_the_golden_file() {
    let entries = [(1, 0, &b""[..]), (1, 2, b"two"), (3, 0, &[3; 1_500])];
    let entries: Vec<LogEntry> = (1..)
        .zip(entries)
        .map(|(index, (term, kind, data))| LogEntry {
            index: LogIndex(index),
            term: Term(term),
            kind,
            data: data.to_vec(),
        })
        .collect();
    let disk = MemoryDisk::new();
    let history = History::open(Arc::new(disk.clone())).expect("opens");
    let mut writer = HistoryWriter::continue_after(&history, &disk, &options(SEGMENT_BYTES))
        .expect("creates the file");
    entries.iter().for_each(|entry| writer.push(entry).expect("writes"));
    let hash = writer.hash();
    writer.finish(&disk).expect("completes the file");
    let file = format!("history/{GOLDEN}");
    let mut bytes = disk.read_file(&file).expect("exists");
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/history-v1.entries");
    if std::env::var_os("ONEBOX_WRITE_GOLDEN").is_some() {
        std::fs::write(&path, &bytes).expect("the golden file is writable");
    }
    let mut golden = std::fs::read(&path).expect("the golden file is there");
    disk.write_file(&file, &golden);
    let history = History::open(Arc::new(disk.clone())).expect("opens");
    assert_eq!(history.end(), (LogIndex(3), hash));
    // The program version in the header, and the checksum that includes it, may differ.
    for changing in [12..16, 64..96] {
        golden[changing.clone()].fill(0);
        bytes[changing].fill(0);
    }
    assert!(golden == bytes, "the history is no longer written as format version 1");
}

/// Creates a log with at least this many committed entries.
pub(crate) fn log_with(entries: u64, seed: u64) -> (MemoryDisk, Opened, Model) {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let (mut model, mut rng) = (Model::default(), Rng::with_seed(seed));
    while model.hard_state.commit.0 < entries {
        let batch = model.next_batch(&mut rng, 2_500);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    (disk, opened, model)
}

/// Restarts the log after entry `at`, as the installation of a snapshot does, and opens it.
pub(crate) fn restart_after(
    disk: &MemoryDisk,
    model: &Model,
    at: LogIndex,
) -> Result<Opened, Fault> {
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let options = options(SEGMENT_BYTES);
    let (segment, hard_state) = match open_offline(&shared, options)? {
        Some(log) => (log.next_segment, log.hard_state),
        None => (log::SegmentNumber(1), log::HardState::default()),
    };
    let (snapshot_index, snapshot_term) = (at, model.term(at));
    let restart = Reset { segment, snapshot_index, snapshot_term, hard_state, membership: None };
    log::reset(&shared, options, &restart)?;
    let mut opened = open(shared, options, at, model.term(at), None)?;
    opened.reader.continue_history(at, model.log_hash(at))?;
    Ok(opened)
}

/// Fetches missing entries from a peer until there is a fault or no gap.
fn fetch(opened: &mut Opened, disk: &MemoryDisk, peer: &MemoryDisk) -> Result<u32, Fault> {
    let history = History::open(Arc::new(peer.clone()))?;
    let mut files = 0;
    while let Some(mut import) = opened.reader.history_import() {
        while !import.is_complete() {
            let read = history.block_read(import.next()).expect("the peer has all entries");
            if let Some(range) = import.add(disk, read.run(peer)?)? {
                opened.reader.history_mut().add(range);
                files += 1;
            }
        }
    }
    Ok(files)
}

pub(crate) fn peer_with_all(model: &Model, opened: &mut Opened, disk: &MemoryDisk) -> MemoryDisk {
    copy_to_history(disk, &mut opened.reader, model, model.hard_state.commit).expect("copies");
    disk.clone()
}

#[test]
fn a_new_node_fetches_all_entries_before_its_snapshot() {
    let (disk, mut opened, model) = log_with(300, 5);
    let peer = peer_with_all(&model, &mut opened, &disk);
    let at = LogIndex(290);
    let new = MemoryDisk::new();
    let mut opened = restart_after(&new, &model, at).expect("restarts");
    assert_eq!((opened.reader.first(), opened.reader.history().missing()), (at.next(), at.0));
    assert!(fetch(&mut opened, &new, &peer).expect("fetches") > 1, "several files");
    assert_eq!((opened.reader.first(), opened.reader.history().missing()), (LogIndex(1), 0));
    let entries = read_all(&mut opened.reader, &mut Rng::with_seed(1));
    assert_eq!(entries, Ok(model.entries[..at.0 as usize].to_vec()));
    // Without a checkpoint, everything is read again.
    let mut opened = open_all(&new, SEGMENT_BYTES).expect("opens");
    assert_eq!(opened.restarted_after, at);
    let entries = read_all(&mut opened.reader, &mut Rng::with_seed(2));
    assert_eq!(entries, Ok(model.entries[..at.0 as usize].to_vec()));
}

/// A follower that was away for long has entries up to 100 or so, and then several gaps.
#[test]
fn gaps_between_old_entries_are_filled() {
    let (disk, mut opened, model) = log_with(400, 6);
    let peer = peer_with_all(&model, &mut opened, &disk);
    let node = MemoryDisk::new();
    let shared: Arc<dyn Disk> = Arc::new(node.clone());
    let mut opened = open_all(&node, SEGMENT_BYTES).expect("opens");
    let first = log::Batch { entries: model.entries[..100].to_vec(), ..log::Batch::default() };
    for entry in &first.entries {
        let batch = log::Batch { entries: vec![entry.clone()], ..log::Batch::default() };
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    }
    shorten(&node, &mut opened.reader, &model, LogIndex(97)).expect("shortens");
    drop(opened);
    for at in [200, 201, 390] {
        restart_after(&node, &model, LogIndex(at)).expect("restarts");
    }
    let mut opened =
        open(shared, options(SEGMENT_BYTES), LogIndex(390), model.term(LogIndex(390)), None)
            .expect("opens");
    assert_eq!(opened.reader.history().missing(), 390 - 97);
    fetch(&mut opened, &node, &peer).expect("fetches");
    assert_eq!(
        read_all(&mut opened.reader, &mut Rng::with_seed(1)),
        Ok(model.entries[..390].to_vec())
    );
}

#[test]
fn a_wrong_block_is_rejected_and_the_import_continues() {
    let (disk, mut opened, model) = log_with(60, 7);
    let peer = peer_with_all(&model, &mut opened, &disk);
    // This peer has the right number of entries, but other ones.
    let (disk, mut opened, other) = log_with(60, 8);
    let wrong_peer = peer_with_all(&other, &mut opened, &disk);
    let at = LogIndex(60);
    let new = MemoryDisk::new();
    let mut opened = restart_after(&new, &model, at).expect("restarts");
    let mut import = opened.reader.history_import().expect("entries are missing");
    let block = |peer: &MemoryDisk, last: LogIndex| {
        let history = History::open(Arc::new(peer.clone())).expect("opens");
        history.block_read(last).expect("exists").run(peer).expect("reads")
    };
    while !import.is_complete() {
        let last = import.next();
        let mut flipped = block(&peer, last);
        flipped[50] ^= 1;
        let mut older = block(&peer, LogIndex(1));
        if last == LogIndex(1) {
            older.truncate(3);
        }
        for wrong in [block(&wrong_peer, last), flipped, older, Vec::new()] {
            match import.add(&new, wrong) {
                Err(fault) => assert_eq!(fault.kind, FaultKind::Corruption, "{fault}"),
                Ok(_) => assert!(import.next() < last, "the oldest block is the requested one"),
            }
        }
        if import.next() == last {
            let range = import.add(&new, block(&peer, last)).expect("the block is correct");
            range.into_iter().for_each(|range| opened.reader.history_mut().add(range));
        }
    }
}

/// Each step of the transfer can be interrupted, and continues at the next start.
#[test]
fn fetching_continues_after_any_power_loss() {
    let (disk, mut opened, model) = log_with(200, 9);
    let peer = peer_with_all(&model, &mut opened, &disk);
    let at = LogIndex(195);
    let mut losses = 0;
    for seed in 0..100 {
        let mut rng = Rng::with_seed(seed);
        let mut disk = MemoryDisk::new();
        restart_after(&disk, &model, at).expect("restarts");
        let mut missing = at.0;
        loop {
            disk.fail_after(rng.u64(..100));
            let fetched =
                open(Arc::new(disk.clone()), options(SEGMENT_BYTES), at, model.term(at), None)
                    .and_then(|mut opened| {
                        opened.reader.continue_history(at, model.log_hash(at))?;
                        fetch(&mut opened, &disk, &peer)?;
                        Ok(opened)
                    });
            if let Ok(mut opened) = fetched {
                disk.fail_after(1 << 60);
                let entries = read_all(&mut opened.reader, &mut rng);
                assert_eq!(entries, Ok(model.entries[..at.0 as usize].to_vec()), "seed {seed}");
                break;
            }
            losses += 1;
            disk = disk.crash_image(rng.u64(..), CrashKind::Random);
            let found = History::open(Arc::new(disk.clone())).expect("opens").missing();
            assert!(found <= missing, "seed {seed}: {found} entries are missing after {missing}");
            missing = found;
        }
    }
    assert!(losses > 100, "{losses}");
}

/// Corruption of the log is found before the corrupt segment is removed. Peers have its entries.
#[test]
fn corrupt_entries_become_a_gap() {
    let (disk, mut opened, model) = log_with(200, 10);
    let commit = model.hard_state.commit;
    let hash = model.log_hash(commit);
    let second = "log/0000000000000002.seg";
    for (frame, _) in frames(&disk.read_file(second).expect("exists")) {
        disk.flip_bit(second, frame + 70);
    }
    let job = |opened: &Opened, has_peers| {
        log::HistoryCopy::new(&opened.reader, commit, hash, has_peers).run(&disk)
    };
    // The intact entries before the corrupt one are copied first.
    let copied = job(&opened, false).expect("the first segment is intact");
    assert!(copied.found.is_none());
    opened.reader.history_mut().add(copied.range);
    let (intact, _) = opened.reader.history().end();
    assert!(intact > LogIndex(0) && intact < commit, "{intact}");

    let alone = job(&opened, false).expect_err("the log is corrupt");
    assert_eq!(alone.kind, FaultKind::Corruption);
    let copied = job(&opened, true).expect("peers have the entries");
    assert!(copied.found.is_some());
    opened.reader.history_mut().add(copied.range);
    assert_eq!(opened.reader.history().missing(), commit.0 - intact.0);
    assert!(opened.reader.overlaps_gap(), "the intact entries after the corrupt one must stay");
}

/// A backup reads old entries while the log continues.
#[test]
fn a_reader_on_another_thread_finds_entries_whose_segments_were_removed() {
    let (disk, mut opened, mut model) = log_with(100, 12);
    let committed = model.hard_state.commit;
    let entries = model.entries[..committed.0 as usize].to_vec();
    let mut forks = [opened.reader.fork(), opened.reader.fork()];
    let started = forks[0].read(LogIndex(1), LogIndex(4), 0);
    assert_eq!(started, Ok(entries[..1].to_vec()));
    let is_log = |file: &String| file.starts_with("log/") && file.ends_with(".seg");
    let segments: Vec<_> = disk.files().into_iter().filter(is_log).collect();
    let mut rng = Rng::with_seed(13);
    while disk.files().iter().any(|file| segments.contains(file)) {
        let batch = model.next_batch(&mut rng, 2_500);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
        shorten(&disk, &mut opened.reader, &model, model.hard_state.commit).expect("shortens");
    }
    for mut reader in forks {
        let mut read = Vec::new();
        while read.len() < entries.len() {
            let next = LogIndex(read.len() as u64 + 1);
            read.extend(reader.read(next, committed.next(), 5_000).expect("reads"));
        }
        assert_eq!(read, entries);
    }
}

#[test]
fn the_term_of_a_copied_entry_is_compared_with_the_checkpoint() {
    let (disk, mut opened, model) = log_with(200, 11);
    let commit = model.hard_state.commit;
    assert!(shorten(&disk, &mut opened.reader, &model, commit).expect("shortens") > 0);
    let open =
        |term: Term| open(Arc::new(disk.clone()), options(SEGMENT_BYTES), LogIndex(3), term, None);
    let term = model.term(LogIndex(3));
    open(term).expect("the history has the later entries");
    assert_eq!(open(Term(term.0 + 1)).expect_err("another term").kind, FaultKind::Corruption);
}

#[test]
fn a_repair_with_a_wrong_entry_keeps_the_damaged_file() {
    let (disk, mut opened, model) = log_with(60, 7);
    peer_with_all(&model, &mut opened, &disk);
    let name = opened.reader.history().file_after(None).expect("there is a file");
    let intact = disk.read_file(&name.path());
    disk.flip_bit(&name.path(), 150);
    let damaged = disk.read_file(&name.path());
    let repair = |entries| opened.reader.repair_history(name).expect("begins").step(&disk, entries);
    let mut wrong = model.entries.clone();
    wrong[0].data.push(0);
    assert_eq!(repair(wrong).expect_err("the log hash differs").kind, FaultKind::Corruption);
    assert!(disk.read_file(&name.path()) == damaged);
    repair(model.entries.clone()).expect("the entries are correct");
    assert!(disk.read_file(&name.path()) == intact);
}
