//! The limits of a replica whose object store fails.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use onebox_replica::archive::{ArchiveConfig, ArchiveStatus, Descriptor};
use onebox_replica::limits::{
    ARCHIVE_DRAIN_TICKS_MAX, CHECKPOINT_UPLOAD_FAILURES_MAX, LOST_CHECKPOINT_TICKS_MAX,
};
use onebox_replica::peer::{PeerBody, RaftMessage, RaftMessageKind};
use onebox_replica::{Input, Limits, PeerId, PeerMessage, StopReason, TimelineId};
use onebox_service::{Fault, FaultKind};
use onebox_store::objects::ObjectStore;
use onebox_store::{Disk, LogIndex};

use crate::harness::Harness;
use crate::service::Replay;

#[derive(Debug, Default)]
struct Store(Mutex<Content>);

#[derive(Debug, Default)]
struct Content {
    objects: BTreeMap<String, Vec<u8>>,
    /// Uploads fail if their name contains this text.
    failing: Option<&'static str>,
}

impl Store {
    fn content(&self) -> MutexGuard<'_, Content> {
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
}

fn connect(harness: &mut Harness, checkpoint_bytes: u64) -> Arc<Store> {
    let store = Arc::new(Store::default());
    harness.replica.set_archive(ArchiveConfig {
        store: Arc::clone(&store) as _,
        descriptor: Descriptor::new("cells", TimelineId(1), 0, 1),
        interval_ticks: 1,
        chunk_bytes: 1 << 20,
        checkpoint_bytes,
        history_bytes: 0,
        samples: 0,
    });
    store
}

fn status(harness: &Harness) -> ArchiveStatus {
    harness.replica.status().archive.expect("the replica has an archive")
}

/// Returns the number of ticks until a condition holds.
#[track_caller]
fn tick_until(harness: &mut Harness, condition: impl Fn(&Harness) -> bool) -> u64 {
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
        let heartbeat = PeerMessage { from: 99, to, body, ..PeerMessage::default() };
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
