//! The operation `functions`: lists, stores, activates and deactivates modules in all partitions.
//! Each command can be repeated, for example after it has reached only some partitions.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_gateway::{AdminRequest, erased};
use onebox_service::function::registry::{FunctionCommand, Module, Registry, Verb};
use onebox_service::function::{self, ModuleId, Program};
use onebox_service::{Code, Outcome, Refusal, Time, Timestamp};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::limits::MODULE_NAME_BYTES_MAX;
use super::report::Cluster;
use super::{AdminApi, internal, invalid, rejected};
use crate::partitions::pushes::{FUNCTION_COMMAND_TIME_MAX, command, registries};
use crate::tasks::compiler::COMPILING;

impl AdminApi {
    pub(super) async fn functions(&self, request: &AdminRequest) -> Outcome<Value> {
        if !request.is_command {
            return self.list_modules().await;
        }
        let action = request.get("action");
        let id = match action {
            "store" => self.store_module(request).await?,
            "activate" => self.change_module(request, Verb::Activate).await?,
            "deactivate" => self.change_module(request, Verb::Deactivate).await?,
            _ => return Err(invalid("field action: use store, activate or deactivate")),
        };
        let module = id.to_string();
        tracing::info!(caller = request.caller, action, module, "changed the functions");
        Ok(json!({ "module": module }))
    }

    /// Compiles the module in the field `code`, before any other node receives it.
    pub(super) async fn compile(
        &self,
        request: &AdminRequest,
    ) -> Outcome<(Vec<u8>, Arc<dyn Program>)> {
        let runtime = function::runtime(self.schema()).map_err(rejected)?;
        let code = code_of(request)?;
        let permit = Arc::clone(&self.compilations).acquire_owned().await;
        let compiled = erased::spawn_blocking(move || (runtime.compile(&code), code, permit));
        let (compiled, code, _) = compiled.await.map_err(internal)?;
        Ok((code, compiled.map_err(unfit)?))
    }

    async fn store_module(&self, request: &AdminRequest) -> Outcome<ModuleId> {
        let name = name_of(request)?;
        let (schema, (code, program)) = (self.schema(), self.compile(request).await?);
        // A node of the previous release may be down now, or return with a downgrade.
        let format = self.partitions.all().map(|handle| handle.format()).max().unwrap_or_default();
        let feature = "a module that reads its caller or scans backward";
        format.require(program.needed_format(), feature).map_err(rejected)?;
        let methods = function::methods_of(schema, &*program).map_err(unfit)?;
        let methods = methods.into_iter().map(|method| schema.info(method).name.to_owned());
        let mut store = FunctionCommand::store(name, methods.collect(), code);
        store.module.caller.clone_from(&request.caller);
        for handle in self.partitions.all() {
            command(handle, store.clone()).await?;
        }
        Ok(program.id())
    }

    async fn change_module(&self, request: &AdminRequest, verb: Verb) -> Outcome<ModuleId> {
        let (registries, wanted) = (registries(&self.partitions).await?, request.get("module"));
        let mut ids = registries.iter().flat_map(|registry| &registry.modules).map(Module::id);
        let id = ids.find(|id| id.to_string() == wanted).ok_or_else(|| {
            let message = format!("there is no module {wanted:?}; see `function list`");
            Refusal::platform(Code::NotFound, message)
        })?;
        let lacks_module = |it: &Registry| it.modules.iter().all(|module| module.id() != id);
        if verb == Verb::Activate && registries.iter().any(lacks_module) {
            return Err(rejected(format!("a partition lacks module {id}; push its file again")));
        }
        let revisions = revisions_of(request, &registries)?;
        for (handle, revision) in self.partitions.all().zip(revisions) {
            let mut change = FunctionCommand::change(verb, id, revision);
            change.module.caller.clone_from(&request.caller);
            command(handle, change).await?;
        }
        let until = Instant::now() + FUNCTION_COMMAND_TIME_MAX;
        self.partitions.confirm_count(registries.len() as u32, until).await.map(|()| id)
    }

    /// Lists the inactive modules, and then the active ones in the order of their activation.
    async fn list_modules(&self) -> Outcome<Value> {
        let registries = registries(&self.partitions).await?;
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        let mut modules: Vec<&Module> = Vec::new();
        for module in registries.iter().flat_map(|registry| &registry.modules) {
            match modules.iter_mut().find(|known| known.hash == module.hash) {
                Some(known) if known.activated_at.is_none() => *known = module,
                Some(_) => {}
                None => modules.push(module),
            }
        }
        modules.retain(|module| module.service.is_none());
        modules.sort_by_key(|module| module.activated_at);
        let describe = |module: &&Module| {
            let id = module.id();
            let is_active = |it: &&Registry| it.active().any(|active| active.id() == id);
            let serves = |method: &&String| {
                registries.iter().any(|it| it.serving().get(&method[..]) == Some(&id))
            };
            let nodes = cluster.members.iter().map(|member| {
                let state = member.report.as_ref().and_then(|it| it.modules.get(&id.to_string()));
                // A node that is not ready may not receive the module for a long time.
                let mut ready = member.replicas().map(|replica| replica.is_ready);
                let is_ready = member.replicas().next().is_some() && ready.all(|is_ready| is_ready);
                let state = state.map(String::as_str).or(is_ready.then_some(COMPILING));
                json!({ "id": member.id, "address": member.address, "state": state })
            });
            json!({
                "id": id.to_string(),
                "name": module.name,
                "caller": module.caller,
                "methods": module.methods,
                "serves": Vec::from_iter(module.methods.iter().filter(serves)),
                "activatedAt": module.activated_at.map(|at| Timestamp::from(Time(at)).to_string()),
                "activePartitions": registries.iter().filter(is_active).count(),
                "nodes": nodes.collect::<Value>(),
            })
        };
        let modules: Value = modules.iter().map(describe).collect();
        let revisions =
            Vec::from_iter(registries.iter().map(|it| it.revision.to_string())).join(",");
        Ok(json!({ "partitions": registries.len(), "revisions": revisions, "modules": modules }))
    }
}

pub(super) fn code_of(request: &AdminRequest) -> Outcome<Vec<u8>> {
    let code = STANDARD.decode(request.get("code"));
    code.map_err(|_| invalid("field code: use the module in base64"))
}

pub(super) fn name_of(request: &AdminRequest) -> Outcome<&str> {
    let name = request.get("name");
    if name.len() > MODULE_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(invalid(format!(
            "field name: use up to {MODULE_NAME_BYTES_MAX} bytes of text"
        )));
    }
    Ok(name)
}

/// The caller sends the revisions, because its request may have waited for a long time.
pub(super) fn revisions_of(request: &AdminRequest, registries: &[Registry]) -> Outcome<Vec<u64>> {
    let revisions = request.get("revisions").split(',').map(str::parse);
    let revisions = revisions.collect::<Result<Vec<u64>, _>>().unwrap_or_default();
    if revisions.len() != registries.len() {
        return Err(invalid("field revisions: use the value from GET"));
    }
    Ok(revisions)
}

fn unfit(reason: String) -> Refusal {
    invalid(format!("cannot use the module: {reason}"))
}
