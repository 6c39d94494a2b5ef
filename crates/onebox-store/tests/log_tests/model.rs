//! Shared code of the log tests: random batches, a model of the log, and helpers to compare the
//! two.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::Fault;
use onebox_store::log::{
    Batch, HardState, HistoryCopy, LogEntry, LogOptions, LogReader, Opened, open, remove_segments,
};
use onebox_store::memory::MemoryDisk;
use onebox_store::{LogHash, LogIndex, NodeId, Term};

pub(crate) const NODE: NodeId = NodeId(0x0123_4567_89ab_cdef_0011_2233_4455_6677);

pub(crate) fn options(segment_bytes: u64) -> LogOptions {
    LogOptions { segment_bytes, node: NODE }
}

pub(crate) fn open_all(disk: &MemoryDisk, segment_bytes: u64) -> Result<Opened, Fault> {
    open(Arc::new(disk.clone()), options(segment_bytes), LogIndex(0), Term(0), None)
}

/// The expected content of a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Model {
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) hard_state: HardState,
    pub(crate) membership: Option<Vec<u8>>,
}

impl Model {
    pub(crate) fn last(&self) -> LogIndex {
        LogIndex(self.entries.len() as u64)
    }

    pub(crate) fn term(&self, index: LogIndex) -> Term {
        index.0.checked_sub(1).map_or(Term(0), |at| self.entries[at as usize].term)
    }

    /// Returns the log hash as of an entry.
    pub(crate) fn log_hash(&self, index: LogIndex) -> LogHash {
        let entries = self.entries[..index.0 as usize].iter();
        entries.fold(LogHash::default(), |hash, entry| {
            hash.after(entry.index, entry.term, entry.kind, &entry.data)
        })
    }

    pub(crate) fn apply(&mut self, batch: &Batch) {
        if let Some(first) = batch.entries.first() {
            self.entries.truncate(first.index.0 as usize - 1);
            self.entries.extend(batch.entries.iter().cloned());
        }
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        if batch.membership.is_some() {
            self.membership = batch.membership.clone();
        }
    }

    /// Returns a random valid batch: any combination of entries, a hard state and a membership. An
    /// empty batch writes a marker.
    pub(crate) fn next_batch(&self, rng: &mut Rng, data_bytes_max: u64) -> Batch {
        let mut batch = Batch::default();
        if rng.u64(..8) == 0 {
            return batch;
        }
        let mut last = self.last();
        if rng.u64(..5) != 0 {
            let commit = self.hard_state.commit.0;
            let first = if rng.u64(..6) == 0 {
                commit + 1 + rng.u64(..last.0 + 1 - commit)
            } else {
                last.0 + 1
            };
            let term =
                Term(self.hard_state.term.0.max(self.term(last).0) + u64::from(rng.u64(..4) == 0));
            for index in first..=first + rng.u64(..6) {
                // Data that cannot be compressed.
                let mut bytes = Rng::with_seed(rng.u8(..).into());
                let length = rng.u64(..data_bytes_max + 1) as usize;
                let data = std::iter::repeat_with(|| bytes.u8(..)).take(length).collect();
                batch.entries.push(LogEntry {
                    index: LogIndex(index),
                    term,
                    kind: rng.u64(..3) as u8,
                    data,
                });
                last = LogIndex(index);
            }
        }
        if rng.u64(..3) == 0 {
            let commit = self.hard_state.commit.0;
            let commit = LogIndex(commit + rng.u64(..last.0 + 1 - commit));
            batch.hard_state = Some(HardState {
                term: Term(self.hard_state.term.0 + 1),
                vote: rng.u64(..4),
                commit,
            });
        }
        if rng.u64(..10) == 0 {
            batch.membership = Some(vec![rng.u8(..); 1 + rng.u64(..90) as usize]);
        }
        batch
    }
}

/// Copies the entries up to `applied`.
pub(crate) fn copy_to_history(
    disk: &MemoryDisk,
    reader: &mut LogReader,
    model: &Model,
    applied: LogIndex,
) -> Result<(), Fault> {
    while reader.history().end().0 < applied {
        let job = HistoryCopy::new(reader, applied, model.log_hash(applied), false);
        reader.history_mut().add(job.run(disk)?.range);
    }
    Ok(())
}

/// Copies the entries up to `applied`, and removes their segments. Returns the number of
/// segments.
pub(crate) fn shorten(
    disk: &MemoryDisk,
    reader: &mut LogReader,
    model: &Model,
    applied: LogIndex,
) -> Result<usize, Fault> {
    copy_to_history(disk, reader, model, applied)?;
    let sealed = reader.sealed_below(applied);
    reader.retire(&sealed);
    remove_segments(disk, &sealed)?;
    Ok(sealed.len())
}

/// Reads the whole content of an open log, in pieces of random sizes.
pub(crate) fn read_content(opened: &mut Opened, rng: &mut Rng) -> Result<Model, Fault> {
    assert_eq!(opened.writer.last(), opened.reader.last());
    let entries = read_all(&mut opened.reader, rng)?;
    Ok(Model { entries, hard_state: opened.hard_state, membership: opened.membership.clone() })
}

pub(crate) fn read_all(reader: &mut LogReader, rng: &mut Rng) -> Result<Vec<LogEntry>, Fault> {
    let mut entries: Vec<LogEntry> = Vec::new();
    let mut next = reader.first();
    assert_eq!(next, LogIndex(1));
    while next <= reader.last() {
        let read = reader.read(next, reader.last().next(), rng.u64(..20_000))?;
        assert!(!read.is_empty());
        for entry in &read {
            assert_eq!(entry.index, next);
            assert_eq!(reader.term(next), Some(entry.term));
            next = next.next();
        }
        entries.extend(read);
    }
    Ok(entries)
}

/// Returns offset and padded size of each frame in a segment.
pub(crate) fn frames(segment: &[u8]) -> Vec<(u64, u64)> {
    let mut frames = Vec::new();
    let mut at = 4096;
    while at + 64 <= segment.len() && segment[at..at + 4] == *b"frm1" {
        let length = u32::from_le_bytes(segment[at + 8..at + 12].try_into().expect("4 bytes"));
        let padded = length.next_multiple_of(4096) as usize;
        frames.push((at as u64, padded as u64));
        at += padded;
    }
    frames
}
