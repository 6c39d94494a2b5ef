//! The simulated operator of the cluster. The operator adds, promotes and removes members until all
//! existing machines are voters, and activates a new version of apply after an upgrade.
//!
//! The folder has the operator's part in each capability, and the systems around the cluster that
//! the capability needs. `run_operator` calls each part at regular intervals.

pub(crate) mod deliveries;
pub(crate) mod deployments;
pub(crate) mod erasures;
pub(crate) mod event_feed;
pub(crate) mod functions;
pub(crate) mod growth;
pub(crate) mod kafka;
pub(crate) mod migrations;
pub(crate) mod moves;
pub(crate) mod persons;
pub(crate) mod placement;
pub(crate) mod provider;
pub(crate) mod releases;
pub(crate) mod second_service;
pub(crate) mod tenant_creation;
pub(crate) mod workers;
pub(crate) mod workflows;
pub(crate) mod workload_persons;

use std::collections::BTreeMap;

use onebox_replica::capabilities::SIMULATED;
use onebox_replica::capabilities::versions::ActivateVersion;
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{Input, MembershipChange, PartitionCommand, PeerId};
use onebox_service::buggify;

use crate::invariants::tenants::{NewWorkload, OTHER};
use crate::plan::capabilities::Capability;
use crate::plan::faults::Fault;
use crate::register::repairs;
use crate::report::tally::WRONG_HASHES;
use crate::report::trace::Location;
use crate::report::verdict::seconds;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::TENANTS;
use crate::world::machine::{Build, Machine, ReplicaId};

/// Microseconds after the start of a node until all peers have received the version of its build.
pub(crate) const BUILD_KNOWN: u64 = 3_000_000;
/// Microseconds between two checks of the membership.
pub(crate) const OPERATOR_INTERVAL: u64 = 250_000;

impl Simulation {
    pub(crate) fn run_operator(&mut self, new_workload: &mut NewWorkload<'_>) {
        self.at(self.now + OPERATOR_INTERVAL, Event::Operator);
        if self.is_history_intact() {
            self.rehearse_recovery();
        }
        self.operate_disaster(new_workload);
        self.skip_days();
        self.continue_upgrade();
        self.upgrade_release();
        self.operate_growth();
        self.operate_placement();
        for partition in 0..self.partitions.len() {
            self.change_members(partition);
            self.operate_format(partition);
            self.move_subscriber(partition);
            self.operate_functions(partition);
            self.operate_pushed_migration(partition);
        }
        self.operate_tenants(new_workload);
        self.add_followed_events();
        self.operate_webhooks();
        self.operate_topics();
        self.return_messages();
        self.operate_provider();
        self.operate_workflows();
        self.send_listed_commands();
        self.operate_persons();
        self.operate_workload_persons();
        self.operate_erasures();
        self.operate_moves();
        self.operate_backup();
        if buggify::happened(LEADER_MEMORY_FAILS)
            && (self.mirrors.is_some() || self.second_site.is_some())
        {
            (self.mirrors, self.second_site) = (None, None);
            self.tally.skip("the mirror and the second site", WRONG_HASHES);
        }
        self.tick_mirrors();
        self.tick_second_site();
        self.tick_second_service();
    }

    /// Advances all clocks at the planned time, as if the whole world had been suspended.
    fn skip_days(&mut self) {
        let Some((_, micros)) = self.plan.skip.take_if(|(at, _)| *at <= self.now) else { return };
        self.tally.meet(Capability::SkippedDays);
        self.skip(micros);
    }

    /// Advances the clocks to log time, if a wrong clock has left it ahead of them all. No outside
    /// call or run is retried until then. Returns true if it was ahead.
    pub(crate) fn wait_for_log_time(&mut self) -> bool {
        let replicas = (0..self.partitions.len())
            .flat_map(|partition| self.machines.iter().filter_map(move |it| it.running(partition)));
        let log_time = replicas.map(|it| it.replica.status().time.0).max().unwrap_or(0);
        let leads = self.machines.iter().map(|it| log_time.saturating_sub(it.wall_time(self.now)));
        let Some(lead) = leads.min().filter(|lead| *lead > 0) else { return false };
        self.require(self.check_time());
        self.tally.reach("clocks: retries that wait for log time");
        self.skip(lead);
        true
    }

    fn skip(&mut self, micros: u64) {
        let skipped = self.machines[0].skipped + micros;
        let second = self.second_service.iter_mut().map(|second| &mut second.replica.machine);
        self.machines.iter_mut().chain(second).for_each(|machine| machine.skipped = skipped);
        self.gateways.iter_mut().for_each(|gateway| gateway.skipped = skipped);
        // The reports about slow requests have expired meanwhile.
        self.machines.iter_mut().for_each(|it| it.received_reports = Default::default());
        self.note(Location::Cluster, format!("all clocks skip {}", seconds(micros)));
    }

    /// Sometimes sends a command about the second tenant, for each capability that brings its own.
    fn send_listed_commands(&mut self) {
        for (position, listed) in SIMULATED.iter().enumerate() {
            let capability = Capability::Listed(position);
            if self.plan.has(capability)
                && self.phase == Phase::Faults
                && let Some((partition, _)) = self.tenants.all[OTHER].history.served
                && let Some(leader) = self.leader(partition)
                && self.random.one_in(8)
            {
                let mut command =
                    (listed.command)(TENANTS[OTHER], &mut |max| self.random.below(max));
                if let PartitionCommand::RecordRepair(repair) = &mut command
                    && repairs::have_events(&self.options, self.service.schema())
                {
                    repairs::add_events(repair, self.now);
                }
                self.tally.meet(capability);
                self.note(self.location(leader), format!("operator sends {command:?}"));
                self.admin_command(leader, command);
            }
        }
    }

    /// Returns true while faults of this kind are injected.
    pub(crate) fn injects(&self, fault: Fault) -> bool {
        self.phase == Phase::Faults
            && self.options.faults.contains(&fault)
            && !self.options.is_without_faults()
            && !self.omits(fault)
    }

    /// Upgrades one machine after the other in the second half of a run. Faults then also interrupt
    /// the activation, and the fill of added indexes. A migration takes longer, so its upgrade
    /// begins earlier.
    fn continue_upgrade(&mut self) {
        if self.deploying.is_some() {
            return self.continue_deployment();
        }
        let is_old = |machine: &Machine| machine.build == Build::Old && machine.process.is_some();
        let is_due = match self.migrates {
            true => self.phase == Phase::Faults && self.now > self.options.micros / 8,
            false => self.injects(Fault::Upgrade) && self.now > self.options.micros / 2,
        };
        if is_due
            && let Some(machine) = self.machines.iter().position(is_old)
            && self.random.one_in(4)
        {
            self.machines[machine].build = Build::New;
            self.drain(machine);
        }
    }

    /// Requests at most one change: add a machine as a learner, promote a learner, or remove a
    /// member without a machine.
    fn change_members(&mut self, partition: usize) {
        let Some(leader) = self.leader(partition) else { return };
        self.activate_version(leader);
        // The activation may have crashed the leader.
        let Some(running) = self.machines[leader.machine].running(partition) else { return };
        let members = running.replica.membership().clone();
        if members.is_joint() || self.placement.is_some() {
            return;
        }
        let may_join =
            |machine: &Machine| machine.process.is_some() && machine.removed_until <= self.now;
        let machines: BTreeMap<u64, bool> =
            self.machines.iter().map(|machine| (machine.id().0, may_join(machine))).collect();
        let change = machines
            .iter()
            .find(|(id, may_join)| **may_join && !members.contains(PeerId(**id)))
            .map(|(id, _)| MembershipChange::AddLearner(PeerId(*id)))
            .or_else(|| {
                members
                    .learners
                    .iter()
                    .find(|id| machines.contains_key(id))
                    .map(|id| MembershipChange::Promote(PeerId(*id)))
            })
            .or_else(|| {
                members
                    .peers()
                    .into_iter()
                    .find(|id| !machines.contains_key(&id.0))
                    .map(MembershipChange::Remove)
            });
        if let Some(change) = change {
            self.note(self.location(leader), format!("operator requests {change:?}"));
            self.admin_request(leader, |token| Input::ChangeMembership(token, change));
        }
    }

    /// Activates the newest version of apply once all machines run the next build. Sometimes also
    /// requests the activation while a voter runs the previous build. The leader must reject this
    /// request.
    fn activate_version(&mut self, leader: ReplicaId) {
        if !self.plan.upgrades {
            return;
        }
        let build = |machine: &Machine| {
            machine.process.as_ref().map(|process| (process.build, process.started, machine.id().0))
        };
        let none_goes_back = self.machines.iter().all(|machine| machine.build == Build::New);
        let builds: Vec<_> = self.machines.iter().filter_map(build).collect();
        let all_upgraded = none_goes_back
            && builds.len() == self.machines.len()
            && builds.iter().all(|(build, ..)| *build == Build::New);
        let is_known_as_old = |(build, started, id): &(Build, u64, u64)| {
            *build == Build::Old
                && self.now - started > BUILD_KNOWN
                && self.partitions[leader.partition].members.1.voters.contains(id)
        };
        let one_is_old = builds.iter().any(is_known_as_old);
        let faults_are_over = self.phase != Phase::Faults;
        if self.migrates && (all_upgraded || self.activating) {
            self.activating = true;
            self.operate_migration(leader);
        } else if (all_upgraded && (faults_are_over || self.random.one_in(16)))
            || (one_is_old && self.random.one_in(8))
        {
            self.activating |= all_upgraded;
            self.admin_command(leader, PartitionCommand::ActivateVersion(ActivateVersion));
        }
    }
}
