//! A second site under power losses, store faults and an unreachable primary, and the fence.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use fastrand::Rng;
use onebox_replica::archive::follower::{Follower, Primary, convert_to_replica};
use onebox_replica::archive::promotion::{DataLoss, take_over};
use onebox_replica::archive::{ArchiveConfig, Descriptor, verify};
use onebox_replica::{
    AckPolicy, Bootstrap, Durability, EndedTimeline, Input, Limits, ReplicaConfig, TimelineId,
    timeline,
};
use onebox_service::attempt::Reply;
use onebox_service::mutant::enable_mutant;
use onebox_service::{Code, Fault, FaultKind, Service, Time};
use onebox_store::log::{LogEntry, LogOptions};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::objects::ObjectStore;
use onebox_store::{Disk, LogIndex, NodeId};

use crate::harness::{Harness, SECOND, assert_refused, call, set, was_repeated};
use crate::service::{Cells, Replay, Request, SCHEDULE};

const SEEDS: u64 = 100;
const OLD: TimelineId = TimelineId(1);
const NEW: TimelineId = TimelineId(2);
const LOG: LogOptions = LogOptions { segment_bytes: 32 << 10, node: NodeId(8) };

#[derive(Debug)]
struct Store(Mutex<Objects>);

#[derive(Debug)]
struct Objects {
    by_name: BTreeMap<String, Vec<u8>>,
    rng: Rng,
    failure_percent: u32,
}

impl Store {
    fn access(&self) -> Result<MutexGuard<'_, Objects>, Fault> {
        let mut objects = self.0.lock().unwrap();
        let works = objects.rng.u32(..100) >= objects.failure_percent;
        works.then_some(objects).ok_or(Fault::new(FaultKind::Archive, "use", "store", "injected"))
    }
}

impl ObjectStore for Store {
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.access()?.by_name.get(name).cloned())
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault> {
        let is_new = self.get(name)?.is_none();
        self.access()?.by_name.entry(name.to_owned()).or_insert(bytes);
        self.access().map(|_| is_new)
    }

    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        let (objects, prefix) = (self.access()?, format!("{folder}/"));
        let names = objects.by_name.keys().filter_map(|name| name.strip_prefix(&prefix));
        Ok(names.filter(|name| *name > after).take(count).map(str::to_owned).collect())
    }
}

/// A primary whose client writes between any two requests of the second site.
struct BusyPrimary {
    harness: Harness,
    session: u64,
    rng: Rng,
    failure_percent: u32,
    acknowledged: LogIndex,
}

impl BusyPrimary {
    fn write(&mut self) {
        let (sequence, key) = (self.harness.next(), self.rng.u8(..20).to_string());
        let attempt = set(self.session, sequence, &key, &sequence.to_le_bytes());
        if let Reply::Done { .. } = self.harness.execute(attempt) {
            self.acknowledged = self.harness.replica.status().applied;
        }
    }

    fn transmit(&mut self) -> Result<(), String> {
        if self.rng.u8(..4) == 0 {
            self.write();
        }
        (self.rng.u32(..100) >= self.failure_percent).then_some(()).ok_or("lost".to_owned())
    }
}

impl Primary for BusyPrimary {
    fn committed(&mut self, _: u32) -> Result<LogIndex, String> {
        self.transmit().map(|()| self.harness.replica.status().applied)
    }

    fn entries(&mut self, _: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        let last = self.committed(0)?;
        Ok(self.harness.replica.entries().read(from, last.next(), 1_000).unwrap())
    }

    fn fence(&mut self, _: u32) -> Result<(), String> {
        self.transmit()?;
        let token = self.harness.token();
        self.harness.inputs.push(Input::Fence(token, OLD));
        self.harness.run_until_idle();
        self.transmit()
    }
}

struct Sites {
    rng: Rng,
    store: Arc<Store>,
    primary: BusyPrimary,
    disk: MemoryDisk,
    follower: Option<Follower>,
    /// The last entry that readers of the second site have seen.
    published: LogIndex,
}

impl Sites {
    fn new(seed: u64) -> Sites {
        let mut rng = Rng::with_seed(seed);
        let objects = Objects { by_name: BTreeMap::new(), rng: rng.fork(), failure_percent: 0 };
        let store = Arc::new(Store(Mutex::new(objects)));
        let mut harness = Harness::sized(Limits::default(), 1 << 20, 1 << 20);
        harness
            .replica
            .set_archive(ArchiveConfig { history_bytes: u64::MAX, ..archive(&store, OLD) });
        let (session, acknowledged) = (harness.session(), LogIndex(0));
        let primary =
            BusyPrimary { harness, session, rng: rng.fork(), failure_percent: 0, acknowledged };
        Sites {
            rng,
            store,
            primary,
            disk: MemoryDisk::new(),
            follower: None,
            published: LogIndex(0),
        }
    }

    fn set_failure_percents(&mut self, store: u32, primary: u32) {
        self.store.0.lock().unwrap().failure_percent = store;
        self.primary.failure_percent = primary;
    }

    fn vary_faults(&mut self) {
        let [store, primary] = [(); 2].map(|()| [0, 20, 100][self.rng.usize(..3)]);
        self.set_failure_percents(store, primary);
    }

    /// Repeats an operation of the second site until no power loss interrupts it.
    fn with_crashes<T>(&mut self, run: impl Fn(&mut Sites) -> Result<T, Fault>) -> T {
        loop {
            if self.rng.u8(..4) > 0 {
                return run(self).expect("only a power loss stops a second site");
            }
            self.disk.fail_after(self.rng.u64(..30));
            let _ = run(self);
            self.disk = self.disk.crash_image(self.rng.u64(..), CrashKind::Random);
            self.follower = None;
        }
    }

    fn take_follower(&mut self) -> Result<Follower, Fault> {
        let (archive, disk) = (archive(&self.store, OLD), Arc::new(self.disk.clone()));
        let open = || Follower::open(archive, disk, &service(), &config(), &mut |_| {});
        let follower = self.follower.take().map_or_else(open, Ok)?;
        assert!(follower.position().index >= self.published, "a published entry is lost");
        Ok(follower)
    }

    fn step(&mut self) -> Result<(), Fault> {
        let mut follower = self.take_follower()?;
        follower.step(Time(0), &mut self.primary)?;
        self.published = follower.publish().position().index;
        self.follower = Some(follower);
        Ok(())
    }

    /// Returns the last entry of the old timeline, and the new primary.
    fn promote(&mut self, loss: DataLoss) -> (LogIndex, Harness) {
        let attempt = |_| {
            self.vary_faults();
            self.with_crashes(|sites| {
                let mut followers = [sites.take_follower()?];
                let takeover = take_over(&mut followers, &mut sites.primary, loss)?;
                assert!(takeover.is_ready || loss == DataLoss::Refused);
                Ok(takeover.is_ready.then(|| followers[0].position().index))
            })
        };
        let last = (0..100).find_map(attempt).expect("the promotion succeeds");
        self.with_crashes(|sites| convert_to_replica(&(Arc::new(sites.disk.clone()) as _), LOG));
        let mut new = Harness::sized(Limits::default(), LOG.segment_bytes, 1 << 20);
        (new.disk, new.member.node) = (self.disk.clone(), LOG.node);
        let mut new = new.reopened(Limits::default(), Replay::Correct);
        new.run_until_idle();
        let token = new.token();
        new.inputs.push(Input::BeginTimeline(token, EndedTimeline { id: OLD, last }));
        (last, new)
    }
}

fn archive(store: &Arc<Store>, timeline: TimelineId) -> ArchiveConfig {
    ArchiveConfig {
        store: Arc::clone(store) as _,
        descriptor: Descriptor::new("cells", timeline, 0, 1),
        interval_ticks: 1,
        chunk_bytes: 1_000,
        checkpoint_bytes: 5_000,
        history_bytes: 0,
        samples: 0,
    }
}

fn config() -> ReplicaConfig {
    ReplicaConfig {
        limits: Limits::default(),
        node: LOG.node,
        seed: 1,
        segment_bytes: LOG.segment_bytes,
        cache_bytes: 1 << 20,
        flush_bytes_target: 8 << 10,
        election_ticks: 10,
        bootstrap: Bootstrap::Single,
        ack_policy: AckPolicy::Committed,
        durability: Durability::Disk,
    }
}

fn service() -> Arc<dyn Service> {
    Arc::new(Cells(Replay::Correct))
}

fn pass(harness: &mut Harness, ticks: u64) {
    for _ in 0..ticks {
        harness.tick();
        harness.run_until_idle();
    }
}

/// Follows and promotes. Returns a violated invariant.
fn run(seed: u64) -> Result<(), String> {
    let mut sites = Sites::new(seed);
    pass(&mut sites.primary.harness, seed % 3);
    let uploads_until = sites.rng.u32(..60);
    for round in 0..40 {
        sites.with_crashes(Sites::step);
        sites.vary_faults();
        sites.primary.write();
        pass(&mut sites.primary.harness, u64::from(round < uploads_until));
    }
    let loss = if sites.rng.bool() { DataLoss::Allowed } else { DataLoss::Refused };
    let (last, mut new) = sites.promote(loss);
    sites.primary.write();
    if loss == DataLoss::Refused && last < sites.primary.acknowledged {
        return Err("an acknowledged write is lost".to_owned());
    }

    sites.set_failure_percents(0, 0);
    let session = new.session();
    new.set(session, "new", b"");
    new.replica.set_archive(archive(&sites.store, NEW));
    pass(&mut new, 3);
    let archived = archive(&sites.store, NEW).open().unwrap().expect("the new primary uploads");
    let fence = archive(&sites.store, OLD).descriptor.path("fence");
    let scratch: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let verified = verify(archived, &scratch, &service(), (&config()).into(), None, &mut |_| {});
    let verified = verified.map_err(|fault| fault.to_string())?;
    if (verified.first.0, verified.digest.0) != (1, new.replica.digests().1) {
        return Err("the archive lacks entries".to_owned());
    }
    pass(&mut sites.primary.harness, 3);
    let is_fenced = timeline::fenced(sites.primary.harness.replica.view()) == Ok(Some(OLD));
    assert!(is_fenced || sites.store.get(&fence) == Ok(None), "the archived fence is ignored");
    Ok(())
}

#[test]
fn a_promotion_keeps_acknowledged_writes_and_leaves_no_gap_in_the_archive() {
    for seed in 0..SEEDS {
        assert_eq!(std::panic::catch_unwind(|| run(seed)).ok(), Some(Ok(())), "seed {seed}");
    }
}

#[test]
fn the_seeds_find_the_mutants() {
    for (mutant, violation) in [
        ("promotion without the fence", "an acknowledged write is lost"),
        ("second site trims entries that are not archived", "the archive lacks entries"),
    ] {
        enable_mutant(mutant);
        assert_eq!((0..SEEDS).try_for_each(run), Err(violation.to_owned()), "{mutant}");
    }
    enable_mutant("");
}

#[test]
fn a_fence_stops_writes_timers_and_linearizable_reads_also_after_a_restart() {
    let mut harness = Harness::new(Limits::default());
    let (session, fence) = (harness.session(), harness.token());
    let timer = Request { key: "cell".to_owned(), steps: SECOND, ..Request::default() };
    harness.execute(call(session, 1, SCHEDULE, &timer));
    let mut rejected = vec![harness.send(set(session, 2, "queued", b""))];
    harness.inputs.push(Input::Fence(fence, OLD));
    for _ in 0..2 {
        let resume = harness.token();
        harness.inputs.push(Input::ResumeOutgoing(resume));
        rejected.extend([resume, harness.read("cell"), harness.send(set(session, 3, "late", b""))]);
        pass(&mut harness, 40);
        for token in rejected.drain(..) {
            assert_refused(harness.reply(token).expect("a reply"), Code::Unavailable, "is fenced");
        }
        assert_eq!(harness.timers().len(), 1);
        assert_eq!(was_repeated(&harness.execute(call(session, 1, SCHEDULE, &timer))), Ok(true));
        harness = harness.restarted(Limits::default());
    }
}
