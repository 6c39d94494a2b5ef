//! Bounds the reads, the writes and the space of a checkpoint that is much larger than its caches.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{Keyspace, TenantId, keyspace};
use onebox_store::Disk;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{DiskReserve, ScrubProgress, State, StateOptions};

use crate::fixture::{self, Writes};

fn open(disk: &MemoryDisk, cache_bytes: usize) -> State {
    let options = StateOptions { cache_bytes, ..fixture::options(usize::MAX) };
    State::open(Arc::new(disk.clone()), options).expect("opens").0
}

fn random_rows(rng: &mut Rng, count: usize) -> Writes {
    (0..count)
        .map(|_| (keyspace::key(TenantId(1), 1, 0, &rng.u64(..)), Some(vec![7; 40])))
        .collect()
}

fn flush(state: &mut State, writes: &Writes) {
    fixture::commit(state, writes, state.applied().index.0 + 1);
    fixture::flush_all(state).expect("flushes");
}

#[test]
fn a_new_random_key_costs_few_bytes_although_the_filters_exceed_the_cache() {
    let (disk, mut rng) = (MemoryDisk::new(), Rng::with_seed(1));
    let mut state = open(&disk, 32 << 20);
    for _ in 0..40 {
        flush(&mut state, &random_rows(&mut rng, 5_000));
    }
    let written = disk.bytes_written() / 200_000;
    assert!(written < 6 * 56, "a row of 56 bytes has caused writes of {written} bytes");
    drop(state);

    let state = open(&disk, 64 << 10);
    let before = disk.bytes_read();
    for (key, _) in random_rows(&mut rng, 2_000) {
        assert_eq!(state.get(&key), Ok(None));
    }
    let read = (disk.bytes_read() - before) / 2_000;
    assert!((512..=4_096).contains(&read), "a new key has read {read} bytes");
}

#[test]
fn the_space_of_deleted_rows_returns_after_their_last_reader() {
    let disk = MemoryDisk::new();
    let used = || {
        let file = disk.read_file("checkpoint.redb").expect("exists");
        file.chunks(4_096).filter(|sector| **sector != [0; 4_096]).count()
    };
    let mut state = open(&disk, 256 << 10);
    let mut rows = random_rows(&mut Rng::with_seed(2), 40_000);
    flush(&mut state, &rows);
    let (full, reader) = (used(), state.view());
    rows.sort();
    flush(&mut state, &rows.drain(1_000..).map(|(key, _)| (key, None)).collect());
    fixture::flush_all(&mut state).unwrap();
    assert_eq!(fixture::scan(&reader, &[], &[0xff]).unwrap().len(), 40_000);

    drop(reader);
    assert!(state.needs_upkeep());
    fixture::flush_all(&mut state).unwrap();
    assert!(used() < full / 10 && !state.needs_upkeep(), "{} of {full}", used());
    drop(state);
    assert_eq!(fixture::scrub(open(&disk, 0).scrub_job(), 100), Ok(1_000));
}

#[test]
fn dead_rows_return_their_space_without_further_writes() {
    // The disk has room for a fraction of the merges. Shorter values cause no merge at all.
    for (value, free) in [(None, 24 << 20), (Some(vec![1]), 1 << 30)] {
        let disk = MemoryDisk::new();
        let used = || {
            let file = disk.read_file("checkpoint.redb").expect("exists");
            file.chunks(4_096).filter(|sector| **sector != [0; 4_096]).count()
        };
        let mut state = open(&disk, 1 << 20);
        let keys = (0..4_000_u64).map(|number| keyspace::key(TenantId(1), 1, 0, &number));
        flush(&mut state, &keys.clone().map(|key| (key, Some(vec![7; 2_000]))).collect());
        let full = used();
        disk.set_capacity(u64::MAX - disk.free_bytes().unwrap() + free);
        fixture::commit(&mut state, &keys.map(|key| (key, value.clone())).collect(), 2);
        assert!(state.freed_bytes() > 7_000_000);
        fixture::flush_all(&mut state).unwrap();
        assert!(state.needs_sweep() && used() > full / 2, "{} of {full}", used());
        for _ in 0..30 {
            fixture::flush_all(&mut state).unwrap();
        }
        assert!(!state.needs_sweep());
        // The file keeps some free sectors for new rows.
        state.set_reserve(DiskReserve { is_missing: true });
        state.release_space().unwrap();
        assert!(used() < full / 5, "{} of {full}", used());
        assert_eq!(fixture::scrub(state.scrub_job(), 1_000), Ok(value.map_or(0, |_| 4_000)));
    }
}

#[test]
fn a_scrub_reaches_the_last_row_during_many_flushes() {
    let mut state = open(&MemoryDisk::new(), 1 << 20);
    let mut rng = Rng::with_seed(3);
    flush(&mut state, &random_rows(&mut rng, 2_000));
    let mut job = state.scrub_job();
    let mut rows_seen = 0;
    while let ScrubProgress::Ongoing { rows_read, .. } = job.step(20).unwrap() {
        rows_seen = rows_read;
        flush(&mut state, &random_rows(&mut rng, 2));
        job.follow(&state);
    }
    assert_eq!(rows_seen, 2_000);
}

#[test]
fn a_full_disk_gets_the_space_that_a_scrub_has_held() {
    let disk = MemoryDisk::new();
    let mut state = open(&disk, 32 << 20);
    let mut rng = Rng::with_seed(4);
    let rows = Writes::from_iter((0..200).map(|number| (vec![number], Some(vec![7; 50_000]))));
    let deletions = Writes::from_iter(rows.iter().map(|(key, _)| (key.clone(), None)));
    flush(&mut state, &rows);
    let mut job = state.scrub_job();
    flush(&mut state, &deletions);
    disk.set_capacity(u64::MAX - disk.free_bytes().unwrap());
    fixture::commit(&mut state, &random_rows(&mut rng, 1), 3);
    assert!(fixture::flush_all(&mut state).is_err());
    state.flush_failed();
    state.set_reserve(DiskReserve { is_missing: true });
    job.follow(&state);
    fixture::flush_all(&mut state).expect("the file has become shorter");
}

fn lines(numbers: std::ops::Range<u64>) -> Writes {
    let line = |account: u64, number| keyspace::key(TenantId(1), 3, 0, &(account, number));
    let keys = numbers.flat_map(|number| (0..200).map(move |account| line(account, number)));
    keys.map(|key| (key, Some(vec![7; 100]))).collect()
}

#[test]
fn after_a_start_the_survey_reads_little_and_a_flush_writes_little() {
    let disk = MemoryDisk::new();
    let mut state = open(&disk, 32 << 20);
    for first in [0, 100, 200, 300] {
        flush(&mut state, &lines(first..first + 100));
    }
    drop(state);
    let stored = disk.bytes_written();

    let mut state = open(&disk, 32 << 20);
    flush(&mut state, &lines(400..401));
    let written = disk.bytes_written() - stored;
    assert!(written < stored / 20, "the flush has written {written} of {stored} bytes");
    let before = disk.bytes_read();
    let surveyed = state.survey_job().expect("the writer has missed rows").run().expect("reads");
    state.surveyed(surveyed);
    let read = disk.bytes_read() - before;
    assert!(read < stored / 20, "the survey has read {read} of {stored} bytes");

    let before = disk.bytes_read();
    assert!(lines(401..450).iter().all(|(key, _)| state.get(key) == Ok(None)));
    assert_eq!(disk.bytes_read(), before, "the bounds prove that these lines are new");
    assert!(lines(398..401).iter().all(|(key, _)| state.get(key).unwrap().is_some()));
}

#[test]
fn a_small_flush_does_not_merge_all_regions_at_once() {
    let disk = MemoryDisk::new();
    let mut state = open(&disk, 1 << 20);
    for first in [0, 100, 200, 300] {
        flush(&mut state, &lines(first..first + 100));
    }
    let stored = disk.bytes_written();
    // The layers of changed rows are due sooner than those of appended ones.
    flush(&mut state, &lines(0..1));
    let written = disk.bytes_written() - stored;
    assert!((stored / 10..stored / 3).contains(&written), "{written} of {stored} bytes");
    assert_eq!(fixture::scrub(state.scrub_job(), 10_000), Ok(80_000));
}
