//! Sorted runs: immutable sorted rows of committed entries, shared with readers. Newer runs hide
//! older ones.
//!
//! Each memtable has its own stack of runs, which is dropped after the flush. The writer merges
//! small runs directly. Background jobs merge larger runs: usually eight adjacent runs of similar
//! size. If too many runs of different sizes accumulate, a job merges the adjacent runs with the
//! highest ratio of all their rows to the rows of the largest run.
//!
//! Invariant: the result of a job has at least 25 % more rows than its largest input, and at least
//! twice the rows of each other input. In a stack of n rows, jobs therefore merge each row at most
//! 5 log2(n) times on average.

use std::sync::Arc;

use super::memtable::Memtable;
use super::row_buffer::{self, Row, RowBuffer};

/// The maximum bytes of rows merged on the writer's thread at once. This takes about 0.2 ms.
const INLINE_MERGE_BYTES_MAX: usize = 160 << 10;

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

/// Identifies a run within a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunId(u64);

/// Rows in key order, each key once.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) id: RunId,
    rows: RowBuffer,
}

impl Run {
    /// Sorts and merges rows, given from the oldest to the newest.
    fn of(id: RunId, parts: &[&RowBuffer]) -> Run {
        let count = parts.iter().map(|part| part.len()).sum();
        let bytes = parts.iter().map(|part| part.encoded().len()).sum();
        let sorted = row_buffer::sorted(count, parts.iter().flat_map(|part| part.iter_from(0)));
        let mut rows = RowBuffer::with_capacity(sorted.len(), bytes);
        sorted.for_each(|row| rows.push(row));
        rows.shrink_to_fit();
        Run { id, rows }
    }

    /// Merges runs, given from the oldest to the newest.
    fn merged(id: RunId, runs: &[Arc<Run>]) -> Run {
        Run::of(id, &runs.iter().map(|run| &run.rows).collect::<Vec<_>>())
    }

    /// Returns the value or tombstone at `key`. Returns `None` if this run does not contain the
    /// key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        if !self.may_hold(key, key) {
            return None;
        }
        let (found, value) = self.rows.get(self.rows.seek(key))?;
        (found == key).then_some(value)
    }

    /// Returns the rows of `from <= key < to` in key order. `from` must not exceed `to`.
    pub(crate) fn range<'a>(
        &'a self,
        from: &[u8],
        to: &'a [u8],
    ) -> impl Iterator<Item = Row<'a>> + use<'a> {
        // Most scans stop early, so do not search for the end of the range first.
        self.rows.iter_from(self.rows.seek(from)).take_while(move |(key, _)| *key < to)
    }

    /// Returns whether the run can contain keys from `first` to `last`, both inclusive. A cheap
    /// test that excludes most runs from a scan.
    pub(crate) fn may_hold(&self, first: &[u8], last: &[u8]) -> bool {
        let ends = self.rows.get(0).zip(self.rows.get(self.rows.len().saturating_sub(1)));
        ends.is_some_and(|((low, _), (high, _))| low[..] <= *last && *first <= high[..])
    }
}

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
    pending: RowBuffer,
    /// The inputs of the running merge job.
    merging: Vec<RunId>,
}

impl RunStack {
    /// Adds a committed write.
    pub(crate) fn collect(&mut self, row: Row<'_>) {
        self.pending.push(row);
    }

    /// Creates a run from the added writes, and merges small runs.
    pub(crate) fn publish(&mut self, ids: &mut RunIds) {
        if self.pending.len() == 0 {
            return;
        }
        let pending = std::mem::take(&mut self.pending);
        let (mut rows, mut bytes) = (pending.len(), pending.memory());
        let is_merged = |older: &&Arc<Run>| {
            let is_alike = older.rows.len() <= 2 * rows;
            (rows, bytes) = (rows + older.rows.len(), bytes + older.rows.memory());
            is_alike && bytes <= INLINE_MERGE_BYTES_MAX && !self.merging.contains(&older.id)
        };
        let kept = self.runs.len() - self.runs.iter().rev().take_while(is_merged).count();
        let parts = self.runs[kept..].iter().map(|run| &run.rows).chain([&pending]);
        let run = Run::of(ids.next(), &parts.collect::<Vec<_>>());
        self.runs.truncate(kept);
        self.runs.push(Arc::new(run));
    }

    /// Replaces all runs by one run with the memtable's rows.
    pub(crate) fn rebuild(&mut self, memtable: &Memtable, ids: &mut RunIds) {
        assert_eq!(self.pending.len(), 0, "replay adds no rows to runs");
        self.runs.clear();
        self.merging.clear();
        if !memtable.is_empty() {
            self.runs.push(Arc::new(Run { id: ids.next(), rows: memtable.sorted().collect() }));
        }
    }

    /// Returns a merge job if there are enough runs and no job is running.
    pub(crate) fn merge_job(&mut self, ids: &mut RunIds) -> Option<MergeJob> {
        if !self.merging.is_empty() {
            return None;
        }
        let runs = self
            .runs
            .windows(MERGE_JOB_RUNS)
            .find(|runs| of_like_size(runs))
            .or_else(|| self.best_growth())?
            .to_vec();
        self.merging = runs.iter().map(|run| run.id).collect();
        Some(MergeJob { id: ids.next(), runs })
    }

    /// If there are too many runs, returns the adjacent runs with the highest ratio of all their
    /// rows to the rows of the largest run.
    fn best_growth(&self) -> Option<&[Arc<Run>]> {
        if self.runs.len() <= RUNS_UNMERGED_MAX {
            return None;
        }
        let mut best = (GROWTH_PERMILLE_MIN, None);
        for from in 0..self.runs.len() {
            let (mut rows, mut largest) = (0, 1);
            for (to, run) in (from + 1..).zip(&self.runs[from..]) {
                rows += run.rows.len();
                largest = largest.max(run.rows.len());
                // Prefer later runs on a tie: they are usually smaller.
                if rows * 1000 / largest >= best.0 {
                    best = (rows * 1000 / largest, Some(&self.runs[from..to]));
                }
            }
        }
        best.1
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
        self.runs.splice(first..first + replaced.len(), [Arc::new(merged.run)]);
        None
    }

    /// Returns the runs from the newest to the oldest.
    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.runs.iter().rev()
    }

    /// Returns the estimated memory of all runs. A key counts once for each run that contains it.
    pub(crate) fn bytes(&self) -> usize {
        self.runs.iter().map(|run| run.rows.memory()).sum()
    }
}

fn of_like_size(runs: &[Arc<Run>]) -> bool {
    let sizes = || runs.iter().map(|run| run.rows.len());
    let (smallest, largest) = (sizes().min().unwrap_or(0), sizes().max().unwrap_or(0));
    largest <= smallest * LIKE_SIZES_RATIO_MAX
}

/// Runs to merge on a background thread.
#[derive(Debug)]
pub struct MergeJob {
    id: RunId,
    runs: Vec<Arc<Run>>,
}

impl MergeJob {
    /// Merges the runs. This needs no disk access and cannot fail.
    #[must_use]
    pub fn run(self) -> Merged {
        let replaced = self.runs.iter().map(|run| run.id).collect();
        Merged { replaced, run: Run::merged(self.id, &self.runs) }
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
            for _ in 0..sizes[publish % sizes.len()] {
                stack.collect((&rows.to_be_bytes(), None));
                rows += 1;
            }
            let before = stack.runs.last().map(|run| run.id);
            stack.publish(&mut ids);
            if stack.runs.len() > 1 && stack.runs.iter().all(|run| Some(run.id) != before) {
                merged_rows += stack.runs.last().map_or(0, |run| run.rows.len());
            }
            if out.is_none() {
                out = stack.merge_job(&mut ids).map(|job| (job.run(), publish));
            }
            if let Some((merged, _)) =
                out.take_if(|(_, begun)| *begun + PUBLISHES_PER_JOB <= publish)
            {
                merged_rows += merged.run.rows.len();
                assert!(stack.merged(merged).is_none(), "the stack contains the inputs");
            }
            runs_max = runs_max.max(stack.runs.len());
        }
        let held: usize = stack.runs.iter().map(|run| run.rows.len()).sum();
        assert_eq!(held as u64, rows, "all rows must be in the runs");
        (runs_max, merged_rows * 100 / held)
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
