//! The operation `functions`: lists, stores, activates and deactivates modules in all partitions.
//! Each command can be repeated, for example after it has reached only some partitions.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{
    ChangedModule, ModuleChange, ModuleChangeAction as Action, ModuleList, ModuleNode,
};
use onebox_gateway::erased;
use onebox_service::function::registry::{FunctionCommand, Module, Registry, Verb};
use onebox_service::function::{self, ModuleId, Program};
use onebox_service::{Code, Outcome, Refusal, Time, Timestamp};
use tokio::time::Instant;

use super::limits::MODULE_NAME_BYTES_MAX;
use super::report::Cluster;
use super::{AdminApi, internal, invalid, rejected};
use crate::partitions::pushes::{FUNCTION_COMMAND_TIME_MAX, command, registries};
use crate::tasks::compiler::COMPILING;

impl AdminApi {
    pub(super) async fn change_functions(
        &self,
        caller: &str,
        request: &ModuleChange,
    ) -> Outcome<ChangedModule> {
        let (action, id) = match request.action {
            Action::Store => ("store", self.store_module(caller, request).await?),
            Action::Activate => ("activate", self.switch(caller, request, Verb::Activate).await?),
            Action::Deactivate => {
                ("deactivate", self.switch(caller, request, Verb::Deactivate).await?)
            }
        };
        let module = id.to_string();
        tracing::info!(caller, action, module, "changed the functions");
        Ok(ChangedModule { module })
    }

    /// Compiles the module in the field `code`, before any other node receives it.
    pub(super) async fn compile(&self, code: &str) -> Outcome<(Vec<u8>, Arc<dyn Program>)> {
        let runtime = function::runtime(self.schema()).map_err(rejected)?;
        let code = code_of(code)?;
        let permit = Arc::clone(&self.compilations).acquire_owned().await;
        let compiled = erased::spawn_blocking(move || (runtime.compile(&code), code, permit));
        let (compiled, code, _) = compiled.await.map_err(internal)?;
        Ok((code, compiled.map_err(unfit)?))
    }

    async fn store_module(&self, caller: &str, request: &ModuleChange) -> Outcome<ModuleId> {
        let name = name_of(&request.name)?;
        let (schema, (code, program)) = (self.schema(), self.compile(&request.code).await?);
        let methods = function::methods_of(schema, &*program).map_err(unfit)?;
        let methods = methods.into_iter().map(|method| schema.info(method).name.to_owned());
        let mut store = FunctionCommand::store(name, methods.collect(), code);
        store.module.caller = caller.into();
        for handle in self.partitions.all() {
            command(handle, store.clone()).await?;
        }
        Ok(program.id())
    }

    async fn switch(&self, caller: &str, request: &ModuleChange, verb: Verb) -> Outcome<ModuleId> {
        let (registries, wanted) = (registries(&self.partitions).await?, &request.module[..]);
        let mut ids = registries.iter().flat_map(|registry| &registry.modules).map(Module::id);
        let id = ids.find(|id| id.to_string() == wanted).ok_or_else(|| {
            let message = format!("there is no module {wanted:?}; see `function list`");
            Refusal::platform(Code::NotFound, message)
        })?;
        let lacks_module = |it: &Registry| it.modules.iter().all(|module| module.id() != id);
        if verb == Verb::Activate && registries.iter().any(lacks_module) {
            return Err(rejected(format!("a partition lacks module {id}; push its file again")));
        }
        let revisions = revisions_of(&request.revisions, &registries)?;
        for (handle, revision) in self.partitions.all().zip(revisions) {
            let mut change = FunctionCommand::change(verb, id, revision);
            change.module.caller = caller.into();
            command(handle, change).await?;
        }
        let until = Instant::now() + FUNCTION_COMMAND_TIME_MAX;
        self.partitions.confirm_count(registries.len() as u32, until).await.map(|()| id)
    }

    /// Lists the inactive modules, and then the active ones in the order of their activation.
    pub(super) async fn list_modules(&self) -> Outcome<ModuleList> {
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
                let state = state.cloned().or(is_ready.then(|| COMPILING.into()));
                ModuleNode { id: member.id.clone(), address: member.address.clone(), state }
            });
            onebox_admin::Module {
                id: id.to_string(),
                name: module.name.clone(),
                caller: module.caller.clone(),
                methods: module.methods.clone(),
                serves: Vec::from_iter(module.methods.iter().filter(serves).cloned()),
                activated_at: module.activated_at.map(|at| Timestamp::from(Time(at)).to_string()),
                active_partitions: registries.iter().filter(is_active).count() as u32,
                nodes: nodes.collect(),
            }
        };
        let modules = modules.iter().map(describe).collect();
        let revisions =
            Vec::from_iter(registries.iter().map(|it| it.revision.to_string())).join(",");
        Ok(ModuleList { partitions: registries.len() as u32, revisions, modules })
    }
}

pub(super) fn code_of(code: &str) -> Outcome<Vec<u8>> {
    let code = STANDARD.decode(code);
    code.map_err(|_| invalid("field code: use the module in base64"))
}

pub(super) fn name_of(name: &str) -> Outcome<&str> {
    if name.len() > MODULE_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(invalid(format!(
            "field name: use up to {MODULE_NAME_BYTES_MAX} bytes of text"
        )));
    }
    Ok(name)
}

/// The caller sends the revisions, because its request may have waited for a long time.
pub(super) fn revisions_of(text: &str, registries: &[Registry]) -> Outcome<Vec<u64>> {
    let revisions = text.split(',').map(str::parse);
    let revisions = revisions.collect::<Result<Vec<u64>, _>>().unwrap_or_default();
    if revisions.len() != registries.len() {
        return Err(invalid("field revisions: use the value from GET"));
    }
    Ok(revisions)
}

fn unfit(reason: String) -> Refusal {
    invalid(format!("cannot use the module: {reason}"))
}
