//! Random sequences of all operations of a state, compared with a map.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_service::{Keyspace, KeyspaceMut, TenantId, keyspace};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::state::{
    Chain, FlushJob, MergeJob, Savepoint, State, StateOptions, StatePosition, SurveyJob, View,
};

use fastrand::Rng;

use crate::fixture::{
    self, Rows, Writes, apply, assert_holds, chain_after, digest_of, position, random_bytes,
};

const FLUSH_BYTES_TARGET: usize = 6000;

struct Sealed {
    before: Rows,
    chain_before: u128,
    writes: Writes,
}

struct Model {
    rng: Rng,
    disk: MemoryDisk,
    state: State,
    /// All rows, including those of the open entry.
    rows: Rows,
    open: Writes,
    open_before: Rows,
    savepoints: Vec<(Savepoint, Rows, usize)>,
    chain: u128,
    in_flight: VecDeque<Sealed>,
    committed: Vec<Writes>,
    /// Rows, hash chain and membership as of each committed entry.
    history: BTreeMap<u64, (Rows, u128, Option<Vec<u8>>)>,
    views: Vec<(View, Rows)>,
    flush: Option<FlushJob>,
    merge: Option<MergeJob>,
    survey: Option<SurveyJob>,
    /// The keys are tuples, as those of a service. Otherwise they are a few random bytes.
    has_tuples: bool,
    surveys: u32,
    flushes: u32,
    restarts: u32,
    entries_undone_across_a_memtable: u32,
}

impl Model {
    fn new(seed: u64) -> Model {
        let disk = MemoryDisk::new();
        let (state, facts) = fixture::open(&disk, FLUSH_BYTES_TARGET).expect("opens");
        assert_eq!(
            (facts.applied, facts.rows, facts.membership),
            (StatePosition::default(), 0, None)
        );
        Model {
            rng: Rng::with_seed(seed),
            disk,
            state,
            rows: Rows::new(),
            open: Writes::new(),
            open_before: Rows::new(),
            savepoints: Vec::new(),
            chain: 0,
            in_flight: VecDeque::new(),
            committed: Vec::new(),
            history: BTreeMap::from([(0, (Rows::new(), 0, None))]),
            views: Vec::new(),
            flush: None,
            merge: None,
            survey: None,
            has_tuples: seed % 2 == 1,
            surveys: 0,
            flushes: 0,
            restarts: 0,
            entries_undone_across_a_memtable: 0,
        }
    }

    fn key(&mut self) -> Vec<u8> {
        if self.has_tuples {
            let (tenant, table) = (TenantId(self.rng.u64(..2)), self.rng.u32(..2));
            // The numbers grow slowly, so that some rows are appended and others exist.
            let number = self.rng.usize(..2 + self.committed.len() / 3);
            return match self.rng.choice(["", "a", "b"]).expect("there are three") {
                "" => keyspace::key(tenant, table, 0, &format!("{number:02}")),
                parent => keyspace::key(tenant, table, 0, &(parent, number)),
            };
        }
        let len = 1 + self.rng.u64(..3);
        (0..len).map(|_| self.rng.u64(..5) as u8).collect()
    }

    fn step(&mut self) {
        match self.rng.u64(..100) {
            0..39 => self.write(),
            39 => self.empty_a_range(),
            40..48 => {
                self.savepoints.push((self.state.savepoint(), self.rows.clone(), self.open.len()))
            }
            48..53 => self.rollback_to_savepoint(),
            53..63 => self.seal(),
            63..67 => self.undo_entries(),
            67..77 => self.commit(),
            77..81 => self.publish(),
            81..84 => drop(self.views.pop()),
            84..88 => self.begin_flush(),
            88..92 => self.finish_flush(),
            92..94 => self.finish_merge(),
            94 => self.continue_survey(),
            95 => self.state.request_flush(),
            96 if self.rng.u64(..4) == 0 => self.restart(),
            _ => self.scan_somewhere(),
        }
        assert_eq!(self.state.digest().0, digest_of(&self.rows));
        assert_eq!(self.state.rows(), self.rows.len() as u64);
        assert_eq!(self.state.chain().0, self.chain);
        let key = self.key();
        self.state.expect(&key);
        assert_eq!(
            self.state.get(&key).expect("reads").as_deref(),
            self.rows.get(&key).map(|value| &value[..])
        );
    }

    /// Leaves a series of tombstones that is long enough for a note.
    fn empty_a_range(&mut self) {
        let prefix = self.key();
        for number in 0..self.rng.u8(..24) {
            self.put([&prefix[..prefix.len() - 1], &[number]].concat(), Vec::new());
        }
        let keys =
            self.rows.range(prefix[..prefix.len() - 1].to_vec()..).map(|(key, _)| key.clone());
        for key in Vec::from_iter(keys.take(30)) {
            self.state.delete(&key).expect("deletes");
            self.rows.remove(&key);
            self.open.push((key, None));
        }
        assert_holds(&self.state, &self.rows, "the writer after deletions");
    }

    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.state.put(&key, &value).expect("puts");
        self.rows.insert(key.clone(), value.clone());
        self.open.push((key, Some(value)));
    }

    fn write(&mut self) {
        let key = self.key();
        if self.rng.u64(..4) == 0 {
            self.state.delete(&key).expect("deletes");
            if self.rows.remove(&key).is_some() {
                self.open.push((key, None));
            }
        } else {
            let value = random_bytes(&mut self.rng, 60);
            self.put(key, value);
        }
    }

    fn rollback_to_savepoint(&mut self) {
        let Some((savepoint, rows, writes)) = self.savepoints.pop() else { return };
        self.state.rollback_to(savepoint);
        self.rows = rows;
        self.open.truncate(writes);
    }

    fn seal(&mut self) {
        let writes = std::mem::take(&mut self.open);
        assert_eq!(self.state.write_hashes(), fixture::write_hashes(&writes));
        let before = std::mem::replace(&mut self.open_before, self.rows.clone());
        let sealed = Sealed { before, chain_before: self.chain, writes };
        self.chain = chain_after(self.chain, &sealed.writes);
        self.state.seal_entry(Chain(self.chain));
        assert!(self.state.write_hashes().is_empty(), "the next entry has no writes yet");
        self.in_flight.push_back(sealed);
        self.savepoints.clear();
    }

    fn undo_entries(&mut self) {
        if self.in_flight.is_empty() {
            return;
        }
        if let Some((savepoint, _, _)) = self.savepoints.first() {
            self.state.rollback_to(*savepoint);
        }
        // `undo_entry` requires an open entry without writes, so the open entry is sealed and
        // undone first.
        self.state.seal_entry(Chain(0));
        self.state.undo_entry();
        self.savepoints.clear();
        self.open.clear();
        for _ in 0..=self.rng.u64(..self.in_flight.len() as u64) {
            let closing = self.state.begin_flush().is_none()
                && !self.state.flushing()
                && self.state.dirty_bytes() > FLUSH_BYTES_TARGET;
            self.entries_undone_across_a_memtable += u32::from(closing);
            self.state.undo_entry();
            let sealed = self.in_flight.pop_back().expect("counted");
            self.rows = sealed.before;
            self.chain = sealed.chain_before;
            // The call of `begin_flush` above may have started a flush.
            if self.state.flushing() && self.flush.is_none() {
                self.state.flush_failed();
            }
        }
        self.open_before = self.rows.clone();
    }

    fn commit(&mut self) {
        let Some(sealed) = self.in_flight.pop_front() else { return };
        let (mut rows, chain, mut membership) =
            self.history.last_entry().expect("the beginning").get().clone();
        apply(&mut rows, &sealed.writes);
        let at = position(self.committed.len() as u64 + 1);
        if self.rng.u64(..5) == 0 {
            membership = Some(random_bytes(&mut self.rng, 9));
            self.state.set_membership(membership.clone().expect("just made"));
        }
        self.state.commit_entry(at.index, at.term, at.time);
        self.history.insert(at.index.0, (rows, chain_after(chain, &sealed.writes), membership));
        self.committed.push(sealed.writes);
    }

    fn publish(&mut self) {
        let view = self.state.publish();
        let at = self.committed.len() as u64;
        assert_eq!(view.position().index.0, at);
        // Only the newest view notes the tombstones that it passes.
        assert_eq!(
            fixture::scan(&view, &[], &[0xff]).expect("scans").len(),
            self.history[&at].0.len()
        );
        self.views.push((view, self.history[&at].0.clone()));
        if self.merge.is_none() {
            self.merge = self.state.merge_job();
        }
    }

    fn begin_flush(&mut self) {
        if self.flush.is_none() {
            self.flush = self.state.begin_flush();
        }
    }

    fn finish_flush(&mut self) {
        let Some(job) = self.flush.take() else { return };
        if self.rng.u64(..5) == 0 {
            return self.state.flush_failed();
        }
        drop(self.state.flushed(job.run().expect("flushes")));
        self.flushes += 1;
        let view = self.state.view();
        let at = view.position().index.0;
        assert!(at >= self.state.checkpoint_applied().index.0);
        self.views.push((view, self.history[&at].0.clone()));
        let rows = self.history[&self.state.checkpoint_applied().index.0].0.len() as u64;
        assert_eq!(fixture::scrub(self.state.scrub_job(), 7), Ok(rows));
    }

    fn finish_merge(&mut self) {
        if let Some(job) = self.merge.take() {
            self.state.merged(job.run());
        }
    }

    fn continue_survey(&mut self) {
        if let Some(job) = self.survey.take() {
            self.state.surveyed(job.run().expect("reads"));
            self.surveys += 1;
        }
        self.survey = self.state.survey_job();
    }

    fn scan_somewhere(&mut self) {
        let (from, to) = (self.key(), self.key());
        let limit = self.rng.u64(..20) as usize;
        let mut found = Vec::new();
        let ended = self.state.scan(&from, &to, &mut |key, value| {
            found.push((key.to_vec(), value.to_vec()));
            if found.len() > limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        ended.expect("scans");
        let inside = self.rows.iter().filter(|(key, _)| from <= **key && **key < to);
        let expected: Vec<_> =
            inside.take(limit + 1).map(|(key, value)| (key.clone(), value.clone())).collect();
        assert_eq!(found, expected);

        let Some((view, rows)) = self.views.last() else { return };
        let mut expected = rows.iter().rev().filter(|(key, _)| from <= **key && **key < to);
        let ended = view.scan_backward(&from, &to, &mut |key, value| {
            assert_eq!(expected.next(), Some((&key.to_vec(), &value.to_vec())));
            ControlFlow::Continue(())
        });
        assert_eq!((ended, expected.next()), (Ok(()), None));
    }

    /// Simulates a power loss, then replays the log on the checkpoint.
    fn restart(&mut self) {
        self.check_views();
        self.views.clear();
        (self.flush, self.merge, self.survey) = (None, None, None);
        self.disk = self.disk.crash_image(self.rng.u64(..), CrashKind::Random);
        let cache_bytes = self.rng.choice([0, 8 << 10, 1 << 20]).expect("there are three");
        let options = StateOptions { cache_bytes, ..fixture::options(FLUSH_BYTES_TARGET) };
        let (mut state, facts) = State::open(Arc::new(self.disk.clone()), options).expect("opens");
        let at = facts.applied.index.0;
        let (rows, chain, membership) = &self.history[&at];
        assert_eq!(
            (facts.chain.0, facts.digest.0, facts.rows),
            (*chain, digest_of(rows), rows.len() as u64)
        );
        assert_eq!(&facts.membership, membership);
        if at > 0 {
            assert_eq!(facts.applied, position(at));
        }
        assert_holds(&state, rows, "the checkpoint");
        state.set_replaying(true);
        for (index, writes) in (at + 1..).zip(&self.committed[at as usize..]) {
            if let Some(membership) = &self.history[&index].2 {
                state.set_membership(membership.clone());
            }
            fixture::commit(&mut state, writes, index);
            if self.rng.u64(..10) == 0 {
                assert_eq!(state.publish().position(), state.checkpoint_applied());
            }
            if self.rng.u64(..10) == 0
                && let Some(job) = state.begin_flush()
            {
                drop(state.flushed(job.run().expect("flushes")));
            }
        }
        state.set_replaying(false);
        let (rows, chain, membership) =
            self.history.last_entry().expect("the beginning").get().clone();
        assert_eq!(state.membership(), membership.as_deref());
        assert_holds(&state.publish(), &rows, "the first view after a replay");
        (self.rows, self.open_before, self.chain) = (rows.clone(), rows, chain);
        self.open.clear();
        self.savepoints.clear();
        self.in_flight.clear();
        self.state = state;
        self.restarts += 1;
    }

    fn check_views(&self) {
        for (view, rows) in &self.views {
            assert_holds(view, rows, "a view");
        }
    }
}

#[test]
fn the_state_matches_a_map_under_random_operations() {
    let (mut flushes, mut restarts, mut undone, mut surveys) = (0, 0, 0, 0);
    for seed in 0..60 {
        eprintln!("seed {seed}");
        let mut model = Model::new(seed);
        for step in 0..1500 {
            model.step();
            if step % 97 == 0 {
                model.check_views();
                assert_holds(&model.state, &model.rows, "the state");
            }
        }
        model.restart();
        flushes += model.flushes;
        restarts += model.restarts;
        surveys += model.surveys;
        undone += model.entries_undone_across_a_memtable;
    }
    assert!(flushes > 200, "only {flushes} flushes");
    assert!(surveys > 50, "only {surveys} steps of surveys");
    assert!(restarts > 100, "only {restarts} restarts");
    assert!(undone > 20, "only {undone} entries of a closing memtable were undone");
}

#[test]
#[should_panic(expected = "the savepoint belongs to another entry")]
fn rolling_back_to_a_savepoint_of_a_sealed_entry_panics() {
    let (mut state, _) = fixture::open(&MemoryDisk::new(), 1000).expect("opens");
    let savepoint = state.savepoint();
    state.seal_entry(Chain(1));
    state.rollback_to(savepoint);
}

#[test]
fn a_flush_updates_the_row_cache() {
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    let put = |key: &[u8], value: &[u8]| (key.to_vec(), Some(value.to_vec()));
    fixture::commit(
        &mut state,
        &vec![put(b"changed", b"1"), put(b"removed", b"1"), put(b"same", b"1")],
        1,
    );
    fixture::flush_all(&mut state).expect("flushes");
    let read = |state: &State| {
        [&b"changed"[..], b"removed", b"same", b"absent"]
            .map(|key| state.get(key).expect("reads").map(|row| row.to_vec()))
    };
    read(&state);
    fixture::commit(
        &mut state,
        &vec![put(b"changed", b"2"), (b"removed".to_vec(), None), put(b"absent", b"2")],
        2,
    );
    fixture::flush_all(&mut state).expect("flushes");
    let reads = state.checkpoint_reads();
    // The cache holds neither removed rows nor new rows that nobody has read.
    assert!([&b"changed"[..], b"same"].iter().all(|key| state.get(key).expect("reads").is_some()));
    assert_eq!(state.checkpoint_reads(), reads, "these rows must come from the cache");
    assert_eq!(read(&state), [Some(b"2".to_vec()), None, Some(b"1".to_vec()), Some(b"2".to_vec())]);
}
