//! Injects the faults of a run, and ends them.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{Bootstrap, Input, MembershipChange};
use onebox_service::{Bytes, Format, Keyspace, buggify};
use onebox_store::memory::MemoryDisk;

use crate::faults::{CONDITIONAL, Fault, Injection};
use crate::machine::{Build, Machine, Process, ReplicaId, RunningReplica};
use crate::network::Disturbance;
use crate::operations::Ineffective;
use crate::partition::Partition;
use crate::plan::Plan;
use crate::random::Random;
use crate::simulation::{Event, Phase, Simulation};
use crate::trace::{Location, TraceEventKind};

/// A row is corrupted only if its value has at least 20 bytes, 8 of them different. No other row in
/// the checkpoint file then has the same value.
const CORRUPTIBLE_VALUE_BYTES: (usize, usize) = (20, 8);

/// A flipped bit in so many bytes at the end of the log can look like an interrupted write. The
/// replica then cuts the last frame off.
const LAST_FRAME_BYTES: u64 = 64 * 1024;

/// Microseconds between two starts with a clock that is months or years wrong.
const WRONG_YEAR_INTERVAL: u64 = 30_000_000;

/// Microseconds of a day.
const DAY: u64 = 24 * 3_600_000_000;

/// Microseconds that a process must have run before its machine starts from a copy of the data that
/// was taken before.
const MIN_AGE_OF_COPY: u64 = 5_000_000;

/// Microseconds after which a request to remove a node has arrived or is lost.
const REMOVAL_IN_DOUBT: u64 = 10_000_000;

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
                self.machines[machine].disk_shared_until = until;
                true
            }
            Fault::PowerLossAtWork if runs => {
                self.machines[machine].lose_power_after(random % 24);
                true
            }
            Fault::Pause if runs => {
                self.machines[machine].paused_until = until;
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
            Fault::Upgrade if runs && self.plan.upgrades => {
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
            | Fault::BrokenMinority => false,
        }
    }

    fn disturb_disk(&mut self, injection: &Injection, runs: bool) -> bool {
        let Injection { fault, machine, lasts, random, .. } = *injection;
        let until = self.now + lasts;
        match fault {
            Fault::SlowDisk => {
                self.machines[machine].disk_slow_until = until;
                true
            }
            Fault::DiskHang if runs && self.may_hang(machine) => {
                self.machines[machine].disk_hangs_until = until;
                true
            }
            Fault::DiskError if runs => {
                let operation = ["read", "write", "open", "rename"][(random % 4) as usize];
                self.machines[machine].disk.fail_next(operation, "");
                true
            }
            Fault::SyncError if runs => {
                self.machines[machine]
                    .disk
                    .fail_next("sync", ["", "log/", "checkpoint"][(random % 3) as usize]);
                true
            }
            Fault::FullDisk if runs => {
                self.machines[machine].fill_disk(random % 300_000);
                true
            }
            Fault::CorruptLog => self.corrupt_log(machine, random, until),
            Fault::CorruptCheckpoint if runs && self.may_damage_checkpoint(machine) => {
                let is_corrupted = self.corrupt_checkpoint(machine, random, until);
                if !is_corrupted
                    && self.machines[machine].uptime(self.now) > self.now - injection.at
                {
                    // A shutdown writes the rows to the checkpoint, for the next attempt.
                    self.drain(machine);
                }
                is_corrupted
            }
            Fault::CorruptCluster => self.corrupt_cluster(machine, random, until),
            Fault::BadSector if runs && self.may_damage_checkpoint(machine) => {
                self.break_checkpoint(machine, random)
            }
            Fault::OldCopy
                if runs && self.may_lose_disk(machine) && self.others_have_all(machine) =>
            {
                self.restore_copy(machine, until)
            }
            Fault::MisdirectedWrite if runs && self.may_lose_disk(machine) => {
                self.machines[machine].disk.misdirect_next("log/0", 1 + random % 64);
                self.machines[machine].has_lost_writes = true;
                self.machines[machine].corrupted = true;
                true
            }
            Fault::WipedDisk if self.may_lose_disk(machine) => {
                self.machines[machine].wipe();
                let location = Location::Machine(machine);
                self.trace.add(self.now, location, TraceEventKind::DiskReplaced);
                self.at(until, Event::Start(machine));
                true
            }
            _ => false,
        }
    }

    /// Returns true if a majority of the clocks is right while the clock of this machine is wrong.
    fn may_have_wrong_year(&self, machine: usize) -> bool {
        if self.now < self.wrong_year_at + WRONG_YEAR_INTERVAL && self.wrong_year_at > 0 {
            // Other machines remember a clock for a while.
            return false;
        }
        let is_growing = |it: &Partition| it.members.1.voters.len() < self.machines.len();
        if self.restored_at > 0 && self.partitions.iter().any(is_growing) {
            // The clocks of the machines that have not joined yet do not count.
            return false;
        }
        let is_wrong = |(number, other): &(usize, &Machine)| {
            *number == machine || other.clock_ahead.unsigned_abs() > DAY
        };
        let wrong = self.machines.iter().enumerate().filter(is_wrong).count();
        wrong * 2 < self.machines.len()
    }

    /// Returns true if a checkpoint of the machine can be damaged. The node rebuilds it from its own
    /// log and history, so that several machines can have damaged checkpoints at once.
    fn may_damage_checkpoint(&self, machine: usize) -> bool {
        let damaged = &self.machines[machine];
        let has_all_events = damaged
            .process
            .as_ref()
            .is_some_and(|process| process.replicas.iter().all(RunningReplica::has_all_events));
        // A restored node may have its old rows only in the archive of the lost cluster.
        let has_own_state =
            |it: &Partition| !it.checker.is_before_timeline(it.archived.newest_checkpoint());
        has_all_events
            && (self.archive.is_none() || self.partitions.iter().all(has_own_state))
            && !damaged.corrupted
            && !buggify::happened(LEADER_MEMORY_FAILS)
    }

    /// Makes a sector of a checkpoint unreadable.
    fn break_checkpoint(&mut self, machine: usize, random: u64) -> bool {
        let partition = (random >> 48) as usize % self.partitions.len();
        let file = format!("{}checkpoint.redb", self.plan.folder(partition));
        let machine = &mut self.machines[machine];
        let Some(bytes) = machine.disk.read_file(&file) else { return false };
        machine.disk.break_sector(&file, random % (bytes.len() as u64).max(1));
        machine.checkpoint_corrupted = true;
        true
    }

    /// Replaces the data of a machine by the copy from its last start.
    fn restore_copy(&mut self, machine: usize, until: u64) -> bool {
        let now = self.now;
        let machine_state = &mut self.machines[machine];
        // The other machines know how far the log was.
        let is_old = |started: u64| now - started > MIN_AGE_OF_COPY;
        let started = machine_state.process.as_ref().map(|process| process.started);
        let Some(copy) = machine_state.copy.take_if(|_| started.is_some_and(is_old)) else {
            return false;
        };
        machine_state.kill();
        machine_state.disk = copy;
        machine_state.corrupted = true;
        machine_state.promises.clear();
        machine_state.committed.clear();
        machine_state.events.clear();
        self.at(until, Event::Start(machine));
        true
    }

    /// Returns true if a majority of the disks is intact and works while the disk of this machine
    /// hangs.
    fn may_hang(&self, machine: usize) -> bool {
        let hangs = |(number, other): &(usize, &Machine)| {
            *number == machine || other.disk_hangs_until > self.now || other.corrupted
        };
        let hanging = self.machines.iter().enumerate().filter(hangs).count();
        self.machines.len() == 1 || hanging * 2 < self.machines.len()
    }

    fn disturb_network(&mut self, injection: &Injection, index: usize) -> bool {
        let Injection { fault, machine, other, random, .. } = *injection;
        let none = Disturbance::default();
        match fault {
            Fault::Isolate => self.cut(machine, index, random, true),
            Fault::CutOneWay => self.cut(machine, index, random, false),
            Fault::StaleLeader => self.cut_stale_leader(injection, index),
            Fault::CutPair if self.machines.len() > 1 => {
                let cut = Disturbance { cut: true, ..none };
                self.network.disturb(machine, other, index, cut);
                self.network.disturb(other, machine, index, cut);
                true
            }
            Fault::Lossy => {
                self.disturb_all_links(index, Disturbance { lost: random % 700, ..none })
            }
            Fault::Duplicated => self.disturb_all_links(
                index,
                Disturbance { duplicated: random % 500, delay: 200_000, ..none },
            ),
            Fault::Slow => {
                let delay = 1_000 + random % 300_000;
                self.disturb_all_links(index, Disturbance { delay, ..none })
            }
            Fault::Congested => {
                let slow = Disturbance { delay: 2_000_000 + random % 6_000_000, ..none };
                for from in 0..self.endpoint_count() {
                    self.network.disturb(from, machine, index, slow);
                }
                true
            }
            _ => false,
        }
    }

    /// Cuts the leader off from everything but one gateway, which then only sends requests that
    /// change nothing. When the other machines have a new leader, the old one must not respond to
    /// them, because its state is out of date.
    fn cut_stale_leader(&mut self, injection: &Injection, index: usize) -> bool {
        let partition = injection.number % self.partitions.len();
        let Some(leader) = self.leader(partition).filter(|_| self.machines.len() > 2) else {
            return false;
        };
        let mut random = Random::stream(injection.random, "stale leader", 0);
        let resident = &mut self.tenants.all[self.tenants.residents[partition]];
        if !resident.is_serving() || resident.workload.ineffective_call(&mut random).is_none() {
            return false;
        }
        let gateway = random.index(self.gateways.len());
        let inside = [leader.machine, self.machines.len() + gateway];
        let cut = Disturbance { cut: true, ..Disturbance::default() };
        for outside in (0..self.endpoint_count()).filter(|other| !inside.contains(other)) {
            for inside in inside {
                self.network.disturb(inside, outside, index, cut);
                self.network.disturb(outside, inside, index, cut);
            }
        }
        self.ineffective = Ineffective { gateway, partition, until: self.now + injection.lasts };
        // The client is silent until there may be a new leader. The first request then reaches a
        // leader that has not asked the others for a while whether it still leads.
        let timeout = self.plan.election_timeout();
        let first = self.now + random.between(timeout / 2, timeout);
        self.gateways[gateway].next_operation_at = first;
        self.at(first, Event::BeginOperation(gateway));
        true
    }

    /// Makes most new leaders stop sending after a few messages, and lose power soon after. This
    /// produces many combinations of what a leader has sent, what is on its disk and what is
    /// committed.
    pub(crate) fn fail_new_leader(&mut self, ReplicaId { machine, partition }: ReplicaId) {
        let incarnation = self.machines[machine].incarnation;
        let leader = &mut self.machines[machine];
        let Some(status) = leader.running(partition).map(|running| running.replica.status()) else {
            return;
        };
        if status.leader != Some(leader.id())
            || leader.last_led_term.get(&partition).is_some_and(|term| status.term <= *term)
        {
            return;
        }
        leader.last_led_term.insert(partition, status.term);
        if leader.random.one_in(4) {
            return;
        }
        let Plan { link_delay: link, sync_delay: sync, machines, .. } = self.plan;
        // The leader sends either no messages, or enough messages to replicate the first entry of
        // its term to all followers. With more messages, it also replicates entries of earlier
        // leaders to some followers.
        leader.messages_left = Some(if leader.random.one_in(2) {
            0
        } else {
            machines as u64 - 1 + leader.random.below(machines as u64)
        });
        let when = self.now + leader.random.below(8 * (link.0 + link.1 + sync.0 + sync.1));
        self.at(when, Event::PowerLoss(machine, incarnation));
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
        crate::endless::allow(false);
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
            machine.build = Build::New;
            machine.format_max = Format::NEWEST;
            let is_old = |it: &Process| it.build == Build::Old || it.format_max < Format::NEWEST;
            if machine.process.as_ref().is_some_and(is_old) {
                self.drain(number);
            }
            self.at(now + 1_000, Event::Start(number));
        }
        let note = TraceEventKind::Note("all faults have ended".to_owned());
        self.trace.add(now, Location::Cluster, note);
    }

    fn endpoint_count(&self) -> usize {
        self.machines.len() + self.plan.gateways
    }

    fn disturb_all_links(&mut self, index: usize, disturbance: Disturbance) -> bool {
        for from in 0..self.endpoint_count() {
            for to in 0..self.endpoint_count() {
                if from != to && (from < self.machines.len() || to < self.machines.len()) {
                    // Gateways use connections that never duplicate messages.
                    let between_machines = from < self.machines.len() && to < self.machines.len();
                    let duplicated = if between_machines { disturbance.duplicated } else { 0 };
                    let disturbance = Disturbance { duplicated, ..disturbance };
                    self.network.disturb(from, to, index, disturbance);
                }
            }
        }
        true
    }

    /// Cuts a machine off from the others, in both directions or only the messages that it sends.
    /// The gateways reach both sides, or only the other machines, or each gateway reaches a random
    /// side.
    pub(crate) fn cut(
        &mut self,
        machine: usize,
        index: usize,
        random: u64,
        both_ways: bool,
    ) -> bool {
        let machines = self.machines.len();
        let (mut inside, mut outside) =
            (vec![machine], (0..machines).filter(|other| *other != machine).collect::<Vec<_>>());
        match random % 3 {
            0 => {}
            1 => outside.extend(machines..self.endpoint_count()),
            _ => (machines..self.endpoint_count()).for_each(|gateway| {
                let side = if random >> (gateway - machines + 8) & 1 == 0 {
                    &mut inside
                } else {
                    &mut outside
                };
                side.push(gateway);
            }),
        }
        let cut = Disturbance { cut: true, ..Disturbance::default() };
        for (from, to) in inside.iter().flat_map(|from| outside.iter().map(move |to| (*from, *to)))
        {
            self.network.disturb(from, to, index, cut);
            if both_ways {
                self.network.disturb(to, from, index, cut);
            }
        }
        !outside.is_empty()
    }

    /// Returns the leader of a partition. If several replicas consider themselves the leader,
    /// returns the one with the highest term.
    pub(crate) fn leader(&self, partition: usize) -> Option<ReplicaId> {
        let term = |machine: &Machine| {
            let status = machine.running(partition)?.replica.status();
            status.is_leader.then_some(status.term)
        };
        let leaders = (0..self.machines.len())
            .filter_map(|number| Some((term(&self.machines[number])?, number)));
        leaders.max().map(|(_, machine)| ReplicaId { machine, partition })
    }

    /// Returns true if a machine may lose its data. The invariants hold only while a majority keeps
    /// its disks, so all other machines must have intact disks, and must be voters. Their disks
    /// must already contain the membership that makes them voters. Another machine must have all
    /// events.
    fn may_lose_disk(&self, machine: usize) -> bool {
        let has_all_events = |(number, other): (usize, &Machine)| {
            let process = other.process.as_ref().filter(|_| number != machine);
            process.is_some_and(|it| it.replicas.iter().all(RunningReplica::has_all_events))
        };
        self.machines.len() > 2
            && self.machines.iter().enumerate().any(has_all_events)
            && self.machines[machine].power_fails_at.is_none()
            && self.all_machines_are_intact_voters()
    }

    /// Returns true if all other machines have applied everything in the log of a machine. It can
    /// then return to an older copy of its data: until another node tells it so, it votes with the
    /// old log.
    fn others_have_all(&self, machine: usize) -> bool {
        let last = |partition: usize| {
            let running = self.machines[machine].running(partition)?;
            Some(running.replica.status().last)
        };
        (0..self.partitions.len()).all(|partition| {
            let applied =
                |other: &Machine| Some(other.running(partition)?.replica.status().applied);
            self.machines
                .iter()
                .all(|other| last(partition).is_some() && applied(other) >= last(partition))
        })
    }

    /// Returns true if all machines have intact disks, are voters of all partitions, and know that
    /// they are.
    pub(crate) fn all_machines_are_intact_voters(&self) -> bool {
        if buggify::happened(LEADER_MEMORY_FAILS) {
            // The state of each machine may be needed to decide which one is correct.
            return false;
        }
        let all_vote = |(number, partition): (usize, &Partition)| {
            let (since, members) = &partition.members;
            let votes = |machine: &Machine| {
                members.voters.contains(&machine.id().0)
                    && machine.committed.get(number) >= Some(since)
            };
            members.peers().len() == self.machines.len()
                && !members.is_joint()
                && self.machines.iter().all(votes)
        };
        // A newer keyring can invalidate a checkpoint, which only a complete history replaces.
        let has_state = |machine: &Machine| {
            let replicas = machine.process.as_ref().map(|process| &process.replicas);
            !machine.has_replaced_keyring
                || replicas.is_some_and(|all| all.iter().all(RunningReplica::has_all_events))
        };
        self.machines.iter().all(|machine| !machine.corrupted && has_state(machine))
            && !self.is_removal_possible()
            && self.unclean_machines() == 0
            && self.partitions.iter().enumerate().all(all_vote)
    }

    /// Flips a bit in the log while the machine is off.
    fn corrupt_log(&mut self, machine: usize, random: u64, until: u64) -> bool {
        if !self.may_lose_disk(machine) || self.machines[machine].bootstrap == Bootstrap::Join {
            return false;
        }
        self.machines[machine].kill();
        let disk: &MemoryDisk = &self.machines[machine].disk;
        let files: Vec<String> = disk
            .files()
            .into_iter()
            .filter(|file| file.contains("log/") && !file.contains("preallocated"))
            .collect();
        let mut may_look_torn = false;
        let corrupted = files.get(random as usize % files.len().max(1)).and_then(|file| {
            let bytes = disk.read_file(file)?;
            // The zeros at the end of a segment are unused.
            let written = bytes.iter().rposition(|byte| *byte != 0)? as u64 + 1;
            let bit = (random >> 8) % written;
            may_look_torn = Some(file) == files.last() && bit + LAST_FRAME_BYTES > written;
            disk.flip_bit(file, bit);
            Some(())
        });
        self.machines[machine].has_lost_writes |= may_look_torn;
        self.machines[machine].corrupted |= corrupted.is_some();
        self.at(until, Event::Start(machine));
        corrupted.is_some()
    }

    /// Flips a bit in a row of the checkpoint while the machine is off, in every page that contains
    /// the row.
    fn corrupt_checkpoint(&mut self, machine: usize, random: u64, until: u64) -> bool {
        let partition = (random >> 48) as usize % self.partitions.len();
        let Some(running) = self.machines[machine].running(partition) else { return false };
        let (mut keys, mut values): (Vec<Vec<u8>>, Vec<Bytes>) = Default::default();
        let read = running.replica.view().scan(&[], &[0xff], &mut |key, value| {
            keys.push(key.to_vec());
            let different = value.iter().collect::<BTreeSet<_>>().len();
            if value.len() >= CORRUPTIBLE_VALUE_BYTES.0 && different >= CORRUPTIBLE_VALUE_BYTES.1 {
                values.push(value.into());
            }
            ControlFlow::Continue(())
        });
        // The value of an index entry is part of the key of its row. A row with another key would
        // seem to be missing.
        let is_in_key = |value: &Bytes| {
            keys.iter().any(|key| key.windows(value.len()).any(|part| *part == value[..]))
        };
        let mut random = Random::stream(random, "corrupt row", self.now);
        let value = values.get(random.index(values.len().max(1)));
        let Some(value) = value.filter(|value| !is_in_key(value)) else { return false };
        let file = format!("{}checkpoint.redb", self.plan.folder(partition));
        let (Ok(()), Some(bytes)) = (read, self.machines[machine].disk.read_file(&file)) else {
            return false;
        };
        let byte = random.index(value.len());
        let offsets: Vec<usize> = (0..bytes.len())
            .filter(|at| bytes[*at] == value[0] && bytes[*at..].starts_with(value))
            .collect();
        if offsets.is_empty() {
            return false;
        }
        self.machines[machine].kill();
        self.at(until, Event::Start(machine));
        let machine = &mut self.machines[machine];
        for offset in offsets {
            machine.disk.flip_bit(&file, (offset + byte) as u64);
        }
        machine.checkpoint_corrupted = true;
        true
    }

    /// Stops all machines, and damages the logs of the largest minority and the checkpoints of the
    /// others. The majority can rebuild its state, and then replace the minority.
    fn corrupt_cluster(&mut self, first: usize, random: u64, until: u64) -> bool {
        let count = self.machines.len();
        if !(0..count).all(|it| self.may_damage_checkpoint(it) && self.may_lose_disk(it)) {
            return false;
        }
        let mut random = Random::stream(random, "corrupt cluster", self.now);
        let machines: Vec<usize> = (0..count).map(|offset| (first + offset) % count).collect();
        let (minority, majority) = machines.split_at((count - 1) / 2);
        let places = minority.iter().map(|machine| self.old_log_byte(*machine, &mut random));
        let Some(places) = places.collect::<Option<Vec<_>>>() else { return false };
        for (&machine, (file, byte)) in minority.iter().zip(places) {
            self.machines[machine].disk.flip_bit(&file, byte);
            self.machines[machine].corrupted = true;
        }
        for &machine in majority {
            if !self.corrupt_checkpoint(machine, random.next_u64(), until) {
                self.break_checkpoint(machine, random.next_u64());
            }
        }
        for machine in machines {
            self.machines[machine].kill();
            self.at(until, Event::Start(machine));
        }
        true
    }

    /// Draws a byte of a log segment that is not in the last frame. Damage of the last frame can
    /// look like an interrupted write, and only a peer that still runs detects the difference.
    fn old_log_byte(&self, machine: usize, random: &mut Random) -> Option<(String, u64)> {
        let disk = &self.machines[machine].disk;
        let folder = format!("{}log/0", self.plan.folder(random.index(self.partitions.len())));
        let mut bytes_to_skip = LAST_FRAME_BYTES;
        for file in disk.files().into_iter().rev().filter(|file| file.starts_with(&folder)) {
            let bytes = disk.read_file(&file)?;
            let written = bytes.iter().rposition(|byte| *byte != 0)? as u64;
            if written > bytes_to_skip {
                // Most zeros are padding.
                let start = random.below(written - bytes_to_skip) as usize;
                return Some((file, bytes[..=start].iter().rposition(|byte| *byte != 0)? as u64));
            }
            bytes_to_skip -= written;
        }
        None
    }

    fn transfer(&mut self, partition: usize, to: usize) -> bool {
        let to = self.machines[to].id();
        let leader =
            self.leader(partition).filter(|leader| self.machines[leader.machine].id() != to);
        let Some(leader) = leader else { return false };
        self.admin_request(leader, |token| Input::TransferLeadership(token, to));
        true
    }

    /// Returns true if a node may still be removed by an earlier request: the request is recent, or
    /// a replica has entries that are not applied yet.
    fn is_removal_possible(&self) -> bool {
        let requested = self.machines.iter().filter_map(|machine| machine.removal_requested_at);
        let Some(last) = requested.max() else { return false };
        let is_idle = |running: &RunningReplica| {
            let status = running.replica.status();
            let (applied, last) = (status.applied, status.last);
            applied == last
        };
        let are_idle = |machine: &Machine| {
            machine.paused_until <= self.now
                && machine
                    .process
                    .as_ref()
                    .is_some_and(|process| process.replicas.iter().all(is_idle))
        };
        self.now < last + REMOVAL_IN_DOUBT || !self.machines.iter().all(are_idle)
    }

    /// Requests the removal of a node, which the operator adds again after `until`. While
    /// the node is removed, no other node may lose its disk.
    fn remove_until(&mut self, partition: usize, machine: usize, until: u64) -> bool {
        let Some(leader) = self.leader(partition).filter(|_| self.may_lose_disk(machine)) else {
            return false;
        };
        let removed = &mut self.machines[machine];
        let id = removed.id();
        (removed.removed_until, removed.removal_requested_at) = (until, Some(self.now));
        self.admin_request(leader, |token| {
            Input::ChangeMembership(token, MembershipChange::Remove(id))
        });
        true
    }
}
