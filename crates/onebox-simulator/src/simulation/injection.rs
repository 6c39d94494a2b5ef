//! Injects the faults of a run, and ends them.
//!
//! This file selects the code for each fault. Its folder has the faults of the `disk`, of the
//! network `links` and of the `leadership`, their `preconditions`, and the `degraded` phase after
//! the random faults. Damage of the `history` comes last. Lasting `conditions` run beside the faults.

pub(crate) mod conditions;
pub(crate) mod degraded;
pub(crate) mod disk;
pub(crate) mod history;
pub(crate) mod leadership;
pub(crate) mod links;
pub(crate) mod preconditions;

use onebox_service::Format;

use crate::plan::faults::{CONDITIONAL, Fault, Injection};
use crate::report::trace::{Location, TraceEventKind};
use crate::simulation::cluster::operations::Ineffective;
use crate::simulation::event::Event;
use crate::simulation::injection::preconditions::DAY;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::{Build, Process, ReplicaId};

/// Microseconds between two attempts to inject a [`CONDITIONAL`] fault, and until the last attempt.
const RETRY_INTERVAL: u64 = 47_000;
const RETRY_FOR: u64 = 5_000_000;

impl Simulation {
    /// Injects the fault with this index, if it is applicable now.
    pub(crate) fn inject_fault(&mut self, index: usize) {
        let partition = self.plan.injections[index].number % self.partitions.len();
        let injection = &self.plan.injections[index];
        if (injection.at_leader || injection.fault == Fault::StaleLeader)
            && let Some(ReplicaId { machine: leader, .. }) = self.leader(partition)
        {
            let injection = &mut self.plan.injections[index];
            (injection.machine, injection.other) = (
                leader,
                if injection.other == leader { injection.machine } else { injection.other },
            );
        }
        let election_timeout = self.plan.election_timeout();
        let injection = &mut self.plan.injections[index];
        if injection.fault == Fault::DiskHang {
            injection.lasts = 5_000_000 + injection.random % 25_000_000;
        }
        if injection.fault == Fault::StaleLeader {
            injection.lasts = 2 * election_timeout;
        }
        let injection = *injection;
        let injected = !self.omits(injection.fault) && self.try_inject(&injection, index);
        let retry_at = self.now + RETRY_INTERVAL;
        if !injected
            && CONDITIONAL.contains(&injection.fault)
            && retry_at < self.options.micros.min(injection.at + RETRY_FOR)
        {
            return self.at(retry_at, Event::InjectFault(index));
        }
        let count = self.fault_counts.entry(injection.fault).or_default();
        if !injected {
            count.1 += 1;
            return;
        }
        count.0 += 1;
        let Injection { number, fault, machine, other, lasts, .. } = injection;
        let event = TraceEventKind::FaultInjected { number, lasts, fault, other };
        self.trace.add(self.now, Location::Machine(machine), event);
        self.at(self.now + lasts, Event::EndFault(index));
    }

    fn try_inject(&mut self, injection: &Injection, index: usize) -> bool {
        let Injection { fault, machine, lasts, random, .. } = *injection;
        let runs = self.machines[machine].process.is_some();
        let until = self.now + lasts;
        match fault {
            Fault::Kill => {
                self.machines[machine].kill();
                self.at(until, Event::Start(machine));
                runs
            }
            Fault::PowerLoss if runs => {
                self.power_loss(machine);
                true
            }
            Fault::PowerLossInRecovery if runs => {
                self.machines[machine].lose_power_after(random % 24);
                self.machines[machine].next_power_failure = Some((random >> 8) % 24);
                true
            }
            Fault::ConcurrentWrites => {
                let ends = &mut self.machines[machine].disk_shared_until;
                *ends = until.max(*ends);
                true
            }
            Fault::PowerLossAtWork if runs => {
                self.machines[machine].lose_power_after(random % 24);
                true
            }
            Fault::Pause if runs => {
                let ends = &mut self.machines[machine].paused_until;
                *ends = until.max(*ends);
                true
            }
            Fault::Isolate
            | Fault::StaleLeader
            | Fault::CutOneWay
            | Fault::CutPair
            | Fault::Lossy
            | Fault::Duplicated
            | Fault::Slow
            | Fault::Congested => self.disturb_network(injection, index),
            Fault::HalfOpen | Fault::HangingDial | Fault::SlowConnection => {
                self.disturb_connections(injection)
            }
            Fault::SlowDisk
            | Fault::DiskHang
            | Fault::DiskError
            | Fault::SyncError
            | Fault::FullDisk
            | Fault::CorruptLog
            | Fault::CorruptCheckpoint
            | Fault::CorruptCluster
            | Fault::BadSector
            | Fault::OldCopy
            | Fault::MisdirectedWrite
            | Fault::WipedDisk => self.disturb_disk(injection, runs),
            Fault::WrongYear if self.may_have_wrong_year(machine) => {
                let (days, is_ahead) = (30 + (random >> 8) % 1_000, random % 2 == 0);
                let micros = (days * DAY) as i64;
                self.machines[machine].kill();
                self.wrong_year_at = self.now;
                self.machines[machine].clock_ahead = if is_ahead { micros } else { -micros };
                self.at(self.now + lasts / 8, Event::Start(machine));
                true
            }
            Fault::ClockJump => {
                let most = [300_000, 10_000_000, 4_000_000_000][(random >> 40) as usize % 3];
                self.machines[machine].clock_ahead = (random % (2 * most)) as i64 - most as i64;
                true
            }
            Fault::ClockDrift => {
                let now = self.now;
                self.machines[machine].set_drift(now, (random % 20_000) as i64 - 10_000);
                true
            }
            Fault::FailingLeaders => {
                self.leaders_fail_until = self.now + 2_000_000 + 4 * lasts;
                if let Some(ReplicaId { machine: leader, .. }) =
                    self.leader(injection.number % self.partitions.len())
                {
                    self.machines[leader].lose_power_after(random % 12);
                }
                true
            }
            Fault::Transfer => self.transfer(injection.number % self.partitions.len(), machine),
            Fault::Restart if runs => {
                self.drain(machine);
                true
            }
            Fault::Upgrade if runs && self.plan.upgrades && self.may_change_build() => {
                let upgraded = &mut self.machines[machine];
                upgraded.build = if self.activating { Build::New } else { upgraded.build.other() };
                self.drain(machine);
                true
            }
            Fault::Removal if runs => {
                self.remove_until(injection.number % self.partitions.len(), machine, until)
            }
            Fault::StoreOutage
            | Fault::StoreError
            | Fault::StoreLostReply
            | Fault::StoreLateCreate
            | Fault::StoreSlow
            | Fault::StoreGarbledRead
            | Fault::StoreStaleListing => {
                self.store().map(|store| store.begin_fault(index, fault)).is_some()
            }
            Fault::SlowRequest => self.send_endless_call(injection.number % self.partitions.len()),
            Fault::PowerLoss
            | Fault::PowerLossInRecovery
            | Fault::PowerLossAtWork
            | Fault::Pause
            | Fault::Restart
            | Fault::Upgrade
            | Fault::Removal
            | Fault::WrongYear
            | Fault::BrokenMinority
            | Fault::Regions
            | Fault::SickNode
            | Fault::SickCluster
            | Fault::SmallDisks => false,
        }
    }

    /// Ends the fault with this index.
    pub(crate) fn end_fault(&mut self, index: usize) {
        let injection = self.plan.injections[index];
        self.network.end_fault(self.now, index);
        if let Some(store) = self.store() {
            store.end_fault(index);
        }
        if injection.fault == Fault::StoreSlow && self.injects(Fault::Transfer) {
            // The delayed upload of the old leader competes with the uploads of the new leader.
            self.transfer(injection.number % self.partitions.len(), injection.other);
        }
        if injection.fault == Fault::SyncError
            && injection.random & 8 != 0
            && self.machines[injection.machine].process.is_some()
        {
            self.power_loss(injection.machine);
            // This can happen after the phase of faults. The recovery then begins again.
            if let Phase::Degraded { since }
            | Phase::Recovering { since }
            | Phase::CatchingUp { since } = &mut self.phase
            {
                *since = self.now;
            }
        }
        let machine = &mut self.machines[injection.machine];
        if injection.fault == Fault::FullDisk && self.phase == Phase::Faults {
            machine.disk.set_capacity(u64::MAX);
        }
        if injection.fault == Fault::WrongYear {
            machine.clock_ahead = 0;
        }
        if injection.fault == Fault::ClockDrift {
            machine.set_drift(self.now, 0);
        }
        let location = Location::Machine(injection.machine);
        self.trace.add(self.now, location, TraceEventKind::FaultEnded(injection.number));
    }

    pub(crate) fn end_all_faults(&mut self) {
        self.network.end_all_faults(self.now);
        self.connections.end_all_faults();
        if let Some(store) = self.store() {
            store.end_all_faults();
        }
        self.ineffective = Ineffective::default();
        crate::workload::endless::allow(false);
        self.leaders_fail_until = 0;
        let now = self.now;
        for number in 0..self.machines.len() {
            let machine = &mut self.machines[number];
            if machine.paused_until > now || machine.is_in_endless_turn() {
                // The events of a paused process are scheduled for the end of the pause.
                machine.kill();
            }
            machine.disk_slow_until = 0;
            machine.disk_hangs_until = 0;
            machine.is_off = false;
            machine.disk_shared_until = 0;
            machine.next_power_failure = None;
            machine.removed_until = 0;
            machine.clock_ahead = 0;
            machine.disk.set_capacity(u64::MAX);
            machine.set_drift(now, 0);
            if machine.power_fails_at.is_some() || machine.messages_left.is_some() {
                self.power_loss(number);
            }
            let machine = &mut self.machines[number];
            if machine.process.is_some() {
                // Cancels disk faults that have not occurred yet.
                machine.disk.restart_process();
            }
            // The operator ends a deployment later, because it needs all members.
            let build = if self.deploying.is_some() { machine.build } else { Build::New };
            machine.build = build;
            machine.format_max = Format::NEWEST;
            let is_old = |it: &Process| it.build != build || it.format_max < Format::NEWEST;
            if machine.process.as_ref().is_some_and(is_old) {
                self.drain(number);
            }
            self.at(now + 1_000, Event::Start(number));
        }
        self.note(Location::Cluster, "all faults have ended".to_owned());
    }
}
