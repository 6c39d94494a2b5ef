//! The simulation of a cluster: virtual time, machines, links and gateways. It processes one event
//! after another until the run has a verdict.
//!
//! Machines run the production code. The heap of events alone decides what happens next, and the
//! seed decides its contents.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use onebox_replica::LEADER_DECIDES_WRONGLY;
use onebox_replica::dispatcher::{Action, Completion};
use onebox_replica::migration::{ListedTenant, MigrationCommand};
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::tenant_move::MoveCommand;
use onebox_replica::{
    Bootstrap, Durability, Input, Job, JobDone, Membership, Notice, PeerId, PeerMessage, Query,
    SlowRequest, TimelineId,
};
use onebox_service::attempt::{Attempt, Reply, RequestId};
use onebox_service::buggify::{self, FireCounts};
use onebox_service::execute::{self, Context};
use onebox_service::function::registry::FunctionCommand;
use onebox_service::older_build::OlderBuild;
use onebox_service::{Code, Failure, FaultKind, Format, Outcome, Service, Time};
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, LogIndex, NodeId, Term};

use crate::archive::{ArchiveCounts, ClusterArchive};
use crate::backups::Backup;
use crate::capabilities::{Capability, Mix};
use crate::connections::{Connections, Link, SocketEvent};
use crate::deliveries::Origin;
use crate::endless::take_endless_call;
use crate::erasures::Erasures;
use crate::event_feed::Search;
use crate::faults::{Counts, Fault};
use crate::gateway::{Gateway, ReadRequest};
use crate::invariants::{Verdict, Violation};
use crate::keyring::Keyring;
use crate::machine::{Build, Machine, ReplicaId, RunningReplica};
use crate::migrations::{self, MigrationCounts};
use crate::mirror::Mirrors;
use crate::moves::Mover;
use crate::network::Network;
use crate::operations::Ineffective;
use crate::operator::OPERATOR_INTERVAL;
use crate::panics::{InRun, catch};
use crate::partition::Partition;
use crate::plan::{Options, Plan};
use crate::random::Random;
use crate::releases::ReleaseUpgrade;
use crate::second_service::SecondService;
use crate::second_site::SecondSite;
use crate::tally::{self, Tally};
use crate::tenants::{NewWorkload, Tenants};
use crate::trace::{Location, Trace, TraceEventKind};
use crate::traffic::GATEWAY_TICK;
use crate::turn_effects::TurnEffects;
use crate::workload::{TENANTS, Workload};

/// Ticks between two reports of the free disk space to the replicas.
const DISK_FREE_TICKS: u64 = 4;
/// Ticks between two searches of a dispatcher for new work.
const DISPATCHER_TICKS: u64 = 4;
/// Microseconds between two checks whether a disk still hangs.
const DISK_HANG_INTERVAL: u64 = 10_000;
/// The timeline with which a run begins.
pub(crate) const FIRST_TIMELINE: TimelineId = TimelineId(1);
/// The largest number of events of a run. A run that exceeds it makes no progress.
const EVENTS_MAX: u64 = 200_000_000;

/// A scheduled event. If an event belongs to a process, its second number is the incarnation of
/// that process: the event is ignored after a restart.
pub(crate) enum Event {
    Tick(usize, u64),
    /// Checks a replica whose turn does not end.
    Watchdog(ReplicaId, u64),
    Turn(ReplicaId, u64),
    Persist(ReplicaId, u64),
    /// Runs the job with the last number.
    RunJob(ReplicaId, u64, u64),
    Start(usize),
    PowerLoss(usize, u64),
    Deliver {
        from: usize,
        to: usize,
        packet: Packet,
    },
    /// An event of the socket with this number.
    Socket(Link, u64, SocketEvent),
    BeginOperation(usize),
    /// The client of this operation does not wait any longer.
    GiveUp(usize),
    /// The client of this operation sends it again, although it has a result.
    Repeat(usize),
    QueryRequestStatus(usize, RequestId),
    GatewayTick(usize),
    Operator,
    /// A command of the operator reaches a replica.
    Migrate(ReplicaId, Box<MigrationCommand>),
    /// A command about functions reaches a replica.
    Function(ReplicaId, Box<FunctionCommand>),
    /// The action of a dispatcher reaches its destination.
    Action(Box<(Origin, Action)>),
    ActionCompleted(Box<(Origin, Completion)>),
    /// A search for events takes its next step.
    Search(Box<Search>),
    /// The backup sends its next request.
    Backup,
    InjectFault(usize),
    EndFault(usize),
}

/// A message in transit. The variants are boxed to keep events small, because the heap moves events
/// often.
#[derive(Clone)]
pub(crate) enum Packet {
    /// To the replica of this partition.
    Peer(usize, Box<PeerMessage>),
    Attempt(usize, Box<Attempt>),
    Read(usize, Box<(u64, ReadRequest)>),
    Reply(Box<(RequestId, ReplicaReply)>),
    ReadReply(Box<(u64, ReplicaReply)>),
    /// To the replica of this partition: a request runs too long on the sender.
    SlowRequest(usize, Box<SlowRequest>),
    /// The sender has become the leader of this partition.
    NewLeader(usize),
    Move(usize, Box<(Mover, MoveCommand)>),
    MoveReply(Box<(Mover, Outcome<MoveCommand>)>),
}

#[derive(Clone)]
pub(crate) struct ReplicaReply {
    pub(crate) partition: usize,
    pub(crate) reply: Reply,
    /// The log index of the state from which the reply was computed.
    pub(crate) position: LogIndex,
    /// The replica's log time.
    pub(crate) time: Time,
}

/// An event with its time and its number, which orders events of the same time.
pub(crate) struct Scheduled(u64, u64, Event);

impl PartialEq for Scheduled {
    fn eq(&self, other: &Scheduled) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}
impl Eq for Scheduled {}
impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Scheduled) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Scheduled {
    fn cmp(&self, other: &Scheduled) -> std::cmp::Ordering {
        (self.0, self.1).cmp(&(other.0, other.1))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are injected.
    Faults,
    /// A minority of the machines stays broken. The others must serve requests.
    Degraded {
        since: u64,
    },
    /// There are no more faults. Clients continue until the cluster has recovered.
    Recovering {
        since: u64,
    },
    /// There are no new requests. All replicas catch up.
    CatchingUp {
        since: u64,
    },
    Done,
}

pub(crate) struct Simulation {
    /// Virtual microseconds since the beginning of the run.
    pub(crate) now: u64,
    pub(crate) plan: Plan,
    pub(crate) machines: Vec<Machine>,
    pub(crate) network: Network,
    pub(crate) archive: Option<ClusterArchive>,
    pub(crate) erasures: Erasures,
    pub(crate) connections: Connections,
    pub(crate) fault_counts: Counts,
    pub(crate) partitions: Vec<Partition>,
    pub(crate) tenants: Tenants,
    pub(crate) timeline: TimelineId,
    /// The time of the last disaster, or 0.
    pub(crate) restored_at: u64,
    /// The number of terms with a leader before that time.
    pub(crate) earlier_leaders: usize,
    pub(crate) backup: Option<Backup>,
    /// The partitions of the last complete backup.
    pub(crate) last_backup: Option<MemoryDisk>,
    pub(crate) mirrors: Option<Mirrors>,
    pub(crate) second_site: Option<SecondSite>,
    pub(crate) second_service: Option<SecondService>,
    pub(crate) tally: Tally,
    /// The time before which the run does not check again whether it is complete.
    pub(crate) next_check_at: u64,
    pub(crate) trace: Trace,
    pub(crate) options: Options,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) previous_service: Option<Arc<dyn Service>>,
    /// True once the operator has requested the newest version of apply while all machines run the
    /// next build. Afterwards no machine returns to the previous build.
    pub(crate) activating: bool,
    pub(crate) release_upgrade: ReleaseUpgrade,
    /// True if the newest version of apply replaces tables.
    pub(crate) migrates: bool,
    pub(crate) migration_counts: MigrationCounts,
    /// The tenants of each partition, as the operator of a migration has last listed them.
    pub(crate) listed: Vec<Vec<ListedTenant>>,
    pub(crate) gateways: Vec<Gateway>,
    events: BinaryHeap<Reverse<Scheduled>>,
    events_scheduled: u64,
    pub(crate) events_processed: u64,
    pub(crate) last_token: u64,
    pub(crate) phase: Phase,
    /// True once a replica has reported a divergence that an injected memory failure (`buggify`)
    /// caused.
    has_diverged: bool,
    /// Reused by all turns, to save allocations. `None` during a turn.
    effects: Option<Box<TurnEffects>>,
    pub(crate) acknowledged: u64,
    /// The time of the last acknowledged write.
    pub(crate) acknowledged_at: u64,
    pub(crate) write_pause_max: u64,
    pub(crate) repeated: u64,
    pub(crate) statuses_known: u64,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) undecided: u64,
    pub(crate) needs_recovery: bool,
    /// True if the run has ended without a majority.
    pub(crate) is_unfinished: bool,
    /// The time until which new leaders fail.
    pub(crate) leaders_fail_until: u64,
    pub(crate) ineffective: Ineffective,
    /// The machines that stay broken after the other faults.
    pub(crate) broken: Vec<usize>,
    /// The time at which a machine last started with a clock that is months or years wrong.
    pub(crate) wrong_year_at: u64,
    /// The replicas of repaired machines, and the entries that they must apply.
    pub(crate) lagging: Vec<(ReplicaId, LogIndex)>,
    pub(crate) random: Random,
}

/// The result of a run, and its statistics.
#[derive(Debug, Clone)]
pub struct Report {
    /// Whether the invariants held.
    pub verdict: Verdict,
    /// The capabilities that have had an effect.
    pub capabilities: Mix,
    /// How often the run has reached each path of these capabilities.
    pub paths: tally::Counts,
    /// The checks that the run has omitted, with their reasons.
    pub skipped: tally::Counts,
    /// The number of machines.
    pub machines: usize,
    /// The length of the run in virtual microseconds.
    pub micros: u64,
    /// The number of simulated events.
    pub events: u64,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of terms with a leader that served requests, of all partitions.
    pub leaders: usize,
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// The longest time without an acknowledged write, in virtual microseconds.
    pub write_pause_max: u64,
    /// The number of requests that were repeated under their idempotency key.
    pub repeated: u64,
    /// How often a replica reported a final status of a request with an unknown outcome.
    pub statuses_known: u64,
    /// The number of operations, and of those with an unknown result.
    pub operations: (usize, usize),
    /// How often each method succeeded, and how often it refused a request.
    pub methods: BTreeMap<&'static str, (u64, u64)>,
    /// The number of histories whose linearizability could not be decided within the step limit.
    pub undecided: u64,
    /// True if too few replicas could vote after unclean stops.
    pub needs_recovery: bool,
    /// The number of committed entries, of all partitions.
    pub entries: u64,
    /// The numbers of messages that were sent, lost and duplicated.
    pub messages: (u64, u64, u64),
    /// How often each fault was injected, and how often it was not applicable.
    pub faults: Counts,
    /// How often each rare condition of `buggify` was triggered.
    pub buggified: FireCounts,
    /// How often each rare path of the archive was reached; `None` without an archive.
    pub archive: Option<ArchiveCounts>,
    /// The number of erased tenants; `None` without encryption.
    pub erasures: Option<u64>,
    /// The states that a migration has passed; empty without a migration.
    pub migration: MigrationCounts,
    /// A hash of everything that happened. Equal runs have equal hashes.
    pub trace_hash: u64,
    /// The events of the run.
    pub trace: Trace,
}

/// Executes the run of a seed. `workload` returns the workload of each tenant.
pub fn run(options: &Options, workload: &mut dyn FnMut() -> Box<dyn Workload>) -> Report {
    if !options.is_without_faults() {
        buggify::begin(options.seed);
    }
    crate::endless::allow(true);
    let mut simulation = Simulation::new(options, workload);
    let _in_run = InRun::begin();
    let mut begun = false;
    let verdict = loop {
        if let Some(verdict) = simulation.verdict.take() {
            break verdict;
        }
        let step = if std::mem::replace(&mut begun, true) {
            catch(|| simulation.step(workload))
        } else {
            catch(|| simulation.begin())
        };
        if let Err(message) = step {
            simulation.violated(
                "nothing panics",
                format!("in the workload or in the simulator itself: {message}"),
            );
        }
    };
    let has_wrong_hashes = buggify::happened(LEADER_MEMORY_FAILS);
    let buggified = buggify::end();
    let verdict = match verdict {
        Verdict::Passed => simulation.finish(has_wrong_hashes),
        failed => failed,
    };
    // A process with a corrupt checkpoint is never dropped, and would keep the memory of its disk.
    for machine in &mut simulation.machines {
        machine.kill();
        machine.disk.erase();
    }
    simulation.report(verdict, buggified)
}

/// Returns the previous build of a workload. A service with a migration needs none, because it
/// contains the code of the previous version.
pub(crate) fn previous_build(workload: &dyn Workload) -> Option<Arc<dyn Service>> {
    workload.previous_build().or_else(|| {
        let service = workload.service();
        let version = migrations::of(&*service)?.version - 1;
        Some(Arc::new(OlderBuild { service, version }))
    })
}

impl Simulation {
    fn new(options: &Options, workload: &mut NewWorkload<'_>) -> Simulation {
        let first = workload();
        let (service, previous_service) = (first.service(), previous_build(&*first));
        let (plan, seed) = (Plan::draw(options, &*first), options.seed);
        let (migrates, tenants) = (plan.has(Capability::Migration), Tenants::new(&plan, workload));
        let mut random = Random::stream(options.seed, "world", 0);
        let nodes: Vec<NodeId> = (0..plan.machines)
            .map(|_| NodeId(u128::from(random.next_u64()) << 64 | u128::from(random.next_u64())))
            .collect();
        let voters: Vec<PeerId> = nodes.iter().map(|node| PeerId::of(*node)).collect();
        let build = if plan.upgrades { Build::Old } else { Build::New };
        let archive = plan
            .has(Capability::Archive)
            .then(|| ClusterArchive::draw(options.seed, plan.partitions));
        let keyring = Keyring::create(plan.is_encrypted);
        let machine = |(number, node): (usize, &NodeId)| Machine {
            build,
            format_max: if plan.upgrades_format { Format::OLDEST } else { Format::NEWEST },
            archive: archive.clone(),
            keyring: keyring.original(),
            ..Machine::new(options.seed, number, *node, Bootstrap::Voters(voters.clone()))
        };
        Simulation {
            now: 0,
            machines: nodes.iter().enumerate().map(machine).collect(),
            archive,
            network: Network::new(options.seed, plan.machines + plan.gateways, plan.link_delay),
            connections: Connections::new(options.seed, plan.machines),
            fault_counts: Counts::default(),
            partitions: (0..plan.partitions)
                .map(|number| {
                    let members = Membership::of_voters(voters.clone());
                    let has_default = number == tenants.home_of(TENANTS[0]);
                    let mut partition =
                        Partition::new(number, has_default, members, keyring.keys(number));
                    partition.checker.formats.allow_activation(!plan.upgrades_format);
                    partition
                })
                .collect(),
            tenants,
            timeline: FIRST_TIMELINE,
            restored_at: 0,
            earlier_leaders: 0,
            backup: None,
            last_backup: None,
            mirrors: plan.has(Capability::Mirror).then(|| Mirrors::new(seed)),
            second_site: plan
                .has(Capability::SecondSite)
                .then(|| SecondSite::new(seed, keyring.original())),
            second_service: plan
                .has(Capability::SecondService)
                .then(|| SecondService::new(seed, service.schema().name, &plan)),
            tally: Tally::default(),
            next_check_at: 0,
            erasures: Erasures::new(seed, keyring),
            trace: Trace::new(options.trace),
            service: Arc::clone(&service),
            previous_service,
            activating: false,
            release_upgrade: ReleaseUpgrade::new(options.seed),
            migrates,
            migration_counts: MigrationCounts::new(),
            listed: Vec::new(),
            gateways: (0..plan.gateways)
                .map(|number| Gateway::new(options.seed, number, &plan, &service))
                .collect(),
            plan,
            options: options.clone(),
            events: BinaryHeap::new(),
            events_scheduled: 0,
            events_processed: 0,
            last_token: 0,
            phase: Phase::Faults,
            has_diverged: false,
            effects: Some(Box::default()),
            acknowledged: 0,
            acknowledged_at: 0,
            write_pause_max: 0,
            repeated: 0,
            statuses_known: 0,
            verdict: None,
            undecided: 0,
            needs_recovery: false,
            is_unfinished: false,
            leaders_fail_until: 0,
            ineffective: Ineffective::default(),
            broken: Vec::new(),
            wrong_year_at: 0,
            lagging: Vec::new(),
            random,
        }
    }

    fn begin(&mut self) {
        for machine in 0..self.machines.len() {
            self.at(machine as u64 * 1_000, Event::Start(machine));
        }
        for gateway in 0..self.gateways.len() {
            self.schedule_gateway_tick(gateway, GATEWAY_TICK + gateway as u64);
        }
        self.wake_gateways(500_000);
        self.at(OPERATOR_INTERVAL, Event::Operator);
        for index in 0..self.plan.injections.len() {
            self.at(self.plan.injections[index].at, Event::InjectFault(index));
        }
    }

    /// Schedules an event.
    pub(crate) fn at(&mut self, when: u64, event: Event) {
        self.events_scheduled += 1;
        self.events.push(Reverse(Scheduled(when.max(self.now), self.events_scheduled, event)));
    }

    /// Cancels the events that `is_kept` rejects.
    pub(crate) fn retain_events(&mut self, is_kept: impl Fn(&Event) -> bool) {
        self.events.retain(|Reverse(Scheduled(_, _, event))| is_kept(event));
    }

    /// Processes the next event.
    fn step(&mut self, new_workload: &mut NewWorkload<'_>) {
        self.update_phase(new_workload);
        let Some(Reverse(Scheduled(when, _, event))) = self.events.pop() else { return };
        self.now = when;
        self.events_processed += 1;
        if self.events_processed > EVENTS_MAX {
            return self.stuck("the run ends", format!("{EVENTS_MAX} events were processed"));
        }
        match event {
            Event::Tick(machine, incarnation) => self.tick(machine, incarnation),
            Event::Watchdog(replica, incarnation) => self.tick_watchdog(replica, incarnation),
            Event::Turn(replica, incarnation) => self.turn(replica, incarnation),
            Event::Persist(replica, incarnation) => self.persist(replica, incarnation),
            Event::RunJob(replica, incarnation, job) => self.run_job(replica, incarnation, job),
            Event::Start(machine) => self.start(machine),
            Event::Deliver { from, to, packet } => self.deliver(from, to, packet),
            Event::Socket(link, socket, event) => self.handle_socket_event(link, socket, event),
            Event::BeginOperation(gateway) => self.begin_operation(gateway),
            Event::GiveUp(operation) => self.give_up(operation),
            Event::Repeat(operation) => self.repeat_operation(operation),
            Event::Search(search) => self.continue_search(search),
            Event::Backup => self.continue_backup(),
            Event::QueryRequestStatus(partition, id) => self.query_request_status(partition, id),
            Event::GatewayTick(gateway) => self.gateway_tick(gateway),
            Event::Action(action) => self.perform_action(action.0, action.1),
            Event::ActionCompleted(done) => self.complete_action(done.0, done.1),
            Event::Operator => self.run_operator(new_workload),
            Event::Migrate(leader, command) => self.send_migration_command(leader, *command),
            Event::Function(replica, command) => self.send_function_command(replica, command),
            Event::InjectFault(index) => self.inject_fault(index),
            Event::EndFault(index) => self.end_fault(index),
            Event::PowerLoss(machine, incarnation) if self.is_running(machine, incarnation) => {
                self.power_loss(machine)
            }
            Event::PowerLoss(..) => {}
        }
    }

    /// Returns true if the process that an event is meant for is still running.
    pub(crate) fn is_running(&self, machine: usize, incarnation: u64) -> bool {
        let machine = &self.machines[machine];
        machine.incarnation == incarnation && machine.process.is_some()
    }

    pub(crate) fn location(&self, ReplicaId { machine, partition }: ReplicaId) -> Location {
        if self.partitions.len() == 1 {
            Location::Machine(machine)
        } else {
            Location::Replica(machine, partition)
        }
    }

    pub(crate) fn replicas_of(&self, machine: usize) -> impl Iterator<Item = ReplicaId> + use<> {
        (0..self.partitions.len()).map(move |partition| ReplicaId { machine, partition })
    }

    /// Returns the end of the pause, if the process of a machine is paused.
    pub(crate) fn paused_until(&self, machine: usize) -> Option<u64> {
        Some(self.machines[machine].paused_until).filter(|until| *until > self.now)
    }

    /// Adds an input to a replica and schedules its turn.
    pub(crate) fn give(&mut self, replica: ReplicaId, input: Input) {
        let incarnation = self.machines[replica.machine].incarnation;
        let Some(running) = self.machines[replica.machine].running_mut(replica.partition) else {
            return;
        };
        running.inbox.push(input);
        if self.plan.turn_delay == 0 && !std::mem::replace(&mut running.turn_scheduled, true) {
            self.turn(replica, incarnation);
        } else {
            self.schedule_turn(replica);
        }
    }

    pub(crate) fn schedule_turn(&mut self, replica: ReplicaId) {
        let incarnation = self.machines[replica.machine].incarnation;
        let Some(running) = self.machines[replica.machine].running_mut(replica.partition) else {
            return;
        };
        if !std::mem::replace(&mut running.turn_scheduled, true) {
            self.at(self.now + self.plan.turn_delay, Event::Turn(replica, incarnation));
        }
    }

    fn tick(&mut self, machine: usize, incarnation: u64) {
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Tick(machine, incarnation));
        }
        let ticking = &mut self.machines[machine];
        let process = ticking.process.as_mut().expect("the process is running");
        process.ticks += 1;
        let polls = process.ticks.is_multiple_of(DISPATCHER_TICKS);
        let reports_free = process.ticks.is_multiple_of(DISK_FREE_TICKS);
        let free = if reports_free { ticking.disk.free_bytes().ok() } else { None };
        for running in &mut process.replicas {
            running.inbox.push(Input::Tick);
            running.inbox.extend(free.map(|bytes| Input::DiskFree { bytes }));
        }
        self.at(self.now + self.plan.tick, Event::Tick(machine, incarnation));
        for replica in self.replicas_of(machine) {
            self.request_entries(replica);
            if self.plan.has(Capability::Moves) {
                self.poll_mover(replica);
            }
            if polls {
                self.poll_dispatcher(replica);
            }
            let running = self.machines[machine].running(replica.partition);
            if running.is_some_and(|running| !running.turn_scheduled) {
                // Run the turn immediately, because no other inputs are expected.
                self.turn(replica, incarnation);
            }
        }
    }

    fn turn(&mut self, replica: ReplicaId, incarnation: u64) {
        let ReplicaId { machine, partition } = replica;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Turn(replica, incarnation));
        }
        // With a corrupt disk beside it, no majority could decide whose state is correct.
        let has_corrupt_disk = self.machines.iter().any(|machine| machine.corrupted);
        buggify::suspend(has_corrupt_disk.then_some(LEADER_MEMORY_FAILS));
        if self.machines[machine]
            .running(partition)
            .is_some_and(|running| running.endless_turn.is_some())
        {
            return;
        }
        let now = self.now;
        let mut effects = self.effects.take().expect("turns do not nest");
        match catch(|| self.machines[machine].turn(partition, now, &mut effects)) {
            Err(message) => self.violated("nothing panics", message),
            Ok(Err((invariant, message))) => self.violated(invariant, message),
            Ok(Ok(again)) => {
                if let Some(call) = take_endless_call() {
                    // These entries are committed, and the dispatcher sees them.
                    let checked = self.check_applied(replica, &mut effects);
                    self.require(checked);
                    effects.clear();
                    self.effects = Some(effects);
                    return self.begin_endless_turn(replica, call);
                }
                self.perform(replica, &mut effects);
                if again {
                    self.schedule_turn(replica);
                }
            }
        }
        effects.clear();
        self.effects = Some(effects);
    }

    /// Performs the effects of a turn.
    fn perform(&mut self, replica: ReplicaId, effects: &mut TurnEffects) {
        let ReplicaId { machine, partition } = replica;
        if self.plan.durability == Durability::Memory
            && let Err((invariant, message)) = self.check_memory_quorum(replica, effects)
        {
            return self.violated(invariant, message);
        }
        if self.now < self.leaders_fail_until && !self.omits(Fault::FailingLeaders) {
            self.fail_new_leader(replica);
        }
        if effects.has_only_messages() {
            self.running_mut(replica).drained = false;
            return effects
                .messages
                .drain(..)
                .for_each(|message| self.send_to_peer(replica, message));
        }
        let incarnation = self.machines[machine].incarnation;
        if let Some(frame) = effects.frame.take() {
            if let Err((invariant, message)) =
                self.partitions[partition].checker.entries_logged(&frame.batch.entries)
            {
                return self.violated(invariant, message);
            }
            let when = self.now + self.draw_disk_delay(machine, self.plan.sync_delay);
            self.running_mut(replica).begin_frame(frame);
            self.at(when, Event::Persist(replica, incarnation));
        }
        if let Err((invariant, message)) = self.check_applied(replica, effects) {
            return self.violated(invariant, message);
        }
        for message in effects.messages.drain(..) {
            self.send_to_peer(replica, message);
        }
        if let Some(view) = effects.view.take()
            && self.random.one_in(512)
            && let Err((invariant, message)) = self.check_state(partition, &view, false)
        {
            return self.violated(invariant, message);
        }
        for (token, reply, position) in effects.replies.drain(..) {
            self.reply(replica, token, reply, position);
        }
        for (token, status) in effects.statuses.drain(..) {
            self.status_reported(replica, token, &status);
        }
        for query in effects.queries.drain(..) {
            let (token, position) = (query.token, query.view.position().index);
            let reply = self.execute_query(query);
            self.reply(replica, token, reply, position);
        }
        for job in effects.jobs.drain(..) {
            let when = self.now
                + self.draw_disk_delay(machine, self.plan.job_delay)
                + self.draw_store_delay(&job);
            let running = self.running_mut(replica);
            running.jobs_started += 1;
            let number = running.jobs_started;
            running.jobs.insert(number, job);
            self.at(when, Event::RunJob(replica, incarnation, number));
        }
        for notice in effects.notices.drain(..) {
            self.notice(replica, notice);
        }
        if let Some(stop) = effects.stop.take() {
            return self.stopped(replica, Some(stop));
        }
        // The process ends when all its replicas have drained. Until then each of them continues to
        // serve its peers.
        let Some(process) = self.machines[machine].process.as_mut() else { return };
        process.replicas[partition].drained = effects.drained;
        if effects.drained && process.replicas.iter().all(|running| running.drained) {
            self.stopped(replica, None);
        }
    }

    fn check_applied(
        &mut self,
        replica: ReplicaId,
        effects: &mut TurnEffects,
    ) -> Result<(), Violation> {
        let (machine, checker) = (replica.machine, &mut self.partitions[replica.partition].checker);
        effects.applied.drain(..).try_for_each(|entry| {
            let (index, term) = (entry.index.0, entry.term.0);
            self.trace.add_to_hash([self.now, machine as u64, index, term, entry.chain as u64]);
            checker.positions.add(self.machines[machine].id(), entry.index);
            checker.entry_applied((machine, self.now), entry, &mut self.tenants)
        })
    }

    /// Returns the replica that has just taken a turn.
    fn running_mut(&mut self, ReplicaId { machine, partition }: ReplicaId) -> &mut RunningReplica {
        self.machines[machine].running_mut(partition).expect("only a running replica takes turns")
    }

    fn draw_disk_delay(&mut self, machine: usize, (least, random): (u64, u64)) -> u64 {
        let machine = &mut self.machines[machine];
        let delay = least + machine.random.below(random + 1);
        if machine.disk_slow_until > self.now { delay * 20 + 5_000 } else { delay }
    }

    /// Returns true if a fault may have changed rows on a disk or in memory.
    pub(crate) fn may_have_wrong_rows(&self) -> bool {
        self.fault_counts.contains_key(&Fault::CorruptCheckpoint)
            || self.fault_counts.contains_key(&Fault::CorruptCluster)
            || buggify::happened("memory fails")
            || buggify::happened(LEADER_MEMORY_FAILS)
    }

    /// Processes a replica's notice to its operator.
    fn notice(&mut self, replica: ReplicaId, notice: Notice) {
        let ReplicaId { machine, partition } = replica;
        let location = self.location(replica);
        match notice {
            Notice::BecameLeader { term, at } => {
                let event = TraceEventKind::BecameLeader(Term(term), at);
                self.trace.add(self.now, location, event);
                let id = self.machines[machine].id();
                if let Err((invariant, message)) =
                    self.partitions[partition].checker.leaders.add(term, id)
                {
                    return self.violated(invariant, message);
                }
                self.announce_leader(replica);
                if self.now < self.leaders_fail_until && !self.omits(Fault::FailingLeaders) {
                    let operations = self.machines[machine].random.below(12);
                    self.machines[machine].lose_power_after(operations);
                }
            }
            Notice::MembershipChanged { at, members } => {
                let note = TraceEventKind::Note(format!("members at entry {at}: {members:?}"));
                self.trace.add(self.now, location, note);
                let known = &mut self.partitions[partition];
                if at > known.members.0 {
                    known.checker.memberships.add(at, &members);
                    known.checker.positions.set_membership(members.clone());
                    known.members = (at, members);
                }
            }
            // An injected memory failure (`buggify`) causes one divergence if it is in a follower.
            Notice::Diverged { .. }
                if buggify::happened(LEADER_MEMORY_FAILS)
                    || (buggify::happened("memory fails") && !self.has_diverged) =>
            {
                self.has_diverged = true;
                self.trace.add(self.now, location, TraceEventKind::Note(format!("{notice:?}")));
            }
            Notice::Diverged { at, what } => {
                let message = format!("machine {machine} diverged at entry {at}: {what}");
                self.violated("replicas agree", message);
            }
            Notice::EntryDisputed { at, method, what }
                if !buggify::happened(LEADER_DECIDES_WRONGLY) =>
            {
                let message = format!("machine {machine} ran {method} of entry {at} again: {what}");
                self.violated("features are deterministic", message);
            }
            Notice::LogScrubFailed(fault)
                if fault.kind == FaultKind::Corruption && !self.machines[machine].corrupted =>
            {
                self.violated("corruption has a cause", fault.to_string());
            }
            Notice::SnapshotCorrupt(fault) if !self.may_have_wrong_rows() => {
                self.violated("corruption has a cause", fault.to_string());
            }
            Notice::InvalidPeerMessage { from, what } => {
                self.violated("peer messages are valid", format!("from {from}: {what}"))
            }
            Notice::HistoryBlockInvalid { from, fault }
                if !buggify::happened("a peer sends a wrong block") =>
            {
                self.violated("peer messages are valid", format!("from {from}: {fault}"))
            }
            // A fill is so short that other faults hardly ever interrupt it.
            Notice::IndexFill { next_tenant: Some(_), .. } if self.injects(Fault::PowerLoss) => {
                self.trace.add(self.now, location, TraceEventKind::Note(format!("{notice:?}")));
                let when = self.now + self.random.below(self.plan.tick);
                self.at(when, Event::PowerLoss(machine, self.machines[machine].incarnation));
            }
            Notice::ServicePanicked { method, what } => {
                self.violated("the service has no bugs", format!("{method}: {what}"))
            }
            other => self.trace.add(self.now, location, TraceEventKind::Note(format!("{other:?}"))),
        }
    }

    /// Writes the pending log frame of a replica. The operating system does so even while the
    /// process is paused.
    fn persist(&mut self, replica: ReplicaId, incarnation: u64) {
        let machine = replica.machine;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if self.machines[machine].disk_hangs_until > self.now {
            return self.at(self.now + DISK_HANG_INTERVAL, Event::Persist(replica, incarnation));
        }
        let persisted = self.machines[machine].persist(replica.partition);
        if self.machines[machine].has_lost_power() {
            return self.power_loss(machine);
        }
        if let Some(input) = persisted {
            self.give(replica, input);
        }
    }

    fn run_job(&mut self, replica: ReplicaId, incarnation: u64, number: u64) {
        let machine = replica.machine;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::RunJob(replica, incarnation, number));
        }
        if self.machines[machine].disk_hangs_until > self.now {
            let when = self.now + DISK_HANG_INTERVAL;
            return self.at(when, Event::RunJob(replica, incarnation, number));
        }
        let now = self.now;
        let trim = match self.running_mut(replica).jobs[&number] {
            Job::TrimHistory(trim) => Some(trim),
            _ => None,
        };
        let done = catch(|| self.machines[machine].run_job(now, replica.partition, number));
        // Prefetch has a thread of its own, and no replica waits for it.
        drop(take_endless_call());
        if self.machines[machine].has_lost_power() {
            return self.power_loss(machine);
        }
        let checked = done.map_err(|message| ("nothing panics", message)).and_then(|done| {
            match (&done, trim) {
                (JobDone::Archive(_), _) => self.check_uploads(replica.partition)?,
                (JobDone::TrimHistory(Ok(())), Some(trim)) => self.check_trim(replica, trim)?,
                _ => {}
            }
            Ok(done)
        });
        match checked {
            Err((invariant, message)) => self.violated(invariant, message),
            Ok(done) => self.give(replica, Input::JobDone(done)),
        }
    }

    fn execute_query(&mut self, query: Query) -> Reply {
        let Query { tenant, method, body, view, .. } = query;
        let tenant = match onebox_replica::tenant(&view, &tenant) {
            Ok(Some(tenant)) => tenant,
            Ok(None) => {
                let absent = onebox_replica::absent_tenant(&view, &tenant);
                return absent.map_or(Reply::Retry("a row could not be read"), Reply::Refused);
            }
            Err(fault) => return Reply::refused(Code::Unavailable, fault.to_string()),
        };
        let context = Context {
            tenant,
            now: view.position().time,
            seed: 0,
            budget: self.plan.limits.query_budget,
            caller: &onebox_service::ANONYMOUS,
        };
        match execute::query(&*self.service, method, &body, &view, &context) {
            Ok(response) => Reply::Done { response, repeated: false },
            Err(Failure::Refused(refusal)) => Reply::Refused(refusal),
            Err(Failure::Fault(_)) => Reply::Retry("a row could not be read"),
            Err(Failure::Bug(what)) => Reply::refused(Code::Internal, what),
        }
    }
}
