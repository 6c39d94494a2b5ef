//! `outside-calls`: lists the calls of a tenant that wait for their endpoints, and decides parked ones.

use std::process::ExitCode;

use onebox_admin::{
    CallDecision, CallDecisionAction, DecideCalls, DecidedCalls, Empty, ListOutsideCalls,
    OutsideCall, OutsideCallList,
};

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, grouped, table, with_details};

/// Lists the calls that wait for outside endpoints, and decides parked ones
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    form: Form,
    #[command(flatten)]
    target: TenantTarget,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Ends a parked call that the provider has executed
    Complete {
        /// The name of the endpoint
        endpoint: String,
        /// The number of the call, as listed
        number: u64,
        /// The provider's JSON of the result
        #[arg(long)]
        response: String,
    },
    /// Sends parked calls that the provider has not executed
    Retry(Calls),
    /// Ends parked calls that the provider has declined, or not executed
    Refuse {
        #[command(flatten)]
        calls: Calls,
        /// The provider's status, such as 402 [default: the refusal ABORTED]
        #[arg(long)]
        status: Option<u32>,
    },
    /// Ends parked calls with UNKNOWN, after which their runs can compensate
    GiveUp(Calls),
}

#[derive(clap::Args)]
struct Calls {
    /// The name of the endpoint
    endpoint: String,
    /// The number of the call, as listed
    #[arg(required_unless_present = "all")]
    number: Option<u64>,
    /// The first 256 parked calls to the endpoint
    #[arg(long, conflicts_with = "number")]
    all: bool,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let of = |action, status, Calls { endpoint, number, .. }: &Calls| {
        (endpoint.clone(), CallDecision { action, number: *number, response: None, status })
    };
    let (endpoint, decision) = match &arguments.action {
        None => {
            let TenantTarget { node, tenant } = &arguments.target;
            let operator = node.operator(context, tenant.as_deref().unwrap_or("default"))?;
            let list = operator.call(ListOutsideCalls, Empty {})?;
            return arguments.form.print(&list, || as_text(&list)).map(|()| ExitCode::SUCCESS);
        }
        Some(Action::Retry(calls)) => of(CallDecisionAction::Retry, None, calls),
        Some(Action::Refuse { calls, status }) => of(CallDecisionAction::Refuse, *status, calls),
        Some(Action::GiveUp(calls)) => of(CallDecisionAction::GiveUp, None, calls),
        Some(Action::Complete { endpoint, number, response }) => {
            let (action, response) = (CallDecisionAction::Complete, Some(response.clone()));
            (
                endpoint.clone(),
                CallDecision { action, number: Some(*number), response, status: None },
            )
        }
    };
    let api = AdminApi::new(context, &arguments.target)?;
    let decided: DecidedCalls = api.call_for(&endpoint, DecideCalls, &decision)?;
    arguments.form.print(&decided, || format!("decided calls: {}\n", decided.numbers.len()))?;
    Ok(ExitCode::SUCCESS)
}

fn as_text(list: &OutsideCallList) -> String {
    let queues = list
        .endpoints
        .iter()
        .map(|it| [it.name.clone(), grouped(it.calls), grouped(it.waiting), grouped(it.unknown)]);
    let mut text = table(["endpoint", "calls", "waiting", "outcome unknown"], queues);
    let (parked, due): (Vec<_>, Vec<_>) = list.calls.iter().cloned().partition(|it| it.is_parked);
    if !parked.is_empty() {
        text += "\nThe first parked calls. Look up each at the provider, and `complete`, `retry` \
                 or `refuse` the call:\n";
    }
    for OutsideCall { endpoint, number, request, key, content, error, .. } in parked {
        let details = [("request", content), ("cause", error)];
        text +=
            &with_details(format!("{endpoint} {number}: {request} with the key {key}"), &details);
    }
    if !due.is_empty() {
        let calls = due
            .into_iter()
            .map(|it| [it.request, it.key, it.deadline, it.failures.to_string(), it.error]);
        let calls = table(["request", "key", "deadline", "failures", "last error"], calls);
        text += &format!("\nThe calls that are due first:\n{calls}");
    }
    text
}
