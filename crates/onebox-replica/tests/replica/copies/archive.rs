//! The limits of a replica whose object store fails, or has given up old entries.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use onebox_copies::pipeline::{Candidates, Damage};
use onebox_copies::replacement::Replacement;
use onebox_copies::survivor::Survivor;
use onebox_copies::{
    Compacted, CompactedStream, Compaction, CompactionOptions, Moment, RebuildOptions,
};
use onebox_replica::archive::{
    Archive, ArchiveConfig, ArchiveEnd, ArchiveStatus, Descriptor, EntriesUpload,
};
use onebox_replica::limits::{
    ARCHIVE_DELAY_TICKS_MAX, ARCHIVE_DRAIN_TICKS_MAX, CHECKPOINT_UPLOAD_FAILURES_MAX,
    COMPACTION_BATCH_BYTES, DELETED_OBJECTS_PER_LISTING, LOST_CHECKPOINT_TICKS_MAX,
};
use onebox_replica::peer::{PeerBody, RaftMessage, RaftMessageKind};
use onebox_replica::{
    Input, Limits, MembershipChange, PeerId, PeerMessage, StopReason, TimelineId,
};
use onebox_service::older_build::OlderBuild;
use onebox_service::{Fault, FaultKind, Format, Service, TenantId};
use onebox_store::keys::Keys;
use onebox_store::log::{LogEntry, LogOptions};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::objects::ObjectStore;
use onebox_store::state::StateOptions;
use onebox_store::{Disk, LogIndex, NodeId};

use crate::harness::{Harness, Member};
use crate::service::{Cells, Replay};

#[derive(Debug, Default)]
pub(super) struct Store(Mutex<Content>);

#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// Uploads fail if their name contains this text.
    failing: Option<&'static str>,
}

impl Store {
    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().expect("the store does not panic")
    }
}

impl ObjectStore for Store {
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.content().objects.get(name).cloned())
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault> {
        let mut content = self.content();
        if content.failing.is_some_and(|text| name.contains(text)) {
            return Err(Fault::new(FaultKind::Archive, "create", name, "timeout"));
        }
        let is_new = !content.objects.contains_key(name);
        content.objects.entry(name.to_owned()).or_insert(bytes);
        Ok(is_new)
    }

    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        let (content, prefix) = (self.content(), format!("{folder}/"));
        let names = content.objects.keys().filter_map(|name| name.strip_prefix(&prefix));
        Ok(names.filter(|name| *name > after).take(count).map(str::to_owned).collect())
    }

    fn delete(&self, name: &str) -> Result<(), Fault> {
        self.content().objects.remove(name);
        Ok(())
    }
}

pub(super) fn connect(harness: &mut Harness, checkpoint_bytes: u64) -> Arc<Store> {
    let store = Arc::new(Store::default());
    harness.replica.set_archive(config(&store, checkpoint_bytes));
    store
}

pub(super) fn config(store: &Arc<Store>, checkpoint_bytes: u64) -> ArchiveConfig {
    ArchiveConfig {
        store: Arc::clone(store) as _,
        descriptor: Descriptor::new("cells", TimelineId(1), 0, 1),
        interval_ticks: 1,
        chunk_bytes: 1 << 20,
        checkpoint_bytes,
        history_bytes: 0,
        samples: 0,
    }
}

pub(super) fn status(harness: &Harness) -> ArchiveStatus {
    harness.replica.status().archive.expect("the replica has an archive")
}

/// Returns the number of ticks until a condition holds.
#[track_caller]
pub(super) fn tick_until(harness: &mut Harness, condition: impl Fn(&Harness) -> bool) -> u64 {
    for ticks in 0..1_000 {
        harness.run_until_idle();
        if condition(harness) {
            return ticks;
        }
        harness.tick();
    }
    panic!("the condition never holds: {:?}", harness.replica.status());
}

#[test]
fn a_shutdown_waits_for_the_last_upload_until_the_limit() {
    for (failing, ticks) in [(None, 1), (Some("/entries/"), ARCHIVE_DRAIN_TICKS_MAX)] {
        let mut harness = Harness::new(Limits::default());
        let store = connect(&mut harness, u64::MAX);
        let session = harness.session();
        store.content().failing = failing;
        harness.set(session, "a", b"1");
        harness.inputs.push(Input::Drain);
        assert_eq!(tick_until(&mut harness, |harness| harness.host.drained), ticks);
        let is_archived = status(&harness).end.index == harness.replica.status().applied;
        assert_eq!(is_archived, failing.is_none());
    }
}

#[test]
fn the_upload_of_a_checkpoint_starts_over_at_the_limit_of_failures() {
    let limit = CHECKPOINT_UPLOAD_FAILURES_MAX;
    for (failures, starts_over) in [(limit - 1, false), (limit, true)] {
        let mut harness = Harness::new(Limits::default());
        let session = harness.session();
        let store = connect(&mut harness, u64::MAX);
        store.content().failing = Some("/rows/");
        tick_until(&mut harness, |harness| status(harness).failures == failures);
        store.content().failing = None;
        harness.set(session, "a", b"1");
        let written = harness.replica.status().applied;
        tick_until(&mut harness, |harness| status(harness).checkpoint > LogIndex(0));
        assert_eq!(status(&harness).checkpoint >= written, starts_over, "{failures} failures");
    }
}

/// Returns the first node of a cluster, after a start with a trimmed history and no checkpoint.
fn founder_without_state() -> Harness {
    let mut harness = Harness::sized(Limits::default(), 64 << 10, 1 << 20);
    connect(&mut harness, 1);
    let session = harness.session();
    for _ in 0..200 {
        harness.tick();
        harness.set(session, "a", &[7; 2_000]);
    }
    assert!(harness.replica.status().local_from > LogIndex(1), "the history is trimmed");
    harness.disk.remove("checkpoint.redb").expect("the checkpoint exists");
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    connect(&mut harness, 1);
    harness
}

/// The entries that it has lost may have added voters, who have committed further entries.
#[test]
fn a_founder_without_a_state_is_not_taken_for_an_old_copy() {
    assert_eq!(founder_without_state().replica.is_old_copy(LogIndex(1 << 40)), Ok(false));
}

#[test]
fn a_founder_without_a_state_requests_it_from_a_leader() {
    let mut harness = founder_without_state();
    let (to, term) = (PeerId::of(harness.member.node).0, harness.replica.status().term.0 + 1);
    let step = |harness: &mut Harness| {
        harness.tick();
        harness.turn();
        harness.sync_frame();
    };
    for _ in 0..2 * LOST_CHECKPOINT_TICKS_MAX {
        let kind = RaftMessageKind::Heartbeat as i32;
        let body = Some(PeerBody::Raft(RaftMessage { kind, term, ..RaftMessage::default() }));
        let heartbeat = PeerMessage {
            from: 99,
            to,
            body,
            format_max: Format::NEWEST.0,
            ..PeerMessage::default()
        };
        harness.inputs.push(Input::Peer(Box::new(heartbeat)));
        step(&mut harness);
    }
    assert!(harness.host.stop.is_none(), "{:?}", harness.host.stop);
    let mut sent = harness.host.messages.iter();
    assert!(sent.any(|message| matches!(message.body, Some(PeerBody::SnapshotRequest(_)))));

    // The leader fails. The next start tries the archive again.
    (0..2 * LOST_CHECKPOINT_TICKS_MAX).for_each(|_| step(&mut harness));
    assert!(matches!(harness.host.stop, Some(StopReason::Reopen)), "{:?}", harness.host.stop);
}

#[test]
fn a_founder_without_a_state_and_without_a_leader_stops_at_the_limit() {
    let mut harness = founder_without_state();
    let term = harness.replica.status().term;
    let ticks = tick_until(&mut harness, |harness| harness.host.stop.is_some());
    let status = harness.replica.status();
    assert_eq!((ticks, status.term, status.leader), (LOST_CHECKPOINT_TICKS_MAX, term, None));
    let reason = harness.host.stop.expect("the replica has stopped").to_string();
    assert!(reason.contains("when its archive is reachable"), "{reason}");
}

pub(super) fn rebuild_options() -> RebuildOptions {
    // The groups of a compaction do not fit into one memtable.
    let (cache_bytes, flush_bytes_target) = (1 << 20, 256 << 10);
    let state = StateOptions { cache_bytes, hash_seed: 1, flush_bytes_target, node: NodeId(1) };

    RebuildOptions { limits: Limits::default(), state, members: None, events_only: false }
}

/// Compacts an archive. Returns the result of `then`.
pub(super) fn compact<T>(config: &ArchiveConfig, then: impl FnOnce(&mut Compaction<'_>) -> T) -> T {
    compact_with(&(Arc::new(Cells(Replay::Correct)) as _), config, then)
}

fn compact_with<T>(
    service: &Arc<dyn Service>,
    config: &ArchiveConfig,
    then: impl FnOnce(&mut Compaction<'_>) -> T,
) -> T {
    let scratch: &Arc<dyn Disk> = &(Arc::new(MemoryDisk::new()) as _);
    let states = rebuild_options();
    let archive = config.open().unwrap().expect("the archive exists");
    let mut compaction = Compaction { archive, service, scratch, states, progress: &mut |_| {} };
    let options = CompactionOptions {
        until: Moment::End,
        from_originals: false,
        run: 1,
        part_bytes: 1 << 20,
    };
    assert!(matches!(compaction.run(options).unwrap(), Compacted::Published(..)));
    then(&mut compaction)
}

/// Returns a replica that keeps its history, and has archived each write in a chunk of its own.
pub(super) fn with_archived_writes(writes: usize) -> (Harness, Arc<Store>, ArchiveConfig) {
    let (mut harness, store) =
        (Harness::sized(Limits::default(), 64 << 10, 1 << 20), Arc::default());
    let config = ArchiveConfig { history_bytes: u64::MAX, ..config(&store, 1) };
    harness.replica.set_archive(config.clone());
    let session = harness.session();
    for _ in 0..writes {
        harness.set(session, "a", &[7; 1_000]);
        tick_until(&mut harness, |it| status(it).end.index == it.replica.status().applied);
    }
    (harness, store, config)
}

#[test]
fn a_copy_relies_only_on_an_archive_that_has_its_missing_entries() {
    let (_, _, original) = with_archived_writes(5);
    let ArchiveEnd { index, hash, .. } = original.open().unwrap().unwrap().end().unwrap();
    let descriptor = Descriptor::new("cells", TimelineId(2), 0, 1);
    let copy = ArchiveConfig { descriptor, ..original.clone() };
    let end =
        |config: &ArchiveConfig, last| config.range_until((last, hash)).unwrap().map(|it| it.last);
    assert_eq!(end(&copy, index), Some(index));
    assert_eq!(end(&copy, index.next()), None);
    // The archive of the replica's own timeline is still behind.
    assert_eq!(end(&original, index.next()), None);
}

#[test]
fn a_checkpoint_before_the_first_request_needs_no_version_of_apply() {
    // The first entry of any other partition would activate a format and a version.
    let member = Member { origin: onebox_replica::Origin::Added, ..Member::single(Format::NEWEST) };
    let mut harness = Harness::member(Limits::default(), 64 << 10, 1 << 20, member);
    // A membership change fills the log without a request.
    let (store, token) = (Arc::default(), harness.token());
    let config = config(&store, 1);
    harness.replica.set_archive(config.clone());
    harness.run_until_idle();
    harness.inputs.push(Input::ChangeMembership(token, MembershipChange::AddLearner(PeerId(9))));
    for _ in 0..50 {
        harness.tick();
        harness.turn();
        harness.sync_frame();
        harness.run_jobs();
    }
    let without_version_1 = OlderBuild { service: Arc::new(Cells(Replay::Correct)), version: 2 };
    compact_with(&(Arc::new(without_version_1) as _), &config, |_| {});
}

#[test]
fn a_stream_has_the_events_without_rules_in_bounded_batches() {
    let (_, _, config) = with_archived_writes(2 * COMPACTION_BATCH_BYTES / 1_000);
    let mut archive = compact(&config, |compaction| compaction.archive.clone());
    let mut stream = CompactedStream::open(&archive, &Keys::default()).unwrap().unwrap();
    let batches = Vec::from_iter(std::iter::from_fn(|| stream.next_batch().unwrap()));
    let lengths = Vec::from_iter(batches.iter().map(|batch| batch.events.len()));
    assert!(lengths.len() > 1 && lengths[0] * 1_000 <= COMPACTION_BATCH_BYTES, "{lengths:?}");

    let mut originals = Vec::new();
    for index in 1..=stream.index().0 {
        let entry = archive.entries(LogIndex(index), 0).unwrap().remove(0);
        let records = onebox_copies::event_replay::events_of(&entry.data);
        originals.extend(records.into_iter().flatten().flat_map(|record| record.events));
    }
    assert!(batches.iter().flat_map(|batch| &batch.events).eq(&originals));
    let tenant = &stream.tenants()[&TenantId::DEFAULT];
    let range = (tenant.name.as_deref(), tenant.first_event, tenant.last_event);
    assert_eq!(range, (Some("default"), 1, originals.len() as u64));
}

#[test]
fn a_timeline_that_begins_after_a_cut_inherits_the_stream_of_equal_entries() {
    let (_, store, config) = with_archived_writes(20);
    let mut original = config.open().unwrap().unwrap();
    let indexes = || (0..=config.open().unwrap().unwrap().end().unwrap().index.0).map(LogIndex);
    let hashes = Vec::from_iter(indexes().map(|it| original.hash_at(it).unwrap().unwrap()));
    let entries = Vec::from_iter(indexes().flat_map(|it| original.entries(it, 0).unwrap()));
    let begin = |before: usize, entries: &[LogEntry]| {
        store.content().objects.retain(|name, _| !name.contains(&TimelineId(2).to_string()));
        let (before, hash, entries) = (LogIndex(before as u64), hashes[before], &entries[before..]);
        let descriptor = Descriptor::new("cells", TimelineId(2), 0, 1).starting_after(before, hash);
        let mut upload = EntriesUpload::begin(&config.store, descriptor, before).unwrap();
        upload.append(entries.to_vec()).unwrap();
        Archive::open(&config.store, TimelineId(2), 0).unwrap().unwrap()
    };
    let cut = compact(&config, |it| it.plan_cut(Moment::End).unwrap().expect("old chunks exist"));
    let last = cut.last().0 as usize;

    // This timeline begins between the plan and the deletion.
    begin(1, &entries);
    let error = original.give_up(&cut, &mut |_| {}).expect_err("it has a child").to_string();
    assert!(error.contains("continues this timeline"), "{error}");
    store.content().objects.retain(|name, _| !name.contains(&TimelineId(2).to_string()));
    original.give_up(&cut, &mut |_| {}).unwrap();

    // The replacement of an archive begins at its cut.
    let replaced = Arc::<Store>::default();
    let descriptor = original.descriptor().clone();
    let end = (LogIndex(entries.len() as u64), hashes[entries.len()]);
    let mut replacement =
        Replacement::plan(Some(&config.store), &(Arc::clone(&replaced) as _), descriptor, end)
            .unwrap();
    replacement.copy_entries(&mut |_| {}).unwrap();
    replacement.copy_checkpoints(&mut |_| {}).unwrap();

    for (is_replaced, before) in [(false, last), (false, 1), (true, last), (true, 1)] {
        if is_replaced {
            store.content().objects = replaced.content().objects.clone();
        }
        let child = begin(before, &entries);
        assert_eq!((child.parent(), child.given_up()), (Some(TimelineId(1)), cut.last()));
        let mut stream = CompactedStream::open(&child, &Keys::default()).unwrap().unwrap();
        assert_eq!(stream.index(), cut.oldest_state());
        assert!(stream.next_batch().unwrap().is_some());

        let mut other = entries.clone();
        other[last].data = entries[last - 1].data.clone();
        assert_eq!(begin(before, &other).newest_stream().unwrap(), None);
    }
}

/// A backup after a cut lacks the older entries. The timeline of its restore begins with the later
/// entries, and gets its first checkpoint when the restored node runs.
#[test]
fn a_recovery_needs_no_archived_state_before_the_checkpoint_of_its_survivor() {
    let (harness, store, config) = with_archived_writes(20);
    let cut = compact(&config, |it| it.plan_cut(Moment::End).unwrap().expect("old chunks exist"));
    let mut original = config.open().unwrap().unwrap();
    original.give_up(&cut, &mut |_| {}).unwrap();
    let (before, hash) = original.start();
    let end = original.end().unwrap().index;
    let later = (before.0 + 1..=end.0).flat_map(|it| original.entries(LogIndex(it), 0).unwrap());
    let descriptor = Descriptor::new("cells", TimelineId(2), 0, 1).starting_after(before, hash);
    let mut upload = EntriesUpload::begin(&config.store, descriptor, before).unwrap();
    upload.append(later.collect()).unwrap();

    for parent in [Some(TimelineId(1)), None] {
        if parent.is_none() {
            store.content().objects.retain(|name, _| name.contains(&TimelineId(2).to_string()));
        }
        let archive = Archive::open(&config.store, TimelineId(2), 0).unwrap().unwrap();
        assert_eq!((archive.parent(), archive.checkpoints().unwrap().len()), (parent, 0));
        let image = harness.disk.crash_image(0, CrashKind::KeepAll);
        let options = LogOptions { segment_bytes: 64 << 10, node: harness.member.node };
        let survivor = Survivor::open(&(Arc::new(image) as _), options).unwrap();
        assert!(survivor.checkpoint() >= before);
        let mut candidates = Candidates::new(0, Keys::default());
        candidates.survivors.push(("survivor".to_owned(), Ok(survivor)));
        candidates.archive = Some(archive);
        let chosen = candidates.choose(Damage::Refused).map(|(it, _)| (it.name, it.end.index));
        assert_eq!(chosen, Ok(("survivor".to_owned(), end)));
    }
}

#[test]
fn readers_uploaders_and_trims_respect_entries_that_are_given_up() {
    let (mut harness, store, config) = with_archived_writes(2 * DELETED_OBJECTS_PER_LISTING + 200);
    let chunks = || store.content().objects.keys().filter(|it| it.contains("/entries/")).count();
    let (mut reader, before) = (config.open().unwrap().unwrap(), chunks());
    // This uploader has stalled since the archive was empty.
    let first = reader.entries(LogIndex(1), 0).unwrap();
    let objects = store.content().objects.clone();
    store.content().objects.retain(|name, _| name.starts_with("timelines/"));
    let descriptor = config.descriptor.clone();
    let mut stalled = EntriesUpload::begin(&config.store, descriptor, LogIndex(0)).unwrap();
    store.content().objects = objects;

    let cut = compact(&config, |compaction| {
        let cut = compaction.plan_cut(Moment::End).unwrap().expect("old chunks exist");
        compaction.archive.give_up(&cut, &mut |_| {}).unwrap();
        cut.last()
    });
    assert!(before - chunks() > DELETED_OBJECTS_PER_LISTING);
    assert_eq!(chunks() as u64, status(&harness).end.index.0 - cut.0);
    let error = reader.entries(cut, 0).expect_err("the entry is gone").to_string();
    assert!(error.contains("are given up"), "{error}");
    stalled.append(first).unwrap();
    assert_eq!(stalled.end().index, status(&harness).end.index);

    harness.replica.set_archive(ArchiveConfig { history_bytes: 0, ..config });
    let session = harness.session();
    while harness.replica.status().local_from <= cut {
        harness.set(session, "a", &[7; 2_000]);
        harness.tick();
        harness.run_until_idle();
        assert_eq!(status(&harness).failures, 0);
    }
}

#[test]
fn an_archive_is_current_until_its_uploads_are_late() {
    let mut harness = Harness::new(Limits::default());
    let store = connect(&mut harness, u64::MAX);
    assert!(!status(&harness).is_current && status(&harness).restorable_until.is_none());
    let session = harness.session();
    tick_until(&mut harness, |harness| status(harness).is_current);

    store.content().failing = Some("/entries/");
    harness.set(session, "a", b"1");
    tick_until(&mut harness, |harness| status(harness).failures > 0);
    let before = status(&harness);
    assert!(before.is_current && before.restorable_until.is_some());
    for _ in 0..ARCHIVE_DELAY_TICKS_MAX + 2 {
        harness.tick();
        harness.run_until_idle();
    }
    assert!(!status(&harness).is_current);
    assert_eq!(status(&harness).restorable_until, before.restorable_until);

    store.content().failing = None;
    tick_until(&mut harness, |harness| status(harness).is_current);
}
