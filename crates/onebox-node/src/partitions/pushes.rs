//! Stores, activates and rolls back the module of a pushed service in all partitions.
//!
//! Invariant: partition 0 changes last, because the nodes take their routes from it. Each function
//! can be repeated after it has reached only some partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::PartitionCommand;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{FunctionCommand, Registry, Verb};
use onebox_service::pushed::{Pushed, ServiceChange};
use onebox_service::{Code, Outcome, Refusal};
use tokio::time::Instant;

use super::Partitions;
use super::leader_commands::send;
use crate::partition::handle::PartitionHandle;

/// The wait for the leader of one partition. The command line abandons an attempt after 5 s.
pub(crate) const FUNCTION_COMMAND_TIME_MAX: Duration = Duration::from_secs(3);
/// The state of a service's module on a node that cannot load one.
pub(crate) const RUST_BUILD: &str = "this node runs a Rust build, which takes no pushes";

pub(crate) struct Activation<'a> {
    pub(crate) module: ModuleId,
    pub(crate) caller: &'a str,
    /// Empty for all tenants.
    pub(crate) tenants: &'a [String],
}

pub(crate) async fn command(
    handle: &PartitionHandle,
    command: FunctionCommand,
) -> Outcome<Registry> {
    let until = Instant::now() + FUNCTION_COMMAND_TIME_MAX;
    send(handle, PartitionCommand::Function(Box::new(command)), until).await
}

pub(crate) async fn registries(partitions: &Partitions) -> Outcome<Vec<Registry>> {
    let mut registries = Vec::new();
    for handle in partitions.all() {
        registries.push(command(handle, FunctionCommand::default()).await?);
    }
    Ok(registries)
}

pub(crate) async fn fetch(handle: &PartitionHandle, id: ModuleId) -> Outcome<Vec<u8>> {
    let (mut code, first) = (Vec::new(), FunctionCommand::change(Verb::Fetch, id, 0));
    loop {
        let next = FunctionCommand { offset: code.len() as u64, ..first.clone() };
        let Registry { mut fetched, has_more, .. } = command(handle, next).await?;
        if fetched.is_empty() {
            let message =
                format!("partition {} lacks version {id}; push it again", handle.partition);
            return Err(Refusal::platform(Code::NotFound, message));
        }
        code.append(&mut fetched);
        if !has_more {
            return Ok(code);
        }
    }
}

/// Runs slow work of the loader outside of the network threads.
pub(crate) async fn with_loader<T: Send + 'static>(
    partitions: &Partitions,
    work: impl FnOnce(&dyn Pushed) -> Result<T, String> + Send + 'static,
) -> Outcome<T> {
    let service = Arc::clone(partitions.service());
    let done = erased::spawn_blocking(move || work(service.pushed().ok_or(RUST_BUILD)?)).await;
    let done = done.map_err(|error| Refusal::platform(Code::Internal, error.to_string()))?;
    done.map_err(|problem| Refusal::platform(Code::FailedPrecondition, problem))
}

/// Stores a module that can replace the one of partition 0.
pub(crate) async fn store(
    partitions: &Partitions,
    code: Vec<u8>,
    (name, caller): (&str, &str),
) -> Outcome<ModuleId> {
    let registry = command(partitions.first(), FunctionCommand::default()).await?;
    let old = serving_code(partitions.first(), &registry).await?;
    let code = with_loader(partitions, move |loader| {
        loader.change(&old, &code)?;
        loader.judge(&old, &code).map_err(|refusal| refusal.message)?;
        loader.prepare(&code).map(|()| code)
    })
    .await?;
    let mut store = FunctionCommand::store(name, Vec::new(), code);
    (store.module.caller, store.module.service) =
        (caller.to_owned(), Some(ServiceChange::default()));
    let (id, parts) = (store.module.id(), store.into_parts());
    for handle in partitions.all() {
        upload(handle, id, &parts).await?;
    }
    Ok(id)
}

/// Sends the parts of a module that the partition lacks.
async fn upload(handle: &PartitionHandle, id: ModuleId, parts: &[FunctionCommand]) -> Outcome<()> {
    let mut uploaded = 0;
    for part in parts {
        if part.end() <= uploaded {
            continue;
        }
        let registry = command(handle, part.clone()).await?;
        if registry.modules.iter().any(|it| it.id() == id) {
            break;
        }
        uploaded = registry.uploaded(id);
    }
    Ok(())
}

/// Returns the command for each partition that activates a stored module at its present revision.
pub(crate) async fn prepare_activation(
    partitions: &Partitions,
    registries: &[Registry],
    Activation { module, caller, tenants }: Activation<'_>,
) -> Outcome<Vec<FunctionCommand>> {
    let (mut commands, mut changes) = (Vec::new(), BTreeMap::new());
    for (handle, registry) in partitions.all().zip(registries) {
        // Bundles are large, and most partitions have the same two.
        let is_stored = registry.modules.iter().any(|it| it.id() == module);
        let base = registry.serving_module().map(|it| it.id().0);
        if !is_stored || !changes.contains_key(&base) {
            let new = fetch(handle, module).await?;
            changes.insert(base, change(partitions, (handle, registry), new).await?);
        }
        let mut change = ServiceChange { tenants: tenants.to_vec(), ..changes[&base].clone() };
        let format =
            handle.published_view().and_then(|it| onebox_service::format::active(&it).ok());
        if format < Some(onebox_service::Format::V7) {
            change.plan.clear();
        }
        commands.push(of_service(Verb::Activate, (module, caller), registry, change));
    }
    Ok(commands)
}

/// Sends the commands of [`prepare_activation`].
pub(crate) async fn activate(
    partitions: &Partitions,
    commands: Vec<FunctionCommand>,
) -> Outcome<()> {
    let (count, mut reached) = (commands.len() as u32, BTreeMap::new());
    for (handle, activation) in Vec::from_iter(partitions.all().zip(commands)).into_iter().rev() {
        switch(handle, activation, &mut reached).await.map_err(|mut refusal| {
            if let done @ 1.. = reached.len() {
                refusal.message +=
                    &format!("; {done} of {count} partitions have the version, so repeat the push");
            }
            refusal
        })?;
    }
    partitions.confirm_count(count, Instant::now() + FUNCTION_COMMAND_TIME_MAX).await
}

/// Deactivates a module. If data begins to depend on it meanwhile, all partitions keep it.
pub(crate) async fn roll_back(
    partitions: &Partitions,
    registries: &[Registry],
    (module, caller): (ModuleId, &str),
) -> Outcome<()> {
    registries.iter().try_for_each(|registry| registry.check_rollback(module))?;
    let mut undo = Vec::new();
    let mut reached = BTreeMap::new();
    for (handle, registry) in Vec::from_iter(partitions.all().zip(registries)).into_iter().rev() {
        let new = |verb, registry: &_, change| of_service(verb, (module, caller), registry, change);
        match switch(
            handle,
            new(Verb::Deactivate, registry, ServiceChange::default()),
            &mut reached,
        )
        .await
        {
            Ok(after) => {
                let was = registry.stack().find(|(active, _)| active.id() == module);
                undo.extend(was.map(|it| (handle, new(Verb::Activate, &after, it.1.clone()))));
            }
            Err(refusal) if refusal.code == Code::FailedPrecondition => {
                for (handle, activation) in undo {
                    command(handle, activation).await?;
                }
                return Err(refusal);
            }
            Err(refusal) => return Err(refusal),
        }
    }
    partitions
        .confirm_count(registries.len() as u32, Instant::now() + FUNCTION_COMMAND_TIME_MAX)
        .await
}

/// Sends a command, and adds the revision after it to `reached`. Partition 0 logs these revisions.
async fn switch(
    handle: &PartitionHandle,
    mut change: FunctionCommand,
    reached: &mut BTreeMap<u32, u64>,
) -> Outcome<Registry> {
    if handle.partition == 0 {
        change.after.clone_from(reached);
    }
    let registry = command(handle, change).await?;
    reached.insert(handle.partition, registry.revision);
    Ok(registry)
}

async fn change(
    partitions: &Partitions,
    (handle, registry): (&PartitionHandle, &Registry),
    new: Vec<u8>,
) -> Outcome<ServiceChange> {
    let old = serving_code(handle, registry).await?;
    with_loader(partitions, move |loader| loader.change(&old, &new)).await
}

/// Returns no bytes before the first push.
async fn serving_code(handle: &PartitionHandle, registry: &Registry) -> Outcome<Vec<u8>> {
    match registry.serving_module() {
        Some(module) => fetch(handle, module.id()).await,
        None => Ok(Vec::new()),
    }
}

fn of_service(
    verb: Verb,
    (module, caller): (ModuleId, &str),
    registry: &Registry,
    change: ServiceChange,
) -> FunctionCommand {
    let mut command = FunctionCommand::change(verb, module, registry.revision);
    (command.module.caller, command.module.service) = (caller.to_owned(), Some(change));
    command
}
