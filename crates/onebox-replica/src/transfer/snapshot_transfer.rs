//! Transfers snapshots between replicas, for a replica that is new, has diverged, or lacks entries
//! that are no longer in the leader's log.
//!
//! The receiver requests the first chunk of rows, and acknowledges each chunk that it has written.
//! The sender stays up to [`SNAPSHOT_CHUNKS_IN_FLIGHT_MAX`] chunks ahead of the acknowledgements.
//! The receiver requests a lost chunk again, and keeps the chunks after it in memory meanwhile.
//!
//! The sender keeps one commit of its checkpoint until the transfer ends, and the later entries
//! until the receiver has them. The receiver installs the snapshot at its next start. It therefore
//! stops as soon as the snapshot is complete.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Format, Time};
use onebox_store::state::{
    Chain, CheckpointMetadata, SnapshotImport, SnapshotSource, State, StateDigest, StatePosition,
};
use onebox_store::{Disk, LogHash, LogIndex, NodeId, Term};

use crate::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;
use crate::protocol::peer::{SnapshotChunk, SnapshotRequest, SnapshotRow};
use crate::protocol::stop_reason::StopReason;

/// Ticks after which the receiver repeats a request without a response.
pub(crate) const REQUEST_RETRY_TICKS: u64 = 10;
/// Ticks without a response after which the receiver starts over with a snapshot of the leader.
/// Until it has one, it cannot replace a node that fails.
const SENDER_SILENT_TICKS: u64 = 5 * REQUEST_RETRY_TICKS;
/// Ticks for which the sender keeps a snapshot, and the log after it, for a receiver that sends no
/// requests.
const KEPT_TICKS: u64 = 1_000;

/// The receiving side.
#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    /// The entry that the required snapshot must contain; `None` if no snapshot is required.
    required: Option<LogIndex>,
    /// The chunks written so far.
    import: Option<Box<SnapshotImport>>,
    /// The log index of the snapshot whose first chunk arrived last.
    snapshot_index: u64,
    /// Chunks of that snapshot that wait for earlier chunks, by `after_key`, with their senders.
    received: BTreeMap<Bytes, (PeerId, SnapshotChunk)>,
    /// A chunk was written since the last request.
    has_written: bool,
    /// A job writes a chunk.
    writing: bool,
    /// Rows received, and rows in the snapshot.
    rows: (u64, u64),
    requested_at: Option<u64>,
    /// The peer that sends the snapshot, and the tick since which the receiver waits for its next
    /// chunk.
    sender: Option<(PeerId, u64)>,
}

impl SnapshotReceiver {
    /// Requires a snapshot that contains entry `at_least`. If an older snapshot is already
    /// required, `raise` decides whether `at_least` replaces that requirement.
    pub(crate) fn require(&mut self, at_least: LogIndex, raise: bool) -> Option<Notice> {
        if self.required.is_some_and(|required| required >= at_least || !raise) {
            return None;
        }
        self.required = Some(at_least);
        Some(Notice::SnapshotRequired { at_least })
    }

    /// Ends the transfer if the replica has applied the required entry from its log. A running job
    /// may complete the snapshot, so the transfer then continues.
    pub(crate) fn cancel_if_reached(&mut self, applied: LogIndex) {
        if !self.writing && self.required.is_some_and(|required| applied >= required) {
            *self = SnapshotReceiver::default();
        }
    }

    /// Returns true if the last request is old enough to repeat it.
    pub(crate) fn is_request_due(&self, ticks: u64) -> bool {
        self.requested_at.is_none_or(|requested| ticks - requested >= REQUEST_RETRY_TICKS)
    }

    /// Returns true if the sender has discarded the snapshot of the written chunks. The next request then
    /// begins a newer one, which frees their space.
    pub(crate) fn is_abandoned(&self, ticks: u64) -> bool {
        let has_expired =
            |(_, since): (PeerId, u64)| ticks - since > KEPT_TICKS + SENDER_SILENT_TICKS;
        self.import.is_some() && self.sender.is_some_and(has_expired)
    }

    /// Returns the request for the next chunk, and the peer to send it to.
    ///
    /// The snapshots of different peers differ. A transfer therefore continues with the same
    /// sender, even if another peer has become the leader.
    pub(crate) fn next_request(
        &mut self,
        leader: Option<PeerId>,
        diverged_at: Option<LogIndex>,
        ticks: u64,
    ) -> Option<(PeerId, SnapshotRequest)> {
        let at_least = self.required?;
        let import = self.import.as_ref();
        let import = import.filter(|import| import.metadata().applied.index >= at_least);
        let sender = self.sender.filter(|(_, waits_since)| {
            import.is_some() && ticks - waits_since <= SENDER_SILENT_TICKS
        });
        let to = sender.map(|(sender, _)| sender).or(leader)?;
        if self.writing {
            return None;
        }
        self.requested_at = Some(ticks);
        let request = SnapshotRequest {
            snapshot_index: import.map_or(0, |import| import.metadata().applied.index.0),
            index_min: at_least.0,
            after_key: import
                .map_or_else(Bytes::new, |import| Bytes::copy_from_slice(import.last_key())),
            diverged_at: diverged_at.map_or(0, |at| at.0),
            is_acknowledgement: std::mem::take(&mut self.has_written) && sender.is_some(),
        };
        Some((to, request))
    }

    /// Returns the job that writes a received chunk; `None` if the chunk is not the next one.
    pub(crate) fn receive(
        &mut self,
        from: PeerId,
        chunk: SnapshotChunk,
        node: NodeId,
        ticks: u64,
    ) -> Option<Box<ImportJob>> {
        if self.required.is_none_or(|at_least| chunk.snapshot_index < at_least.0) {
            return None;
        }
        if chunk.after_key.is_empty() {
            if self.writing {
                return None;
            }
            self.discard();
            self.snapshot_index = chunk.snapshot_index;
            return Some(self.write(from, chunk, node, ticks));
        }
        if chunk.snapshot_index == self.snapshot_index {
            self.received.insert(chunk.after_key.clone(), (from, chunk));
        }
        let job = self.next_job(node, ticks);
        if self.received.len() > SNAPSHOT_CHUNKS_IN_FLIGHT_MAX {
            self.received.pop_last();
        }
        job
    }

    /// Returns the job that writes the next chunk, if the chunk has arrived and no job runs.
    pub(crate) fn next_job(&mut self, node: NodeId, ticks: u64) -> Option<Box<ImportJob>> {
        let last_key = self.import.as_ref()?.last_key();
        self.received.retain(|after_key, _| &after_key[..] >= last_key);
        let (from, chunk) = match mutant("snapshot chunks written out of order") {
            true => self.received.pop_last()?.1,
            false => self.received.remove(last_key)?,
        };
        Some(self.write(from, chunk, node, ticks))
    }

    fn write(
        &mut self,
        from: PeerId,
        chunk: SnapshotChunk,
        node: NodeId,
        ticks: u64,
    ) -> Box<ImportJob> {
        let import = self.import.take();
        self.sender = Some((from, ticks));
        self.writing = true;
        Box::new(ImportJob::new(import, chunk, node))
    }

    /// Records that a chunk was written. A corrupt snapshot is requested again from its beginning.
    ///
    /// # Errors
    /// The replica must stop: the snapshot is complete, or the disk failed.
    pub(crate) fn written(
        &mut self,
        written: Result<Option<Box<SnapshotImport>>, Fault>,
        ticks: u64,
    ) -> Result<Option<Notice>, StopReason> {
        self.writing = false;
        // The sender is not silent while this replica writes its chunk.
        if let Some((_, waits_since)) = &mut self.sender {
            *waits_since = ticks;
        }
        match written {
            Ok(Some(import)) => {
                self.rows = (import.rows(), import.metadata().rows);
                self.import = Some(import);
                self.has_written = true;
                Ok(None)
            }
            Ok(None) => Err(StopReason::SnapshotReceived),
            Err(fault) if fault.kind == FaultKind::Corruption => {
                self.rows = (0, 0);
                Ok(Some(Notice::SnapshotCorrupt(fault)))
            }
            Err(fault) => Err(StopReason::Fault(fault)),
        }
    }

    /// Discards the chunks received so far.
    pub(crate) fn discard(&mut self) {
        (self.import, self.rows) = (None, (0, 0));
        self.received.clear();
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.writing
    }

    /// While a snapshot is required: the rows received, and the rows in the snapshot.
    pub(crate) fn progress(&self) -> Option<(u64, u64)> {
        self.required.map(|_| self.rows)
    }
}

/// The sending side.
#[derive(Default)]
pub(crate) struct SnapshotSender {
    /// The open snapshot of each receiver.
    kept: BTreeMap<PeerId, KeptSnapshot>,
    /// A receiver has not caught up yet.
    needs_log: bool,
    /// A job reads a chunk.
    reading: bool,
    /// Requests that wait until the job ends.
    waiting: BTreeMap<PeerId, SnapshotRequest>,
}

struct KeptSnapshot {
    source: SnapshotSource,
    /// The tick of the receiver's last request, or of the last chunk sent to it.
    used_at: u64,
    /// `None` until the receiver acknowledges a chunk.
    window: Option<Window>,
}

/// The chunks that are in flight to a receiver.
#[derive(Default)]
struct Window {
    /// The last key that the receiver has written.
    acknowledged: Bytes,
    /// The last key of each later chunk that was sent.
    sent: VecDeque<Bytes>,
    /// The last chunk of the snapshot was sent.
    is_complete: bool,
}

impl Window {
    fn acknowledge(&mut self, key: Bytes) {
        self.sent.retain(|sent| *sent > key);
        self.acknowledged = key.max(self.acknowledged.clone());
    }

    /// Returns the key after which the next chunk begins, if that chunk may be sent now.
    fn next_key(&self) -> Option<&Bytes> {
        let has_room = !self.is_complete && self.sent.len() < SNAPSHOT_CHUNKS_IN_FLIGHT_MAX;
        has_room.then(|| self.sent.back().unwrap_or(&self.acknowledged))
    }

    /// Records a chunk, unless it repeats an earlier one.
    fn add(&mut self, chunk: &SnapshotChunk) {
        if self.next_key() == Some(&chunk.after_key) {
            self.sent.extend(chunk.rows.last().map(|row| row.key.clone()));
            self.is_complete = chunk.is_last;
        }
    }
}

impl SnapshotSender {
    /// Returns the lowest entry after which a receiver still needs the log. It does so beyond its
    /// transfer, until it has caught up. `behind` returns the last entry of the slowest follower,
    /// if that precedes the checkpoint.
    pub(crate) fn log_needed_after(
        &mut self,
        behind: impl FnOnce() -> Option<LogIndex>,
    ) -> Option<LogIndex> {
        let oldest = self.kept.values().map(|kept| kept.source.metadata().applied.index).min();
        let needed_after = oldest.or_else(|| self.needs_log.then(behind).flatten());
        self.needs_log = needed_after.is_some();
        needed_after
    }

    /// Discards the snapshots of receivers that have sent no request for [`KEPT_TICKS`].
    pub(crate) fn expire(&mut self, ticks: u64) {
        self.kept.retain(|_, kept| ticks - kept.used_at <= KEPT_TICKS);
    }

    /// Queues a request, or records an acknowledgement.
    ///
    /// The request also keeps the receiver's snapshot alive. Otherwise a snapshot could expire
    /// during a long reading job, although its receiver repeats the request.
    pub(crate) fn request(&mut self, from: PeerId, request: SnapshotRequest, ticks: u64) {
        self.record_use(from, ticks);
        if let Some(window) = self.window(from, request.snapshot_index) {
            if request.is_acknowledgement {
                return window.get_or_insert_default().acknowledge(request.after_key);
            }
            // A receiver that requests acknowledged rows has started over.
            window.take_if(|window| request.after_key < window.acknowledged);
        }
        // A late acknowledgement of an earlier snapshot must not replace the current snapshot.
        if !request.is_acknowledgement {
            self.waiting.insert(from, request);
        }
    }

    /// Returns the window of a receiver, if this snapshot is kept for the receiver.
    fn window(&mut self, receiver: PeerId, snapshot_index: u64) -> Option<&mut Option<Window>> {
        let kept = self.kept.get_mut(&receiver)?;
        (kept.source.metadata().applied.index.0 == snapshot_index).then_some(&mut kept.window)
    }

    /// Records that a chunk was read, which allows the next job.
    pub(crate) fn chunk_read(&mut self, receiver: PeerId, chunk: &SnapshotChunk, ticks: u64) {
        self.reading = false;
        if let Some(Some(window)) = self.window(receiver, chunk.snapshot_index) {
            window.add(chunk);
        }
        self.record_use(receiver, ticks);
    }

    fn record_use(&mut self, receiver: PeerId, ticks: u64) {
        if let Some(kept) = self.kept.get_mut(&receiver) {
            kept.used_at = ticks;
        }
    }

    /// Returns the job that reads the next chunk of at most `bytes`. Requested chunks come first.
    pub(crate) fn next_job(
        &mut self,
        state: &mut State,
        bytes: usize,
        ticks: u64,
    ) -> Option<Box<RowsJob>> {
        while !self.reading {
            let Some((to, request)) = self.waiting.pop_first() else {
                return self.read_ahead(bytes);
            };
            let kept = self.kept.get_mut(&to);
            let kept = kept
                .filter(|kept| kept.source.metadata().applied.index.0 == request.snapshot_index);
            let (source, after) = match kept {
                Some(kept) if !buggify("the source of a snapshot is forgotten", 256) => {
                    kept.used_at = ticks;
                    (kept.source.clone(), request.after_key)
                }
                Some(_) | None => {
                    let source = state.snapshot();
                    if source.metadata().applied.index.0 < request.index_min.max(1) {
                        // The checkpoint is too old for this request. The flush creates a newer
                        // one, and the receiver repeats the request.
                        state.request_flush();
                        continue;
                    }
                    let kept =
                        KeptSnapshot { source: source.clone(), used_at: ticks, window: None };
                    self.kept.insert(to, kept);
                    (source, Bytes::new())
                }
            };
            self.reading = true;
            return Some(Box::new(RowsJob { to, source, after, bytes }));
        }
        None
    }

    /// Returns the job that reads a chunk for the receiver that has waited longest.
    fn read_ahead(&mut self, bytes: usize) -> Option<Box<RowsJob>> {
        let (to, kept, after) = self
            .kept
            .iter()
            .filter_map(|(to, kept)| Some((*to, kept, kept.window.as_ref()?.next_key()?.clone())))
            .min_by_key(|(_, kept, _)| kept.used_at)?;
        self.reading = true;
        Some(Box::new(RowsJob { to, source: kept.source.clone(), after, bytes }))
    }

    /// Discards all snapshots and requests.
    pub(crate) fn clear(&mut self) {
        self.kept.clear();
        self.waiting.clear();
    }
}

/// Writes a chunk of a snapshot.
#[derive(Debug)]
pub struct ImportJob {
    /// The earlier chunks; `None` for the first chunk.
    import: Option<Box<SnapshotImport>>,
    chunk: SnapshotChunk,
    node: NodeId,
}

impl ImportJob {
    /// Creates the job that writes a chunk after those of `import`.
    pub fn new(
        import: Option<Box<SnapshotImport>>,
        chunk: SnapshotChunk,
        node: NodeId,
    ) -> ImportJob {
        ImportJob { import, chunk, node }
    }

    /// Writes the chunk. Returns the import to continue, or `None` if the snapshot is complete.
    ///
    /// # Errors
    /// The fault of the disk, or the corruption of the snapshot.
    pub fn run(self, disk: &dyn Disk) -> Result<Option<Box<SnapshotImport>>, Fault> {
        let mut import = match self.import {
            Some(import) => import,
            None => {
                disk.keys().check_id(self.chunk.keyring, "the snapshot")?;
                Box::new(SnapshotImport::begin(disk, metadata_of(&self.chunk)?)?)
            }
        };
        import.extend(self.chunk.rows.iter().map(|row| (&row.key[..], &row.value[..])))?;
        if self.chunk.is_last {
            import.finish(disk, self.node)?;
            return Ok(None);
        }
        Ok(Some(import))
    }
}

/// Reads a chunk of a snapshot.
#[derive(Debug)]
pub struct RowsJob {
    to: PeerId,
    source: SnapshotSource,
    after: Bytes,
    bytes: usize,
}

impl RowsJob {
    /// Reads the chunk and returns it with its receiver.
    ///
    /// # Errors
    /// A row could not be read.
    pub fn run(self) -> Result<(PeerId, Box<SnapshotChunk>), Fault> {
        Ok((self.to, Box::new(read_chunk(&self.source, self.after, self.bytes)?)))
    }
}

/// Reads the rows after a key, at most about `bytes`.
pub fn read_chunk(
    source: &SnapshotSource,
    after_key: Bytes,
    bytes: usize,
) -> Result<SnapshotChunk, Fault> {
    let CheckpointMetadata {
        applied,
        chain,
        digest,
        rows: rows_total,
        membership,
        log_hash,
        format,
    } = source.metadata();
    let (mut all, mut lengths) = (Vec::new(), Vec::new());
    let last = source.each_row_after(&after_key, bytes, |key, value| {
        all.extend_from_slice(key);
        all.extend_from_slice(value);
        lengths.push((key.len(), value.len()));
    })?;
    let mut all = Bytes::from(all);
    let row = |(key, value)| SnapshotRow { key: all.split_to(key), value: all.split_to(value) };
    Ok(SnapshotChunk {
        snapshot_index: applied.index.0,
        term: applied.term.0,
        time: applied.time.0,
        chain: Bytes::copy_from_slice(&chain.0.to_le_bytes()),
        digest: Bytes::copy_from_slice(&digest.0.to_le_bytes()),
        rows_total,
        membership: membership.unwrap_or_default().into(),
        after_key,
        rows: lengths.into_iter().map(row).collect(),
        is_last: last,
        keyring: source.keys().id(),
        encrypted: Bytes::new(),
        format: format.to_field(),
        log_hash: Bytes::copy_from_slice(&log_hash.0.to_le_bytes()),
    })
}

/// Returns the description of the snapshot that a chunk belongs to.
pub fn metadata_of(chunk: &SnapshotChunk) -> Result<CheckpointMetadata, Fault> {
    let number = |bytes: &Bytes| {
        let bytes = bytes[..].try_into();
        bytes.map(u128::from_le_bytes).map_err(|_| {
            let detail = "a hash or the digest is not 16 bytes long";
            Fault::new(FaultKind::Corruption, "install", "snapshot", detail)
        })
    };
    let format = Format::from_file_version(chunk.format, Format::V3.to_field())
        .map_err(|detail| Fault::new(FaultKind::Version, "install", "snapshot", detail))?;
    Ok(CheckpointMetadata {
        applied: StatePosition {
            index: LogIndex(chunk.snapshot_index),
            term: Term(chunk.term),
            time: Time(chunk.time),
        },
        chain: Chain(number(&chunk.chain)?),
        digest: StateDigest(number(&chunk.digest)?),
        rows: chunk.rows_total,
        membership: Some(chunk.membership.to_vec()),
        log_hash: LogHash(number(&chunk.log_hash)?),
        format,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requirement_is_raised_only_for_a_diverged_replica() {
        let mut receiver = SnapshotReceiver::default();
        assert_eq!(receiver.next_request(Some(PeerId(2)), None, 0), None, "nothing is required");
        assert!(receiver.require(LogIndex(5), false).is_some());
        assert!(receiver.require(LogIndex(9), false).is_none());
        assert!(receiver.require(LogIndex(5), true).is_none());
        assert!(receiver.require(LogIndex(9), true).is_some());
        assert_eq!(receiver.next_request(None, None, 0), None, "there is no leader");
        let (to, request) = receiver.next_request(Some(PeerId(2)), None, 0).expect("a leader");
        assert_eq!((to, request.snapshot_index, request.index_min), (PeerId(2), 0, 9));
        assert!(!receiver.is_request_due(REQUEST_RETRY_TICKS - 1));
        assert!(receiver.is_request_due(REQUEST_RETRY_TICKS));
    }

    #[test]
    fn only_the_next_chunk_is_written_and_only_one_at_a_time() {
        let chunk = |snapshot_index, after: &'static [u8]| SnapshotChunk {
            snapshot_index,
            after_key: Bytes::from_static(after),
            ..SnapshotChunk::default()
        };
        let mut receiver = SnapshotReceiver::default();
        let receive = |receiver: &mut SnapshotReceiver, chunk| {
            receiver.receive(PeerId(2), chunk, NodeId(1), 0).is_some()
        };
        assert!(!receive(&mut receiver, chunk(9, b"")), "no snapshot is required");
        receiver.require(LogIndex(5), false);
        assert!(!receive(&mut receiver, chunk(4, b"")), "the snapshot is too old");
        assert!(!receive(&mut receiver, chunk(5, b"key")), "this is not the first chunk");
        assert!(receive(&mut receiver, chunk(5, b"")));
        assert!(!receive(&mut receiver, chunk(5, b"")), "a chunk is being written");
        for key in b"more early chunks than a sender may have in flight".chunks(2) {
            assert!(!receive(&mut receiver, chunk(5, key)));
        }
        assert_eq!(receiver.received.len(), SNAPSHOT_CHUNKS_IN_FLIGHT_MAX);
        let corrupt = Fault::new(FaultKind::Corruption, "install", "snapshot", "another digest");
        let notice = receiver.written(Err(corrupt.clone()), 1);
        assert_eq!(notice, Ok(Some(Notice::SnapshotCorrupt(corrupt))));
        assert!(receive(&mut receiver, chunk(5, b"")), "the transfer begins again");
        assert_eq!(receiver.written(Ok(None), 2), Err(StopReason::SnapshotReceived));
    }
}
