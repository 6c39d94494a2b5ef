//! The operation `workflows`: lists runs, shows one with its journal, and passes on decisions.

use onebox_gateway::{AdminRequest, erased};
use onebox_replica::capabilities::workflows::{
    Decision, Journal, RunFilter, RunOperation, WorkflowCommand, no_such_run,
};
use onebox_service::Refusal;
use onebox_service::workflow::WakeAction;
use serde_json::{Value, json};

use super::limits::PAGE_ITEMS_MAX;
use super::{AdminApi, TenantRead, internal, invalid, rejected, unreadable};
use crate::admin::{self, Address, PartitionCommand};

pub(super) fn read(read: &TenantRead) -> Result<Value, Refusal> {
    let TenantRead { request, formats, tenant, view, .. } = read;
    if let Some(id) = number(request, "run")? {
        let journal = Journal::read(view, *tenant, id).map_err(unreadable)?;
        let Journal { run, entries, .. } = journal.ok_or_else(|| no_such_run(id))?;
        return Ok((formats.run)(&run, &entries));
    }
    let filter = RunFilter::named(request.get("state")).ok_or_else(|| {
        invalid("parameter state: use running, compensating, parked, completed or failed")
    })?;
    let filter = RunFilter { before: number(request, "from")?.unwrap_or(0), ..filter };
    let list = filter.list(view, *tenant, PAGE_ITEMS_MAX).map_err(unreadable)?;
    let runs = Value::from_iter(list.runs.iter().map(|run| (formats.run)(run, &[])));
    Ok(json!({ "runs": runs, "next": list.next.map(|id| id.to_string()) }))
}

pub(super) async fn decide(api: &AdminApi, request: AdminRequest) -> Result<Value, Refusal> {
    let operation = RunOperation::Decide(decision(&request)?);
    let command = PartitionCommand::Workflows(WorkflowCommand::new(&request.tenant, operation));
    let permit = api.commands.try_acquire();
    let _permit = permit.map_err(|_| rejected("another command is running; retry later"))?;
    tracing::info!(caller = request.caller, ?command, "executing an admin command");
    let (schema, settings, at) = (api.schema(), api.settings.clone(), Address::peer(api.address()));
    let send = move || admin::command_tenant(schema, &settings, &at, &request.tenant, command);
    erased::spawn_blocking(send).await.map_err(internal)?.map_err(rejected)?;
    Ok(json!({}))
}

fn decision(request: &AdminRequest) -> Result<Decision, Refusal> {
    let found = Decision::ACTIONS.into_iter().find(|(name, _)| *name == request.get("action"));
    let (_, action) =
        found.ok_or_else(|| invalid("field action: use retry, cancel, skip or abandon"))?;
    let run = number(request, "run")?.ok_or_else(|| invalid("field run is missing"))?;
    let next = number(request, "nextEntry")?;
    if action == WakeAction::Skip && next.is_none() {
        return Err(invalid("field nextEntry is missing; a skip needs the value from the run"));
    }
    Ok(Decision { run, action: action.into(), next })
}

fn number(request: &AdminRequest, name: &str) -> Result<Option<u64>, Refusal> {
    let parsed = Some(request.get(name)).filter(|text| !text.is_empty()).map(str::parse);
    parsed.transpose().map_err(|_| invalid(format!("parameter {name}: use a whole number")))
}
