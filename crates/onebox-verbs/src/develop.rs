//! The verbs for writing and testing a service.

mod call;
mod client;
pub(super) mod demo;
#[cfg(feature = "sqlite")]
mod explore;
mod function;
mod import;
mod replay;
mod row_calls;
mod schema;
mod simulate;
mod spec;
mod stress;
mod webhook;

use std::process::ExitCode;

use crate::context::Context;
#[cfg(not(feature = "sqlite"))]
use crate::data::without_sqlite;

#[derive(clap::Subcommand)]
pub(super) enum Verb {
    Demo(demo::Args),
    Call(call::Args),
    Webhook(webhook::Args),
    Import(Box<import::Args>),
    Schema(schema::Args),
    Spec(spec::Args),
    #[cfg(feature = "sqlite")]
    Explore(explore::Args),
    #[cfg(not(feature = "sqlite"))]
    #[command(hide = true)]
    Explore(without_sqlite::Args),
    Simulate(Box<simulate::Args>),
    Stress(stress::Args),
    Replay(replay::Args),
    Function(function::Args),
    Client(client::Args),
}

pub(super) fn run(context: &Context<'_>, verb: &Verb) -> Result<ExitCode, String> {
    match verb {
        Verb::Demo(arguments) => demo::run(context, arguments),
        Verb::Call(arguments) => call::run(context, arguments),
        Verb::Webhook(arguments) => webhook::run(context, arguments),
        Verb::Import(arguments) => import::run(context, arguments),
        Verb::Schema(arguments) => schema::run(context, arguments),
        Verb::Spec(arguments) => spec::run(context, arguments),
        #[cfg(feature = "sqlite")]
        Verb::Explore(arguments) => explore::run(context, arguments),
        #[cfg(not(feature = "sqlite"))]
        Verb::Explore(_) => without_sqlite::run("explore"),
        Verb::Simulate(arguments) => simulate::run(context, arguments),
        Verb::Stress(arguments) => stress::run(context, arguments),
        Verb::Replay(arguments) => replay::run(context, arguments),
        Verb::Function(arguments) => function::run(context, arguments),
        Verb::Client(arguments) => client::run(context, arguments),
    }
}
