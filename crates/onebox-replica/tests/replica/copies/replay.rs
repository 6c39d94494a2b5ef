//! Tests of samples, and of the replay of timers, messages, roles, random numbers and secrets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use onebox_copies::replay::{self, Change, Report, Scope, Skip};
use onebox_copies::{ArchivedState, Moment, RebuildOptions};
use onebox_replica::archive::{ArchiveConfig, Descriptor};
use onebox_replica::limits::{REPLAY_EXAMPLES_MAX, SAMPLE_BYTES_MAX, SAMPLES_BYTES_MAX};
use onebox_replica::{Limits, TimelineId};
use onebox_service::attempt::{Attempt, Command};
use onebox_service::{Caller, Fault, Service};
use onebox_store::memory::MemoryDisk;
use onebox_store::objects::ObjectStore;
use onebox_store::state::StateOptions;
use onebox_store::{Disk, NodeId};

use crate::capabilities::deliveries::{after, deliver};
use crate::harness::{Harness, call, set, with_key};
use crate::service::{
    Cells, FOR_CLERKS, FRAGILE, NEW_ID, PANICS, RANDOM, READS, REFUSED, Replay, Request, SCHEDULE,
    SECRET, SET,
};

#[derive(Debug, Default)]
struct Objects(Mutex<BTreeMap<String, Vec<u8>>>);

impl ObjectStore for Objects {
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.0.lock().expect("no test panics").get(name).cloned())
    }
    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault> {
        Ok(self.0.lock().expect("no test panics").insert(name.to_owned(), bytes).is_none())
    }
    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        let objects = self.0.lock().expect("no test panics");
        let names = objects.keys().filter_map(|name| name.strip_prefix(folder)?.strip_prefix('/'));
        Ok(names.filter(|name| *name > after).take(count).map(str::to_owned).collect())
    }
}

pub(crate) fn archive(samples: u32) -> ArchiveConfig {
    ArchiveConfig {
        store: Arc::new(Objects::default()),
        descriptor: Descriptor::new("cells", TimelineId(1), 0, 1),
        interval_ticks: 1,
        chunk_bytes: 1 << 20,
        checkpoint_bytes: 1 << 30,
        history_bytes: 1 << 30,
        samples,
    }
}

pub(crate) fn replay(config: &ArchiveConfig, build: Replay) -> Report {
    let archive = config.open().expect("the store works").expect("the leader has uploaded");
    let state =
        StateOptions { cache_bytes: 1 << 20, hash_seed: 1, flush_bytes_target: 1, node: NodeId(1) };
    let options =
        RebuildOptions { limits: Limits::default(), state, members: None, events_only: true };
    let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let service: Arc<dyn Service> = Arc::new(Cells(build));
    let mut report = Report::default();
    ArchivedState::open(archive, &disk, &service, options, Moment::End, &mut |_| {})
        .and_then(|mut state| {
            replay::replay(&mut state, Scope::default(), &mut report, &mut |_, _| {})
        })
        .expect("the archive is valid");
    report
}

/// Archives the requests of `send`, which receives a session.
pub(crate) fn record(samples: u32, send: impl FnOnce(&mut Harness, u64)) -> ArchiveConfig {
    let (mut harness, config) = (Harness::new(Limits::default()), archive(samples));
    harness.replica.set_archive(config.clone());
    let session = harness.session();
    send(&mut harness, session);
    for _ in 0..4 {
        harness.run_until_idle();
        harness.tick();
    }
    config
}

fn request(key: &str) -> Request {
    Request { key: key.to_owned(), ..Request::default() }
}

fn with_roles(roles: &[&str], mut attempt: Attempt) -> Attempt {
    if let Command::Call { caller, .. } = &mut attempt.command {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        *caller = Caller { name: "ann".to_owned(), roles, has_all_roles: false };
    }
    attempt
}

#[test]
fn only_a_changed_build_has_differences() {
    let archive = record(9, |harness, session| {
        let keys = [FRAGILE, RANDOM, REFUSED, RANDOM, FRAGILE];
        deliver(harness, after(0), &keys).expect("the messages are valid");
        for (sequence, key) in (1..).zip([FRAGILE, RANDOM, REFUSED, PANICS]) {
            harness.send(call(
                session,
                sequence,
                SCHEDULE,
                &Request { steps: sequence, ..request(key) },
            ));
        }
        harness.send(call(session, 5, NEW_ID, &request("")));
        harness.send(with_roles(&["a", "b"], set(session, 6, RANDOM, b"")));
        harness.send(with_roles(&[], set(session, 7, RANDOM, b"")));
        harness.send(with_key("k", with_roles(&["a"], set(session, 8, FOR_CLERKS, b""))));
        harness.send(set(session, 9, "cell", SECRET));
        harness.send(set(session, 10, REFUSED, SECRET));
        harness.send(set(session, 11, FRAGILE, b""));
    });
    let report = replay(&archive, Replay::Correct);
    assert_eq!((report.differences(), report.records, report.samples), (0, 16, 1), "{report:?}");
    assert_eq!(report.skipped, BTreeMap::from([(Skip::Secrets, 1), (Skip::Interrupted, 1)]));
    let report = replay(&archive, Replay::DecidesWrongly);
    let group = &report.groups[&("Set".to_owned(), Change::Events)];
    assert_eq!(
        (report.differences(), group.count, group.examples.len()),
        (4, 4, REPLAY_EXAMPLES_MAX)
    );
    let report = replay(&archive, Replay::Panics);
    assert_eq!(Vec::from_iter(report.groups.into_keys()), [("Set".to_owned(), Change::Rows)]);
}

#[test]
fn a_sample_runs_between_the_same_writes_as_its_request() {
    let archive = record(99, |harness, session| {
        // Each turn begins and ends with a sample. The entries of earlier turns are not committed.
        for sequence in 1..=15 {
            let key = if sequence % 5 % 2 == 0 && sequence % 5 > 0 { "cell" } else { READS };
            harness.send(set(session, sequence, key, &[sequence as u8]));
            if sequence % 5 == 0 {
                harness.turn();
            }
        }
    });
    let report = replay(&archive, Replay::Correct);
    assert_eq!((report.differences(), report.records, report.samples), (0, 6, 9), "{report:?}");
}

#[test]
fn frequent_results_do_not_displace_a_rare_one_and_samples_are_bounded() {
    let samples = |quota, bytes| {
        let archive = record(quota, |harness, session| {
            for sequence in 1..=100 {
                harness.execute(set(session, sequence, REFUSED, &vec![0; bytes]));
            }
            harness.execute(call(session, 101, SET, &request(PANICS)));
        });
        replay(&archive, Replay::Correct).samples as usize
    };
    assert_eq!(samples(2, 0), 2 + 1);
    assert_eq!(samples(2, SAMPLE_BYTES_MAX), 1);
    assert_eq!(samples(100, 60_000), SAMPLES_BYTES_MAX / 60_000 + 1);
}
