//! Executes a run: creates the cluster from the seed, and processes one event after another until
//! the run has a verdict.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use onebox_replica::limits::MEMBERS_MAX;
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{Bootstrap, Membership, PeerId};
use onebox_service::buggify;
use onebox_store::NodeId;

use crate::invariants::partition::Partition;
use crate::invariants::tenants::{NewWorkload, Tenants};
use crate::plan::capabilities::Capability;
use crate::plan::faults::Counts;
use crate::plan::{Options, Plan};
use crate::random::Random;
use crate::report::panics::{InRun, catch};
use crate::report::tally::Tally;
use crate::report::trace::Trace;
use crate::report::verdict::Verdict;
use crate::report::{MigrationCounts, Report};
use crate::simulation::cluster::connections::Connections;
use crate::simulation::cluster::operations::Ineffective;
use crate::simulation::cluster::surge::{Surge, SurgeEvent};
use crate::simulation::cluster::traffic::GATEWAY_TICK;
use crate::simulation::copies::mirror::Mirrors;
use crate::simulation::copies::second_site::SecondSite;
use crate::simulation::event::{Event, Scheduled};
use crate::simulation::injection::conditions::Lasting;
use crate::simulation::operator::OPERATOR_INTERVAL;
use crate::simulation::operator::deployments::Deploying;
use crate::simulation::operator::erasures::Erasures;
use crate::simulation::operator::growth::Additions;
use crate::simulation::operator::placement::Placement;
use crate::simulation::operator::releases::ReleaseUpgrade;
use crate::simulation::operator::second_service::SecondService;
use crate::simulation::{Phase, Simulation};
use crate::workload::{TENANTS, Workload, previous_build};
use crate::world::cluster_archive::{ClusterArchive, FIRST_TIMELINE};
use crate::world::gateway::Gateway;
use crate::world::keyring::Keyring;
use crate::world::machine::{Build, Machine};
use crate::world::network::Network;
use crate::world::own_refusals::OwnRefusals;

/// Executes the run of a seed. `workload` returns the workload of each tenant.
pub fn run(options: &Options, workload: &mut dyn FnMut() -> Box<dyn Workload>) -> Report {
    if !options.is_without_faults() {
        buggify::begin(options.seed);
    }
    crate::workload::endless::allow(true);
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

/// The largest number of events of a run. A run that exceeds it makes no progress.
const EVENTS_MAX: u64 = 200_000_000;

impl Simulation {
    fn new(options: &Options, workload: &mut NewWorkload<'_>) -> Simulation {
        let (first, own_refusals) = (workload(), OwnRefusals::default());
        let service = own_refusals.observe(first.service());
        let (plan, seed) = (Plan::draw(options, &*first), options.seed);
        let (migrates, tenants) = (plan.has(Capability::Migration), Tenants::new(&plan, workload));
        let mut random = Random::stream(options.seed, "world", 0);
        let nodes: Vec<NodeId> = (0..plan.machines)
            .map(|_| NodeId(u128::from(random.next_u64()) << 64 | u128::from(random.next_u64())))
            .collect();
        let mut voters: Vec<PeerId> = nodes.iter().map(|node| PeerId::of(*node)).collect();
        // No partition can have so many members, so the cluster grows from its last machines.
        if let Some(replicas) = options.replicas.filter(|_| plan.machines > MEMBERS_MAX) {
            voters.drain(..plan.machines - replicas);
        }
        let bootstrap = |node| match voters.contains(&PeerId::of(node)) {
            true => Bootstrap::Voters(voters.clone()),
            false => Bootstrap::Join,
        };
        let previous = previous_build(&*first).filter(|_| plan.upgrades);
        let deploying = previous.and_then(|it| Deploying::between(&*it, &*first.service()));
        let build = if plan.upgrades { Build::Old } else { Build::New };
        let archive = plan
            .has(Capability::Archive)
            .then(|| ClusterArchive::draw(options.seed, plan.partitions));
        let keyring = Keyring::create(plan.is_encrypted);
        let machine = |(number, node): (usize, &NodeId)| Machine {
            build,
            format_max: plan.first_format,
            archive: archive.clone(),
            keyring: keyring.original(),
            ..Machine::new(options.seed, number, *node, bootstrap(*node))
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
                    partition.checker.formats.allow(plan.first_format);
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
            placement: options.replicas.map(|replicas| Placement::new(seed, replicas)),
            additions: Additions::new(seed, plan.homes),
            erasures: Erasures::new(seed, keyring),
            trace: Trace::new(options.trace),
            service: Arc::clone(&service),
            previous_service: previous_build(&*first).map(|it| own_refusals.observe(it)),
            own_refusals,
            activating: false,
            release_upgrade: ReleaseUpgrade::new(options.seed),
            migrates,
            deploying,
            migration_counts: MigrationCounts::new(),
            listed: Vec::new(),
            gateways: (0..plan.gateways)
                .map(|number| Gateway::new(options.seed, number, &plan, &service))
                .collect(),
            surge: Surge::new(seed, &plan),
            lasting: Lasting::new(seed, plan.machines),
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
            unfinished: None,
            leaders_fail_until: 0,
            ineffective: Ineffective::default(),
            broken: Vec::new(),
            wrong_year_at: 0,
            damaged_history: None,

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
        if let Some(load) = &self.plan.load {
            self.at(load.surge.start, Event::Surge(SurgeEvent::Arrive));
        }
        self.begin_conditions();
        self.at(OPERATOR_INTERVAL, Event::Operator);
        for index in 0..self.plan.injections.len() {
            self.at(self.plan.injections[index].at, Event::InjectFault(index));
        }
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
            Event::Surge(event) => self.continue_surge(event),
            Event::Condition(event) => self.continue_conditions(event),
            Event::GiveUp(operation) => self.give_up(operation),
            Event::Repeat(operation) => self.repeat_operation(operation),
            Event::Search(search) => self.continue_search(search),
            Event::Opening => self.continue_opening(),
            Event::Backup => self.continue_backup(),
            Event::QueryRequestStatus(partition, id, tenant) => {
                self.query_request_status(partition, id, tenant)
            }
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
}
