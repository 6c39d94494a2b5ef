//! A second site under power losses, store faults and an unreachable primary, and the fence.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use fastrand::Rng;
use onebox_copies::second_site::promotion::{DataLoss, PAUSES_MAX, Takeover, take_over};
use onebox_copies::second_site::{Follower, Primary, convert_to_replica};
use onebox_copies::verify;
use onebox_replica::archive::{ArchiveConfig, Descriptor};
use onebox_replica::capabilities::timelines::{self, Fence, ResumeOutgoing};
use onebox_replica::{
    AckPolicy, Bootstrap, Durability, EndedTimeline, Input, Limits, Origin, PartitionCommand,
    PeerId, ReplicaConfig, TimelineId,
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
/// A value that tests find in files, to damage it.
const VALUE: &[u8] = b"Quick zephyrs blow, vexing daft Jim";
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
    /// Fences fail for this number of pauses.
    election_pauses: u32,
    /// A site whose fence arrives just before the next one.
    rival: Option<PeerId>,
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

    fn pause(&mut self) {
        self.election_pauses = self.election_pauses.saturating_sub(1);
    }

    fn fence(&mut self, _: u32, site: PeerId) -> Result<(), String> {
        self.transmit()?;
        if self.election_pauses > 0 {
            self.write();
            return Err("no leader".to_owned());
        }
        for site in self.rival.into_iter().chain([site]) {
            let token = self.harness.token();
            self.harness.inputs.push(Input::command(
                token,
                PartitionCommand::Fence(Fence { timeline: OLD, site }),
            ));
        }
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
        let primary = BusyPrimary {
            harness,
            session,
            rng: rng.fork(),
            failure_percent: 0,
            acknowledged,
            election_pauses: 0,
            rival: None,
        };
        Sites {
            rng,
            store,
            primary,
            disk: MemoryDisk::new(),
            follower: None,
            published: LogIndex(0),
        }
    }

    /// Opens another second site.
    fn open(&self, node: u128) -> Follower {
        let (disk, config) = (MemoryDisk::new(), ReplicaConfig { node: NodeId(node), ..config() });
        Follower::open(archive(&self.store, OLD), Arc::new(disk), &service(), &config, &mut |_| {})
            .unwrap()
    }

    fn take_over(&mut self, follower: &mut Follower, loss: DataLoss) -> Takeover {
        take_over(std::slice::from_mut(follower), &mut self.primary, loss).unwrap()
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
                let [follower] = followers;
                takeover.is_ready.then(|| follower.close()).transpose()
            })
        };
        let last = (0..100).find_map(attempt).expect("the promotion succeeds");
        self.with_crashes(|sites| convert_to_replica(&(Arc::new(sites.disk.clone()) as _), LOG));
        let mut new = Harness::sized(Limits::default(), LOG.segment_bytes, 1 << 20);
        (new.disk, new.member.node) = (self.disk.clone(), LOG.node);
        let mut new = new.reopened(Limits::default(), Replay::Correct);
        new.run_until_idle();
        let token = new.token();
        new.inputs.push(Input::command(
            token,
            PartitionCommand::BeginTimeline(EndedTimeline { id: OLD, last }),
        ));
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

pub(crate) fn config() -> ReplicaConfig {
    ReplicaConfig {
        limits: Limits::default(),
        node: LOG.node,
        seed: 1,
        random_key: [1; 32],
        segment_bytes: LOG.segment_bytes,
        cache_bytes: 1 << 20,
        flush_bytes_target: 8 << 10,
        election_ticks: 10,
        bootstrap: Bootstrap::Single,
        origin: Origin::WithCluster,
        ack_policy: AckPolicy::Committed,
        durability: Durability::Disk,
        format_max: onebox_service::Format::NEWEST,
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
    // The new primary does not begin an archive after a gap.
    let archived = archive(&sites.store, NEW).open().unwrap().ok_or("the archive lacks entries")?;
    let fence = archive(&sites.store, OLD).descriptor.path("fence");
    let scratch: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let verified = verify(archived, &scratch, &service(), (&config()).into(), None, &mut |_| {});
    let verified = verified.map_err(|fault| fault.to_string())?;
    if (verified.first.0, verified.digest.0) != (1, new.replica.digests().1) {
        return Err("the archive lacks entries".to_owned());
    }
    pass(&mut sites.primary.harness, 3);
    let is_fenced = timelines::fenced(sites.primary.harness.replica.view()).unwrap().is_some();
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
    harness.inputs.push(Input::command(
        fence,
        PartitionCommand::Fence(Fence { timeline: OLD, site: PeerId(8) }),
    ));
    for _ in 0..2 {
        let resume = harness.token();
        harness
            .inputs
            .push(Input::command(resume, PartitionCommand::ResumeOutgoing(ResumeOutgoing)));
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

#[test]
fn the_fence_of_another_site_in_the_log_or_in_the_archive_needs_the_flag() {
    // The failure percents of the store and the primary during each of the two promotions.
    for (first, second) in [((100, 0), (100, 0)), ((0, 100), (0, 0)), ((0, 0), (0, 100))] {
        let mut sites = Sites::new(1);
        let (mut winner, mut loser) = (sites.open(1), sites.open(2));
        sites.set_failure_percents(first.0, first.1);
        assert!(!sites.take_over(&mut winner, DataLoss::Allowed).report.contains("WARNING"));
        sites.set_failure_percents(second.0, second.1);
        for loss in [DataLoss::Refused, DataLoss::Allowed] {
            let Takeover { is_ready, report, .. } = sites.take_over(&mut loser, loss);
            assert_eq!(is_ready, loss == DataLoss::Allowed, "{report}");
            assert!(report.contains("WARNING: another site (node 1)"), "{report}");
        }
    }
}

#[test]
fn the_first_of_two_concurrent_fences_wins_and_the_other_site_lags() {
    let mut sites = Sites::new(1);
    let (mut winner, mut loser) = (sites.open(1), sites.open(2));
    sites.primary.rival = Some(PeerId(1));
    assert!(!sites.take_over(&mut loser, DataLoss::Refused).is_ready);
    assert!(sites.take_over(&mut winner, DataLoss::Refused).is_ready);
    let before = loser.lag().complete_until;
    while loser.step(Time(u64::MAX), &mut sites.primary).unwrap() {}
    assert_eq!(loser.lag().complete_until, before);
}

#[test]
fn a_promotion_waits_for_an_election_and_fetches_the_writes_after_a_failed_fence() {
    for pauses in [PAUSES_MAX, PAUSES_MAX + 1] {
        let mut sites = Sites::new(1);
        let (mut site, before) = (sites.open(1), sites.primary.harness.replica.status().applied);
        sites.primary.election_pauses = pauses;
        let report = sites.take_over(&mut site, DataLoss::Allowed).report;
        assert_eq!(report.contains("nothing is lost"), pauses == PAUSES_MAX, "{report}");
        assert!(site.position().index.0 >= before.0 + u64::from(pauses), "{report}");
    }
}

#[test]
fn a_site_fetches_nothing_below_disk_free_min() {
    let mut sites = Sites::new(1);
    sites.step().unwrap();
    sites.primary.write();
    let before = sites.published;
    for (capacity, advances) in [(config().limits.disk_free_min, false), (u64::MAX, true)] {
        sites.disk.set_capacity(capacity);
        sites.step().unwrap();
        assert_eq!(sites.published > before, advances);
    }
}

#[test]
fn a_site_reports_a_damaged_chunk_and_keeps_its_entries() {
    let mut sites = Sites::new(1);
    sites.step().unwrap();
    for round in 0..40 {
        sites.primary.write();
        pass(&mut sites.primary.harness, 2);
        if round == 1 {
            // The names sort the newest chunk first. The second one is the chunk of round 0.
            let mut objects = sites.store.access().unwrap();
            let mut chunks =
                objects.by_name.iter_mut().filter(|(name, _)| name.contains("entries"));
            chunks.nth(1).unwrap().1.clear();
        }
        sites.step().unwrap();
    }
    let fault = sites.take_follower().unwrap().lag().trim_error.clone();
    assert_eq!(fault.map(|fault| fault.kind), Some(FaultKind::Corruption));
}

#[test]
fn a_site_passes_an_entry_with_other_rows_once_a_checkpoint_contains_it() {
    let mut sites = Sites::new(1);
    pass(&mut sites.primary.harness, 3);
    // This build computes another hash for each write of a cell.
    let (store, disk) = (Arc::clone(&sites.store), Arc::new(MemoryDisk::new()));
    let build: Arc<dyn Service> = Arc::new(Cells(Replay::OtherValues));
    let open =
        || Follower::open(archive(&store, OLD), disk.clone(), &build, &config(), &mut |_| {});
    let mut site = open().unwrap();
    sites.primary.write();
    let fault = site.step(Time(0), &mut sites.primary).unwrap_err().to_string();
    assert!(fault.contains("run `backup --to URL` at the primary"), "{fault}");
    drop(site);
    assert!(open().is_err(), "no checkpoint contains the entry");

    let primary = &mut sites.primary.harness;
    let written = primary.replica.status().applied;
    let checkpoints = || archive(&store, OLD).open().unwrap().unwrap().checkpoints().unwrap();
    while checkpoints()[0].index < written {
        primary.session();
        pass(primary, 1);
    }
    primary.session();
    let mut site = open().unwrap();
    // Without a session, the client writes no further cells.
    sites.primary.session = u64::MAX;
    while site.step(Time(0), &mut sites.primary).unwrap() {}
    assert_eq!(site.position().index, sites.primary.harness.replica.status().applied);
}

#[test]
fn a_sole_voter_repairs_its_history_from_the_archive() {
    let store = Sites::new(1).store;
    store.access().unwrap().by_name.clear();
    let limits = Limits { log_replay_bytes_max: 16 << 10, ..Limits::default() };
    let mut harness = Harness::sized(limits, 64 << 10, 16 << 10);
    harness.replica.set_archive(ArchiveConfig { history_bytes: u64::MAX, ..archive(&store, NEW) });
    let session = harness.session();
    for cell in 0..40 {
        harness.set(session, &cell.to_string(), &[7; 4_000]);
        pass(&mut harness, 2);
    }
    let path = harness.replica.entries().history().file_after(None).unwrap().path();
    let intact = harness.disk.read_file(&path);
    harness.disk.remove(&path).unwrap();
    harness.replica.scrub_history();
    pass(&mut harness, 100);
    assert_eq!(harness.disk.read_file(&path), intact);
    assert_eq!(harness.replica.status().events_missing, 0);
}

/// The archive has only the first entries, so the repairs must keep those of the site.
#[test]
fn a_site_reports_a_damaged_file_until_a_source_allows_its_repair() {
    for damage in ["history", "deleted history", "log"] {
        let mut sites = Sites::new(1);
        sites.step().unwrap();
        for _ in 0..30 {
            sites.primary.write();
            sites.step().unwrap();
        }
        let disk = sites.disk.clone();
        let files = |suffix: &str| {
            Vec::from_iter(disk.files().into_iter().filter(|file| file.ends_with(suffix)))
        };
        // The log gets an entry that the history lacks.
        loop {
            let history = files(".entries");
            sites.primary.harness.set(sites.primary.session, "last", VALUE);
            sites.step().unwrap();
            if files(".entries") == history {
                break;
            }
        }
        let path = match damage {
            "log" => files(".seg").pop().unwrap(),
            _ => files(".entries").into_iter().nth_back(1).unwrap(),
        };
        sites.follower = None;
        if damage == "deleted history" {
            disk.remove(&path).unwrap();
        }
        let mut site = sites.take_follower().unwrap();
        let bytes = disk.read_file(&path).unwrap_or_default();
        let is_hit = |at: &usize| match damage {
            "history" => at + 1 == bytes.len(),
            _ => bytes[*at..].starts_with(VALUE),
        };
        (0..bytes.len()).filter(is_hit).for_each(|at| disk.flip_bit(&path, at as u64));

        sites.set_failure_percents(0, 100);
        for _ in 0..30 {
            site.step(Time(0), &mut sites.primary).unwrap();
        }
        assert_eq!(site.lag().damage.as_ref().map(|fault| &fault.file), Some(&path), "{damage}");
        sites.set_failure_percents(0, 0);
        let is_repaired = (0..200).any(|_| {
            site.step(Time(60 * SECOND), &mut sites.primary).unwrap();
            site.lag().damage.is_none()
        });
        assert!(is_repaired, "{damage}: {:?}", site.lag());
        assert!(site.position().index >= sites.published, "{damage}");
        assert!(sites.take_over(&mut site, DataLoss::Refused).is_ready, "{damage}");
    }
}

#[test]
fn a_site_rebuilds_damaged_rows_with_the_entries_that_the_archive_lacks() {
    let mut sites = Sites::new(1);
    // The root page of the rows stays in memory, so the damaged row must be in another page.
    for key in 0..200 {
        sites.primary.harness.set(sites.primary.session, &format!("m{key}"), &[7; 100]);
    }
    sites.primary.harness.set(sites.primary.session, "marked", VALUE);
    let path = "archived.checkpoint.redb";
    let is_flushed = (0..1_000).any(|_| {
        sites.primary.write();
        sites.step().unwrap();
        sites.disk.read_file(path).unwrap().windows(VALUE.len()).any(|it| it == VALUE)
    });
    assert!(is_flushed);
    sites.follower = None;
    // A cache would hide the damage.
    let config = ReplicaConfig { cache_bytes: 0, ..config() };
    let disk = Arc::new(sites.disk.clone());
    let mut site =
        Follower::open(archive(&sites.store, OLD), disk, &service(), &config, &mut |_| {}).unwrap();
    let bytes = sites.disk.read_file(path).unwrap();
    let places = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(VALUE));
    places.for_each(|at| sites.disk.flip_bit(path, at as u64));
    sites.set_failure_percents(0, 100);
    let mut reported = Vec::new();
    for _ in 0..20 {
        site.step(Time(0), &mut sites.primary).unwrap();
        reported.extend(site.lag().damage.clone());
    }
    assert!(reported.iter().any(|fault| fault.file.ends_with("checkpoint.redb")), "{reported:?}");
    assert_eq!(site.lag().damage, None);
    assert_eq!(site.position().index, sites.published);
    sites.set_failure_percents(0, 0);
    assert!(sites.take_over(&mut site, DataLoss::Refused).is_ready);
}
