//! The operation `versions`: lists, stores, activates and rolls back the modules of a pushed
//! service.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{
    Bundle, ChangedVersion, Loss, Version, VersionChange, VersionChangeAction as Action,
    VersionList, VersionNode,
};
use onebox_gateway::check_tenant_name;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{Module, Registry};
use onebox_service::function::services::share_of;
use onebox_service::{Outcome, Time, Timestamp};
use prost::Message;
use serde_json::json;
use tokio::time::Instant;

use super::functions::{code_of, name_of, revisions_of};
use super::report::{Cluster, Member};
use super::{AdminApi, invalid, rejected};
use crate::partitions::fills::Fills;
use crate::partitions::pushes::{self, Activation, RUST_BUILD};
use crate::partitions::tenant_search::find_tenant;
use crate::partitions::version_check::{Check, Preview, Progress, Switch};

/// The time for which one request with a cursor checks runs.
const CHECK_TIME_MAX: Duration = Duration::from_secs(1);

impl AdminApi {
    pub(super) async fn bundle(&self, version: &str) -> Outcome<Bundle> {
        let module = named(version, &pushes::registries(&self.partitions).await?)?;
        Ok(Bundle { code: STANDARD.encode(pushes::fetch(self.partitions.first(), module).await?) })
    }

    pub(super) async fn change_version(
        &self,
        caller: &str,
        request: &VersionChange,
    ) -> Outcome<ChangedVersion> {
        let mut registries = pushes::registries(&self.partitions).await?;
        let _one_at_a_time = self.compilations.acquire().await;
        let module = match request.action {
            Action::Store => {
                let code = code_of(&request.code)?;
                pushes::store(&self.partitions, code, (name_of(&request.name)?, caller)).await?
            }
            Action::Check => return self.preview(request, &registries).await,
            Action::Activate | Action::Rollback => {
                let module = self.prepare_switch(request, &mut registries).await?;
                let switch =
                    self.switch_of(request, (module, request.action == Action::Rollback)).await?;
                let check = self.check_and_switch(caller, &request.cursor, &registries, &switch);
                if let Some(progress) = check.await? {
                    return Ok(unfinished(&progress));
                }
                module
            }
        };
        let action = format!("{:?}", request.action).to_lowercase();
        let tenants = request.tenants.join(",");
        tracing::info!(caller, action, version = %module, tenants, "changed the pushed service");
        Ok(ChangedVersion { version: Some(module.to_string()), ..ChangedVersion::default() })
    }

    async fn switch_of(
        &self,
        request: &VersionChange,
        (module, is_rollback): (ModuleId, bool),
    ) -> Outcome<Switch> {
        let issuers = self.settings.gateway.all_issuers();
        Ok(Switch {
            module,
            is_rollback,
            tenants: self.trial_tenants(&request.tenants).await?,
            accepted: request.accepted_losses.clone(),
            accepts_all: false,
            may_park_runs: false,
            needs_decisions: !issuers.is_empty(),
            has_bare_jwts: issuers.iter().any(|it| it.name.is_empty())
                && self.settings.gateway.shared_callers.is_empty(),
        })
    }

    /// Lists the losses of the push of a bundle, or of the rollback of a version, and changes nothing.
    async fn preview(
        &self,
        request: &VersionChange,
        registries: &[Registry],
    ) -> Outcome<ChangedVersion> {
        let code = (!request.code.is_empty()).then(|| code_of(&request.code)).transpose()?;
        let module = match &code {
            Some(code) => ModuleId::of(code),
            None => named(&request.version, registries)?,
        };
        if code.is_none() {
            registries.iter().try_for_each(|it| it.check_rollback(module))?;
        }
        let switch = self.switch_of(request, (module, code.is_none())).await?;
        let (progress, until) = position_of(&request.cursor)?;
        let mut check = Check::new(&self.partitions, registries, &switch, progress);
        check.preview = Preview { code, reads_rows: request.reads_rows };
        if !check.run(until).await? {
            return Ok(unfinished(&check.progress));
        }
        let losses =
            check.progress.losses.into_iter().map(|it| Loss { name: it.name, text: it.text });
        Ok(ChangedVersion { losses: losses.collect(), ..ChangedVersion::default() })
    }

    /// Returns the progress of an unfinished check. Without a cursor, it takes as long as it needs.
    pub(super) async fn check_and_switch(
        &self,
        caller: &str,
        cursor: &str,
        registries: &[Registry],
        switch: &Switch,
    ) -> Outcome<Option<Progress>> {
        if switch.is_rollback {
            registries.iter().try_for_each(|it| it.check_rollback(switch.module))?;
        }
        check_fills(registries, switch)?;
        let (progress, until) = position_of(cursor)?;
        let (partitions, module) = (&*self.partitions, switch.module);
        let mut check = Check::new(partitions, registries, switch, progress);
        if !check.run(until).await? {
            return Ok(Some(check.progress));
        }
        check.check_consent()?;
        let activation = Activation { module, caller, tenants: &switch.tenants };
        let commands = match switch.is_rollback {
            true => None,
            false => Some(pushes::prepare_activation(partitions, registries, activation).await?),
        };
        let change = async {
            match commands {
                Some(commands) => pushes::activate(partitions, commands).await,
                None => pushes::roll_back(partitions, registries, (module, caller)).await,
            }
        };
        let first = &registries[0];
        match next_module(first, switch).filter(|next| *next == first.filling) {
            Some(module) => {
                let fills = Fills { partitions, module, is_rollback: switch.is_rollback };
                check.finish(fills.switch(change)).await?;
            }
            None => check.finish(change).await?,
        }
        Ok(None)
    }

    /// Returns the module of a request, and gives the registries the revisions that it expects.
    async fn prepare_switch(
        &self,
        request: &VersionChange,
        registries: &mut [Registry],
    ) -> Outcome<ModuleId> {
        for (revision, registry) in
            revisions_of(&request.revisions, registries)?.into_iter().zip(&mut *registries)
        {
            registry.revision = revision;
        }
        let is_rust = |member: &&Member| {
            member.report.iter().flat_map(|it| it.modules.values()).any(|it| it == RUST_BUILD)
        };
        match Cluster::collect(&self.partitions, &self.peers).await.members.iter().find(is_rust) {
            Some(member) => Err(rejected(format!("{}: {RUST_BUILD}", member.address))),
            None => named(&request.version, registries),
        }
    }

    async fn trial_tenants(&self, names: &[String]) -> Outcome<Vec<String>> {
        for name in names.iter().filter(|it| share_of(it).is_none()) {
            check_tenant_name(name).map_err(invalid)?;
            find_tenant(&self.partitions, name).await?;
        }
        Ok(names.to_vec())
    }

    pub(super) async fn list_versions(&self) -> Outcome<VersionList> {
        let registries = pushes::registries(&self.partitions).await?;
        let is_top =
            |registry: &Registry, id| registry.stack().last().is_some_and(|it| it.0.id() == id);
        let describe = |module: &Module| {
            let copies = || {
                registries.iter().flat_map(Registry::stack).filter(|it| it.0.hash == module.hash)
            };
            Version {
                id: module.id().to_string(),
                name: module.name.clone(),
                caller: module.caller.clone(),
                plan: module.service.as_ref().map(|it| it.plan.clone()).unwrap_or_default(),
                activated_at: module.activated_at.map(|at| Timestamp::from(Time(at)).to_string()),
                tenants: module.trial_tenants().to_vec(),
                dependent_data: copies()
                    .map(|it| &it.1.dependent_data)
                    .find(|it| !it.is_empty())
                    .cloned(),
                has_changed_rows: copies().any(|it| it.1.needs_fill_back()).then_some(true),
                latest_in_partitions: registries.iter().filter(|it| is_top(it, module.id())).count()
                    as u32,
            }
        };
        let cluster = Cluster::collect(&self.partitions, &self.peers).await;
        let nodes = cluster.members.iter().map(|member| {
            let is_ready =
                member.replicas().next().is_some() && member.replicas().all(|it| it.is_ready);
            let versions = json!(member.report.as_ref().map(|report| &report.modules));
            VersionNode { address: member.address.clone(), is_ready, versions }
        });
        let modules = registries[0].modules.iter().filter(|it| it.service.is_some());
        Ok(VersionList {
            partitions: registries.len() as u32,
            checks_runs: true,
            revisions: Vec::from_iter(registries.iter().map(|it| it.revision.to_string()))
                .join(","),
            serving: registries[0].serving_module().map(|it| it.id().to_string()),
            versions: Vec::from_iter(modules.map(describe)),
            nodes: Vec::from_iter(nodes),
            filling: registries
                .iter()
                .find_map(|it| Some(ModuleId(it.filling[..].try_into().ok()?).to_string())),
        })
    }
}

/// Returns the progress of a check, and the end of the time for one request.
fn position_of(cursor: &str) -> Outcome<(Progress, Option<Instant>)> {
    let bytes = STANDARD.decode(cursor.strip_prefix("start").unwrap_or(cursor)).ok();
    let progress = bytes.and_then(|it| Progress::decode(&it[..]).ok());
    let progress =
        progress.ok_or_else(|| invalid("field cursor: use start, or the last cursor"))?;
    Ok((progress, (!cursor.is_empty()).then(|| Instant::now() + CHECK_TIME_MAX)))
}

fn unfinished(progress: &Progress) -> ChangedVersion {
    ChangedVersion {
        cursor: Some(STANDARD.encode(progress.encode_to_vec())),
        checked_runs: Some(progress.runs),
        checked_messages: Some(progress.messages),
        ..ChangedVersion::default()
    }
}

/// Returns the hash of the module that serves all tenants after a switch, unless that is a trial.
fn next_module(registry: &Registry, switch: &Switch) -> Option<Vec<u8>> {
    if !switch.is_rollback {
        return switch.tenants.is_empty().then(|| switch.module.0.to_vec());
    }
    let undone = registry.stack().find(|it| it.0.id() == switch.module)?.1;
    undone.tenants.is_empty().then(|| undone.base.clone()).filter(|base| !base.is_empty())
}

/// A fill that has begun in some partitions would let only the others switch to another version.
fn check_fills(registries: &[Registry], switch: &Switch) -> Outcome<()> {
    let is_blocked = |it: &&Registry| {
        let serving = it.serving_module().map(|module| &module.hash);
        !it.filling.is_empty()
            && next_module(it, switch)
                .is_some_and(|next| next != it.filling && Some(&next) != serving)
    };
    registries.iter().find(is_blocked).map_or(Ok(()), |registry| {
        let module = ModuleId(registry.filling[..].try_into().unwrap_or_default());
        Err(rejected(format!(
            "the tables of version {module} are being filled; wait for this, or repeat the command \
             that has begun it; `onebox rollback` cancels a push, and a push of the running version cancels a \
             rollback"
        )))
    })
}

fn named(wanted: &str, registries: &[Registry]) -> Outcome<ModuleId> {
    let mut ids = registries[0].modules.iter().filter(|it| it.service.is_some()).map(Module::id);
    ids.find(|id| id.to_string() == wanted)
        .ok_or_else(|| invalid(format!("there is no version {wanted:?}; see `onebox versions`")))
}
