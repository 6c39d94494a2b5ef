//! `pause` and `resume`: control the outgoing work, which a restore also pauses.

use std::process::ExitCode;

use onebox_admin::{Empty, PauseOutgoing, ResumeOutgoing};

use crate::context::Context;
use crate::target::Target;
use crate::terminal::print;

pub(crate) const PAUSED: &str = "done: outgoing work is paused until `resume`\n";
pub(crate) const RESUMED: &str = "done: outgoing work is not paused\n";

/// Pauses timers, messages and webhooks until `resume`
#[derive(clap::Args)]
#[command(
    after_help = "Requests are still served, and the deadlines of outside calls keep running."
)]
pub(crate) struct Pause {
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Resumes outgoing work after `pause`, a restore or a recovery
#[derive(clap::Args)]
pub(crate) struct Resume {
    #[command(flatten)]
    pub(crate) target: Target,
}

pub(super) fn pause(context: &Context<'_>, arguments: &Pause) -> Result<ExitCode, String> {
    arguments.target.operator(context, "")?.call(PauseOutgoing, Empty {})?;
    print(PAUSED).map(|()| ExitCode::SUCCESS)
}

pub(super) fn resume(context: &Context<'_>, arguments: &Resume) -> Result<ExitCode, String> {
    arguments.target.operator(context, "")?.call(ResumeOutgoing, Empty {})?;
    print(RESUMED).map(|()| ExitCode::SUCCESS)
}
