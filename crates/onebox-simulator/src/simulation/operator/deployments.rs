//! The operator's part in the deployment of a Rust build with another layout: prepares the tables,
//! sometimes cancels, and restarts machines with either build once all partitions allow that.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_replica::capabilities::migrations::{
    DeploymentCommand, FillState, Listing, MigrationCommand, Verb,
};
use onebox_service::migration::layout::{self, Layout, LayoutChange, Misfit};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{Fault, Service};
use onebox_store::state::View;

use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::world::machine::{Build, Machine, ReplicaId};

const INVARIANT: &str = "a deployment stops no node";
/// The reason for the omitted checks.
pub(crate) const TWO_LAYOUTS: &str = "no single build can apply the whole log";

/// The operator's knowledge.
pub(crate) struct Deploying {
    /// The previous and the next layout.
    layouts: [&'static Layout; 2],
    /// The partitions that the operator no longer cancels.
    decided: BTreeSet<usize>,
    /// The partitions whose members can restart.
    prepared: BTreeSet<usize>,
    /// The partitions that may end the deployment.
    complete: BTreeSet<usize>,
    /// The machines that were no members at some time after the first decision.
    outsiders: BTreeSet<usize>,
    /// The machines that have had the next build.
    pub(crate) upgraded: BTreeSet<usize>,
}

impl Deploying {
    /// Returns `None` unless the builds have different layouts.
    pub(crate) fn between(previous: &dyn Service, next: &dyn Service) -> Option<Deploying> {
        if layout::id_of(previous)? == layout::id_of(next)? {
            return None;
        }
        let layouts = [Layout::of(previous.schema())?, Layout::of(next.schema())?];
        Some(Deploying {
            layouts,
            decided: BTreeSet::new(),
            prepared: BTreeSet::new(),
            complete: BTreeSet::new(),
            outsiders: BTreeSet::new(),
            upgraded: BTreeSet::new(),
        })
    }
}

impl Simulation {
    /// Returns false while a restart must keep the previous build.
    pub(crate) fn may_change_build(&self) -> bool {
        self.deploying.as_ref().is_none_or(|it| it.prepared.len() == self.partitions.len())
    }

    /// Returns the previous build if only its layout is active in a state.
    pub(crate) fn previous_build_for(
        &self,
        view: &View,
    ) -> Result<Option<Arc<dyn Service>>, Fault> {
        let Some(Deploying { layouts: [_, next], .. }) = &self.deploying else { return Ok(None) };
        let fits = PartitionProgress::read(view)?.fits_since(next.id).is_some();
        Ok(self.previous_service.clone().filter(|_| !fits))
    }

    /// Returns the build that runs the queries of a machine.
    pub(crate) fn reading_build(&self, machine: usize) -> &Arc<dyn Service> {
        let is_old =
            self.machines[machine].process.as_ref().is_some_and(|it| it.build == Build::Old);
        self.previous_service
            .as_ref()
            .filter(|_| is_old && self.deploying.is_some())
            .unwrap_or(&self.service)
    }

    pub(crate) fn continue_deployment(&mut self) {
        for partition in 0..self.partitions.len() {
            if let Some(leader) =
                self.leader(partition).filter(|_| self.now > self.options.micros / 8)
            {
                self.operate_migration(leader);
            }
        }
        if let Some(deploying) = self.deploying.as_mut().filter(|it| !it.decided.is_empty()) {
            let is_outside = |machine: &Machine| {
                self.partitions.iter().any(|it| !it.members.1.contains(machine.id()))
            };
            deploying
                .outsiders
                .extend((0..self.machines.len()).filter(|it| is_outside(&self.machines[*it])));
        }
        // Each build must meet the rows that the other one has written.
        let is_mixed = self.machines.windows(2).any(|pair| pair[0].build != pair[1].build);
        if is_mixed && self.phase == Phase::Faults && self.random.one_in(3) {
            let partition = self.random.index(self.partitions.len());
            let machine = self.random.index(self.machines.len());
            self.transfer(partition, machine);
        }
        let is_due = match self.phase {
            Phase::Faults => self.random.one_in(if is_mixed { 10 } else { 2 }),
            Phase::Degraded { .. } | Phase::Recovering { .. } | Phase::Done => false,
            Phase::CatchingUp { .. } => true,
        };
        let is_old = |it: &Machine| it.process.as_ref().is_some_and(|it| it.build == Build::Old);
        if is_due
            && self.may_change_build()
            && let Some(machine) = self.machines.iter().position(is_old)
        {
            self.machines[machine].build = Build::New;
            self.drain(machine);
        }
    }

    pub(super) fn deployment_reported(&mut self, leader: ReplicaId, listing: &Listing) {
        let Some(deploying) = &mut self.deploying else { return };
        let (row, [_, next]) = (&listing.partition, deploying.layouts);
        let is_random =
            self.phase == Phase::Faults && !deploying.decided.contains(&leader.partition);
        let change = LayoutChange::between(deploying.layouts, listing.active_version, false);
        let is_rollback = change.err() == Some(Misfit::Earlier);
        if let Err(misfit) =
            LayoutChange::between(deploying.layouts, listing.active_version, is_rollback)
        {
            return self.violated("the next build fits the data", misfit.to_string());
        }
        let verb = match listing.fill_state() {
            _ if listing.is_prepared || row.layout == next.id => {
                deploying.prepared.insert(leader.partition);
                deploying.complete.remove(&leader.partition);
                deploying
                    .complete
                    .extend(listing.may_end_deployment(next.id).then_some(leader.partition));
                if deploying.complete.len() == self.partitions.len() && row.layout != next.id {
                    let finish = MigrationCommand::of_deployment(Verb::Finish, next.id, false);
                    self.at(self.now, Event::Migrate(leader, Box::new(finish)));
                }
                if row.deployment().is_some_and(|it| it.has_next_led) {
                    self.tally.reach("deployments: the next build leads");
                }
                if row.stage() == Stage::Idle && row.dropped.iter().any(|it| it.wipe_at > 0) {
                    let wipe = MigrationCommand { wipe_after: 1, ..Verb::Finish.into() };
                    self.at(self.now, Event::Migrate(leader, Box::new(wipe)));
                }
                return;
            }
            None if row.stage() == Stage::Idle => Verb::Start,
            Some(FillState::Failed) => {
                let problem =
                    listing.tenants.iter().find_map(|it| it.progress.as_ref()?.problem.as_ref());
                let problem = problem.map(|it| it.describe(next.schema)).unwrap_or_default();
                return self.violated("the next build fits the data", problem);
            }
            Some(_) if is_random && self.random.one_in(6) => Verb::Cancel,
            Some(FillState::Ready) => {
                deploying.decided.insert(leader.partition);
                Verb::Switch
            }
            None | Some(FillState::Working) => return,
        };
        let description = if verb == Verb::Start { next.description.clone() } else { Vec::new() };
        let fields = DeploymentCommand { next: next.id, description, accepts_loss: true };
        let rows_per_second = if is_random { self.random.choose(&[500, 20_000]) } else { 0 };
        let command = MigrationCommand {
            deployment: Some(Box::new(fields)),
            is_rollback,
            rows_per_second,
            ..verb.into()
        };
        self.at(self.now, Event::Migrate(leader, Box::new(command)));
    }

    /// Handles a machine whose build does not fit its state. That is right only for one that was no
    /// member, or that has returned to the previous build just as the deployment ended.
    pub(crate) fn refused_layout(&mut self, replica: ReplicaId, fault: &Fault) {
        let machine = &mut self.machines[replica.machine];
        let build = machine.process.as_ref().map_or(machine.build, |it| it.build);
        let is_excused = self.deploying.as_ref().is_some_and(|it| {
            it.outsiders.contains(&replica.machine)
                || (build == Build::Old && it.upgraded.contains(&replica.machine))
        });
        if !is_excused {
            return self.violated(INVARIANT, fault.to_string());
        }
        machine.build = build.other();
        machine.kill();
        self.at(self.now + 1_000, Event::Start(replica.machine));
    }
}
