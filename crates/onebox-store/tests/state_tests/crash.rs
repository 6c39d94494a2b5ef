//! After a power loss while the checkpoint is created, flushed or opened, it contains all rows as
//! of one flushed entry.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{Fault, FaultKind, Keyspace};
use onebox_store::Disk;
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::state::{State, StateOptions};

use crate::fixture::{
    self, Rows, Writes, apply, assert_holds, digest_of, options, position, random_bytes,
};

fn entries(rng: &mut Rng, count: usize) -> Vec<Writes> {
    let mut write = || {
        let key = rng.u64(..400).to_be_bytes().to_vec();
        let value = (rng.u64(..5) > 0).then(|| random_bytes(rng, 120));
        (key, value)
    };
    (0..count).map(|_| (0..40).map(|_| write()).collect()).collect()
}

/// Returns the rows as of each entry.
fn history(entries: &[Writes]) -> Vec<Rows> {
    let mut rows = Rows::new();
    let mut history = vec![rows.clone()];
    for writes in entries {
        apply(&mut rows, writes);
        history.push(rows.clone());
    }
    history
}

/// Opens and verifies the checkpoint. Returns the index of its last entry.
fn recovered_index(disk: &MemoryDisk, history: &[Rows], what: &str) -> u64 {
    let (state, facts) =
        fixture::open(disk, usize::MAX).unwrap_or_else(|fault| panic!("{what}: {fault}"));
    let at = facts.applied.index.0;
    let rows = &history[at as usize];
    assert_eq!((facts.digest.0, facts.rows), (digest_of(rows), rows.len() as u64), "{what}");
    assert_holds(&state, rows, what);
    assert_eq!(fixture::scrub(state.scrub_job(), 100), Ok(facts.rows), "{what}");
    at
}

#[test]
fn a_power_loss_leaves_the_checkpoint_at_a_flushed_position() {
    let (mut found_old, mut found_new, mut images) = (0, 0, 0);
    for seed in 0..120 {
        let mut rng = Rng::with_seed(seed);
        let entries = entries(&mut rng, 30);
        let history = history(&entries);
        let disk = MemoryDisk::new();
        let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
        for (index, writes) in (1..=20).zip(&entries) {
            fixture::commit(&mut state, writes, index);
            if index % 5 == 0 && index <= 15 {
                fixture::flush_all(&mut state).expect("flushes");
            }
        }
        // The power fails during the flush.
        disk.fail_after(rng.u64(..10));
        let flushed = fixture::flush_all(&mut state).is_ok();
        drop(state);
        for draw in 0..4 {
            let what = format!("seed {seed}, draw {draw}");
            let image = disk.crash_image(seed * 10 + draw, CrashKind::Random);
            // A second power loss during recovery.
            image.fail_after(rng.u64(..12));
            let opened = fixture::open(&image, usize::MAX);
            assert!(
                opened.as_ref().err().is_none_or(|fault| fault.kind == FaultKind::Io),
                "{what}: {opened:?}"
            );
            drop(opened);
            let image = image.crash_image(seed + draw, CrashKind::Random);
            let at = recovered_index(&image, &history, &what);
            assert!(at == 20 || at == 15 && !flushed, "{what}: found at {at}, flushed: {flushed}");
            images += 1;
            (found_old, found_new) =
                (found_old + u32::from(at == 15), found_new + u32::from(at == 20));
            // The state accepts further entries and flushes.
            let (mut state, _) = fixture::open(&image, usize::MAX).expect("opens");
            for (index, writes) in (at + 1..).zip(&entries[at as usize..]) {
                fixture::commit(&mut state, writes, index);
            }
            fixture::flush_all(&mut state).expect("flushes");
            drop(state);
            assert_eq!(recovered_index(&image, &history, &what), 30);
        }
    }
    assert!(
        images >= 200 && found_old > 50 && found_new > 50,
        "{images} images, {found_old} old, {found_new} new"
    );
}

#[test]
fn a_power_loss_during_checkpoint_creation_leaves_an_empty_state() {
    let all = MemoryDisk::new();
    drop(fixture::open(&all, usize::MAX).expect("opens"));
    for operations in 0..all.operations() {
        for seed in 0..8 {
            let disk = MemoryDisk::new();
            disk.fail_after(operations);
            drop(fixture::open(&disk, usize::MAX));
            let image = disk.crash_image(seed, CrashKind::Random);
            assert_eq!(
                recovered_index(
                    &image,
                    &[Rows::new()],
                    &format!("{operations} operations, seed {seed}")
                ),
                0
            );
        }
    }
}

#[test]
fn disk_faults_reach_the_caller_unchanged() {
    let disk = MemoryDisk::new();
    let writes = entries(&mut Rng::with_seed(1), 50).concat();
    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    fixture::commit(&mut state, &writes, 1);
    disk.fail_next("sync", "checkpoint.redb");
    let fault = fixture::flush_all(&mut state).expect_err("the sync fails");
    assert_eq!(fault.to_string(), "disk error: cannot sync checkpoint.redb: input/output error");
    drop(state);
    disk.restart_process();

    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    fixture::commit(&mut state, &writes, 1);
    fixture::flush_all(&mut state).expect("flushes");
    drop(state);
    let uncached = StateOptions { cache_bytes: 0, ..options(usize::MAX) };
    let (state, _) = State::open(Arc::new(disk.clone()), uncached).expect("opens");
    disk.fail_next("read", "checkpoint.redb");
    let faults: Vec<Fault> = writes.iter().filter_map(|(key, _)| state.get(key).err()).collect();
    assert_eq!(faults.len(), 1);
    for fault in faults {
        assert_eq!(
            fault.to_string(),
            "disk error: cannot read checkpoint.redb: input/output error"
        );
    }
}

#[test]
fn a_flush_can_be_retried_after_the_disk_was_full() {
    let disk = MemoryDisk::new();
    let mut rng = Rng::with_seed(2);
    let entries = entries(&mut rng, 3);
    let history = history(&entries);
    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    fixture::commit(&mut state, &entries[0], 1);
    fixture::flush_all(&mut state).expect("flushes");
    fixture::commit(&mut state, &entries[1], 2);
    let used = u64::MAX - disk.free_bytes().expect("tells");
    disk.set_capacity(used + 1000);
    state.request_flush();
    let fault = state.begin_flush().expect("a flush was requested").run().expect_err("no room");
    assert_eq!(fault.kind, FaultKind::DiskFull);
    state.flush_failed();
    assert_holds(&state.publish(), &history[2], "reads must work on a full disk");
    fixture::commit(&mut state, &entries[2], 3);
    disk.set_capacity(u64::MAX);
    fixture::flush_all(&mut state).expect("flushes");
    assert_eq!(state.checkpoint_applied(), position(3));
    drop(state);
    assert_eq!(recovered_index(&disk, &history, "after a full disk"), 3);
}

#[test]
fn a_killed_process_and_then_a_power_loss_leave_the_checkpoint_at_a_flushed_position() {
    let (mut found_old, mut found_new, mut found_killed) = (0, 0, 0);
    for seed in 0..300 {
        let mut rng = Rng::with_seed(seed);
        let entries = entries(&mut rng, 25);
        let history = history(&entries);
        let disk = MemoryDisk::new();
        let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
        for (index, writes) in (1..=10).zip(&entries) {
            fixture::commit(&mut state, writes, index);
            if index % 5 == 0 {
                fixture::flush_all(&mut state).expect("flushes");
            }
        }
        for (index, writes) in (11..=15).zip(&entries[10..]) {
            fixture::commit(&mut state, writes, index);
        }
        // The process is killed during the flush. Its unsynced writes stay in the operating
        // system's cache.
        disk.fail_after(rng.u64(..14));
        let _ = fixture::flush_all(&mut state);
        drop(state);
        disk.restart_process();

        // The next process opens the checkpoint and flushes until the power fails.
        disk.fail_after(rng.u64(..14));
        let (mut before, mut flushed) = (None, false);
        if let Ok((mut state, facts)) = fixture::open(&disk, usize::MAX) {
            let at = facts.applied.index.0;
            before = Some(at);
            found_killed += u32::from(at == 15);
            for (index, writes) in (at + 1..=20).zip(&entries[at as usize..]) {
                fixture::commit(&mut state, writes, index);
            }
            flushed = fixture::flush_all(&mut state).is_ok();
        }
        for draw in 0..6 {
            let what = format!("seed {seed}, draw {draw}");
            let at = recovered_index(
                &disk.crash_image(seed * 10 + draw, CrashKind::Random),
                &history,
                &what,
            );
            let may_be_old = !flushed && before.map_or(at == 10 || at == 15, |before| at == before);
            assert!(
                at == 20 && before.is_some() || may_be_old,
                "{what}: found at {at}, before {before:?}, flushed: {flushed}"
            );
            (found_old, found_new) =
                (found_old + u32::from(at < 20), found_new + u32::from(at == 20));
        }
    }
    assert!(
        found_old > 100 && found_new > 100 && found_killed > 20,
        "{found_old} {found_new} {found_killed}"
    );
}
