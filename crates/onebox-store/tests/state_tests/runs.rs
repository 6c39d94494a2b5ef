//! Tests of background merges of large runs, with flushes in between.

use onebox_store::memory::MemoryDisk;
use onebox_store::state::{FlushJob, Flushed, MergeJob, Merged, Retired, ScrubJob, State, View};

use fastrand::Rng;

use crate::fixture::{self, Rows, Writes, apply, assert_holds, random_bytes};

/// Returns random writes to keys in `0..keys`. One in six is a removal.
fn entry(rng: &mut Rng, writes: usize, keys: u64) -> Writes {
    let write = |rng: &mut Rng| {
        let key = rng.u64(..keys).to_be_bytes().to_vec();
        let value = (rng.u64(..6) > 0).then(|| random_bytes(rng, 12));
        (key, value)
    };
    (0..writes).map(|_| write(rng)).collect()
}

#[test]
fn large_runs_merge_while_new_ones_arrive() {
    let mut rng = Rng::with_seed(3);
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    let mut rows = Rows::new();
    let (mut out, mut merges) = (None, 0);
    for index in 1..=30 {
        let writes = entry(&mut rng, 5000, 60_000);
        apply(&mut rows, &writes);
        fixture::commit(&mut state, &writes, index);
        assert_holds(&state.publish(), &rows, "a view");
        if let Some(job) = state.merge_job() {
            assert!(out.is_none(), "one merge at a time");
            out = Some((job, index, state.view(), rows.clone()));
        }
        if let Some((job, _, view, at_job)) = out.take_if(|(_, begun, _, _)| *begun + 3 == index) {
            state.merged(job.run());
            merges += 1;
            assert_holds(&state.publish(), &rows, "the view after a merge");
            assert_holds(&view, &at_job, "a view from before the merge");
        }
    }
    assert!(merges >= 3, "only {merges} merges");
}

#[test]
fn a_merge_that_finishes_after_the_flush_has_no_effect() {
    let mut rng = Rng::with_seed(4);
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    let mut rows = Rows::new();
    let mut job = None;
    for index in 1..=9 {
        let writes = entry(&mut rng, 5000, 60_000);
        apply(&mut rows, &writes);
        fixture::commit(&mut state, &writes, index);
        state.publish();
        job = job.or_else(|| state.merge_job());
    }
    let merged = job.expect("nine runs of equal size start a merge").run();
    fixture::flush_all(&mut state).expect("flushes");
    state.merged(merged);
    assert_holds(&state.publish(), &rows, "the view after both");
    assert_eq!(state.dirty_bytes(), 0);
}

#[test]
fn a_merge_that_finishes_during_the_flush_is_installed() {
    let mut rng = Rng::with_seed(5);
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    let mut rows = Rows::new();
    let mut job = None;
    for index in 1..=9 {
        let writes = entry(&mut rng, 5000, 60_000);
        apply(&mut rows, &writes);
        fixture::commit(&mut state, &writes, index);
        state.publish();
        job = job.or_else(|| state.merge_job());
    }
    state.request_flush();
    let flush = state.begin_flush().expect("a flush was requested");
    let writes = entry(&mut rng, 100, 60_000);
    apply(&mut rows, &writes);
    fixture::commit(&mut state, &writes, 10);
    state.merged(job.expect("nine runs of equal size start a merge").run());
    assert_holds(&state.publish(), &rows, "the view between");
    drop(state.flushed(flush.run().expect("flushes")));
    assert_holds(&state.view(), &rows, "the view after both");
    assert_eq!(state.view().position(), fixture::position(10));
}

#[test]
fn runs_that_nobody_has_read_are_joined_and_hold_the_same_rows() {
    let mut rng = Rng::with_seed(6);
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    let (mut rows, mut merges) = (Rows::new(), 0);
    for index in 1..=400 {
        // Small entries are merged by the writer, and then joined with the others.
        let size = [3, 40, 2000][rng.usize(..3)];
        let writes = entry(&mut rng, size, 3000);
        apply(&mut rows, &writes);
        fixture::commit(&mut state, &writes, index);
        state.publish();
        if let Some(job) = state.merge_job() {
            state.merged(job.run());
            merges += 1;
        }
        if index == 1 {
            fixture::flush_all(&mut state).expect("flushes");
        }
    }
    assert!(merges >= 3, "only {merges} merges");
    assert_holds(&state.publish(), &rows, "the first view that is read");
}

#[test]
fn views_are_sync_and_jobs_are_send() {
    fn shared<T: Send + Sync>() {}
    fn moved<T: Send>() {}
    shared::<View>();
    moved::<State>();
    moved::<(FlushJob, Flushed, Retired, MergeJob, Merged, ScrubJob)>();
}
