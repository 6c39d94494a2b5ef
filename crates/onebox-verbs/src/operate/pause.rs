//! `pause` and `resume`: control the outgoing work, which a restore also pauses.

use std::process::ExitCode;

use onebox_admin::{Backlog, Empty, GetBacklog, PauseOutgoing, ResumeOutgoing, WaitingCalls};
use onebox_node::admin::Operator;

use crate::context::Context;
use crate::process::logging::print_error;
use crate::target::Target;
use crate::terminal::{grouped, print};

pub(crate) const PAUSED: &str = "done: outgoing work is paused until `resume`\n";
pub(crate) const RESUMED: &str = "done: outgoing work is not paused\n";

/// Pauses timers, messages and webhooks until `resume`
#[derive(clap::Args)]
#[command(
    after_help = "Requests are still served. The deadlines of outside calls begin anew at `resume`."
)]
pub(crate) struct Pause {
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Resumes outgoing work after `pause`, a restore or a recovery
#[derive(clap::Args)]
pub(crate) struct Resume {
    /// Only lists the work that waits
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) target: Target,
}

pub(super) fn pause(context: &Context<'_>, arguments: &Pause) -> Result<ExitCode, String> {
    arguments.target.operator(context, "")?.call(PauseOutgoing, Empty {})?;
    print(PAUSED).map(|()| ExitCode::SUCCESS)
}

pub(super) fn resume(context: &Context<'_>, arguments: &Resume) -> Result<ExitCode, String> {
    let operator = arguments.target.operator(context, "")?;
    if arguments.dry_run {
        print(&describe(&operator.call(GetBacklog, Empty {})?))?;
    } else {
        print(&list_backlog(&operator))?;
        operator.call(ResumeOutgoing, Empty {})?;
        print(RESUMED)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Describes the work that waits. A leader of release 0.4.0 cannot count it, but can resume.
pub(crate) fn list_backlog(operator: &Operator<'_>) -> String {
    let backlog = operator.call(GetBacklog, Empty {}).unwrap_or_else(|error| {
        print_error(&format!("note: cannot list the waiting work: {error}"));
        Backlog::default()
    });
    if backlog == Backlog::default() { String::new() } else { describe(&backlog) }
}

fn describe(Backlog { timers, messages, calls, is_incomplete }: &Backlog) -> String {
    let bound = if *is_incomplete { "at least " } else { "" };
    let sent = grouped(calls.iter().map(|it| it.to_send).sum::<u64>());
    let mut text = format!(
        "to send: {bound}{} due timers and deadlines, {} messages, {sent} outside calls with their former keys\n",
        grouped(*timers),
        grouped(*messages),
    );
    for WaitingCalls { tenant, endpoint, to_park, .. } in calls.iter().filter(|it| it.to_park > 0) {
        text += &format!(
            "needs a person: {} calls to {endpoint}; after `resume`, see `outside-calls --tenant {tenant}`\n",
            grouped(*to_park)
        );
    }
    text
}
