//! The verbs that copy, read or restore the data of a cluster.

pub(super) mod archive;
pub(super) mod backup;
mod events;
#[cfg(feature = "sqlite")]
mod export;
mod log;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod mirror;
pub(super) mod restore;
mod sql;
#[cfg(not(feature = "sqlite"))]
pub(super) mod without_sqlite;

use std::process::ExitCode;

use crate::context::Context;

#[derive(clap::Subcommand)]
pub(super) enum Verb {
    Backup(backup::Args),
    Restore(restore::Args),
    Archive(archive::Args),
    Sql(sql::Args),
    Events(events::Args),
    Log(log::Args),
    #[cfg(feature = "sqlite")]
    Export(export::Args),
    #[cfg(not(feature = "sqlite"))]
    #[command(hide = true)]
    Export(without_sqlite::Args),
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    Mirror(mirror::Args),
    #[cfg(not(any(feature = "postgres", feature = "sqlite")))]
    #[command(hide = true)]
    Mirror(without_sqlite::Args),
}

pub(super) fn run(context: &Context<'_>, verb: &Verb) -> Result<ExitCode, String> {
    match verb {
        Verb::Backup(arguments) => backup::run(context, arguments),
        Verb::Restore(arguments) => restore::run(context, arguments),
        Verb::Archive(arguments) => archive::run(context, arguments),
        Verb::Sql(arguments) => sql::run(context, arguments),
        Verb::Events(arguments) => events::run(context, arguments),
        Verb::Log(arguments) => log::run(context, arguments),
        #[cfg(feature = "sqlite")]
        Verb::Export(arguments) => export::run(context, arguments),
        #[cfg(not(feature = "sqlite"))]
        Verb::Export(_) => without_sqlite::run("export"),
        #[cfg(any(feature = "postgres", feature = "sqlite"))]
        Verb::Mirror(arguments) => mirror::run(context, arguments),
        #[cfg(not(any(feature = "postgres", feature = "sqlite")))]
        Verb::Mirror(_) => without_sqlite::run("mirror"),
    }
}
