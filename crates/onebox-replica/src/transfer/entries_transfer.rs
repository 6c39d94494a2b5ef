//! Sends committed entries to an observer, for a backup or for subscribers.
//!
//! One chunk is read at a time, by a background job. Requests that arrive meanwhile are dropped,
//! and the observer repeats them.

use onebox_service::Fault;
use onebox_service::mutant::mutant;
use onebox_store::LogIndex;
use onebox_store::log::LogReader;

use crate::protocol::membership::PeerId;
use crate::protocol::peer::{EntriesChunk, EntriesRequest, MissingEntries, RaftEntry};

/// Ticks for which the reader of an observer is kept that sends no requests.
const KEPT_TICKS: u64 = 1_000;

/// The sending side.
#[derive(Default)]
pub(crate) struct EntriesSender {
    /// A job reads a chunk.
    reading: bool,
    /// The reader of the last request. Only that reader can continue without a search.
    kept: Option<KeptReader>,
    /// The last request for committed entries that were not synced yet.
    deferred: Option<(PeerId, EntriesRequest)>,
}

struct KeptReader {
    observer: PeerId,
    reader: LogReader,
    /// The last committed entry when the reader was forked. Later entries of the reader may have
    /// been replaced since.
    committed: LogIndex,
    used_at: u64,
}

impl EntriesSender {
    /// Returns the job that reads the requested entries, up to about `bytes`.
    pub(crate) fn request(
        &mut self,
        from: PeerId,
        request: EntriesRequest,
        (log, committed): (&LogReader, LogIndex),
        bytes: usize,
    ) -> Option<Box<EntriesJob>> {
        // A replica that has just started may not have applied the entries yet.
        if self.reading || request.from > committed.0 {
            return None;
        }
        let is_usable = |kept: &KeptReader| {
            kept.observer == from
                && (kept.reader.first()..=kept.committed).contains(&LogIndex(request.from))
        };
        let (reader, committed) = match self.kept.take().filter(is_usable) {
            Some(kept) => (kept.reader, kept.committed),
            None if mutant("uncommitted entries sent to subscribers") => {
                (log.fork(), LogIndex(u64::MAX - 1))
            }
            None => (log.fork(), committed),
        };
        self.reading = true;
        Some(Box::new(EntriesJob { to: from, request, reader, committed, bytes }))
    }

    /// Keeps a request until the next sync of the log.
    pub(crate) fn defer(&mut self, from: PeerId, request: EntriesRequest) {
        self.deferred = Some((from, request));
    }

    pub(crate) fn take_deferred(&mut self) -> Option<(PeerId, EntriesRequest)> {
        self.deferred.take()
    }

    /// Records that a chunk was read. Returns the chunk and its receiver.
    pub(crate) fn chunk_read(&mut self, read: EntriesRead, ticks: u64) -> (PeerId, EntriesChunk) {
        let EntriesRead { to, chunk, reader, committed } = read;
        self.reading = false;
        // Missing entries are fetched from peers. Only a new reader finds them.
        self.kept = chunk.missing.is_none().then_some(KeptReader {
            observer: to,
            reader,
            committed,
            used_at: ticks,
        });
        (to, chunk)
    }

    /// Records that the entries could not be read.
    pub(crate) fn read_failed(&mut self) {
        self.reading = false;
    }

    /// Discards the reader of an observer that has sent no request for [`KEPT_TICKS`].
    pub(crate) fn expire(&mut self, ticks: u64) {
        self.kept.take_if(|kept| ticks - kept.used_at > KEPT_TICKS);
    }
}

/// Reads old entries.
#[derive(Debug)]
pub struct EntriesJob {
    to: PeerId,
    request: EntriesRequest,
    reader: LogReader,
    committed: LogIndex,
    bytes: usize,
}

/// The result of an [`EntriesJob`].
#[derive(Debug)]
pub struct EntriesRead {
    to: PeerId,
    chunk: EntriesChunk,
    reader: LogReader,
    committed: LogIndex,
}

impl EntriesJob {
    /// Reads the entries.
    ///
    /// # Errors
    /// An entry could not be read.
    pub fn run(self) -> Result<Box<EntriesRead>, Fault> {
        let EntriesJob { to, request, mut reader, committed, bytes } = self;
        let EntriesRequest { from, last } = request;
        // The read may reload the history, and so change the missing entries.
        let missing = reader.missing().filter(|_| from < reader.first().0);
        let first = missing.map_or(LogIndex(from), |(last, _)| last.next()).max(reader.first());
        let end = LogIndex(last).min(committed).min(reader.last()).next();
        let entries = if first < end { reader.read(first, end, bytes as u64)? } else { Vec::new() };
        let entries = entries.into_iter().map(RaftEntry::from).collect();
        let missing = missing.map(MissingEntries::from);
        let chunk = EntriesChunk { from, entries, missing };
        Ok(Box::new(EntriesRead { to, chunk, reader, committed }))
    }
}
