//! The stack of [runs](super::run), and when they are merged. Newer runs hide older ones.
//!
//! Each memtable has its own stack of runs, which is dropped after the flush. The writer merges
//! small runs directly. Background jobs merge larger runs: usually eight adjacent runs of similar
//! size. If too many runs of different sizes accumulate, a job merges the adjacent runs with the
//! highest ratio of all their rows to the rows of the largest run. Large runs are not merged: there
//! are few of them, and the flush will soon replace them.
//!
//! A job only joins its inputs, without a sort, if no reader has used the rows of the service during
//! this memtable and the previous one. This is usual on a follower.
//!
//! Invariant: the result of a job has at least 25 % more rows than its largest input, and at least
//! twice the rows of each other input. In a stack of n rows, jobs therefore merge each row at most
//! 5 log2(n) times on average.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::memtable::{EntryWrites, Memtable};
use super::run::{Run, RunId};
use super::view::WasRead;

/// The maximum bytes of rows merged on the writer's thread at once. This takes about 0.03 ms.
const INLINE_MERGE_BYTES_MAX: usize = 24 << 10;

/// The number of adjacent runs of similar size that start a merge job.
const MERGE_JOB_RUNS: usize = 8;

/// Runs have a similar size if the largest run has at most this many times the rows of the
/// smallest.
const LIKE_SIZES_RATIO_MAX: usize = 8;

/// Above this number of runs, adjacent runs of different sizes are merged too.
const RUNS_UNMERGED_MAX: usize = 16;

/// The minimum number of rows of a merge of runs with different sizes, in thousandths of the rows
/// of its largest input.
const GROWTH_PERMILLE_MIN: usize = 1250;

/// A run is large if so many of its size fill a memtable, and if it has at least so many bytes.
const LARGE_RUNS_PER_FLUSH: usize = 32;
const LARGE_RUN_BYTES_MIN: usize = 1 << 20;

/// Generates run identifiers.
#[derive(Debug, Default)]
pub(crate) struct RunIds {
    last: u64,
}

impl RunIds {
    fn next(&mut self) -> RunId {
        self.last += 1;
        RunId(self.last)
    }
}

/// The runs of one memtable, and committed writes that are not in a run yet.
#[derive(Debug, Default)]
pub(crate) struct RunStack {
    /// From the oldest to the newest.
    runs: Vec<Arc<Run>>,
    pending: Vec<EntryWrites>,
    /// The memory of all runs.
    bytes: usize,
    /// The inputs of the running merge job.
    merging: Vec<RunId>,
    pub(crate) was_read: WasRead,
    /// A reader used the rows of the service during the previous memtable.
    follows_read: bool,
}

impl RunStack {
    /// Returns this stack, and replaces it by that of the next memtable.
    pub(crate) fn rotate(&mut self) -> RunStack {
        let follows_read = self.was_read.load(Ordering::Relaxed);
        std::mem::replace(self, RunStack { follows_read, ..RunStack::default() })
    }

    /// Adds the writes of a committed entry.
    pub(crate) fn collect(&mut self, writes: EntryWrites) {
        self.pending.push(writes);
    }

    /// Creates a run from the added writes, and merges small runs.
    pub(crate) fn publish(&mut self, ids: &mut RunIds) {
        if self.pending.is_empty() {
            return;
        }
        let new = Arc::new(Run::unsorted(ids.next(), std::mem::take(&mut self.pending)));
        let (mut rows, mut bytes) = (new.len(), new.row_bytes());
        let is_merged = |older: &&Arc<Run>| {
            let is_alike = older.len() <= 2 * rows;
            (rows, bytes) = (rows + older.len(), bytes + older.row_bytes());
            is_alike && bytes <= INLINE_MERGE_BYTES_MAX && !self.merging.contains(&older.id)
        };
        let kept = self.runs.len() - self.runs.iter().rev().take_while(is_merged).count();
        self.bytes += new.memory();
        self.runs.push(new);
        if self.runs.len() > kept + 1 {
            self.replace(kept..self.runs.len(), Run::merged(ids.next(), &self.runs[kept..]));
        }
    }

    /// Replaces all runs by one run with the memtable's rows.
    pub(crate) fn rebuild(&mut self, memtable: &Memtable, ids: &mut RunIds) {
        assert!(self.pending.is_empty(), "replay adds no rows to runs");
        *self = RunStack::default();
        if !memtable.is_empty() {
            let unsorted = Arc::new(Run::unsorted(ids.next(), memtable.sealed_writes()));
            self.replace(0..0, Run::merged(ids.next(), &[unsorted]));
        }
    }

    fn replace(&mut self, positions: Range<usize>, run: Run) {
        self.bytes += run.memory();
        let replaced = self.runs.splice(positions, [Arc::new(run)]);
        self.bytes -= replaced.map(|run| run.memory()).sum::<usize>();
    }

    /// Returns a merge job if there are enough runs and no job is running. `flush_bytes` is the size
    /// of a full memtable.
    pub(crate) fn merge_job(&mut self, ids: &mut RunIds, flush_bytes: usize) -> Option<MergeJob> {
        if !self.merging.is_empty() {
            return None;
        }
        let large_bytes = (flush_bytes / LARGE_RUNS_PER_FLUSH).max(LARGE_RUN_BYTES_MIN);
        let mut stretches = self.runs.split(|run| run.row_bytes() >= large_bytes);
        let runs = stretches.find_map(|runs| {
            let alike = runs.windows(MERGE_JOB_RUNS).find(|runs| of_like_size(runs));
            alike.or_else(|| (runs.len() > RUNS_UNMERGED_MAX).then(|| best_growth(runs))?)
        });
        let runs = runs?.to_vec();
        self.merging = runs.iter().map(|run| run.id).collect();
        let sorts = self.follows_read || self.was_read.load(Ordering::Relaxed);
        Some(MergeJob { id: ids.next(), runs, sorts })
    }

    /// Replaces the inputs of a merge job by its result. Returns the unchanged result if the inputs
    /// are not in this stack.
    pub(crate) fn merged(&mut self, merged: Merged) -> Option<Merged> {
        if self.merging.is_empty() || self.merging != merged.replaced {
            return Some(merged);
        }
        self.merging.clear();
        let first = self
            .runs
            .iter()
            .position(|run| run.id == merged.replaced[0])
            .expect("the inputs of a merge stay in the stack");
        let replaced: Vec<RunId> =
            self.runs[first..].iter().take(merged.replaced.len()).map(|run| run.id).collect();
        assert_eq!(replaced, merged.replaced, "the inputs of a merge stay adjacent");
        self.replace(first..first + replaced.len(), merged.run);
        None
    }

    /// Returns the runs from the newest to the oldest.
    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.runs.iter().rev()
    }

    /// Returns the estimated memory of all runs. A key counts once for each run that contains it.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Returns the adjacent runs with the highest ratio of all their rows to the rows of the largest run.
fn best_growth(runs: &[Arc<Run>]) -> Option<&[Arc<Run>]> {
    let mut best = (GROWTH_PERMILLE_MIN, None);
    for from in 0..runs.len() {
        let (mut rows, mut largest) = (0, 1);
        for (to, run) in (from + 1..).zip(&runs[from..]) {
            rows += run.len();
            largest = largest.max(run.len());
            // Prefer later runs on a tie: they are usually smaller.
            if rows * 1000 / largest >= best.0 {
                best = (rows * 1000 / largest, Some(&runs[from..to]));
            }
        }
    }
    best.1
}

fn of_like_size(runs: &[Arc<Run>]) -> bool {
    let sizes = || runs.iter().map(|run| run.len());
    let (smallest, largest) = (sizes().min().unwrap_or(0), sizes().max().unwrap_or(0));
    largest <= smallest * LIKE_SIZES_RATIO_MAX
}

/// Runs to merge on a background thread.
#[derive(Debug)]
pub struct MergeJob {
    id: RunId,
    runs: Vec<Arc<Run>>,
    sorts: bool,
}

impl MergeJob {
    /// Merges the runs. This needs no disk access and cannot fail.
    #[must_use]
    pub fn run(self) -> Merged {
        let replaced = self.runs.iter().map(|run| run.id).collect();
        let merge = if self.sorts { Run::merged } else { Run::joined };
        Merged { replaced, run: merge(self.id, &self.runs) }
    }
}

/// The result of a [`MergeJob`].
#[derive(Debug)]
pub struct Merged {
    replaced: Vec<RunId>,
    run: Run,
}

#[cfg(test)]
mod tests {
    use super::super::row_buffer::encode_row;
    use super::*;

    /// The number of publishes during one merge job.
    const PUBLISHES_PER_JOB: usize = 4;

    /// The maximum number of runs: those that need no merge, those added during a job, and as many
    /// before the next job.
    const RUNS_HELD_MAX: usize = RUNS_UNMERGED_MAX + 2 * PUBLISHES_PER_JOB;

    /// Publishes runs of these sizes in rotation, with unique keys. Returns the maximum number of
    /// runs, and the average number of merges per row in hundredths.
    fn publish_runs(sizes: &[usize], publishes: usize) -> (usize, usize) {
        let (mut stack, mut ids) = (RunStack::default(), RunIds::default());
        let (mut rows, mut merged_rows, mut runs_max) = (0u64, 0, 0);
        let mut out = None;
        for publish in 0..publishes {
            let mut writes = Vec::new();
            for _ in 0..sizes[publish % sizes.len()] {
                encode_row((&rows.to_be_bytes(), None), &mut writes);
                rows += 1;
            }
            let (encoded, count) = (writes.into(), sizes[publish % sizes.len()]);
            stack.collect(EntryWrites { encoded, rows: count, platform_from: None });
            let before = stack.runs.last().map(|run| run.id);
            stack.publish(&mut ids);
            if stack.runs.len() > 1 && stack.runs.iter().all(|run| Some(run.id) != before) {
                merged_rows += stack.runs.last().map_or(0, |run| run.len());
            }
            if out.is_none() {
                out = stack.merge_job(&mut ids, usize::MAX).map(|job| (job.run(), publish));
            }
            if let Some((merged, _)) =
                out.take_if(|(_, begun)| *begun + PUBLISHES_PER_JOB <= publish)
            {
                merged_rows += merged.run.len();
                assert!(stack.merged(merged).is_none(), "the stack contains the inputs");
            }
            runs_max = runs_max.max(stack.runs.len());
        }
        let held: usize = stack.runs.iter().map(|run| run.len()).sum();
        assert_eq!(held as u64, rows, "all rows must be in the runs");
        (runs_max, merged_rows * 100 / held)
    }

    #[test]
    fn only_the_small_runs_between_large_ones_are_merged() {
        let (mut stack, mut ids) = (RunStack::default(), RunIds::default());
        let mut publish = |value_bytes, count| {
            for _ in 0..count {
                let mut encoded = Vec::new();
                encode_row((b"key", Some(&vec![0; value_bytes])), &mut encoded);
                stack.collect(EntryWrites {
                    encoded: encoded.into(),
                    rows: 1,
                    platform_from: None,
                });
                stack.publish(&mut ids);
            }
            stack.merge_job(&mut ids, 0).map(|job| job.runs.iter().map(|run| run.row_bytes()).max())
        };
        assert_eq!(publish(LARGE_RUN_BYTES_MIN, 20), None);
        assert_eq!(publish(INLINE_MERGE_BYTES_MAX, MERGE_JOB_RUNS - 1), None);
        assert!(publish(INLINE_MERGE_BYTES_MAX, 1).flatten().unwrap() < LARGE_RUN_BYTES_MIN);
    }

    #[test]
    fn few_runs_accumulate_and_rows_are_merged_rarely() {
        let patterns: [&[usize]; 6] = [
            &[4000, 5000],
            &[9000, 3000],
            &[40_000, 2100],
            &[8500, 1],
            &[9000, 1600, 300, 60, 12, 2],
            &[2000, 9000, 2000, 70_000],
        ];
        for sizes in patterns {
            let (runs_max, merged_hundredths) = publish_runs(sizes, 160);
            assert!(runs_max <= RUNS_HELD_MAX, "{sizes:?}: {runs_max} runs");
            let rows = 160 * sizes.iter().sum::<usize>() / sizes.len();
            assert!(
                merged_hundredths <= 100 * rows.ilog2() as usize / 4,
                "{sizes:?}: {merged_hundredths} hundredths of {rows} rows"
            );
        }
    }
}
