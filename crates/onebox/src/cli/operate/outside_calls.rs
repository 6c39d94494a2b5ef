//! `outside-calls`: lists the calls of a tenant that wait for their endpoints.

use std::process::ExitCode;

use onebox_node::admin::capabilities::deliveries::calls::{CallList, ListCalls, ListedCall};
use onebox_node::admin::{self, PartitionCommand};
use onebox_service::Time;
use onebox_service::outside_call::CallQueue;
use onebox_spec::text::timestamp;
use prost::Message;
use serde_json::{Value, json};

use crate::cli::context::Context;
use crate::cli::target::Target;
use crate::cli::terminal::{Form, grouped, table};

/// Lists the calls that wait for outside endpoints
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    form: Form,
    /// Tenant of the calls
    #[arg(long, default_value = "default")]
    tenant: String,
    #[command(flatten)]
    target: Target,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (at, tenant) = (arguments.target.admin_address(context)?, &arguments.tenant);
    let command = PartitionCommand::ListCalls(ListCalls { tenant: tenant.clone() });
    let list = admin::command_tenant(context.schema(), context.settings()?, &at, tenant, command)?;
    let list = CallList::decode(&list[..]).map_err(|error| error.to_string())?;
    arguments.form.print(&as_json(&list), || as_text(&list))?;
    Ok(ExitCode::SUCCESS)
}

fn as_json(list: &CallList) -> Value {
    let queues = list.queues.iter().map(|CallQueue { endpoint, last, waiting, unknown }| {
        json!({ "name": endpoint, "calls": last, "waiting": waiting, "unknown": unknown })
    });
    let calls = list.calls.iter().map(|ListedCall { next, request, key, deadline }| {
        json!({
            "endpoint": next.endpoint, "request": request, "key": key, "failures": next.failures,
            "due": timestamp(Time(next.due)), "deadline": timestamp(Time(*deadline)),
            "error": next.error,
        })
    });
    json!({ "endpoints": Vec::from_iter(queues), "calls": Vec::from_iter(calls) })
}

fn as_text(list: &CallList) -> String {
    let queues = list.queues.iter().map(|it| {
        [it.endpoint.clone(), grouped(it.last), grouped(it.waiting), grouped(it.unknown)]
    });
    let queues = table(["endpoint", "calls", "waiting", "outcome unknown"], queues);
    if list.calls.is_empty() {
        return queues;
    }
    let calls = list.calls.iter().cloned().map(|ListedCall { next, request, key, deadline }| {
        [request, key, timestamp(Time(deadline)), next.failures.to_string(), next.error]
    });
    let calls = table(["request", "key", "deadline", "failures", "last error"], calls);
    format!("{queues}\nThe calls that are due first:\n{calls}")
}
