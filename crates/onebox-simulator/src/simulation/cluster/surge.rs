//! A surge of callers that give up after a second, and sometimes try again. Each gateway admits them
//! with the production code. A caller gets its operation only then, as a node parses it only then.

use std::collections::BTreeMap;

use onebox_client::admission::{Admission, Arrival, CallKind, Decision, Ending, Ticket};
use onebox_service::MethodId;

use crate::plan::Plan;
use crate::plan::capabilities::Capability;
use crate::plan::load::{CHECK_MICROS, RECOVERY_MICROS};
use crate::random::Random;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};

/// Microseconds for which a caller waits.
const PATIENCE: u64 = 1_000_000;

/// The operations that a caller begins to find a write.
const DRAWS_MAX: usize = 8;

/// Microseconds between two callers after the surge.
const CALM_INTERVAL: u64 = 100_000;

/// The lowest percentage of the admitted calls that get their response in time.
const USEFUL_PERCENT_MIN: u64 = 80;

/// The same for the calls that the leader could execute. Other tenants, timers and messages need
/// their shares, and the leader may be slow.
const CAPACITY_PERCENT_MIN: u64 = 10;

#[derive(Debug, Clone, Copy)]
pub(crate) enum SurgeEvent {
    Arrive,
    Retry,
    GiveUp(u64),
    Judge,
}

pub(crate) struct Surge {
    random: Random,
    /// By gateway.
    admissions: Vec<Admission<u64>>,
    callers: BTreeMap<u64, Caller>,
    last_caller: u64,
    /// The caller of each operation.
    operations: BTreeMap<usize, u64>,
    /// The callers of the second half of the surge, and those after the time for the recovery.
    during: Counts,
    after: Counts,
}

#[derive(Clone, Copy)]
struct Caller {
    gateway: usize,
    ticket: Ticket,
    /// The time of the arrival, and then that of the admission.
    since: u64,
    is_sent: bool,
    has_left: bool,
}

#[derive(Debug, Default)]
struct Counts {
    arrived: u64,
    admitted: u64,
    answered: u64,
}

impl Surge {
    pub(crate) fn new(seed: u64, plan: &Plan) -> Surge {
        Surge {
            random: Random::stream(seed, "surge", 0),
            admissions: (0..plan.gateways).map(|_| Admission::new(1)).collect(),
            callers: BTreeMap::new(),
            last_caller: 0,
            operations: BTreeMap::new(),
            during: Counts::default(),
            after: Counts::default(),
        }
    }
}

impl Simulation {
    pub(crate) fn continue_surge(&mut self, event: SurgeEvent) {
        let Some(load) = self.plan.load.as_ref().filter(|_| self.phase == Phase::Faults) else {
            return;
        };
        match event {
            SurgeEvent::Arrive if self.now > load.surge.end + RECOVERY_MICROS + CHECK_MICROS => {
                self.at(self.now + PATIENCE, Event::Surge(SurgeEvent::Judge))
            }
            SurgeEvent::Arrive => {
                let interval =
                    if self.now < load.surge.end { load.arrival_interval } else { CALM_INTERVAL };
                let next = self.now + self.surge.random.below(2 * interval);
                self.at(next, Event::Surge(SurgeEvent::Arrive));
                self.add_caller();
            }
            SurgeEvent::Retry if self.now < load.surge.end => self.add_caller(),
            SurgeEvent::GiveUp(number) => match self.surge.callers.get_mut(&number) {
                Some(caller) if caller.is_sent => caller.has_left = true,
                Some(_) | None => self.end_caller(number, Ending::Unanswered),
            },
            SurgeEvent::Judge if load.judges_surge() => {
                self.judge_surge((load.surge.end - load.surge.start) / 2 / load.cost)
            }
            SurgeEvent::Retry | SurgeEvent::Judge => {}
        }
    }

    /// Ends the wait of an operation's caller, if it belongs to the surge.
    pub(crate) fn complete_surge_operation(&mut self, operation: usize, ending: Ending) {
        if let Some(caller) = self.surge.operations.remove(&operation) {
            self.end_caller(caller, ending);
        }
    }

    /// Checks a new leader of a run that has only load.
    pub(crate) fn check_election_has_cause(&mut self, partition: usize) {
        if self.plan.load.as_ref().is_some_and(|load| load.is_alone)
            && self.partitions[partition].checker.leaders.count() > 1
        {
            self.violated(
                "load causes no election",
                format!("partition {partition} has a new leader"),
            );
        }
    }

    /// Returns true while the tenant with this number has its surge.
    pub(crate) fn is_surging(&self, tenant: usize) -> bool {
        self.phase == Phase::Faults
            && tenant == self.tenants.residents[0]
            && self.plan.load.as_ref().is_some_and(|load| load.surge.contains(&self.now))
    }

    pub(crate) fn add_caller(&mut self) {
        self.surge.last_caller += 1;
        let number = self.surge.last_caller;
        let gateway = self.surge.random.index(self.gateways.len());
        let arrival = Arrival {
            partition: 0,
            kind: CallKind::Write,
            tenant: "",
            method: MethodId(0),
            deadline: self.now + self.plan.request_timeout,
            distance: self.distance_of(gateway).unwrap_or(0),
        };
        let mut waits = false;
        let ticket = self.surge.admissions[gateway].arrive(self.now, arrival, || {
            waits = true;
            number
        });
        self.surge.callers.insert(
            number,
            Caller { gateway, ticket, since: self.now, is_sent: false, has_left: false },
        );
        self.count_caller(self.now, |counts| counts.arrived += 1);
        self.at(self.now + PATIENCE, Event::Surge(SurgeEvent::GiveUp(number)));
        if !waits {
            self.admit_caller(number);
        }
        self.wake_callers(gateway);
    }

    /// Returns the round trip to the leader, plus the time of a write there.
    fn distance_of(&self, gateway: usize) -> Option<u64> {
        let leader = self.leader(0)?.machine;
        let commit = self.machines[leader].running(0)?.replica.status().commit_micros;
        Some(2 * self.lasting_delay(self.endpoint_of(gateway), leader) + commit)
    }

    fn admit_caller(&mut self, number: u64) {
        let Some(caller) = self.surge.callers.get_mut(&number) else { return };
        caller.since = self.now;
        let gateway = caller.gateway;
        let tenant = self.tenants.residents[0];
        if self.phase == Phase::Faults
            && !self.is_ineffective(gateway)
            && !self.tenants.all[tenant].history.ids.is_empty()
        {
            if self.plan.load.is_some() {
                self.tally.meet(Capability::Load);
            }
            self.count_caller(self.now, |counts| counts.admitted += 1);
            // Reads take no time, so the caller waits for the next write of the workload.
            for _ in 0..DRAWS_MAX {
                self.begin_operation_of(gateway, tenant);
                if self.tenants.operations.last().is_some_and(|it| !it.call.read_only) {
                    break;
                }
            }
            self.surge.operations.insert(self.tenants.operations.len() - 1, number);
            self.surge.callers.entry(number).and_modify(|caller| caller.is_sent = true);
        }
    }

    fn end_caller(&mut self, number: u64, ending: Ending) {
        let Some(Caller { gateway, ticket, since, has_left, .. }) =
            self.surge.callers.remove(&number)
        else {
            return;
        };
        let ending = if has_left { Ending::Unanswered } else { ending };
        self.surge.admissions[gateway].end(self.now, ticket, ending);
        if ending == Ending::Answered {
            self.count_caller(since, |counts| counts.answered += 1);
        } else if self.surge.random.one_in(2) {
            let when = self.now + self.surge.random.below(PATIENCE);
            self.at(when, Event::Surge(SurgeEvent::Retry));
        }
        self.wake_callers(gateway);
    }

    fn wake_callers(&mut self, gateway: usize) {
        for (number, decision) in self.surge.admissions[gateway].take_decisions() {
            match decision {
                Decision::Admitted => self.admit_caller(number),
                Decision::Shed => {
                    self.tally.reach("load: shed calls");
                    self.judge_shed_call();
                    self.end_caller(number, Ending::Rejected);
                }
            }
        }
    }

    fn count_caller(&mut self, at: u64, count: impl FnOnce(&mut Counts)) {
        let Some(load) = &self.plan.load else { return };

        if at >= load.surge.end + RECOVERY_MICROS {
            count(&mut self.surge.after);
        } else if (load.surge.start.midpoint(load.surge.end)..load.surge.end).contains(&at) {
            count(&mut self.surge.during);
        }
    }

    /// `capacity` is the number of calls that a leader of the usual speed could have executed.
    fn judge_surge(&mut self, capacity: u64) {
        let Surge { during, after, .. } = &self.surge;
        self.tally.reach("load: judged surges");
        let needed =
            (during.admitted * USEFUL_PERCENT_MIN).max(capacity * CAPACITY_PERCENT_MIN) / 100;
        if during.answered < needed {
            self.violated("useful work continues", format!("during the surge: {during:?}"));
        } else if after.answered < after.arrived {
            self.violated("the cluster recovers from load", format!("after the surge: {after:?}"));
        }
    }
}
