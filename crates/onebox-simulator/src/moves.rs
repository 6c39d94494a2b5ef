//! Simulates a tenant of the register service that moves between the partitions of three machines.
//!
//! The main simulation ties each tenant to a partition. This one uses the same machines, network,
//! settings and invariants, and follows one tenant through the logs of all partitions.

mod checks;
mod cuts;
mod machines;
mod traffic;

use std::collections::BTreeMap;

use onebox_replica::erasure::{self, ErasureCommand};
use onebox_replica::tenant_move::{MoveCommand, Step};
use onebox_replica::{Bootstrap, Input, Limits, PeerId, ReplicaConfig, Token};
use onebox_service::attempt::Reply;
use onebox_store::NodeId;
use onebox_store::log::LogEntry;
use prost::Message;

use self::checks::History;
use self::traffic::Gateway;
use crate::invariants::{FailedInvariant, Verdict, Violation};
use crate::keyring::Keyring;
use crate::machine::{Build, Machine, ReplicaId};
use crate::network::{Disturbance, Network};
use crate::panics::{InRun, catch};
use crate::plan::{Options, Plan};
use crate::random::Random;
use crate::register::RegisterWorkload;
use crate::workload::TENANTS;

const SECOND: u64 = 1_000_000;
/// The time at which faults, requests and new moves end.
const FAULTS_UNTIL: u64 = 12 * SECOND;
/// The time within which the cluster must then finish all work.
const RECOVERY_MAX: u64 = 60 * SECOND;
const MACHINES: usize = 3;
const GATEWAYS: usize = 2;
/// The tenant that moves. Its home is partition 0, where it exchanges messages with `default`.
const TENANT: &str = TENANTS[1];

/// The number of times that runs have reached each path.
pub type Counts = BTreeMap<String, u64>;

/// The code that runs when a result arrives.
type Then<T> = Box<dyn FnOnce(&mut World, T)>;

struct World {
    now: u64,
    plan: Plan,
    random: Random,
    /// By time and number.
    events: BTreeMap<(u64, u64), Then<()>>,
    last_number: u64,
    network: Network,
    machines: Vec<Machine>,
    callers: BTreeMap<Token, Then<Reply>>,
    /// The time at which the mover of each machine and partition begins again.
    movers: BTreeMap<(usize, usize), u64>,
    gateways: Vec<Gateway>,
    workload: RegisterWorkload,
    history: History,
    /// The run ends with an erasure of the tenant, which races with its last moves.
    erases: bool,
    counts: Counts,
    violation: Option<Violation>,
}

/// Executes a seed, and adds the paths that it has reached to `counts`.
pub fn run(seed: u64, counts: &mut Counts) -> Verdict {
    let (_in_run, mut world) = (InRun::begin(), World::new(seed));
    world.counts = std::mem::take(counts);
    let result = catch(|| world.run()).unwrap_or_else(|message| Err(("nothing panics", message)));
    world.machines.iter_mut().for_each(Machine::kill);
    *counts = std::mem::take(&mut world.counts);
    let (at, logs) = (world.now, world.into_logs(seed));
    let check_cuts = || cuts::check(&logs, counts);
    let result = result.and_then(|()| {
        catch(check_cuts).unwrap_or_else(|message| Err(("nothing panics", message)))
    });
    match result {
        Ok(()) => Verdict::Passed,
        Err((invariant, message)) => Verdict::Violated(FailedInvariant { invariant, message, at }),
    }
}

/// The result of a run, for the checks of cuts and the simulation of a mirror.
pub(crate) struct CommittedLogs {
    pub(crate) seed: u64,
    pub(crate) partitions: usize,
    pub(crate) keyring: Keyring,
    pub(crate) config: ReplicaConfig,
    /// The entries with requests and their partitions, in the order of their commits.
    pub(crate) entries: Vec<(usize, LogEntry)>,
}

/// Executes a seed, and returns its logs. [`run`] reports the failures of the seed.
pub(crate) fn committed_logs(seed: u64) -> CommittedLogs {
    let (_in_run, mut world) = (InRun::begin(), World::new(seed));
    let _ = catch(|| world.run());
    world.machines.iter_mut().for_each(Machine::kill);
    world.into_logs(seed)
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::stream(seed, "moves", 0);
        let (machines, partitions) = (Some(MACHINES), Some(random.choose(&[2, 2, 3])));
        let options = Options { machines, partitions, ..Options::of_seed(seed) };
        let mut plan = Plan::draw(&options, true);
        // Few ids suffice, because the ids that moves leave behind do not count.
        plan.limits.tenants_max = 4;
        // The check of repeated writes requires that no idempotency key expires.
        plan.limits.idempotency_retention = Limits::default().idempotency_retention;
        let keyring = Keyring::create(plan.is_encrypted);
        let nodes = (1..=MACHINES as u128).map(NodeId);
        let voters = Bootstrap::Voters(nodes.clone().map(PeerId::of).collect());
        let machine = |(number, node)| Machine {
            build: if plan.upgrades { Build::Old } else { Build::New },
            clock_ahead: random.below(SECOND / 5) as i64,
            keyring: keyring.original(),
            ..Machine::new(seed, number, node, voters.clone())
        };
        World {
            now: 0,
            events: BTreeMap::new(),
            last_number: 0,
            network: Network::new(seed, MACHINES + GATEWAYS, plan.link_delay),
            machines: nodes.enumerate().map(machine).collect(),
            callers: BTreeMap::new(),
            movers: BTreeMap::new(),
            gateways: (0..GATEWAYS).map(|_| Gateway::new(plan.partitions)).collect(),
            workload: RegisterWorkload::default(),
            history: History::new(keyring.original()),
            erases: random.one_in(5),
            counts: Counts::new(),
            violation: None,
            plan,
            random,
        }
    }

    fn run(&mut self) -> Result<(), Violation> {
        self.count("seeds");
        (0..MACHINES).for_each(|machine| self.start(machine));
        self.tick_gateways();
        self.create_tenant();
        self.repeat(SECOND / 50, World::send_request);
        self.repeat(SECOND / 4, World::operate);
        self.repeat(3 * SECOND, World::inject_fault);
        if self.erases {
            self.count("erasures");
            for partition in 0..self.plan.partitions {
                let at = FAULTS_UNTIL - self.random.below(2 * SECOND);
                self.after(at, move |world| world.erase(partition));
            }
        }
        // The last delayed commands arrive before the first check.
        let mut until = FAULTS_UNTIL + 2 * SECOND;
        loop {
            while let Some(event) = self.events.first_entry().filter(|it| it.key().0 <= until) {
                self.now = event.key().0;
                event.remove()(self, ());
                self.violation.take().map_or(Ok(()), Err)?;
            }
            match self.check_end() {
                Err(_) if until < FAULTS_UNTIL + RECOVERY_MAX => until += SECOND,
                result => return result.and_then(|()| self.check_responses()),
            }
        }
    }

    fn into_logs(mut self, seed: u64) -> CommittedLogs {
        let (keyring, config) =
            (Keyring::create(self.plan.is_encrypted), self.machines[0].replica_config(&self.plan));
        let (partitions, entries) = (self.plan.partitions, self.history.entries);
        CommittedLogs { seed, partitions, keyring, config, entries }
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn after(&mut self, delay: u64, event: impl FnOnce(&mut World) + 'static) {
        let key = (self.now + delay, self.next_number());
        self.events.insert(key, Box::new(|world, ()| event(world)));
    }

    /// Runs `action` at random intervals until the faults end.
    fn repeat(&mut self, interval_max: u64, action: fn(&mut World)) {
        let delay = self.random.between(1, interval_max);
        if self.now + delay < FAULTS_UNTIL {
            self.after(delay, move |world| {
                action(world);
                world.repeat(interval_max, action);
            });
        }
    }

    fn count(&mut self, path: &str) {
        *self.counts.entry(path.to_owned()).or_default() += 1;
    }

    /// Starts or cancels a move, or activates a version in one partition.
    fn operate(&mut self) {
        let [from, to] = [(); 2].map(|()| self.random.index(self.plan.partitions));
        let Some(leader) = self.leader(from) else { return };
        let step = match self.random.below(8) {
            0 => return self.request(MACHINES, leader, Input::ActivateVersion, |_, _| {}),
            1 | 2 => Step::Cancel,
            _ => Step::Start,
        };
        let command = Box::new(MoveCommand::of_operator(step, TENANT, (from as u32, to as u32)));
        self.request(MACHINES, leader, |token| Input::Move(token, command), |_, _| {});
    }

    /// Repeats the command that erases the tenant in a partition until it is committed.
    fn erase(&mut self, partition: usize) {
        let view = self.machines[0].running(partition).map(|running| running.replica.view());
        if view.is_some_and(|view| matches!(erasure::refusal(view, TENANT), Ok(Some(_)))) {
            return;
        }
        self.after(SECOND / 4, move |world| world.erase(partition));
        let Some(leader) = self.leader(partition) else { return };
        let command = ErasureCommand { tenant: TENANT.to_owned(), begins: true };
        self.request(MACHINES, leader, |token| Input::Erasure(token, command), |_, _| {});
    }

    /// Relays a command and all that follow it, as the mover of a node does.
    fn relay(&mut self, mover: ReplicaId, command: MoveCommand) {
        let Some(partition) = command.recipient() else {
            return match (&command.state.name[..], &command.state.error[..]) {
                ("", _) => self.count("commands ignored as late"),
                (_, "") => self.count("moves"),
                (_, error) => self.count(&format!("cancelled: {error}")),
            };
        };
        let Some(leader) = self.leader(partition as usize) else { return };
        self.movers.insert((mover.machine, mover.partition), self.now + SECOND / 5);
        if self.now < FAULTS_UNTIL && self.random.one_in(16) {
            let (delay, late) = (self.random.below(2 * SECOND), command.clone());
            self.after(delay, move |world| world.relay(mover, late));
        }
        // Random times rarely hit the few milliseconds around a switch.
        if self.now < FAULTS_UNTIL && command.step() == Step::Activate && self.random.one_in(8) {
            let delay = self.random.below(2 * self.plan.sync_delay.1);
            self.after(delay, World::inject_fault);
        }
        let incarnation = self.machines[mover.machine].incarnation;
        let input = |token| Input::Move(token, Box::new(command));
        self.request(mover.machine, leader, input, move |world, reply| {
            if let Reply::Done { response, .. } = reply
                && world.machines[mover.machine].incarnation == incarnation
            {
                world.relay(mover, MoveCommand::decode(&response[..]).expect("it is a command"));
            }
        });
    }

    fn inject_fault(&mut self) {
        let (machine, duration) = (self.random.index(MACHINES), self.random.below(3 * SECOND / 2));
        let none = Disturbance::default();
        let disturbance = match self.random.below(7) {
            0 | 1 => return self.crash(machine, Machine::kill, duration / 2),
            2 => return self.crash(machine, Machine::lose_power, duration / 2),
            3 => return (0..MACHINES).for_each(|it| self.crash(it, Machine::lose_power, 1)),
            4 => Disturbance { cut: true, ..none },
            5 => Disturbance { lost: 200, ..none },
            _ => Disturbance { delay: 2 * SECOND, ..none },
        };
        self.count("faults of the network");
        let (fault, endpoint) = (self.next_number() as usize, self.random.index(MACHINES + 1));
        for other in (0..MACHINES + GATEWAYS).filter(|other| *other != endpoint) {
            self.network.disturb(endpoint, other, fault, disturbance);
            self.network.disturb(other, endpoint, fault, disturbance);
        }
        self.after(duration, move |world| world.network.end_fault(world.now, fault));
    }
}
