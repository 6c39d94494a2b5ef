//! Applies the [lasting conditions](crate::plan::conditions) of a run, and judges the service under them.

use onebox_replica::{Probe, ProcessorTimes, StopReason};
use onebox_service::{Code, FaultKind};

use crate::plan::conditions::{Part, QUOTA_PERIOD};
use crate::plan::faults::Fault;
use crate::random::Random;
use crate::report::trace::Location;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::{CallResult, Operation};

/// Microseconds of a write that has waited for a sick part. Nine in ten writes must be faster.
const SLOW_WRITE_MICROS: u64 = 90_000;
/// The judged writes that make that share meaningful.
const WRITES_MIN: u64 = 20;
/// Microseconds between the growth of two disks, and from that of a majority until writes must succeed.
const GROWTH_INTERVAL: u64 = 3_000_000;
/// The most bytes that a small disk has beyond `disk_free_min`.
const ROOM_MAX: u64 = 200_000;

const SICK_MINORITY: &str = "a sick minority costs no requests";
const NEVER_REFUSED: &str = "light load is never refused";

#[derive(Debug, Clone, Copy)]
pub(crate) enum ConditionEvent {
    Sicken,
    /// A period of the quota of a machine begins.
    Throttle(usize),
    /// The probe of a machine is due at this time.
    Probe(usize, u64),
    ShrinkDisks,
    /// The disk of a machine grows, after so many others.
    Grow(usize, usize),
    Transfer,
    Restart,
}

/// The state of the conditions.
pub(crate) struct Lasting {
    random: Random,
    sick: Vec<usize>,
    processors: Vec<ProcessorTimes>,
    /// The time at which a majority has its space again.
    has_room_from: Option<u64>,
    writes: u64,
    slow_writes: u64,
}

impl Lasting {
    pub(crate) fn new(seed: u64, machines: usize) -> Lasting {
        Lasting {
            random: Random::stream(seed, "lasting", 0),
            sick: Vec::new(),
            processors: vec![ProcessorTimes::default(); machines],
            has_room_from: Some(0),
            writes: 0,
            slow_writes: 0,
        }
    }
}

impl Simulation {
    pub(crate) fn begin_conditions(&mut self) {
        let (conditions, end) = (self.plan.conditions.clone(), self.options.micros);
        let growth = ConditionEvent::Grow(self.lasting.random.index(self.machines.len()), 0);
        let mut schedule = |fault: Fault, events: &[(u64, ConditionEvent)]| {
            self.fault_counts.entry(fault).or_default().0 += 1;
            events.iter().for_each(|(when, event)| self.at(*when, Event::Condition(*event)));
        };
        if let Some(sickness) = &conditions.sickness {
            let fault = if sickness.is_everywhere { Fault::SickCluster } else { Fault::SickNode };
            schedule(fault, &[(sickness.onset.start, ConditionEvent::Sicken)]);
        }
        if let Some(small) = &conditions.small_disks {
            schedule(
                Fault::SmallDisks,
                &[(small.start, ConditionEvent::ShrinkDisks), (small.end, growth)],
            );
        }
        if conditions.has_regions() {
            let routine =
                [(end / 2, ConditionEvent::Transfer), (end * 3 / 4, ConditionEvent::Restart)];
            let is_healthy = conditions.sickness.is_none() && conditions.small_disks.is_none();
            schedule(
                Fault::Regions,
                if is_healthy && conditions.is_alone { &routine } else { &[] },
            );
        }
        if self.options.has_only_conditions() && !conditions.is_alone {
            self.tally
                .skip("the invariants of lasting conditions", "the run has other disturbances");
        }
    }

    pub(crate) fn continue_conditions(&mut self, event: ConditionEvent) {
        if self.phase != Phase::Faults {
            return;
        }
        let (count, now) = (self.machines.len(), self.now);
        let any = self.lasting.random.index(count);
        match event {
            ConditionEvent::Sicken => self.sicken(any),
            ConditionEvent::Throttle(machine) => {
                let until = now + self.sick_delay(machine, Part::Processor);
                self.machines[machine].paused_until =
                    until.max(self.machines[machine].paused_until);
                self.at(now + QUOTA_PERIOD, Event::Condition(event));
            }
            ConditionEvent::Probe(machine, due) => self.probe(machine, due),
            ConditionEvent::ShrinkDisks => {
                for machine in &mut self.machines {
                    machine.fill_disk(
                        self.plan.limits.disk_free_min + self.lasting.random.below(ROOM_MAX),
                    );
                }
                self.lasting.has_room_from = None;
                self.note(Location::Cluster, "all disks are nearly full".to_owned());
            }
            ConditionEvent::Grow(machine, earlier) => {
                let machine = machine % count;
                self.machines[machine].disk.set_capacity(u64::MAX);
                self.note(Location::Machine(machine), "the disk grows".to_owned());
                if earlier == count / 2 {
                    self.lasting.has_room_from = Some(now + GROWTH_INTERVAL);
                } else {
                    let next = ConditionEvent::Grow(machine + 1, earlier + 1);
                    self.at(now + GROWTH_INTERVAL, Event::Condition(next));
                }
            }
            ConditionEvent::Transfer => drop(self.transfer(0, any)),
            ConditionEvent::Restart => self.drain(self.leader(0).map_or(any, |it| it.machine)),
        }
    }

    fn sicken(&mut self, any: usize) {
        let Some(sickness) = self.plan.conditions.sickness.clone() else { return };
        let leader = self.leader(0).filter(|_| !self.lasting.random.one_in(4));
        self.lasting.sick = match sickness.is_everywhere {
            true => Vec::from_iter(0..self.machines.len()),
            false => vec![leader.map_or(any, |it| it.machine)],
        };
        for machine in self.lasting.sick.clone() {
            self.note(Location::Machine(machine), format!("becomes slow: {:?}", sickness.part));
            if sickness.part == Part::Processor {
                let when = self.now + self.lasting.random.below(QUOTA_PERIOD);
                self.at(when, Event::Condition(ConditionEvent::Throttle(machine)));
                self.probe(machine, self.now);
            }
        }
    }

    fn probe(&mut self, machine: usize, due: u64) {
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Condition(ConditionEvent::Probe(machine, due)));
        }
        let probe = Probe { late_micros: self.now - due, work_nanos: 20_000, used_percent: 5 };
        self.lasting.processors[machine].add(probe);
        let sleep = ProcessorTimes::SLEEP;
        let due = self.now + self.lasting.random.between(sleep.start, sleep.end);
        self.at(due, Event::Condition(ConditionEvent::Probe(machine, due)));
    }

    /// Returns the microseconds that a part of a machine adds now.
    pub(crate) fn sick_delay(&self, machine: usize, part: Part) -> u64 {
        let is_sick = self.phase == Phase::Faults && self.lasting.sick.contains(&machine);
        let sickness = self.plan.conditions.sickness.as_ref();
        sickness.filter(|it| is_sick && it.part == part).map_or(0, |it| it.delay_at(self.now))
    }

    /// Returns the microseconds that the conditions add to a message between two endpoints.
    pub(crate) fn lasting_delay(&self, from: usize, to: usize) -> u64 {
        let sick = self.sick_delay(from, Part::Links).max(self.sick_delay(to, Part::Links));
        if self.phase == Phase::Faults { self.plan.conditions.distance(from, to) + sick } else { 0 }
    }

    /// Returns the delay that a machine has measured for its processor.
    pub(crate) fn measured_processor_delay(&self, machine: usize) -> u64 {
        if self.phase == Phase::Faults { self.lasting.processors[machine].delay() } else { 0 }
    }

    pub(crate) fn judges_conditions(&self) -> bool {
        self.plan.conditions.is_alone && self.phase == Phase::Faults
    }

    /// Returns true if a call that begins at this time must succeed.
    fn must_serve(&self, invoked: u64, is_write: bool) -> bool {
        let has_room = self.lasting.has_room_from.is_some_and(|from| invoked >= from);
        self.judges_conditions()
            && invoked >= self.plan.conditions.settled_at()
            && (has_room || !is_write)
    }

    /// Checks the first result of an operation.
    pub(crate) fn judge_operation(&mut self, number: usize, result: &CallResult) {
        let Operation { ref call, invoked, result: ref earlier, .. } =
            self.tenants.operations[number];
        let is_write = !call.read_only;
        if earlier.is_some() || !self.judges_conditions() {
            return;
        }
        let codes = [Code::ResourceExhausted, Code::Unavailable, Code::DeadlineExceeded];
        let has_failed = match result {
            CallResult::Done(_) => false,
            CallResult::Refused(it) => it.kind.is_empty() && codes.contains(&it.code),
            CallResult::Unknown => true,
        };
        let conditions = &self.plan.conditions;
        if !self.must_serve(invoked, is_write) {
            if has_failed && conditions.small_disks.is_some() {
                self.tally.reach("conditions: writes without room");
            }
        } else if has_failed {
            let invariant = match (&conditions.sickness, &conditions.small_disks) {
                (Some(sickness), _) if !sickness.is_everywhere => SICK_MINORITY,
                (_, Some(_)) => "full nodes serve what they can",
                _ => NEVER_REFUSED,
            };
            let kind = if is_write { "write" } else { "read" };
            self.violated(
                invariant,
                format!("a {kind} from {invoked} µs has ended with {result:?}"),
            );
        } else if is_write {
            self.lasting.writes += 1;
            self.lasting.slow_writes += u64::from(self.now - invoked > SLOW_WRITE_MICROS);
        }
    }

    /// Checks a call that the admission of a gateway has refused.
    pub(crate) fn judge_shed_call(&mut self) {
        if self.must_serve(self.now, true) {
            self.violated(NEVER_REFUSED, "the admission has refused a call".to_owned());
        }
    }

    pub(crate) fn judge_stop(&mut self, stop: &StopReason) {
        if self.judges_conditions()
            && matches!(stop, StopReason::Fault(fault) if fault.kind == FaultKind::DiskFull)
        {
            self.violated("a full node stays up", stop.to_string());
        }
    }

    pub(crate) fn judge_new_leader(&mut self, partition: usize) {
        let conditions = &self.plan.conditions;
        let is_equal = self.lasting.sick.len() == self.machines.len() && !conditions.has_regions();
        if self.judges_conditions() && is_equal {
            let message = format!("partition {partition} has a new leader");
            self.violated("equal slowness moves no leader", message);
        }
    }

    /// Called at the end of the faults. Distance alone can explain a slow write.
    pub(crate) fn judge_latency(&mut self) {
        let Lasting { writes, slow_writes, ref sick, .. } = self.lasting;
        let is_minority = !sick.is_empty() && 2 * sick.len() < self.machines.len();
        if writes >= WRITES_MIN {
            self.tally.reach("conditions: judged runs");
            if is_minority && !self.plan.conditions.has_regions() && 10 * slow_writes > writes {
                self.violated(SICK_MINORITY, format!("{slow_writes} of {writes} writes were slow"));
            }
        } else if self.plan.conditions.is_alone {
            self.tally.skip("the latency under lasting conditions", "the run is too short");
        }
    }
}
