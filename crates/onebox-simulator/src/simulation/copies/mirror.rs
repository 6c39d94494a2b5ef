//! A SQL mirror of the simulated cluster, with crashes, lost replies, gaps and a second mirror.
//! After each commit, the rows in the database must be those at its positions.

mod database;
mod source;

use onebox_copies::mirror::{self, Mirror, Stop};
use onebox_replica::{Bootstrap, Limits, ReplicaConfig};
use onebox_service::{Fault, FaultKind, Time, buggify};
use onebox_store::state::SnapshotSource;
use onebox_store::{LogIndex, NodeId};

use self::database::Database;
use self::source::{Cluster, Expected};
use crate::invariants::partition::Partition;
use crate::plan::capabilities::Capability;
use crate::random::Random;
use crate::report::verdict::Violation;
use crate::simulation::copies::leaders::Leaders;
use crate::simulation::copies::reference::Reference;
use crate::simulation::{Phase, Simulation};
use crate::workload::TENANTS;
use crate::world::machine::Machine;

const CATCHES_UP: &str = "a mirror catches up";
/// The steps of a mirror at each check of the operator.
const STEPS_MAX: usize = 8;

/// The database, and the mirrors that write to it.
pub(crate) struct Mirrors {
    database: Database,
    /// The last one has started last.
    processes: Vec<Process>,
    expected: Vec<Reference>,
    snapshots: Vec<(Reference, Option<SnapshotSource>)>,
    trimmed: Vec<LogIndex>,
    /// A mirror has had a reason to copy a tenant again.
    has_gaps: bool,
    random: Random,
}

struct Process {
    machine: Machine,
    mirror: Option<Mirror>,
    last_fault: Option<Fault>,
}

impl Mirrors {
    pub(crate) fn new(seed: u64) -> Mirrors {
        let mut random = Random::stream(seed, "mirror", 0);
        let (processes, expected, snapshots, trimmed) = Default::default();
        let (database, has_gaps) =
            (Database::new(Random::stream(seed, "database", 0)), random.one_in(2));
        Mirrors { database, processes, expected, snapshots, trimmed, has_gaps, random }
    }

    /// Restarts the mirror for a restored cluster.
    pub(crate) fn end_timeline(&mut self) {
        self.processes.drain(..self.processes.len().saturating_sub(1));
        self.processes.iter_mut().for_each(Process::lose_power);
        (self.expected, self.snapshots, self.trimmed) = Default::default();
        self.has_gaps = true;
    }

    fn tick(&mut self, simulation: &Simulation) -> Result<(), Violation> {
        let partitions = simulation.partitions.len();
        self.expected.resize_with(partitions, Default::default);
        self.snapshots.resize_with(partitions, Default::default);
        self.trimmed.resize(partitions, LogIndex(0));
        self.database.has_faults =
            simulation.phase == Phase::Faults && !simulation.options.is_without_faults();
        if self.processes.is_empty() {
            self.processes.push(Process::new(simulation, &mut self.random));
        }
        if self.database.has_faults {
            self.inject_fault(simulation);
        } else {
            self.processes.drain(..self.processes.len() - 1);
        }
        for number in (0..self.processes.len()).rev() {
            for _ in 0..STEPS_MAX {
                if !self.step(simulation, number)? {
                    break;
                }
            }
        }
        match self.database.needless_copy.take().filter(|_| !self.has_gaps) {
            Some(name) => Err(("only a gap causes a copy", format!("{name} was copied"))),
            None => Ok(()),
        }
    }

    fn inject_fault(&mut self, simulation: &Simulation) {
        let (last, random) = (self.processes.len() - 1, &mut self.random);
        let process = &mut self.processes[last];
        let fault = match random.below(if self.has_gaps { 100 } else { 40 }) {
            0 => {
                process.lose_power();
                "crashes"
            }
            1 => {
                process.machine.lose_power_after(random.below(20));
                "power losses at work"
            }
            40 => {
                *process = Process::new(simulation, random);
                "lost directories"
            }
            41 => {
                let partition = random.index(self.trimmed.len());
                self.trimmed[partition] = simulation.partitions[partition].checker.entries.last();
                "trimmed logs"
            }
            42 => {
                self.database.restore_backup();
                "restored databases"
            }
            43 if last == 0 && process.mirror.is_some() => {
                self.processes.push(Process::new(simulation, random));
                "second mirrors"
            }
            _ => return,
        };
        simulation.tally.reach(&format!("mirror: {fault}"));
    }

    /// Returns true if more work is waiting.
    fn step(&mut self, simulation: &Simulation, number: usize) -> Result<bool, Violation> {
        let Mirrors { database, processes, snapshots, trimmed, has_gaps, random, .. } = self;
        let leaders = Leaders {
            simulation,
            random: Random::stream(random.next_u64(), "", 0),
            are_lost: false,
        };
        let (cluster, process) =
            (&mut Cluster { leaders, snapshots, trimmed, has_gaps }, &mut processes[number]);
        let stepped = process
            .start(simulation, random)
            .map_err(Stop::Fault)
            .and_then(|mirror| mirror.step(Time(simulation.now), (cluster, database), &mut |_| {}));
        if database.has_unchecked_commit() {
            let expected = database.positions().values().zip(&mut self.expected).enumerate();
            let expected = Vec::from_iter(expected.map(|(partition, (position, reference))| {
                Expected::of(
                    simulation,
                    partition,
                    reference.at(simulation, partition, position.entry),
                )
            }));
            database.check(&expected)?;
            simulation.tally.meet(Capability::Mirror);
        }
        database
            .paths
            .drain(..)
            .for_each(|path| simulation.tally.reach(&format!("mirror: {path}")));
        match stepped {
            Ok(has_work) => return Ok(has_work),
            Err(Stop::Fault(fault)) if fault.kind == FaultKind::Version => {
                return Err((CATCHES_UP, fault.to_string()));
            }
            Err(Stop::Fault(fault)) => process.last_fault = Some(fault),
            Err(Stop::Replaced) if number + 1 < processes.len() => {
                simulation.tally.reach("mirror: replaced mirrors");
                processes.remove(number);
                return Ok(false);
            }
            Err(Stop::Replaced) => {}
        }
        processes[number].lose_power();
        Ok(false)
    }
}

impl Process {
    fn new(simulation: &Simulation, random: &mut Random) -> Process {
        let mut machine = Machine::new(random.next_u64(), 0, NodeId(3), Bootstrap::Single);
        machine.keyring = simulation.erasures.keyring.original();
        Process { machine, mirror: None, last_fault: None }
    }

    fn lose_power(&mut self) {
        // The destructors of a killed process must not write.
        self.machine.disk.fail_after(0);
        self.mirror = None;
        self.machine.lose_power();
    }

    /// Starts a mirror, unless one is running.
    fn start(
        &mut self,
        simulation: &Simulation,
        random: &mut Random,
    ) -> Result<&mut Mirror, Fault> {
        let has_all = |it: &Mirror| {
            it.lacks_partitions() != Ok(true) || it.lags().count() == simulation.plan.partitions
        };
        if let Some(mirror) = self.mirror.take_if(|it| has_all(it)) {
            return Ok(self.mirror.insert(mirror));
        }
        let Simulation { plan, timeline, tenants, service, .. } = simulation;
        let config = self.machine.replica_config(plan);
        let log_replay_bytes_max = random.choose(&[20_000, 200_000, u64::MAX]);
        let dirty_bytes_max = if log_replay_bytes_max == 200_000 { 20_000 } else { usize::MAX };
        let limits = Limits { log_replay_bytes_max, dirty_bytes_max, ..config.limits };
        let disks = (0..plan.partitions).map(|partition| self.machine.disk_of(partition, plan));
        let mut mirror = self.mirror.take().unwrap_or_else(|| Mirror::new(service.clone()));
        mirror.follow(&mirror::Cluster {
            timeline: *timeline,
            default_partition: tenants.home_of(TENANTS[0]) as u32,
            disks: disks.collect::<Result<_, _>>()?,
            config: ReplicaConfig { limits, ..config },
        })?;
        Ok(self.mirror.insert(mirror))
    }
}

impl Simulation {
    pub(crate) fn tick_mirrors(&mut self) {
        let Some(mut mirrors) = self.mirrors.take() else { return };
        let checked = buggify::without(|| mirrors.tick(self));
        self.mirrors = Some(mirrors);
        self.require(checked);
    }

    pub(crate) fn check_mirrors(&self) -> Result<(), Violation> {
        let Some(Mirrors { database, processes, .. }) = &self.mirrors else { return Ok(()) };
        let positions = database.positions();
        let has_reached = |(number, partition): (u32, &Partition)| {
            positions
                .get(&number)
                .is_some_and(|it| it.timeline == self.timeline && it.entry >= partition.goal)
        };
        if (0..).zip(&self.partitions).all(has_reached) {
            return Ok(());
        }
        let lags =
            Vec::from_iter(processes.iter().flat_map(|it| &it.mirror).flat_map(Mirror::lags));
        let fault = processes.last().map(|process| &process.last_fault);
        Err((CATCHES_UP, format!("it stays at {positions:?}; {lags:?}; last {fault:?}")))
    }
}
