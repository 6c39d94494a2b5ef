//! The operator's part in functions: pushes the modules of the workload, and activates and rolls
//! back random ones. Some commands arrive late, or twice.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::migrations::{self, MigrationCommand};
use onebox_service::attempt::Reply;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{FunctionCommand, Module, Registry, Verb};
use onebox_service::pushed::{Pushed, ServiceChange};
use prost::Message;

use crate::plan::capabilities::Capability;
use crate::plan::faults::Fault;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::methods_of;
use crate::world::callers::PendingCaller;
use crate::world::machine::ReplicaId;

/// Microseconds by which a late command is delayed at most.
const DELAY_MAX: u64 = 2_000_000;

impl Simulation {
    /// Queries the registry. The operator acts on the response.
    pub(crate) fn operate_functions(&mut self, partition: usize) {
        if self.phase == Phase::Faults
            && self.plan.has(Capability::Functions)
            && let Some(leader) = self.leader(partition)
        {
            self.command_functions(leader, Box::default());
        }
    }

    fn command_functions(&mut self, to: ReplicaId, command: Box<FunctionCommand>) {
        let revision = self.partitions[to.partition].checker.functions.revision;
        let caller = PendingCaller::Functions { acts: command.verb() == Verb::List, revision };
        self.give_command(to, caller, PartitionCommand::Function(command));
    }

    pub(crate) fn functions_reported(
        &mut self,
        leader: ReplicaId,
        reply: &Reply,
        acts: bool,
        revision: u64,
    ) {
        let Reply::Done { response, .. } = reply else { return };
        let registry = Registry::decode(&response[..]).expect("the response is valid");
        let checker = &self.partitions[leader.partition].checker;
        if let Err((invariant, message)) = checker.functions.check_reported(&registry, revision) {
            return self.violated(invariant, message);
        }
        if !acts {
            return;
        }
        for command in self.next_function_commands(&registry) {
            let is_rollback = command.verb() == Verb::Deactivate;
            let filled = match (is_rollback, registry.stack().last(), &command.module.service) {
                (true, Some((_, top)), _) if top.needs_fill_back() => Some(&top.base),
                (false, _, Some(change)) if change.needs_fill => Some(&command.module.hash),
                _ => None,
            };
            if let Some(module) = filled.cloned() {
                let (rows_per_second, start) =
                    (self.random.choose(&[50, 500, 20_000]), migrations::Verb::Start.into());
                let start = MigrationCommand { module, is_rollback, rows_per_second, ..start };
                self.at(self.now, Event::Migrate(leader, Box::new(start)));
            }
            // Schedules the command, because the replica is still in the turn of this reply.
            self.at(self.now, Event::Function(leader, Box::new(command.clone())));
            if self.random.one_in(4) {
                let late = self.now + self.random.below(DELAY_MAX);
                self.at(late, Event::Function(leader, Box::new(command)));
            }
        }
    }

    fn next_function_commands(&mut self, registry: &Registry) -> Vec<FunctionCommand> {
        let (schema, modules) = (self.service.schema(), self.tenants.all[0].workload.modules());
        if let Some(loader) = self.service.pushed() {
            let code = (!self.random.one_in(3)).then(|| self.random.choose(&modules));
            let filling = modules.iter().find(|code| ModuleId::of(code).0[..] == registry.filling);
            let is_rollback = registry.active().any(|it| it.hash == registry.filling);
            let code = match filling.filter(|_| !self.random.one_in(4)) {
                Some(filling) => (!is_rollback).then_some(*filling),
                None => code,
            };
            let parts = self.random.between(1, 3) as usize;
            return push_commands(loader, registry, &modules, code, parts);
        }
        let is_stored = |id| registry.modules.iter().any(|module| module.id() == id);
        let store = |code: &&[u8]| {
            let methods = methods_of(schema, code).into_iter();
            let methods = methods.map(|method| schema.info(method).name.to_owned());
            FunctionCommand::store("simulated", methods.collect(), code.to_vec())
        };
        let missing = modules.iter().filter(|code| !is_stored(ModuleId::of(code)));
        let mut commands = Vec::from_iter(missing.map(store));
        let verb = if self.random.one_in(4) { Verb::Deactivate } else { Verb::Activate };
        let id = ModuleId::of(self.random.choose(&modules));
        commands.push(FunctionCommand::change(verb, id, registry.revision));
        commands
    }

    pub(crate) fn send_function_command(&mut self, to: ReplicaId, command: Box<FunctionCommand>) {
        let (verb, id, revision) = (command.verb(), command.module.id(), command.revision);
        let note = format!("operator sends {verb:?} of module {id} at revision {revision}");
        self.note(self.location(to), note);
        // A command is so short that other faults hardly ever interrupt it.
        if self.injects(Fault::PowerLoss) && self.random.one_in(32) {
            let (when, machine) = (self.random.below(2 * self.plan.tick), to.machine);
            self.at(self.now + when, Event::PowerLoss(machine, self.machines[machine].incarnation));
        }
        self.command_functions(to, command);
    }
}

/// Returns the commands of a push, or of a rollback if there is no `code`.
fn push_commands(
    loader: &dyn Pushed,
    registry: &Registry,
    modules: &[&[u8]],
    code: Option<&[u8]>,
    parts: usize,
) -> Vec<FunctionCommand> {
    let with = |mut command: FunctionCommand, change| {
        command.module.service = Some(change);
        command
    };
    let switch =
        |verb, id, change| with(FunctionCommand::change(verb, id, registry.revision), change);
    let (old, code) = match (registry.serving_module().map(Module::id), code) {
        (None, _) => (None, loader.first_module()),
        (Some(id), None) => return vec![switch(Verb::Deactivate, id, ServiceChange::default())],
        (Some(id), Some(code)) => (modules.iter().copied().find(|it| ModuleId::of(it) == id), code),
    };
    let Ok(change) = loader.change(old.unwrap_or_default(), code) else { return Vec::new() };
    let store = FunctionCommand::store("simulated", Vec::new(), code.to_vec());
    let mut commands = with(store, ServiceChange::default()).split(code.len().div_ceil(parts));
    commands.push(switch(Verb::Activate, ModuleId::of(code), change));
    commands
}
