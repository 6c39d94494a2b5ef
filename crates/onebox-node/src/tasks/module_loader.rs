//! Loads the modules of a pushed service, and publishes the one that serves in partition 0. Pushes
//! the module with which the node has started, if the cluster has none.
//!
//! Invariant: a push reaches partition 0 last, so every partition can execute a published route.
//! Only a node that starts while partition 0 is down takes its routes from another partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_service::function::ModuleId;
use onebox_service::function::registry::{self, FunctionCommand, Module, Registry};
use onebox_service::function::services::Serving;
use onebox_service::pushed::{Pushed, outdated_module};
use onebox_service::{Code, Fault, Outcome, Refusal, Time};

use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::partitions::pushes::{self, Activation, with_loader};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The interval on a node that must query the leader of partition 0.
const REMOTE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The states of a usable module. Any other state is an error message.
const LOADED: &str = "loaded";
const PUBLISHED: &str = "published";

/// Follows the pushes until the node stops.
pub(crate) async fn run(partitions: Arc<Partitions>) {
    let (mut reported, mut revision) = (None, 0);
    while partitions.service().pushed().is_some() {
        let problem = follow(&partitions, &mut revision).await.err().map(|refusal| refusal.message);
        if let Some(detail) = problem.as_ref().filter(|_| problem != reported) {
            tracing::warn!(detail, "cannot load the pushed service; retrying");
        }
        reported = problem;
        let is_slow = partitions.first().is_remote() || reported.is_some();
        beat::wait(if is_slow { REMOTE_POLL_INTERVAL } else { POLL_INTERVAL }).await;
    }
}

async fn follow(partitions: &Arc<Partitions>, revision: &mut u64) -> Outcome<()> {
    let registry = match current_registry(partitions, *revision).await {
        Ok(registry) => registry,
        Err(refusal) => return start_without_first(partitions).await.and(Err(refusal)),
    };
    *revision = registry.revision;
    let Some(serving) = registry.serving_module() else { return push_first(partitions).await };
    if partitions.is_checking_bundle.load(Ordering::Acquire) {
        return Ok(());
    }
    forget_rollbacks(partitions, serving.id()).await?;
    let known = lock(&partitions.module_states).clone();
    let mut states = BTreeMap::new();
    // Older modules are loaded when a rollback needs them.
    let is_wanted = |it: &&Module| it.activated_at.is_none() || !it.trial_tenants().is_empty();
    let others = registry.modules.iter().filter(|it| it.service.is_some()).filter(is_wanted);
    for module in [serving].into_iter().chain(others) {
        let name = module.id().to_string();
        let state = match (known.get(&name).map(String::as_str), module == serving) {
            (None | Some(LOADED), true) | (None, false) => {
                load(partitions, partitions.first(), module, module == serving).await?
            }
            (Some(PUBLISHED), false) => LOADED.to_owned(),
            (Some(state), _) => state.to_owned(),
        };
        states.insert(name, state);
    }
    *lock(&partitions.module_states) = states;
    Ok(())
}

/// A start applies the activation of a module again, even if a rollback follows in the log.
async fn forget_rollbacks(partitions: &Arc<Partitions>, serving: ModuleId) -> Outcome<()> {
    let is_settled = |loader: &dyn Pushed| {
        let published = loader.published();
        published.id == Some(serving)
            && std::ptr::eq(published.service.schema(), loader.latest_schema())
    };
    if partitions.service().pushed().is_none_or(is_settled) {
        return Ok(());
    }
    let views = Vec::from_iter(partitions.all().filter_map(|it| it.published_view()));
    for view in &views {
        if Serving::read(view).map_err(unreadable)?.is_none_or(|it| it.module().0 != serving) {
            return Ok(());
        }
    }
    let Some(oldest) = views.into_iter().min_by_key(|it| it.position().time) else { return Ok(()) };
    with_loader(partitions, move |loader| {
        loader.confirm(&oldest, oldest.position().time).map_err(|fault| fault.to_string())
    })
    .await
}

/// Publishes the module that serves in another partition, unless the node has published one.
async fn start_without_first(partitions: &Arc<Partitions>) -> Outcome<()> {
    let is_needed = partitions.first().is_down() && lock(&partitions.module_states).is_empty();
    let source = partitions.all().find(|it| is_needed && !it.is_down());
    let Some(source) = source else { return Ok(()) };
    let registry = pushes::command(source, FunctionCommand::default()).await?;
    if let Some(serving) = registry.serving_module() {
        let state = load(partitions, source, serving, true).await?;
        lock(&partitions.module_states).insert(serving.id().to_string(), state);
    }
    Ok(())
}

/// Queries the leader while the replica of this node is behind, or lacks the `revision` of the last
/// result.
pub(crate) async fn current_registry(
    partitions: &Arc<Partitions>,
    revision: u64,
) -> Outcome<Registry> {
    let first = partitions.first();
    let is_current = first.health().ready || first.status().is_some_and(|it| it.is_fenced);
    let local = first.published_view().filter(|_| is_current).map(|view| Registry::read(&view));
    match local.transpose().map_err(unreadable)?.filter(|it| it.revision >= revision) {
        Some(registry) => Ok(registry),
        None => pushes::command(first, FunctionCommand::default()).await,
    }
}

/// Returns the state of the module.
async fn load(
    partitions: &Arc<Partitions>,
    source: &PartitionHandle,
    module: &Module,
    publishes: bool,
) -> Outcome<String> {
    let id = module.id();
    let local = source.published_view().map(|view| registry::code(&view, id)).transpose();
    let code = match local.map_err(unreadable)?.filter(|code| !code.is_empty()) {
        Some(code) => code.to_vec(),
        None => pushes::fetch(source, id).await?,
    };
    let at = Time(module.activated_at.unwrap_or_default());
    let loaded = with_loader(partitions, move |loader| match publishes {
        true => loader.publish(&code, at).and_then(|()| loader.prepare(&code)).map(|()| PUBLISHED),
        false => loader.prepare(&code).map(|()| LOADED),
    });
    let state = loaded.await.map_or_else(|refusal| refusal.message, str::to_owned);
    match &state[..] {
        PUBLISHED if let Some((_, refusal)) = outdated_module(&**partitions.service()) => {
            let detail = refusal.message;
            tracing::error!(version = %id, detail, "cannot run the service; serving only its data");
        }
        PUBLISHED => tracing::info!(version = %id, "published a version of the service"),
        LOADED => {}
        detail => tracing::error!(version = %id, detail, "cannot load a version of the service"),
    }
    Ok(state)
}

async fn push_first(partitions: &Arc<Partitions>) -> Outcome<()> {
    let first = partitions.first();
    if !first.status().is_some_and(|status| status.replica.is_leader) {
        return Ok(());
    }
    let registries = pushes::registries(partitions).await?;
    if registries[0].serving_module().is_some() {
        return Ok(());
    }
    let code = with_loader(partitions, |loader| Ok(loader.first_module().to_vec())).await?;
    let module = pushes::store(partitions, code, ("first start", "")).await?;
    let activation = Activation { module, caller: "", tenants: &[] };
    let commands = pushes::prepare_activation(partitions, &registries, activation).await?;
    pushes::activate(partitions, commands).await
}

fn unreadable(fault: Fault) -> Refusal {
    Refusal::platform(Code::Internal, fault.to_string())
}
