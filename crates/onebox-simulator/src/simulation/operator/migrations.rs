//! The operator's part in a migration: starts it, replays earlier events, switches tenants in both
//! directions, cancels it, and finishes it after the last fault at the latest.

use onebox_copies::{Added, Feeder};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::migrations::{FillState, Listing, MigrationCommand, Verb};
use onebox_replica::entry::KIND_DATA;
use onebox_service::TenantId;
use onebox_service::attempt::Reply;
use onebox_service::migration::fill::Fill;
use onebox_service::migration::progress::{PartitionProgress, Phase as TenantPhase, Stage};
use onebox_service::migration::{Kind, Migration};
use prost::Message;

use crate::invariants::partition::Partition;
use crate::plan::faults::Fault;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::migration_of;
use crate::world::callers::PendingCaller;
use crate::world::machine::ReplicaId;

const INVARIANT: &str = "the code of a migration has no bugs";

impl Simulation {
    /// Queries the progress. The operator acts on the response.
    pub(crate) fn operate_migration(&mut self, leader: ReplicaId) {
        let command = PartitionCommand::Migrate(Verb::List.into());
        self.give_command(leader, PendingCaller::MigrationProgress, command);
    }

    /// Follows the fill of a push, and wipes the tables that it has dropped.
    pub(crate) fn operate_pushed_migration(&mut self, partition: usize) {
        if self.service.pushed().is_some()
            && let Some(leader) = self.leader(partition)
            && let Some(running) = self.machines[leader.machine].running(partition)
            && let Ok(progress) = PartitionProgress::read(running.replica.view())
            && (progress.stage() != Stage::Idle || progress.dropped.iter().any(|it| it.wipe_at > 0))
        {
            self.operate_migration(leader);
        }
    }

    pub(crate) fn migration_reported(&mut self, leader: ReplicaId, reply: &Reply) {
        let Reply::Done { response, .. } = reply else { return };
        let listing = Listing::decode(&response[..]).expect("the response is valid");
        let mut count = |what| *self.migration_counts.entry(what).or_default() += 1;
        count(format!("partition {:?}", listing.partition.stage()));
        let tenants = || listing.tenants.iter().filter_map(|it| it.progress.as_ref());
        if listing.partition.stage() != Stage::Idle {
            tenants().for_each(|tenant| count(format!("tenant {:?}", tenant.phase())));
            tenants()
                .filter(|it| it.no_way_back.is_some())
                .for_each(|_| count("no way back".into()));
        }
        if self.deploying.is_some() {
            return self.deployment_reported(leader, &listing);
        }
        let mut commands = Vec::new();
        self.listed.resize(self.partitions.len(), Vec::new());
        self.listed[leader.partition].clone_from(&listing.tenants);
        if let Some(fill) = listing.partition.running_fill() {
            if fill.replays {
                commands = self.replay_commands(leader.partition);
            }
            commands.extend(self.next_fill_command(&listing, fill));
        } else if listing.partition.fill.as_ref().is_some_and(|fill| fill.is_rollback) {
            let stage = listing.partition.stage();
            *self.migration_counts.entry(format!("rollback {stage:?}")).or_default() += 1;
        } else if listing.partition.dropped.iter().any(|it| it.wipe_at > 0) {
            *self.migration_counts.entry("dropped table".into()).or_default() += 1;
            commands.push(MigrationCommand { wipe_after: 1, ..Verb::Finish.into() });
        } else if let Some(problem) = tenants().find_map(|tenant| tenant.problem.as_ref())
            && listing.partition.fill.is_none()
        {
            return self.violated(INVARIANT, problem.describe(self.service.schema()));
        } else if let Some(migration) = migration_of(&*self.service) {
            if listing.partition.stage() == Stage::Running && migration.kind == Kind::Rebuild {
                commands = self.replay_commands(leader.partition);
            }
            commands.extend(self.next_migration_command(&listing, migration));
        }
        // The turn that has sent the reply is still being performed.
        for command in commands {
            self.at(self.now, Event::Migrate(leader, Box::new(command)));
        }
    }

    pub(crate) fn send_migration_command(&mut self, leader: ReplicaId, command: MigrationCommand) {
        if command.verb() != Verb::Replay {
            let shown = MigrationCommand { deployment: None, ..command.clone() };
            self.note(self.location(leader), format!("operator sends {shown:?}"));
            // The steps are so short that other faults hardly ever interrupt them.
            if self.injects(Fault::PowerLoss) && self.random.one_in(16) {
                let (when, machine) = (self.random.below(4 * self.plan.tick), leader.machine);
                self.at(
                    self.now + when,
                    Event::PowerLoss(machine, self.machines[machine].incarnation),
                );
            }
        }
        self.admin_command(leader, PartitionCommand::Migrate(command));
    }

    /// The operator of functions activates the module. It acts only during the faults.
    fn next_fill_command(&mut self, listing: &Listing, fill: &Fill) -> Option<MigrationCommand> {
        let has_failed = listing.fill_state() == Some(FillState::Failed);
        if has_failed {
            *self.migration_counts.entry("failed fill".into()).or_default() += 1;
        }
        let verb = match self.random.below(32) {
            _ if has_failed || self.phase != Phase::Faults => Verb::Cancel,
            0 => Verb::Cancel,
            1..16 => Verb::Switch,
            16 => Verb::Back,
            _ => return None,
        };
        let is_rollback = fill.is_rollback;
        Some(MigrationCommand { module: fill.module.clone(), is_rollback, ..verb.into() })
    }

    fn next_migration_command(
        &mut self,
        listing: &Listing,
        migration: Migration,
    ) -> Option<MigrationCommand> {
        let (is_random, random) = (self.phase == Phase::Faults, &mut self.random);
        let rows_per_second = if is_random { random.choose(&[50, 500, 20_000]) } else { 20_000 };
        let start = MigrationCommand { rows_per_second, ..Verb::Start.into() };
        let wipe_after = if is_random { random.below(3_000_000) } else { 0 };
        let finish = MigrationCommand { wipe_after, ..Verb::Finish.into() };
        let progress = || listing.tenants.iter().filter_map(|tenant| tenant.progress.as_ref());
        let is_fast = listing.partition.rows_per_second == rows_per_second;
        let command = match listing.partition.stage() {
            Stage::Idle if listing.active_version < migration.version => start,
            Stage::Idle => return None,
            Stage::Finished => return (!is_random).then_some(finish),
            Stage::Running | Stage::Cancelling if is_random => {
                let last = TenantId::DEFAULT.0 + listing.tenants.len() as u64;
                let tenant = if random.one_in(2) { 0 } else { random.below(last + 1) };
                match random.below(32) {
                    0..4 => MigrationCommand { tenant, ..Verb::Switch.into() },
                    4..7 => MigrationCommand { tenant, ..Verb::Back.into() },
                    7 => start,
                    8 if random.one_in(2) => Verb::Cancel.into(),
                    9 if random.one_in(2) => finish,
                    _ => return None,
                }
            }
            Stage::Running
                if is_fast && progress().all(|it| it.phase() == TenantPhase::Switched) =>
            {
                finish
            }
            Stage::Running if is_fast => Verb::Switch.into(),
            Stage::Running | Stage::Cancelling => start,
        };
        let accepts_functions = !is_random || random.one_in(2);
        Some(MigrationCommand { accepts_functions, ..command })
    }

    /// Runs a new feeder. During faults, it sends only its first commands, and some of them twice.
    fn replay_commands(&mut self, partition: usize) -> Vec<MigrationCommand> {
        let is_random = self.phase == Phase::Faults;
        let commands_max = if is_random { 1 + self.random.index(16) } else { 64 };
        let events_max = self.random.choose(&[8, 64, 64]);
        let mut listed = self.listed.clone();
        // Earlier events of the partition's tenants may be in the logs of the others.
        let others = listed.iter_mut().enumerate().filter(|(number, _)| *number != partition);
        others.flat_map(|(_, tenants)| tenants).for_each(|tenant| tenant.progress = None);
        let (mut feeder, mut commands, mut entries) =
            (Feeder::new(&listed, events_max), vec![], vec![]);
        for Partition { checker, .. } in self.partitions.iter().filter(|_| !feeder.is_empty()) {
            let log =
                checker.log.iter().filter(|(it, _)| it.kind == KIND_DATA && !it.data.is_empty());
            entries.extend(log.map(|(entry, at)| (*at, checker, &entry.data)));
        }
        entries.sort_by_key(|(at, ..)| *at);
        for (_, checker, data) in entries {
            if feeder.is_empty() || commands.len() >= commands_max {
                break;
            }
            // The listing of another partition may lack a former id of a tenant.
            if feeder.add_entry(checker.partition as u32, &checker.keys, data) != Ok(Added::All) {
                break;
            }
            commands.extend(std::iter::from_fn(|| feeder.next_command()));
        }
        feeder.flush();
        commands.extend(feeder.next_command());
        if is_random && !commands.is_empty() && self.random.one_in(4) {
            let repeated = commands[self.random.index(commands.len())].clone();
            commands.insert(self.random.index(commands.len() + 1), repeated);
        }
        commands.into_iter().map(|(_, command)| command).collect()
    }
}
