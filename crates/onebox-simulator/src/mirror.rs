//! Simulates a SQL mirror, with crashes, lost replies, gaps and a second mirror.
//!
//! The simulation of moves provides the logs, with moves, erasures and upgrades. The logs of
//! a second seed stand for a restored cluster. After each commit, the rows in the database must be
//! those at its positions.

pub(crate) mod cluster;
mod database;

use std::sync::Arc;

use onebox_replica::mirror::{self, Mirror, Stop};
use onebox_replica::{Limits, ReplicaConfig};
use onebox_service::{Fault, FaultKind, Time};
use onebox_store::Disk;
use onebox_store::memory::{CrashKind, MemoryDisk};

use self::cluster::{Cluster, RecordedCluster};
use self::database::Database;
use crate::folder::FolderDisk;
use crate::invariants::{FailedInvariant, Verdict, Violation};
use crate::keyring::Keyring;
use crate::moves::{self, Counts};
use crate::panics::{InRun, catch};
use crate::random::Random;

/// The mirrors that run on the logs of one seed, one after the other.
const ROUNDS: u64 = 4;
/// The steps within which a mirror must be current, once the faults have ended.
const RECOVERY_STEPS_MAX: usize = 2_000;
const CATCHES_UP: &str = "a mirror catches up";

/// The process of a mirror and its machine.
struct Machine {
    disk: MemoryDisk,
    keyring: Keyring,
    process: Option<Mirror>,
    last_fault: Option<Fault>,
}

struct World<'w> {
    now: u64,
    random: Random,
    cluster: Cluster<'w>,
    database: Database,
    /// The last machine has the mirror that started last.
    machines: Vec<Machine>,
    counts: &'w mut Counts,
}

/// Executes a seed, and adds the paths that it has reached to `counts`.
pub fn run(seed: u64, counts: &mut Counts) -> Verdict {
    let logs = [seed, !seed].map(moves::committed_logs);
    *counts.entry("seeds".to_owned()).or_default() += 1;
    let (_in_run, mut at) = (InRun::begin(), 0);
    let result = catch(|| {
        let recorded = Vec::from_iter(logs.into_iter().map(RecordedCluster::new));
        (0..ROUNDS).try_for_each(|round| {
            let [first, second] = [round, round + 1].map(|it| &recorded[it as usize % 2]);
            let mut world = World::new(Random::stream(seed, "mirror", round), first, counts);
            world.run((round > 0).then_some(second)).inspect_err(|_| at = world.now)
        })
    });
    match result.unwrap_or_else(|message| Err(("nothing panics", message))) {
        Ok(()) => Verdict::Passed,
        Err((invariant, message)) => Verdict::Violated(FailedInvariant { invariant, message, at }),
    }
}

impl<'w> World<'w> {
    fn new(mut random: Random, recorded: &'w RecordedCluster, counts: &'w mut Counts) -> Self {
        let cluster = Cluster::new(recorded, &mut random);
        let database = Database::new(Random::stream(random.next_u64(), "database", 0));
        let machines = vec![Machine::new(&cluster)];
        World { now: 0, random, cluster, database, machines, counts }
    }

    /// `restored` may take the place of the cluster. A run without it has no gap of any kind.
    fn run(&mut self, mut restored: Option<&'w RecordedCluster>) -> Result<(), Violation> {
        let has_gaps = restored.is_some();
        while self.cluster.commit_entries(self.random.below(12)) {
            self.inject_fault(has_gaps);
            if let Some(restored) = restored.take_if(|_| self.random.one_in(100)) {
                self.count("new timelines");
                self.cluster = Cluster::new(restored, &mut self.random);
                self.machines.drain(..self.machines.len() - 1);
                self.machines[0].restart_with(self.cluster.keyring());
            }
            for machine in (0..self.machines.len()).rev() {
                self.step(machine)?;
            }
        }
        (self.cluster.has_faults, self.database.has_faults) = (false, false);
        self.machines.drain(..self.machines.len() - 1);
        self.machines[0].disk.restart_process();
        for _ in 0..RECOVERY_STEPS_MAX {
            self.step(0)?;
            if self.database.is_at(&self.cluster) {
                return self.finish(has_gaps);
            }
        }
        let Machine { process, last_fault, .. } = &self.machines[0];
        let lags = Vec::from_iter(process.iter().flat_map(Mirror::lags));
        let positions = self.database.positions();
        Err((CATCHES_UP, format!("it stays at {positions:?}; {lags:?}; last {last_fault:?}")))
    }

    fn finish(&mut self, has_gaps: bool) -> Result<(), Violation> {
        for (path, count) in std::mem::take(&mut self.database.counts) {
            *self.counts.entry(path).or_default() += count;
        }
        match self.database.needless_copy.take().filter(|_| !has_gaps) {
            Some(name) => Err(("only a gap causes a copy", format!("{name} was copied"))),
            None => Ok(()),
        }
    }

    fn inject_fault(&mut self, has_gaps: bool) {
        let (last, seed) = (self.machines.len() - 1, self.random.next_u64());
        let machine = &mut self.machines[last];
        let fault = match self.random.below(if has_gaps { 100 } else { 40 }) {
            0 => {
                machine.crash(CrashKind::KeepAll, seed);
                "kills"
            }
            1 => {
                machine.disk.fail_after(self.random.below(20));
                "power losses"
            }
            2 | 3 => {
                self.cluster.disconnect(self.random.below(40));
                "partitions without a leader"
            }
            40 => {
                *machine = Machine::new(&self.cluster);
                "lost directories"
            }
            41 => {
                self.cluster.trim();
                "trimmed logs"
            }
            42 => {
                self.database.restore_backup();
                "restored databases"
            }
            43 if last == 0 && machine.process.is_some() => {
                self.machines.push(Machine::new(&self.cluster));
                "second mirrors"
            }
            _ => return,
        };
        self.count(fault);
    }

    fn step(&mut self, number: usize) -> Result<(), Violation> {
        self.now += self.random.below(200_000);
        let (is_last, seed) = (number + 1 == self.machines.len(), self.random.next_u64());
        let machine = &mut self.machines[number];
        let stepped = machine.start(&self.cluster, &mut self.random).and_then(|mirror| {
            mirror.step(Time(self.now), (&mut self.cluster, &mut self.database), &mut |_| {})
        });
        self.database.check(&self.cluster)?;
        match stepped {
            Ok(_) => {}
            Err(Stop::Replaced) => {
                self.count("replaced mirrors");
                self.machines[number].crash(CrashKind::KeepAll, seed);
                self.machines.drain(..usize::from(!is_last));
            }
            Err(Stop::Fault(fault)) if fault.kind == FaultKind::Version => {
                return Err((CATCHES_UP, fault.to_string()));
            }
            Err(Stop::Fault(fault)) => {
                self.machines[number].last_fault = Some(fault);
                self.machines[number].crash(CrashKind::Random, seed);
            }
        }
        Ok(())
    }

    fn count(&mut self, path: &str) {
        *self.counts.entry(path.to_owned()).or_default() += 1;
    }
}

impl Machine {
    fn new(cluster: &Cluster<'_>) -> Machine {
        Machine {
            disk: MemoryDisk::new(),
            keyring: cluster.keyring(),
            process: None,
            last_fault: None,
        }
    }

    fn crash(&mut self, kind: CrashKind, seed: u64) {
        let image = self.disk.crash_image(seed, kind);
        // The destructors of a killed process must not write.
        self.disk.fail_after(0);
        self.process = None;
        self.disk = image;
    }

    /// Keeps the directory, unless it needs another keyring.
    fn restart_with(&mut self, keyring: Keyring) {
        self.crash(CrashKind::KeepAll, 0);
        if keyring.keys(0).id() != self.keyring.keys(0).id() {
            self.disk = MemoryDisk::new();
        }
        self.keyring = keyring;
    }

    /// Starts a process, unless one is running.
    fn start(&mut self, cluster: &Cluster<'_>, random: &mut Random) -> Result<&mut Mirror, Stop> {
        let mirror = match self.process.take() {
            Some(mirror) => mirror,
            None => {
                let mut mirror = Mirror::new(cluster.service());
                let local = self.local_cluster(cluster, random);
                local.and_then(|local| mirror.follow(&local)).map_err(Stop::Fault)?;
                mirror
            }
        };
        Ok(self.process.insert(mirror))
    }

    fn local_cluster(
        &self,
        cluster: &Cluster<'_>,
        random: &mut Random,
    ) -> Result<mirror::Cluster, Fault> {
        let disk = |partition| {
            let (disk, folder) = (Arc::new(self.disk.clone()), format!("{partition}/"));
            let disk = FolderDisk::new(disk, folder, self.keyring.clone(), partition)?;
            Ok(Arc::new(disk) as Arc<dyn Disk>)
        };
        let config = cluster.config();
        let log_replay_bytes_max = random.choose(&[2_000, 20_000, u64::MAX]);
        let dirty_bytes_max = if log_replay_bytes_max == 20_000 { 4_000 } else { usize::MAX };
        let limits = Limits { log_replay_bytes_max, dirty_bytes_max, ..config.limits };
        Ok(mirror::Cluster {
            timeline: cluster.timeline(),
            default_partition: 0,
            disks: (0..cluster.partitions()).map(disk).collect::<Result<_, _>>()?,
            config: ReplicaConfig { limits, ..config },
        })
    }
}
