//! Compiles the stored modules of all partitions in the background, so that the leader does not
//! stop for a compilation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_gateway::erased;
use onebox_service::function::registry::{self, Module, Registry};
use onebox_service::function::{self, ModuleId, Runtime};
use onebox_service::{Fault, Schema};

use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;

/// The state of a module that waits for its compilation. A module that this node can run is
/// `compiled`. Any other state is an error message.
pub(crate) const COMPILING: &str = "compiling";
/// The pause between two searches for new modules.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A build without functions only reports that it cannot run the modules of other builds.
const POLL_INTERVAL_WITHOUT_FUNCTIONS: Duration = Duration::from_secs(5);

/// Compiles modules until the node stops.
pub(crate) async fn run(partitions: Arc<Partitions>) {
    if partitions.service().pushed().is_some() {
        return super::module_loader::run(partitions).await;
    }
    let has_functions =
        partitions.service().schema().methods.iter().any(|it| it.function.is_some());
    let interval = if has_functions { POLL_INTERVAL } else { POLL_INTERVAL_WITHOUT_FUNCTIONS };
    let mut searched = Vec::new();
    loop {
        let states =
            Vec::from_iter(partitions.all().map(|it| it.has_view().then(|| it.published())));
        if states == searched && lock(&partitions.module_states).is_empty() {
            beat::wait(interval).await;
            continue;
        }
        let partitions = Arc::clone(&partitions);
        let pass = erased::spawn_blocking(move || compile_next(&partitions));
        if !pass.await.unwrap_or(false) {
            searched = states;
            beat::wait(interval).await;
        }
    }
}

/// Publishes the states of all modules, and compiles the most urgent missing one. Returns false if
/// none is missing.
fn compile_next(partitions: &Partitions) -> bool {
    let schema = partitions.service().schema();
    let mut modules = Vec::new();
    for handle in partitions.all() {
        modules.extend(stored_modules(handle).into_iter().map(|module| (module, handle)));
    }
    let states = modules.iter().map(|(module, _)| {
        (module.id().to_string(), state(schema, module).map_or_else(|why| why, str::to_owned))
    });
    *lock(&partitions.module_states) = BTreeMap::from_iter(states);
    let is_missing = |(module, _): &(Module, _)| state(schema, module) == Ok(COMPILING);
    let Some((module, handle)) = modules.into_iter().find(is_missing) else { return false };
    let runtime = function::runtime(schema)
        .expect("a module waits for its compilation only in a build with a runtime");
    compile(runtime, handle, module.id()).unwrap_or_else(|fault| {
        handle.report_fault(fault);
        false
    })
}

fn state(schema: &Schema, module: &Module) -> Result<&'static str, String> {
    if module.service.is_some() {
        return Err(crate::partitions::pushes::RUST_BUILD.to_owned());
    }
    let Some(compiled) = function::runtime(schema)?.find(module.id()) else { return Ok(COMPILING) };
    // A node with another build may have stored the module.
    function::methods_of(schema, &*compiled?).map(|_| "compiled")
}

/// Returns the modules that serve methods, and then the other modules, newest first.
fn stored_modules(handle: &PartitionHandle) -> Vec<Module> {
    let registry = handle.published_view().map(|view| Registry::read(&view)).transpose();
    let registry = registry.map_err(|fault| handle.report_fault(fault));
    let registry = registry.unwrap_or_default().unwrap_or_default();
    let serving = Vec::from_iter(registry.serving().into_values());
    let mut modules = Vec::from_iter(registry.modules.into_iter().rev());
    modules.sort_by_key(|module| !serving.contains(&module.id()));
    modules
}

/// Returns false if the partition no longer stores the module.
fn compile(runtime: &dyn Runtime, handle: &PartitionHandle, id: ModuleId) -> Result<bool, Fault> {
    let code = handle.published_view().map(|view| registry::code(&view, id)).transpose()?;
    let Some(code) = code.filter(|code| !code.is_empty()) else { return Ok(false) };
    let (module, began) = (id.to_string(), Instant::now());
    match runtime.compile(&code) {
        Ok(_) => tracing::info!(module, took = ?began.elapsed(), "compiled a module of functions"),
        Err(reason) => tracing::error!(module, reason, "cannot compile a module; roll it back"),
    }
    Ok(true)
}
