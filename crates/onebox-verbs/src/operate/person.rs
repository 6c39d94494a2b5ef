//! `person`: the verbs about the personal data of one person.

mod erase;
mod export;
mod status;
mod survey;

use std::process::ExitCode;

use crate::context::Context;

/// Erases or exports the personal data of one person
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    Erase(erase::Args),
    Status(status::Args),
    Export(export::Args),
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    match &arguments.action {
        Action::Erase(arguments) => erase::run(context, arguments)?,
        Action::Status(arguments) => status::run(context, arguments)?,
        Action::Export(arguments) => export::run(context, arguments)?,
    }
    Ok(ExitCode::SUCCESS)
}
