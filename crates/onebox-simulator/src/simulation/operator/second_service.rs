//! A second service on a machine of its own, with the real replica and dispatcher. It follows the
//! events of two tenants, from the node that the real choice of URLs selects.
//!
//! Invariant: it executes each followed event once and in order, and none that the cluster lacks.

use std::sync::Arc;

use onebox_client::NodeChoice;
use onebox_replica::capabilities::deliveries::dispatcher::{Action, Completion, TaskId};
use onebox_replica::entry::{Entry, KIND_DATA, RecordKind};
use onebox_replica::{AckPolicy, Bootstrap, Durability, Input};
use onebox_service::attempt::Command;
use onebox_service::delivery::{DeliveryResponse, EventsPage};
use onebox_service::{Outcome, Service, TenantId, buggify};
use onebox_store::{LogIndex, NodeId};
use prost::Message;

use crate::invariants::tenants::{OTHER, Tenants};
use crate::plan::Plan;
use crate::plan::capabilities::Capability;
use crate::register::notes;
use crate::register::service::follower_of;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::operator::event_feed::Reader;
use crate::workload::TENANTS;
use crate::world::lone_replica::LoneReplica;
use crate::world::machine::Machine;

/// The service follows the events whose numbers are multiples of this one.
pub(crate) const FOLLOWED_ONE_IN: u64 = 4;
const INVARIANT: &str = "a second service executes the events of the first one, in order";
/// One in so many checks of the operator cuts its power.
const POWER_LOSS_ONE_IN: u64 = 64;

pub(crate) struct SecondService {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) plan: Plan,
    pub(crate) replica: LoneReplica,
    nodes: NodeChoice,
    /// For each of [`TENANTS`]: the entry and the request of each executed event.
    executed: [Vec<(LogIndex, Vec<u8>)>; 2],
    /// For each of [`TENANTS`]: the number of events that it must execute while a minority is
    /// broken.
    pub(crate) goal: Option<[usize; 2]>,
}

impl SecondService {
    pub(crate) fn new(seed: u64, first: &'static str, plan: &Plan) -> SecondService {
        let (durability, ack_policy) = (Durability::Disk, AckPolicy::Committed);
        let machine = Machine::new(seed, plan.machines, NodeId(1), Bootstrap::Single);
        SecondService {
            service: follower_of(first),
            plan: Plan {
                partitions: 1,
                homes: 1,
                partitions_max: 1,
                durability,
                ack_policy,
                ..plan.clone()
            },
            replica: LoneReplica::new(machine, 0, 0),
            nodes: NodeChoice::among(plan.machines),
            executed: Default::default(),
            goal: None,
        }
    }

    /// Takes turns and performs commands until only reads are left. Returns these reads.
    fn work(&mut self, now: u64) -> Result<Vec<(TaskId, Action)>, String> {
        let (replica, mut reads) = (&mut self.replica, Vec::new());
        replica.now = now;
        if replica.machine.process.is_none() {
            replica
                .machine
                .start(now, &self.service, &self.plan)
                .map_err(|(_, it)| it.to_string())?;
            replica.take_turns()?;
            drop(replica.execute(Command::CreateTenant { name: TENANTS[OTHER].to_owned() })?);
        }
        loop {
            replica.take_turns()?;
            let (running, mut actions) = (replica.running_mut(), Vec::new());
            let mut collect = |task, action| actions.push((task, action));
            let polled = running.dispatcher.poll(now, running.replica.view(), &mut collect);
            polled.map_err(|fault| fault.to_string())?;
            if actions.is_empty() {
                return self.record_events().map(|()| reads);
            }
            for (task, action) in actions {
                let Action::Execute(to, command) = action else {
                    reads.push((task, action));
                    continue;
                };
                let command =
                    Command::Delivery { tenant: to.tenant, body: command.encode_to_vec() };
                let decode = |it: Vec<u8>| DeliveryResponse::decode(&it[..]).expect("it is valid");
                let response = replica.execute(command)?.map(decode);
                let completion = response.map_or_else(Into::into, Completion::Executed);
                replica.running_mut().dispatcher.complete(now, task, completion);
            }
        }
    }

    fn record_events(&mut self) -> Result<(), String> {
        self.replica.applied.clear();
        for entry in self.replica.logged.drain(..) {
            if entry.kind != KIND_DATA || entry.data.is_empty() {
                continue;
            }
            for record in Entry::decode(&entry.data)?.records() {
                let record = record?;
                if record.kind == RecordKind::Received {
                    let executed =
                        &mut self.executed[(record.tenant.0 - TenantId::DEFAULT.0) as usize];
                    executed.push((entry.index, record.private()?.request.as_stored().to_vec()));
                    if record.sequence != executed.len() as u64 * FOLLOWED_ONE_IN {
                        return Err(format!(
                            "event {} is execution {}",
                            record.sequence,
                            executed.len()
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns to the state after an entry.
    pub(crate) fn give_up_after(&mut self, last: LogIndex) {
        self.executed.iter_mut().for_each(|events| events.retain(|(entry, _)| *entry <= last));
        self.goal = None;
    }

    /// Checks that each executed event is an event of the first service.
    pub(crate) fn check(&self, tenants: &Tenants) -> Result<(), Violation> {
        for (executed, tenant) in self.executed.iter().zip(&tenants.all) {
            for (number, (_, request)) in (1..).zip(executed) {
                let event = tenant.history.events.get(number * FOLLOWED_ONE_IN as usize - 1);
                if event.is_none_or(|(.., hash)| notes::of_hash(*hash) != *request) {
                    return Err((
                        INVARIANT,
                        format!("{} lacks the event of execution {number}", tenant.name),
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that it has executed so many events.
    pub(crate) fn check_reached(&self, goal: [usize; 2]) -> Result<(), Violation> {
        let (executed, node) = (self.executed.each_ref().map(Vec::len), self.nodes.current());
        match executed.iter().zip(goal).all(|(executed, goal)| *executed >= goal) {
            true => Ok(()),
            false => Err((
                INVARIANT,
                format!("it has {executed:?} of {goal:?}, and reads machine {node}"),
            )),
        }
    }
}

/// Returns the number of events that the second service follows, for each of [`TENANTS`].
pub(crate) fn followed_events(tenants: &Tenants) -> [usize; 2] {
    [0, OTHER].map(|tenant| tenants.all[tenant].history.events.len() / FOLLOWED_ONE_IN as usize)
}

impl Simulation {
    pub(crate) fn tick_second_service(&mut self) {
        let loses_power = self.second_service.is_some() && self.fails_one_in(POWER_LOSS_ONE_IN);
        let Some(second) = &mut self.second_service else { return };
        match second.replica.machine.running_mut(0) {
            Some(running) if !loses_power => running.inbox.push(Input::Tick),
            Some(_) | None => second.replica.machine.lose_power(),
        }
        self.run_second_service();
    }

    /// Receives the response of a machine to a read.
    pub(crate) fn receive_page(
        &mut self,
        (task, incarnation): (TaskId, u64),
        from: usize,
        page: Outcome<EventsPage>,
    ) {
        let second = self.second_service.as_mut().expect("it has sent the read");
        if second.replica.machine.incarnation != incarnation {
            return;
        }
        second.nodes.complete(from, &page);
        if page.as_ref().is_ok_and(|page| !page.events.is_empty()) {
            self.tally.meet(Capability::SecondService);
        }
        let completion = page.map_or_else(Into::into, Completion::Read);
        second.replica.running_mut().dispatcher.complete(self.now, task, completion);
        self.run_second_service();
    }

    fn run_second_service(&mut self) {
        let Some(second) = &mut self.second_service else { return };
        let reads = match buggify::without(|| second.work(self.now)) {
            Ok(reads) => reads,
            Err(what) => return self.violated(INVARIANT, what),
        };
        let (machine, incarnation) = (second.nodes.current(), second.replica.machine.incarnation);
        for (task, action) in reads {
            let Action::Read(from, read) = action else { unreachable!("it has no webhook") };
            self.begin_search(
                Reader::SecondService(task, incarnation),
                machine,
                &from.tenant,
                read,
            );
        }
    }
}
