//! Writes an archive from events alone, for benchmarks. No cluster and no feature runs, so this is
//! several times faster than requests. The entries and the checkpoint are those of a real executor.

use std::sync::Arc;

use onebox_replica::archive::objects::hash_after;
use onebox_replica::archive::{ArchiveConfig, CheckpointUpload, EntriesUpload};
use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::rebuild::archived_state::RebuildOptions;
use onebox_replica::rebuild::follower::run_flushes;
use onebox_replica::transfer::snapshot_transfer::read_chunk;
use onebox_replica::{ExecutionOutcome, Executor};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::execute::RecordedEvents;
use onebox_service::{Fault, FaultKind, Service, TenantId, Time};
use onebox_store::log::LogEntry;
use onebox_store::state::State;
use onebox_store::{Disk, LogHash, LogIndex, Term};

/// Writes the events of the tenant `default` to a new archive.
pub struct Generator {
    config: ArchiveConfig,
    executor: Executor,
    upload: EntriesUpload,
    session: SessionId,
    hash: LogHash,
    /// The entries of the next chunk.
    entries: Vec<LogEntry>,
}

impl Generator {
    /// Begins a timeline. The rows are on the empty disk `scratch`.
    ///
    /// # Errors
    /// The store or the disk failed.
    pub fn begin(
        config: ArchiveConfig,
        service: &Arc<dyn Service>,
        scratch: Arc<dyn Disk>,
        options: &RebuildOptions,
        now: Time,
    ) -> Result<Generator, Fault> {
        let upload = EntriesUpload::begin(&config.store, config.descriptor.clone(), LogIndex(0))?;
        let (mut state, _) = State::open(scratch, options.state)?;
        state.set_replaying(true);
        let mut executor = Executor::new(Arc::clone(service), options.limits, state);
        executor.begin_entry(now, options.state.hash_seed)?;
        executor.activate_version(*service.versions().end())?;
        let id = RequestId { session: SessionId(0), sequence: Sequence(0), not_after: now };
        let open = Attempt { id, acknowledged_below: Sequence(0), command: Command::OpenSession };
        let ExecutionOutcome::TookEffect(Reply::Opened(session)) =
            executor.execute(&open, onebox_replica::Room::Enough)?
        else {
            panic!("an empty state has room for a session");
        };
        let (hash, entries) = (LogHash::default(), Vec::new());
        let mut generator = Generator { config, executor, upload, session, hash, entries };
        generator.commit().map(|()| generator)
    }

    /// Adds an entry with these events, one microsecond after the previous entry.
    ///
    /// # Errors
    /// An event cannot be applied, or the store or the disk failed.
    pub fn add(&mut self, events: &RecordedEvents) -> Result<(), Fault> {
        let last = self.executor.writer.state.applied();
        let (time, sequence) = (Time(last.time.0 + 1), Sequence(last.index.0));
        self.executor.begin_entry(time, last.index.0)?;
        let id = RequestId { session: self.session, sequence, not_after: time };
        let events = Vec::from_iter(events.iter());
        let applied = self.executor.apply_events(id, TenantId::DEFAULT, events.iter().copied());
        applied.map_err(|failure| {
            Fault::new(FaultKind::Archive, "apply", "the events", format!("{failure:?}"))
        })?;
        self.commit()
    }

    /// Uploads the last entries and a checkpoint.
    ///
    /// # Errors
    /// The store or the disk failed.
    pub fn finish(mut self) -> Result<(), Fault> {
        self.upload.append(std::mem::take(&mut self.entries))?;
        self.executor.writer.state.request_flush();
        run_flushes(&mut self.executor.writer.state)?;
        let (source, mut rows) =
            (self.executor.writer.state.snapshot(), CheckpointUpload::default());
        while let Some(after) = rows.next_key() {
            let chunk = read_chunk(&source, after, self.config.chunk_bytes)?;
            rows.add(&self.upload, source.keys(), &chunk)?;
        }
        rows.finish(&mut self.upload)
    }

    fn commit(&mut self) -> Result<(), Fault> {
        let (time, data) = (self.executor.entry_time(), self.executor.seal_entry()?);
        let (index, term) = (self.executor.writer.state.applied().index.next(), Term(1));
        let entry = LogEntry { index, term, kind: KIND_DATA, data };
        self.hash = hash_after(self.hash, &entry);
        self.executor.writer.state.set_log_hash(self.hash);
        self.executor.writer.state.commit_entry(index, term, time);
        self.entries.push(entry);
        if self.entries.iter().map(|it| it.data.len()).sum::<usize>() >= self.config.chunk_bytes {
            self.upload.append(std::mem::take(&mut self.entries))?;
        }
        run_flushes(&mut self.executor.writer.state).map(drop)
    }
}
