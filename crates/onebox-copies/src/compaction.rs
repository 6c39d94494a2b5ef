//! Compacts the events of an archive with the rules of the service.
//!
//! ```text
//! previous stream, later entries ──rules──► groups ──► uploaded parts ──replay──► tables
//!                                   archived checkpoint ──► equal rows? ──► manifest
//! ```
//!
//! Invariant: a stream is published only if a replay of its uploaded parts writes the rows of the
//! checkpoint. The groups and both states are on a scratch disk, so the memory does not grow with
//! the number of events.
//!
//! Rules need all events of a tenant, and the comparison needs its rows. A tenant that has moved
//! lacks one of them in each partition, so its events are first copied without rules. When all
//! partitions have such streams, [`Compaction::join_moved`] compacts it in its present partition.

pub mod event_replay;
pub mod generator;
mod give_up;
mod moved;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox_replica::archive::stream::{
    CompactedStream, EventTotals, StreamBatch, StreamManifest, StreamTenant, StreamUpload,
};
use onebox_replica::archive::{Archive, CheckpointName};
use onebox_replica::capabilities::erasure::erased_key;
use onebox_replica::capabilities::moves::Residence;
use onebox_replica::limits::COMPACTION_BATCH_BYTES;
use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::log::rows::{self, TenantRow};
use onebox_replica::rebuild::archived_state::{ArchivedState, Moment, Progress, RebuildOptions};
use onebox_replica::rebuild::follower::run_flushes;
use onebox_replica::rebuild::staging::Staging;
use onebox_replica::tenants::directory;
use onebox_replica::tenants::tenant_removal::{self, Reason};
use onebox_service::compaction::{self, Cursor, StreamEvent};
use onebox_service::format::{self, Format};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::mutant::mutant;
use onebox_service::{
    Failure, Fault, FaultKind, Keyspace, Service, TenantId, Time, row_numbers, version,
};
use onebox_store::keys::Keys;
use onebox_store::state::{Chain, State};
use onebox_store::{Disk, LogIndex, Term};

use self::moved::EarlierStays;
use super::compaction::event_replay::{
    EventReplay, RecordEvents, RowDifference, TableDigest, compare_tables, events_of, respell,
};

/// The index of the id counter in the platform table of a tenant.
const ID_COUNTER: u32 = 0;

/// The choices of a compaction.
#[derive(Debug, Clone, Copy)]
pub struct CompactionOptions {
    /// The stream ends at the last checkpoint up to this moment.
    pub until: Moment,
    /// Ignores the previous stream, and reads all original entries.
    pub from_originals: bool,
    /// A random number, which differs for each call.
    pub run: u64,
    /// The uncompressed size of an object.
    pub part_bytes: usize,
}

/// The progress of a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompactionProgress {
    /// The checkpoint is being downloaded.
    Checkpoint(Progress),
    /// The rules have received this number of events.
    Read(u64),
    /// The new stream has this number of events so far.
    Uploaded(u64),
    /// A replay has applied this number of events. Each replay begins with 0.
    Replayed(u64),
    /// A replay is complete, and this number of rows is equal. Each comparison begins with 0.
    Compared(u64),
}

/// The result of a compaction.
#[derive(Debug, Clone)]
pub enum Compacted {
    /// The new stream, and the number of its compared rows.
    Published(Box<CompactedStream>, u64),
    /// The newest stream ends at the newest checkpoint already.
    UpToDate(StreamManifest),
    /// A concurrent compaction has published its stream first.
    Overtaken,
}

/// The reason why a compaction has published nothing.
#[derive(Debug, Clone)]
pub enum CompactionError {
    /// The store or the disk failed, or the archive is unsuitable.
    Fault(Fault),
    /// The rules are wrong for the events of the tenant with this name.
    Refused(String, WrongRule),
}

/// The effect of a wrong rule.
#[derive(Debug, Clone)]
pub enum WrongRule {
    /// A rule failed, with this message.
    RuleFailed(String),
    /// An `apply` failed for a compacted event, with this message.
    ApplyFailed(String),
    /// The compacted events write another row.
    Row(RowDifference),
}

impl From<Fault> for CompactionError {
    fn from(fault: Fault) -> CompactionError {
        CompactionError::Fault(fault)
    }
}

/// The form in which a replay passes personal values to `apply`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spelling {
    Recorded,
    Newest,
}

/// The archive of a partition with everything that a compaction needs.
pub struct Compaction<'a> {
    /// The source of the events, and the destination of the stream.
    pub archive: Archive,
    /// The service with its rules.
    pub service: &'a Arc<dyn Service>,
    /// Has the keys, and room for the compacted events and two copies of the rows.
    pub scratch: &'a Arc<dyn Disk>,
    /// The options of the states on the scratch disk.
    pub states: RebuildOptions,
    /// Receives the progress.
    pub progress: &'a mut dyn FnMut(CompactionProgress),
}

impl Compaction<'_> {
    /// Creates, verifies and publishes the next stream.
    ///
    /// # Errors
    /// The rules are wrong, or a fault occurred. After a fault, the stream may exist nevertheless.
    pub fn run(&mut self, options: CompactionOptions) -> Result<Compacted, CompactionError> {
        self.publish_next(options, &[])
    }

    /// Like [`Self::run`], and adds the earlier events of the tenants that have arrived from other
    /// partitions. `streams` has the newest stream of each partition, including this one. Returns
    /// `None` if the streams have these events for no tenant.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn join_moved(
        &mut self,
        options: CompactionOptions,
        streams: &[CompactedStream],
    ) -> Result<Option<Compacted>, CompactionError> {
        let own = CompactedStream::open(&self.archive, &self.scratch.keys())?;
        if EarlierStays::find(own.as_ref(), streams).is_empty() {
            return Ok(None);
        }
        self.publish_next(CompactionOptions { from_originals: false, ..options }, streams).map(Some)
    }

    fn publish_next(
        &mut self,
        options: CompactionOptions,
        streams: &[CompactedStream],
    ) -> Result<Compacted, CompactionError> {
        let (keys, archive) = (self.scratch.keys(), self.archive.clone());
        let newest = archive.find_stream()?;
        let target = self.select_checkpoint(options.until)?;
        let previous = newest.clone().filter(|_| !options.from_originals);
        let previous =
            previous.map(|(owner, it)| CompactedStream::of(owner, &keys, it)).transpose()?;
        let earlier = EarlierStays::find(previous.as_ref(), streams);
        if let Some((_, newest)) = &newest {
            let has_other_events = options.from_originals || !earlier.is_empty();
            let end = newest.checkpoint().index;
            if target.index < end || (target.index == end && !has_other_events) {
                return Ok(Compacted::UpToDate(newest.clone()));
            }
        }
        let checkpoint = self.import(target)?;
        let groups = self.apply_rules(previous, &earlier, &checkpoint)?;

        let own = newest.filter(|(owner, _)| owner.descriptor == archive.descriptor);
        let (own, objects) = (own.map(|(_, it)| it), (options.run, options.part_bytes));
        let mut upload = StreamUpload::begin((&archive, &keys), own.as_ref(), target, objects);
        let (stream, rows) = match self.upload_and_verify(groups, &mut upload, checkpoint) {
            Ok(verified) => verified,
            Err(error) => {
                upload.discard();
                return Err(error);
            }
        };
        // After a fault the manifest may still appear, so the parts must stay.
        match upload.publish(stream.manifest()) {
            Ok(true) => Ok(Compacted::Published(Box::new(stream), rows)),
            Err(fault) if !mutant("parts of a published stream deleted") => Err(fault.into()),
            Ok(false) | Err(_) => {
                upload.discard();
                Ok(Compacted::Overtaken)
            }
        }
    }

    /// Replays a published stream again, and compares the result with its checkpoint.
    pub(super) fn verify_again(&mut self, stream: &CompactedStream) -> Result<(), CompactionError> {
        let checkpoint = self.import(stream.manifest().checkpoint())?;
        self.verify(stream, checkpoint).map(drop)
    }

    /// Replays the original events of a stream with the code that verifies the stream. Only the
    /// duration of this replay is of interest.
    ///
    /// # Errors
    /// The originals are given up, an `apply` failed, or a fault occurred.
    pub fn replay_originals(&mut self, stream: &CompactedStream) -> Result<(), CompactionError> {
        let mut originals = Originals::new(&self.archive, self.scratch.keys(), LogIndex(0))?;
        let mut begun = BTreeSet::new();
        let mut next = || {
            let mut records = originals.read(stream.index())?;
            // The first events of a tenant that has arrived are in another log.
            if let Some(records) = &mut records {
                begun.extend(records.iter().filter(|it| it.first == 1).map(|it| it.tenant));
                records.retain(|it| begun.contains(&it.tenant));
            }
            let batch = |it: RecordEvents| StreamBatch::new(it.tenant, it.events);
            Ok(records.map(|records| records.into_iter().map(batch).collect()))
        };
        let service = self.service;
        self.replay(&**service, stream, *service.versions().start(), &mut next).map(drop)
    }

    fn select_checkpoint(&self, until: Moment) -> Result<CheckpointName, Fault> {
        let mut own = self.archive.own_checkpoints(usize::MAX)?.into_iter();
        own.find(|name| until.includes(name.index, name.time)).ok_or_else(|| {
            let detail = "the timeline has no checkpoint to compare with; run `backup --to URL`";
            self.archive.fault("compact", detail)
        })
    }

    fn import(&mut self, name: CheckpointName) -> Result<Checkpoint, Fault> {
        let (archive, until) = (self.archive.clone(), Moment::Entry(name.index));
        let (service, options) = (self.service, self.states.clone());
        let progress = &mut |step| (self.progress)(CompactionProgress::Checkpoint(step));
        let mut state =
            ArchivedState::open(archive, self.scratch, service, options, until, progress)?;
        state.advance(until, progress)?;
        if state.position().index < name.index {
            return Err(self.archive.missing_chunk(state.position().index.next()));
        }
        let migration = PartitionProgress::read(&state.executor.writer.state)?;
        if migration.stage() != Stage::Idle || !migration.dropped.is_empty() {
            let detail = "the checkpoint is in the middle of a migration; wait until its old rows \
                          are wiped, or run `migrate finish --wipe-after 1s`; then run `backup --to URL`";
            return Err(self.archive.fault("compact", detail));
        }
        Ok(Checkpoint(state))
    }

    /// Groups and replayed rows have no modules, so the checkpoint selects the code of a pushed
    /// service.
    fn code_at(&self, checkpoint: &Checkpoint) -> Result<Arc<dyn Service>, Fault> {
        let pushed = self.service.pushed();
        pushed.map_or_else(|| Ok(Arc::clone(self.service)), |it| it.active(checkpoint.rows()))
    }

    fn apply_rules(
        &mut self,
        previous: Option<CompactedStream>,
        earlier: &EarlierStays<'_>,
        checkpoint: &Checkpoint,
    ) -> Result<Groups, CompactionError> {
        let service = self.code_at(checkpoint)?;
        let mut groups = Groups {
            rows: Scratch::create(self.scratch, "groups.", &self.states)?,
            tenants: BTreeMap::new(),
            original: EventTotals::default(),
            position: 0,
        };
        let mut after = previous.as_ref().map_or(LogIndex(0), CompactedStream::index);
        if mutant("compaction skips an entry") && previous.is_some() {
            after = after.next();
        }
        let mut originals = Originals::new(&self.archive, self.scratch.keys(), after)?;
        if let Some(mut stream) = previous {
            groups.original = stream.manifest().original;
            for (id, old) in stream.tenants() {
                let first_event = if earlier.contains(*id) { 1 } else { old.first_event };
                groups.original.events += old.first_event - first_event;
                let tenant = checkpoint.tenant(*id, first_event)?;
                let last_event = old.last_event;
                groups.tenants.insert(*id, tenant.map(|new| StreamTenant { last_event, ..new }));
            }
            earlier.read(|tenant, events| {
                groups.original.bytes +=
                    events.iter().map(|it| it.data().len() as u64).sum::<u64>();
                (self.progress)(CompactionProgress::Read(groups.position));
                groups.add(&*service, tenant, events)
            })?;
            while let Some(batch) = stream.next_batch()? {
                groups.add(&*service, batch.tenant(), batch.events)?;
                (self.progress)(CompactionProgress::Read(groups.position));
            }
        }
        while let Some(records) = originals.read(checkpoint.0.position().index)? {
            for record in records {
                groups.count(checkpoint, &record)?;
                groups.add(&*service, record.tenant, record.events)?;
            }
            (self.progress)(CompactionProgress::Read(groups.position));
        }
        groups.add_idle_arrivals(checkpoint)?;
        Ok(groups)
    }

    /// Returns the stream, and the number of its compared rows.
    fn upload_and_verify(
        &mut self,
        Groups { rows, tenants, original, .. }: Groups,
        upload: &mut StreamUpload<'_>,
        checkpoint: Checkpoint,
    ) -> Result<(CompactedStream, u64), CompactionError> {
        let (tenants, mut uploaded) = (Vec::from_iter(tenants.into_values().flatten()), 0);
        for tenant in tenants.iter().map(|tenant| TenantId(tenant.id)) {
            let mut cursor = Cursor::new(tenant);
            loop {
                let events = cursor.read(&rows.state, upload.batch_bytes())?;
                if events.is_empty() {
                    break;
                }
                uploaded += events.len() as u64;
                upload.add(&StreamBatch::new(tenant, events))?;
                (self.progress)(CompactionProgress::Uploaded(uploaded));
            }
        }
        drop(rows);
        let mut stream = upload.finish(tenants, original)?;
        let TableDigest { rows, digest } = self.verify(&stream, checkpoint)?;
        stream.manifest.digest = digest;
        Ok((stream, rows))
    }

    /// Checks that the stream has all tenants of the checkpoint, and writes their rows.
    fn verify(
        &mut self,
        stream: &CompactedStream,
        checkpoint: Checkpoint,
    ) -> Result<TableDigest, CompactionError> {
        let unreadable = checkpoint.check_tenants(stream)?;
        let digest = self.verify_rows(stream, &checkpoint)?;
        let progress = &mut |step| (self.progress)(CompactionProgress::Checkpoint(step));
        checkpoint.check_erased_later(&unreadable, progress)?;
        Ok(digest)
    }

    /// Replays with the version of `apply` that is active at the checkpoint. Rows that an older
    /// version has written may differ then, so a second replay uses the versions of the events.
    fn verify_rows(
        &mut self,
        stream: &CompactedStream,
        checkpoint: &Checkpoint,
    ) -> Result<TableDigest, CompactionError> {
        let supported =
            onebox_replica::capabilities::versions::supported(&**self.service, checkpoint.rows())?;
        // The first request of a partition activates its first version.
        let is_new = checkpoint.0.executor.writer.state.chain() == Chain::default();
        let active = if is_new { *supported.start() } else { version::active(checkpoint.rows())? };
        if !supported.contains(&active) {
            let detail =
                format!("this build lacks version {active} of apply; use the cluster's build");
            return Err(self.archive.fault("compact", detail).into());
        }
        match self.replay_and_compare(stream, active, checkpoint) {
            Err(refused @ CompactionError::Refused(..)) if *supported.start() < active => {
                self.replay_and_compare(stream, *supported.start(), checkpoint).map_err(|error| {
                    if matches!(error, CompactionError::Fault(_)) { error } else { refused }
                })
            }
            result => result,
        }
    }

    /// Since format 6, `apply` meets all personal values in their newest spelling. The first replay
    /// needs no keys, and suffices unless `apply` has compared values of two spellings.
    fn replay_and_compare(
        &mut self,
        stream: &CompactedStream,
        version: u32,
        checkpoint: &Checkpoint,
    ) -> Result<TableDigest, CompactionError> {
        let can_respell = self.code_at(checkpoint)?.personal_fields().is_some()
            && format::active(checkpoint.rows())? >= Format::V6;
        match self.replay_in_spelling(stream, version, checkpoint, Spelling::Recorded) {
            Err(CompactionError::Refused(..)) if can_respell => {
                self.replay_in_spelling(stream, version, checkpoint, Spelling::Newest)
            }
            result => result,
        }
    }

    fn replay_in_spelling(
        &mut self,
        stream: &CompactedStream,
        version: u32,
        checkpoint: &Checkpoint,
        spelling: Spelling,
    ) -> Result<TableDigest, CompactionError> {
        let service = &*self.code_at(checkpoint)?;
        let mut reader = stream.clone();
        let mut next = || {
            let Some(mut batch) = reader.next_batch()? else { return Ok(None) };
            if spelling == Spelling::Newest {
                respell(service, checkpoint.rows(), batch.tenant(), &mut batch.events)?;
            }
            Ok(Some(vec![batch]))
        };
        let (replayed, mut digest) =
            (self.replay(service, stream, version, &mut next)?, Default::default());
        let (schema, states) = (service.schema(), [checkpoint.rows(), &replayed.state]);
        for (id, tenant) in stream.tenants().iter().filter(|(_, tenant)| !tenant.has_moved) {
            if let Some(row) = compare_tables(schema, *id, states, &mut digest)? {
                return Err(CompactionError::Refused(name_of(tenant), WrongRule::Row(row)));
            }
            (self.progress)(CompactionProgress::Compared(digest.rows));
        }
        Ok(digest)
    }

    /// Applies the events of those tenants of a stream that have not moved.
    fn replay(
        &mut self,
        service: &dyn Service,
        stream: &CompactedStream,
        version: u32,
        next: &mut dyn FnMut() -> Result<Option<Vec<StreamBatch>>, Fault>,
    ) -> Result<Scratch, CompactionError> {
        let (mut rows, mut count) = (Scratch::create(self.scratch, "replay.", &self.states)?, 0);
        let mut replay = EventReplay::begin(service, &mut rows.state, version)?;
        (self.progress)(CompactionProgress::Replayed(0));
        while let Some(batches) = next()? {
            for batch in batches {
                let tenant = stream.tenants().get(&batch.tenant());
                let Some(tenant) = tenant.filter(|tenant| !tenant.has_moved) else { continue };
                let applied = replay.apply(&mut rows.state, batch.tenant(), &batch.events);
                applied.map_err(|failure| refusal(tenant, failure, WrongRule::ApplyFailed))?;
                count += batch.events.len() as u64;
                rows.commit()?;
            }
            (self.progress)(CompactionProgress::Replayed(count));
        }
        (self.progress)(CompactionProgress::Compared(0));
        Ok(rows)
    }
}

fn name_of(tenant: &StreamTenant) -> String {
    tenant.name.clone().unwrap_or_else(|| format!("with the id {}", tenant.id))
}

fn refusal(
    tenant: &StreamTenant,
    failure: Failure,
    effect: fn(String) -> WrongRule,
) -> CompactionError {
    match failure {
        Failure::Fault(fault) => CompactionError::Fault(fault),
        Failure::Bug(message) => CompactionError::Refused(name_of(tenant), effect(message)),
        Failure::Refused(it) => CompactionError::Refused(name_of(tenant), effect(it.message)),
    }
}

/// The rows at the end of the new stream.
struct Checkpoint(ArchivedState);

impl Checkpoint {
    fn rows(&self) -> &dyn Keyspace {
        &self.0.executor.writer.state
    }

    fn is_erased(&self, id: TenantId) -> Result<bool, Fault> {
        Ok(self.rows().get(&erased_key(id))?.is_some()
            || tenant_removal::reason(self.rows(), id)? == Reason::Erased)
    }

    fn has_arrived(&self, id: TenantId) -> Result<bool, Fault> {
        Ok(Residence::of(self.rows(), id)?.origin.is_some())
    }

    fn last_event(&self, id: TenantId) -> Result<u64, Fault> {
        let row = self.rows().get(&rows::key(id, row_numbers::TENANT_ROW, &()))?;
        Ok(row.map_or(0, |row| TenantRow::decode(&row).last_event))
    }

    /// Returns true if the stream may receive the events from before the arrival of a tenant.
    fn can_join(&self, id: TenantId) -> Result<bool, Fault> {
        let space = self.rows();
        Ok(self.has_arrived(id)?
            && directory::tenant(space, &directory::tenant_name(space, id)?)? == Some(id)
            && format::active(space)? >= Format::V5)
    }

    /// Fails if the stream lacks a tenant that has recorded events here. Returns the tenants that
    /// are not erased, and cannot be checked because their keys are destroyed.
    fn check_tenants(&self, stream: &CompactedStream) -> Result<Vec<TenantId>, Fault> {
        let (space, mut unreadable) = (self.rows(), Vec::new());
        for id in directory::tenant_ids(space)? {
            if stream.tenants().contains_key(&id) || self.is_erased(id)? {
                continue;
            }
            if self.0.executor.writer.state.keys().is_destroyed(id) {
                unreadable.push(id);
            } else if self.last_event(id)? > 0 && !self.has_arrived(id)? {
                return Err(self.lacking_events(id));
            }
        }
        Ok(unreadable)
    }

    fn lacking_events(&self, id: TenantId) -> Fault {
        let detail = format!(
            "the compacted stream lacks events of {id}; run `archive compact --from-originals` \
             with the keyring of the cluster"
        );
        self.0.archive.fault("compact", detail)
    }

    /// Fails unless later entries erase these tenants. A test cluster may have destroyed their keys
    /// in its copy of the keyring.
    fn check_erased_later(
        mut self,
        tenants: &[TenantId],
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), Fault> {
        for id in tenants {
            while !self.is_erased(*id)? {
                let entries = self.0.next_entries(Moment::End)?;
                let Some(last) = entries.last() else {
                    let detail = format!(
                        "the keyring lacks the key of {id}, and the archive has no erasure of \
                         this tenant; use the keyring of the cluster, or run `backup --to URL` if \
                         the cluster has erased the tenant"
                    );
                    return Err(self.0.archive.fault("compact", detail));
                };
                self.0.advance(Moment::Entry(last.index), progress)?;
            }
        }
        Ok(())
    }

    /// Describes a tenant before its first event. Returns `None` for an erased tenant.
    fn tenant(&self, id: TenantId, first_event: u64) -> Result<Option<StreamTenant>, Fault> {
        let space = self.rows();
        if self.0.executor.writer.state.keys().is_destroyed(id) || self.is_erased(id)? {
            return Ok(None);
        }
        if first_event > 1 && !self.has_arrived(id)? {
            return Err(self.lacking_events(id));
        }
        let name = space.get(&rows::key(TenantId::PLATFORM, row_numbers::TENANT_NAME, &id.0))?;
        let name = name.map(|name| String::from_utf8_lossy(&name).into_owned());
        let counter = space.get(&rows::key(id, ID_COUNTER, &()))?;
        let counter = counter.and_then(|bytes| bytes[..].try_into().ok());
        Ok(Some(StreamTenant {
            id: id.0,
            name: name.or_else(|| (id == TenantId::DEFAULT).then(|| "default".to_owned())),
            first_event,
            last_event: first_event - 1,
            last_id: counter.map_or(0, u64::from_be_bytes),
            has_moved: first_event > 1 || tenant_removal::is_removed(space, id)?,
            awaits_earlier_events: first_event > 1 && self.can_join(id)?,
        }))
    }
}

/// The results of the rules so far.
struct Groups {
    rows: Scratch,
    /// `None` for an erased tenant.
    tenants: BTreeMap<TenantId, Option<StreamTenant>>,
    original: EventTotals,
    /// The number of added events.
    position: u64,
}

impl Groups {
    /// Extends the range of original events of a tenant.
    fn count(&mut self, checkpoint: &Checkpoint, record: &RecordEvents) -> Result<(), Fault> {
        let RecordEvents { tenant: id, first, ref events } = *record;
        if let Entry::Vacant(vacant) = self.tenants.entry(id) {
            vacant.insert(checkpoint.tenant(id, first)?);
        }
        let Some(Some(tenant)) = self.tenants.get_mut(&id) else { return Ok(()) };
        if first != tenant.last_event + 1 {
            let detail = format!(
                "event {first} of {id} follows event {}; run `archive verify`",
                tenant.last_event
            );
            return Err(checkpoint.0.archive.fault("compact", detail));
        }
        tenant.last_event += events.len() as u64;
        self.original.add(events);
        Ok(())
    }

    /// Adds an empty range of events for each tenant that has recorded none since its arrival.
    fn add_idle_arrivals(&mut self, checkpoint: &Checkpoint) -> Result<(), Fault> {
        for id in directory::tenant_ids(checkpoint.rows())? {
            if let Entry::Vacant(vacant) = self.tenants.entry(id)
                && checkpoint.can_join(id)?
            {
                vacant.insert(checkpoint.tenant(id, checkpoint.last_event(id)? + 1)?);
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        service: &dyn Service,
        id: TenantId,
        events: Vec<StreamEvent>,
    ) -> Result<(), CompactionError> {
        let Some(Some(tenant)) = self.tenants.get(&id) else { return Ok(()) };
        for event in events {
            self.position += 1;
            let (space, place) = (&mut self.rows.state, (id, self.position));
            if tenant.has_moved {
                compaction::keep(space, place, event)?;
            } else {
                compaction::add(service, space, place, event)
                    .map_err(|failure| refusal(tenant, failure, WrongRule::RuleFailed))?;
            }
        }
        Ok(self.rows.commit()?)
    }
}

/// Reads the events of the archived entries.
struct Originals {
    archive: Archive,
    keys: Keys,
    next: LogIndex,
}

impl Originals {
    fn new(archive: &Archive, keys: Keys, after: LogIndex) -> Result<Originals, Fault> {
        let (missing, _) = archive.start();
        if after < missing {
            let detail = format!(
                "the archive lacks the original entries up to {missing}, and only a compacted \
                 stream can replace them (see docs/operate/compaction.md)"
            );
            return Err(archive.fault("compact", detail));
        }
        Ok(Originals { archive: archive.clone(), keys, next: after.next() })
    }

    /// Returns the records of the next entries, or `None` after the entry `last`.
    fn read(&mut self, last: LogIndex) -> Result<Option<Vec<RecordEvents>>, Fault> {
        if self.next > last {
            return Ok(None);
        }
        let entries = self.archive.entries(self.next, COMPACTION_BATCH_BYTES)?;
        if entries.is_empty() {
            return Err(self.archive.missing_chunk(self.next));
        }
        let mut records = Vec::new();
        for entry in entries.iter().take_while(|entry| entry.index <= last) {
            self.next = entry.index.next();
            if entry.kind == KIND_DATA && !entry.data.is_empty() {
                let found = decrypt_entry(&self.keys, &entry.data).and_then(|it| events_of(&it));
                records.extend(found.map_err(|what| {
                    Fault::new(FaultKind::Archive, "read", format!("entry {}", entry.index), what)
                })?);
            }
        }
        Ok(Some(records))
    }
}

/// A temporary state.
struct Scratch {
    state: State,
}

impl Scratch {
    fn create(
        disk: &Arc<dyn Disk>,
        prefix: &'static str,
        options: &RebuildOptions,
    ) -> Result<Scratch, Fault> {
        let files = Staging::with_prefix(disk, prefix);
        files.clear()?;
        let (mut state, _) = State::open(Arc::new(files), options.state)?;
        state.set_replaying(true);
        Ok(Scratch { state })
    }

    /// Moves the written rows to the disk, once they fill a memtable.
    fn commit(&mut self) -> Result<(), Fault> {
        self.state.seal_entry(Chain(0));
        self.state.commit_entry(self.state.applied().index.next(), Term(0), Time(0));
        run_flushes(&mut self.state).map(drop)
    }
}
