//! Starts and ends the processes of machines, and repairs machines with corrupt files as an
//! operator would.

use std::sync::Arc;

use onebox_replica::capabilities::erasure::DECRYPT_ROWS;
use onebox_replica::{REBUILD_CHECKPOINT, StopReason};
use onebox_service::migration::layout::is_other_layout;
use onebox_service::{Fault, FaultKind};
use onebox_store::memory::CrashKind;
use onebox_store::{Disk, LogIndex};

use crate::invariants::log::events_are_kept;
use crate::plan::faults;
use crate::report::panics::catch;
use crate::report::trace::{Location, TraceEventKind};
use crate::simulation::Simulation;
use crate::simulation::event::Event;
use crate::world::machine::{Build, ReplicaId};

impl Simulation {
    pub(crate) fn start(&mut self, machine: usize) {
        if self.machines[machine].process.is_some() || self.machines[machine].is_off {
            return;
        }
        if self.machines[machine].disk_hangs_until > self.now {
            return self.at(self.machines[machine].disk_hangs_until, Event::Start(machine));
        }
        let service = match (self.machines[machine].build, &self.previous_service) {
            (Build::Old, Some(previous)) => Arc::clone(previous),
            (Build::Old | Build::New, _) => Arc::clone(&self.service),
        };
        if let Some(deploying) =
            self.deploying.as_mut().filter(|_| self.machines[machine].build == Build::New)
        {
            deploying.upgraded.insert(machine);
        }
        self.replace_keyring(machine);
        let (now, plan) = (self.now, self.plan.clone());
        if plan.injections.iter().any(|it| it.fault == faults::Fault::OldCopy) {
            let disk = &self.machines[machine].disk;
            self.machines[machine].copy = Some(disk.crash_image(0, CrashKind::KeepAll));
        }
        let started = catch(|| {
            self.machines[machine].start(now, &service, &plan)?;
            self.refuse_old_copy(machine)
        });
        if self.machines[machine].has_lost_power() {
            return self.power_loss(machine);
        }
        match started {
            Err(message) => self.violated("nothing panics", message),
            Ok(Ok(())) => {
                self.trace.add(now, Location::Machine(machine), TraceEventKind::Started);
                self.network.restarted(now, machine);
                self.dial_peers(machine);
                let started = &self.machines[machine];
                for (number, partition) in self.partitions.iter_mut().enumerate() {
                    let applied = started
                        .running(number)
                        .map_or(LogIndex(0), |running| running.replica.status().applied);
                    partition.checker.positions.add(started.id(), applied);
                }
                let mut partitions = 0..self.partitions.len();
                let checked = partitions.try_for_each(|number| {
                    self.check_uploads(number)?;
                    let archived = self.partitions[number].archived.last();
                    events_are_kept::check(&mut self.machines[machine], number, archived)
                });
                if let Err((invariant, message)) =
                    checked.and_then(|()| self.machines[machine].check_promises())
                {
                    return self.violated(invariant, message);
                }
                self.restore_reports(machine);
                let incarnation = self.machines[machine].incarnation;
                let offset = self.machines[machine].random.below(self.plan.tick);
                self.at(now + 1 + offset, Event::Tick(machine, incarnation));
                self.replicas_of(machine).for_each(|replica| self.schedule_turn(replica));
            }
            Ok(Err((partition, fault))) => {
                self.failed_to_start(ReplicaId { machine, partition }, &fault);
            }
        }
    }

    /// Checks the replicas as a starting node does that reaches its peers.
    fn refuse_old_copy(&mut self, machine: usize) -> Result<(), (usize, Fault)> {
        for (number, partition) in self.partitions.iter().enumerate() {
            let Some(running) = self.machines[machine].running_mut(number) else { continue };
            let committed = partition.checker.entries.last();
            if running.replica.is_old_copy(committed).map_err(|fault| (number, fault))? {
                self.tally.reach(match running.replica.status().applied {
                    LogIndex(0) => "starts: an old copy without a checkpoint is refused",
                    _ => "starts: an old copy is refused",
                });
                let detail = "the disk is an old copy";
                return Err((number, Fault::new(FaultKind::Corruption, "open", "log/", detail)));
            }
        }
        Ok(())
    }

    fn failed_to_start(&mut self, replica: ReplicaId, fault: &Fault) {
        let machine = replica.machine;
        let stopped = TraceEventKind::Stopped(fault.to_string());
        self.trace.add(self.now, Location::Machine(machine), stopped);
        self.machines[machine].kill();
        match fault.kind {
            FaultKind::Io if self.is_unreadable(machine, fault) => self.repair(replica, fault),
            FaultKind::Io | FaultKind::DiskFull => {
                self.at(self.now + 300_000, Event::Start(machine))
            }
            // The node has lost its checkpoint, and a fault of the store has prevented the import.
            FaultKind::Corruption
                if fault.operation == REBUILD_CHECKPOINT && self.archive.is_some() =>
            {
                self.at(self.now + 300_000, Event::Start(machine))
            }
            FaultKind::Corruption => self.repair(replica, fault),
            FaultKind::Version if is_other_layout(fault) => self.refused_layout(replica, fault),
            FaultKind::Version => self.violated("a build reads its own files", fault.to_string()),
            FaultKind::Archive => self.violated("the archive stops no node", fault.to_string()),
            FaultKind::WrongNode | FaultKind::Keyring => {
                self.violated("a node recognizes its files", fault.to_string())
            }
        }
    }

    /// Returns true if a read of a checkpoint failed, and would fail again.
    fn is_unreadable(&self, machine: usize, fault: &Fault) -> bool {
        self.machines[machine].checkpoint_corrupted
            && fault.operation == "read"
            && fault.file.ends_with("checkpoint.redb")
    }

    /// Repairs a machine with a corrupt file. If the checkpoint is corrupt, it is moved aside, and
    /// the node rebuilds it from its history and log. After any other corruption, the disk is
    /// replaced.
    fn repair(&mut self, replica: ReplicaId, fault: &Fault) {
        let machine = replica.machine;
        self.machines[machine].kill();
        let damaged = &self.machines[machine];
        let is_checkpoint = fault.file.contains("checkpoint.redb");
        let lacks_key = damaged.has_replaced_keyring && fault.operation == DECRYPT_ROWS;
        if !(damaged.corrupted || damaged.checkpoint_corrupted && is_checkpoint || lacks_key) {
            return self.violated("corruption has a cause", fault.to_string());
        }
        let disk = self.machines[machine].disk_of(replica.partition, &self.plan);
        let move_aside = |disk: Arc<dyn Disk>| {
            disk.rename("checkpoint.redb", "checkpoint.corrupt")?;
            disk.sync_folder("")
        };
        if is_checkpoint && disk.and_then(move_aside).is_ok() {
            self.machines[machine].lose_checkpoint(replica.partition);
            // Another partition may have a corrupt checkpoint, too.
            self.machines[machine].checkpoint_corrupted = self.partitions.len() > 1;
        } else {
            let location = Location::Machine(machine);
            self.trace.add(self.now, location, TraceEventKind::DiskReplaced);
            self.machines[machine].wipe();
        }
        self.at(self.now + 100_000, Event::Start(machine));
    }

    /// Ends the process of a replica that stopped by itself, or of a machine that has drained, and
    /// schedules the next start.
    pub(crate) fn stopped(&mut self, replica: ReplicaId, stop: Option<StopReason>) {
        let machine = replica.machine;
        let reason = stop.as_ref().map_or_else(|| "drained".to_owned(), StopReason::to_string);
        let location = self.location(replica);
        self.trace.add(self.now, location, TraceEventKind::Stopped(reason.clone()));
        stop.iter().for_each(|stop| self.judge_stop(stop));
        if let Some(StopReason::Fault(fault)) = &stop
            && (fault.kind == FaultKind::Corruption || self.is_unreadable(machine, fault))
        {
            return self.repair(replica, fault);
        }
        let delay = match stop {
            Some(StopReason::Diverged { .. } | StopReason::CannotApply { .. }) => {
                return self.violated("replicas agree", reason);
            }
            Some(StopReason::Fault(fault)) if fault.kind == FaultKind::Keyring => {
                return self.violated("a node recognizes its files", reason);
            }
            Some(StopReason::Fault(fault)) if is_other_layout(&fault) => {
                return self.refused_layout(replica, &fault);
            }
            Some(StopReason::Fault(_)) => 500_000,
            Some(StopReason::SnapshotReceived | StopReason::Reopen) | None => 1_000,
        };
        self.machines[machine].kill();
        self.at(self.now + delay, Event::Start(machine));
    }

    /// Cuts the power of a machine, and schedules its next start.
    pub(crate) fn power_loss(&mut self, machine: usize) {
        self.trace.add(self.now, Location::Machine(machine), TraceEventKind::PowerLost);
        self.machines[machine].lose_power();
        let longest = self.machines[machine].random.choose(&[200_000, 3_000_000, 3_000_000]);
        let downtime = self.machines[machine].random.between(1_000, longest);
        self.at(self.now + downtime, Event::Start(machine));
    }
}
