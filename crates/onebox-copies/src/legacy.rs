//! Converts a partition from format 1, which the release 9932910 wrote, to the newest format.
//!
//! ```text
//! logs of all nodes ──► OldPartition ──► each entry applied again ──► history and checkpoint
//!                            └─► its checkpoint ──► compared with the new rows
//! ```
//!
//! Each entry keeps its index, term and time. The old files are only read. Only the module `legacy`
//! of onebox-tools uses this module.

mod comparison;
mod entry;
mod partition;

use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_replica::executor::Executor;
use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::protocol::membership::{Membership, PeerId};
use onebox_replica::replica::ReplicaConfig;
use onebox_service::version::FIRST_VERSION;
use onebox_service::{Fault, FaultKind, Format, Service};
use onebox_store::history::{History, HistoryWriter};
pub use onebox_store::legacy::BASE_FILE;
use onebox_store::legacy::Base;
use onebox_store::log::{self, HardState, LogEntry, LogOptions, Reset, SegmentNumber};
use onebox_store::state::{State, StateOptions};
use onebox_store::{Disk, LogIndex};

use self::entry::Converter;
pub use self::partition::{OldPartition, OldReplica};

/// A conversion saves its progress after this fraction of a segment.
const STEPS_PER_SEGMENT: u64 = 4;

/// Writes a partition with one voter to a disk that is empty, or has an interrupted conversion of
/// the same partition. `progress` receives each converted entry.
///
/// # Errors
/// After a fault of a disk, the call can be repeated. After corruption, the disk must be emptied.
pub fn convert(
    old: &OldPartition,
    service: &Arc<dyn Service>,
    (disk, config): (&Arc<dyn Disk>, &ReplicaConfig),
    progress: &mut dyn FnMut(LogIndex),
) -> Result<(), Fault> {
    let mut new = NewPartition::open(service, disk, config)?;
    let (last, term) = old.last();
    if new.applied() <= last {
        let base = Base::copy(old.newest_disk(), &**disk)?;
        old.check_base(base.as_ref())?;
        old.read(new.applied().next(), &mut |entry| {
            new.convert(&entry)?;
            if let Some(base) = base.as_ref().filter(|base| base.index == entry.index) {
                comparison::compare(base, &new.converter.executor)?;
            }
            // Only now, so that a continued conversion cannot skip the comparison.
            new.save_if_due()?;
            progress(entry.index);
            Ok(ControlFlow::Continue(()))
        })?;
        base.map_or(Ok(()), |base| base.remove(&**disk))?;
        new.activate_format(LogEntry { index: last.next(), term, kind: KIND_DATA, data: vec![] })?;
    }
    new.begin_log()
}

/// The partition that is being written.
struct NewPartition {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    /// The size of the changed rows at which the progress is saved.
    dirty_bytes_max: usize,
    converter: Converter,
    history: History,
    /// The file with the entries after the checkpoint, and their size.
    file: Option<(HistoryWriter, u64)>,
}

impl NewPartition {
    fn open(
        service: &Arc<dyn Service>,
        disk: &Arc<dyn Disk>,
        config: &ReplicaConfig,
    ) -> Result<NewPartition, Fault> {
        let ReplicaConfig { limits, node, seed, cache_bytes, flush_bytes_target, .. } = *config;
        // Only `save` flushes, so that each checkpoint ends where a file of the history ends.
        let options =
            StateOptions { cache_bytes, hash_seed: seed, flush_bytes_target: usize::MAX, node };
        let (mut state, checkpoint) = State::open(Arc::clone(disk), options)?;
        state.set_replaying(true);
        state.set_membership(Membership::of_voters([PeerId::of(node)]).encode());
        History::remove_after(&**disk, checkpoint.applied.index)?;
        Ok(NewPartition {
            disk: Arc::clone(disk),
            options: LogOptions { segment_bytes: config.segment_bytes, node },
            dirty_bytes_max: flush_bytes_target,
            converter: Converter::new(Executor::new(Arc::clone(service), limits, state), seed),
            history: History::open(Arc::clone(disk))?,
            file: None,
        })
    }

    fn applied(&self) -> LogIndex {
        self.converter.executor.writer.state.applied().index
    }

    /// A change of the members becomes an entry without data, because the new cluster has others.
    fn convert(&mut self, old: &LogEntry) -> Result<(), Fault> {
        let data = match old.kind == KIND_DATA && !old.data.is_empty() {
            true => self.converter.convert(old.index, &old.data)?,
            false => Vec::new(),
        };
        self.commit(&LogEntry { index: old.index, term: old.term, kind: KIND_DATA, data })
    }

    fn activate_format(&mut self, entry: LogEntry) -> Result<(), Fault> {
        let executor = &mut self.converter.executor;
        let (is_new, newest) = (executor.is_new(), *executor.writer.service.versions().end());
        executor.begin_entry(executor.writer.state.applied().time, 0)?;
        if is_new && newest > FIRST_VERSION {
            executor.activate_version(newest)?;
        }
        executor.activate_format(Format::NEWEST)?;
        let data = executor.seal_entry()?;
        self.commit(&LogEntry { data, ..entry })?;
        self.save()
    }

    fn commit(&mut self, entry: &LogEntry) -> Result<(), Fault> {
        let (mut file, bytes) = match self.file.take() {
            Some(file) => file,
            None => (HistoryWriter::continue_after(&self.history, &*self.disk, &self.options)?, 0),
        };
        file.push(entry)?;
        let executor = &mut self.converter.executor;
        let (sealed_at, state) = (executor.entry_time(), &mut executor.writer.state);
        state.set_log_hash(file.hash());
        if entry.data.is_empty() {
            state.advance(entry.index, entry.term, state.applied().time);
        } else {
            state.commit_entry(entry.index, entry.term, sealed_at);
        }
        self.file = Some((file, bytes + entry.data.len() as u64));
        Ok(())
    }

    fn save_if_due(&mut self) -> Result<(), Fault> {
        let bytes = self.file.as_ref().map_or(0, |(_, bytes)| *bytes);
        let is_full = self.converter.executor.writer.state.dirty_bytes() >= self.dirty_bytes_max;
        if is_full || bytes >= self.options.segment_bytes / STEPS_PER_SEGMENT {
            self.save()?;
        }
        Ok(())
    }

    /// Makes all entries durable: first in the history, then in the checkpoint. After a crash in
    /// between, the next conversion removes the file.
    fn save(&mut self) -> Result<(), Fault> {
        if let Some((file, _)) = self.file.take() {
            self.history.add(file.finish(&*self.disk)?);
        }
        let state = &mut self.converter.executor.writer.state;
        state.request_flush();
        while let Some(flush) = state.begin_flush() {
            drop(state.flushed(flush.run()?));
        }
        Ok(())
    }

    /// Creates a log that begins after the checkpoint.
    fn begin_log(self) -> Result<(), Fault> {
        let state = &self.converter.executor.writer.state;
        let (applied, membership) = (state.applied(), state.membership().map(<[u8]>::to_vec));
        let reset = Reset {
            segment: SegmentNumber(1),
            snapshot_index: applied.index,
            snapshot_term: applied.term,
            hard_state: HardState { term: applied.term, ..HardState::default() },
            membership,
        };
        log::reset(&self.disk, self.options, &reset)
    }
}

fn invalid(object: impl Into<String>, what: impl Into<String>) -> Fault {
    Fault::new(FaultKind::Corruption, "convert", object, what)
}
