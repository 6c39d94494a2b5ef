//! `outside-calls`: lists the calls of a tenant that wait for their endpoints.

use std::process::ExitCode;

use onebox_admin::{Empty, ListOutsideCalls, OutsideCallList};

use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, grouped, table};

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
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    let list = operator.call(ListOutsideCalls, Empty {})?;
    arguments.form.print(&list, || as_text(&list))?;
    Ok(ExitCode::SUCCESS)
}

fn as_text(list: &OutsideCallList) -> String {
    let queues = list
        .endpoints
        .iter()
        .map(|it| [it.name.clone(), grouped(it.calls), grouped(it.waiting), grouped(it.unknown)]);
    let queues = table(["endpoint", "calls", "waiting", "outcome unknown"], queues);
    if list.calls.is_empty() {
        return queues;
    }
    let calls = list
        .calls
        .iter()
        .cloned()
        .map(|it| [it.request, it.key, it.deadline, it.failures.to_string(), it.error]);
    let calls = table(["request", "key", "deadline", "failures", "last error"], calls);
    format!("{queues}\nThe calls that are due first:\n{calls}")
}
