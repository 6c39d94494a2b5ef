//! The verbs that show or change a running cluster.

pub(super) mod cluster;
pub(super) mod consent;
mod consumer;
mod imports;
pub(super) mod indexes;
mod keyring;
mod keys;
mod messages;
pub(super) mod migrate;
mod outside_calls;
pub(super) mod pause;
mod person;
pub(super) mod repair;
mod subscription;
mod tenant;
mod timers;
mod trace;
pub(super) mod workflows;

use std::process::ExitCode;

use crate::context::Context;

#[derive(clap::Subcommand)]
pub(super) enum Verb {
    Cluster(cluster::Args),
    Tenant(tenant::Args),
    Person(person::Args),
    Keys(keys::Args),
    Keyring(keyring::Args),
    Migrate(migrate::Args),
    Subscription(subscription::Args),
    Consumer(consumer::Args),
    Messages(messages::Args),
    OutsideCalls(outside_calls::Args),
    Timers(timers::Args),
    Workflows(workflows::Args),
    Imports(imports::Args),
    Indexes(indexes::Args),
    Repair(repair::Args),
    Trace(trace::Args),
    Pause(pause::Pause),
    Resume(pause::Resume),
}

pub(super) fn run(context: &Context<'_>, verb: &Verb) -> Result<ExitCode, String> {
    match verb {
        Verb::Cluster(arguments) => cluster::run(context, arguments),
        Verb::Tenant(arguments) => tenant::run(context, arguments),
        Verb::Person(arguments) => person::run(context, arguments),
        Verb::Keys(arguments) => keys::run(context, arguments),
        Verb::Keyring(arguments) => keyring::run(context, arguments),
        Verb::Migrate(arguments) => migrate::run(context, arguments),
        Verb::Subscription(arguments) => subscription::run(context, arguments),
        Verb::Consumer(arguments) => consumer::run(context, arguments),
        Verb::Messages(arguments) => messages::run(context, arguments),
        Verb::OutsideCalls(arguments) => outside_calls::run(context, arguments),
        Verb::Timers(arguments) => timers::run(context, arguments),
        Verb::Workflows(arguments) => workflows::run(context, arguments),
        Verb::Imports(arguments) => imports::run(context, arguments),
        Verb::Indexes(arguments) => indexes::run(context, arguments),
        Verb::Repair(arguments) => repair::run(context, arguments, None),
        Verb::Trace(arguments) => trace::run(context, arguments),
        Verb::Pause(arguments) => pause::pause(context, arguments),
        Verb::Resume(arguments) => pause::resume(context, arguments),
    }
}
