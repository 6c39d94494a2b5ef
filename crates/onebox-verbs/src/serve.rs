//! The verbs that run a node.

pub(super) mod ending;
mod gateway;
pub(super) mod node;
mod promote;
mod spec_service;

use std::process::ExitCode;

use crate::context::Context;

#[derive(clap::Subcommand)]
pub(super) enum Verb {
    Serve(node::Args),
    Gateway(gateway::Args),
    Promote(promote::Args),
}

pub(super) fn run(context: &Context<'_>, verb: &Verb) -> Result<ExitCode, String> {
    match verb {
        Verb::Serve(arguments) => node::run(context, arguments),
        Verb::Gateway(arguments) => gateway::run(context, arguments),
        Verb::Promote(arguments) => promote::run(context, arguments),
    }
}
