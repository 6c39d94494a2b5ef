//! The operation `versions`: lists, stores, activates and rolls back the modules of a pushed
//! service.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_gateway::{AdminRequest, check_tenant_name};
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{Module, Registry};
use onebox_service::{Format, Outcome, Time, Timestamp};
use prost::Message;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::functions::{code_of, name_of, revisions_of};
use super::report::{Cluster, Member};
use super::{AdminApi, invalid, rejected};
use crate::partitions::pushes::{self, Activation, RUST_BUILD};
use crate::partitions::tenant_search::find_tenant;
use crate::partitions::version_check::{Check, Progress, Switch};

/// The time for which one request with a cursor checks runs.
const CHECK_TIME_MAX: Duration = Duration::from_secs(1);

impl AdminApi {
    pub(super) async fn versions(&self, request: &AdminRequest) -> Outcome<Value> {
        let (partitions, caller) = (&self.partitions, &request.caller[..]);
        let mut registries = pushes::registries(partitions).await?;
        if !request.is_command {
            if request.get("version").is_empty() {
                return Ok(self.list_versions(&registries).await);
            }
            let code = pushes::fetch(partitions.first(), named(request, &registries)?).await?;
            return Ok(json!({ "code": STANDARD.encode(code) }));
        }
        let _one_at_a_time = self.compilations.acquire().await;
        let (action, tenants) = (request.get("action"), request.get("tenants"));
        let module = match action {
            "store" => {
                pushes::store(partitions, code_of(request)?, (name_of(request)?, caller)).await?
            }
            "activate" | "rollback" => {
                let module = self.prepare_switch(request, &mut registries).await?;
                let switch = Switch {
                    module,
                    is_rollback: action == "rollback",
                    tenants: self.trial_tenants(tenants).await?,
                    accepts_loss: request.get("acceptLoss") == "true",
                    may_park_runs: request.get("unchecked") == "true",
                };
                if let Some(progress) = self.check_and_switch(request, &registries, &switch).await?
                {
                    let cursor = STANDARD.encode(progress.encode_to_vec());
                    return Ok(json!({ "checkedRuns": progress.runs, "cursor": cursor }));
                }
                module
            }
            _ => return Err(invalid("field action: use store, activate or rollback")),
        };
        tracing::info!(caller, action, version = %module, tenants, "changed the pushed service");
        Ok(json!({ "version": module.to_string() }))
    }

    /// Returns the progress of an unfinished check. Without a cursor, it takes as long as it needs.
    async fn check_and_switch(
        &self,
        request: &AdminRequest,
        registries: &[Registry],
        switch: &Switch,
    ) -> Outcome<Option<Progress>> {
        if switch.is_rollback {
            registries.iter().try_for_each(|it| it.check_rollback(switch.module))?;
        }
        let cursor = request.get("cursor");
        let bytes = STANDARD.decode(cursor.strip_prefix("start").unwrap_or(cursor)).ok();
        let progress = bytes.and_then(|it| Progress::decode(&it[..]).ok());
        let progress =
            progress.ok_or_else(|| invalid("field cursor: use start, or the last cursor"))?;
        let until = (!cursor.is_empty()).then(|| Instant::now() + CHECK_TIME_MAX);
        let (partitions, module, caller) = (&*self.partitions, switch.module, &request.caller[..]);
        let mut check = Check::new(partitions, registries, switch, progress);
        if !check.run(until).await? {
            return Ok(Some(check.progress));
        }
        if switch.is_rollback {
            check.finish(pushes::roll_back(partitions, registries, (module, caller))).await?;
        } else {
            let activation = Activation { module, caller, tenants: &switch.tenants };
            let commands = pushes::prepare_activation(partitions, registries, activation).await?;
            check.finish(pushes::activate(partitions, commands)).await?;
        }
        Ok(None)
    }

    /// Returns the module of a request, and gives the registries the revisions that it expects.
    async fn prepare_switch(
        &self,
        request: &AdminRequest,
        registries: &mut [Registry],
    ) -> Outcome<ModuleId> {
        for (revision, registry) in
            revisions_of(request, registries)?.into_iter().zip(&mut *registries)
        {
            registry.revision = revision;
        }
        let is_rust = |member: &&Member| {
            member.report.iter().flat_map(|it| it.modules.values()).any(|it| it == RUST_BUILD)
        };
        match Cluster::collect(&self.partitions, &self.peers).await.members.iter().find(is_rust) {
            Some(member) => Err(rejected(format!("{}: {RUST_BUILD}", member.address))),
            None => named(request, registries),
        }
    }

    async fn trial_tenants(&self, list: &str) -> Outcome<Vec<String>> {
        let names = Vec::from_iter(list.split_terminator(',').map(str::to_owned));
        for name in &names {
            check_tenant_name(name).map_err(invalid)?;
            find_tenant(&self.partitions, name).await?;
        }
        Ok(names)
    }

    async fn list_versions(&self, registries: &[Registry]) -> Value {
        let is_top =
            |registry: &Registry, id| registry.stack().last().is_some_and(|it| it.0.id() == id);
        let describe = |module: &Module| {
            let copies = || {
                registries.iter().flat_map(Registry::stack).filter(|it| it.0.hash == module.hash)
            };
            json!({
                "id": module.id().to_string(),
                "name": module.name,
                "caller": module.caller,
                "activatedAt": module.activated_at.map(|at| Timestamp::from(Time(at)).to_string()),
                "tenants": module.trial_tenants(),
                "dependentData": copies().map(|it| &it.1.dependent_data).find(|it| !it.is_empty()),
                "latestInPartitions": registries.iter().filter(|it| is_top(it, module.id())).count(),
            })
        };
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        let nodes = cluster.members.iter().map(|member| {
            let is_ready =
                member.replicas().next().is_some() && member.replicas().all(|it| it.is_ready);
            let versions = member.report.as_ref().map(|report| &report.modules);
            json!({ "address": member.address, "isReady": is_ready, "versions": versions })
        });
        let modules = registries[0].modules.iter().filter(|it| it.service.is_some());
        json!({
            "partitions": registries.len(),
            "checksRuns": self.partitions.first().format() >= Format::V5,
            "revisions": Vec::from_iter(registries.iter().map(|it| it.revision.to_string())).join(","),
            "serving": registries[0].serving_module().map(|it| it.id().to_string()),
            "versions": Value::from_iter(modules.map(describe)),
            "nodes": Value::from_iter(nodes),
        })
    }
}

fn named(request: &AdminRequest, registries: &[Registry]) -> Outcome<ModuleId> {
    let wanted = request.get("version");
    let mut ids = registries[0].modules.iter().filter(|it| it.service.is_some()).map(Module::id);
    ids.find(|id| id.to_string() == wanted)
        .ok_or_else(|| invalid(format!("there is no version {wanted:?}; see `onebox versions`")))
}
