//! The operator's part in an upgrade of onebox: moves machines to the new release and back,
//! activates the format, and pauses outgoing work.
//!
//! The previous release is this code with an older `format_max`. The system tests run the real one.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::timelines::{self, PauseOutgoing, ResumeOutgoing};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_service::Format;

use crate::plan::faults::Fault;
use crate::random::Random;
use crate::simulation::operator::BUILD_KNOWN;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::{Machine, ReplicaId};

/// The progress of the upgrade.
pub(crate) struct ReleaseUpgrade {
    random: Random,
    /// The operator has requested the activation while all machines run the new release. Afterwards
    /// no machine returns to the previous one.
    pub(crate) is_final: bool,
}

impl ReleaseUpgrade {
    pub(crate) fn new(seed: u64) -> ReleaseUpgrade {
        ReleaseUpgrade { random: Random::stream(seed, "releases", 0), is_final: false }
    }
}

impl Simulation {
    /// Sometimes restarts a machine with the other release: mostly with the new one.
    pub(crate) fn upgrade_release(&mut self) {
        if self.plan.first_format == Format::NEWEST || !self.injects(Fault::Restart) {
            return;
        }
        let ReleaseUpgrade { random, is_final } = &mut self.release_upgrade;
        let machine = random.index(self.machines.len());
        let Some(process) = &self.machines[machine].process else { return };
        let next = match process.format_max == Format::NEWEST {
            true => random.one_in(48).then_some(self.plan.first_format),
            false => random.one_in(6).then_some(Format::NEWEST),
        };
        if let Some(format_max) = next.filter(|_| !*is_final) {
            self.machines[machine].format_max = format_max;
            self.drain(machine);
        }
    }

    /// Sends at most one command to the leader of a partition.
    pub(crate) fn operate_format(&mut self, partition: usize) {
        let Some(leader) = self.leader(partition) else { return };
        let running = self.machines[leader.machine].running(partition).expect("a leader runs");
        let is_paused = timelines::is_paused(running.replica.view()) != Ok(false);
        let is_current = running.replica.status().format == Format::NEWEST;
        let (has_faults, may_pause) = (self.phase == Phase::Faults, self.injects(Fault::Restart));
        let random = &mut self.release_upgrade.random;
        if is_paused && (!has_faults || random.one_in(3)) {
            self.admin_command(leader, PartitionCommand::ResumeOutgoing(ResumeOutgoing));
        } else if may_pause && random.one_in(if is_current { 64 } else { 8 }) {
            self.admin_command(leader, PartitionCommand::PauseOutgoing(PauseOutgoing));
        } else if !is_current && (!has_faults || random.one_in(8)) {
            self.activate_format(leader);
        }
    }

    /// Requests the activation if all machines run the new release. Also requests it while a voter
    /// has run the previous release for some time. The leader must refuse this.
    fn activate_format(&mut self, leader: ReplicaId) {
        let runs = |machine: &Machine, format| {
            let process = machine.process.as_ref();
            machine.format_max == format && process.is_some_and(|it| it.format_max == format)
        };
        let voters = &self.partitions[leader.partition].members.1.voters;
        let is_known_as_old = |machine: &Machine| {
            runs(machine, self.plan.first_format)
                && voters.contains(&machine.id().0)
                && machine.process.as_ref().is_some_and(|it| self.now - it.started > BUILD_KNOWN)
        };
        if self.machines.iter().all(|machine| runs(machine, Format::NEWEST)) {
            self.release_upgrade.is_final = true;
            for partition in &mut self.partitions {
                partition.checker.formats.allow(Format::NEWEST);
            }
        } else if !self.machines.iter().any(is_known_as_old) {
            return;
        }
        let command = PartitionCommand::ActivateFormat(ActivateFormat(Format::NEWEST));
        self.admin_command(leader, command);
    }
}
