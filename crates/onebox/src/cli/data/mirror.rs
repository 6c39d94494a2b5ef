//! `mirror`: keeps the tables of a running cluster in PostgreSQL or SQLite.
//!
//! No message contains the value of `--to`, because it may have a password.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgMatches, Command, value_parser};
use onebox_node::{Settings, admin, mirror};
use onebox_service::Service;
use onebox_spec::Catalogue;

use super::backup::{address, at};
use crate::cli::process::logging;
use crate::cli::process::signals::stop_signal;
use crate::sql::mirror::statements::SqlDatabase;

pub(crate) fn command() -> Command {
    Command::new("mirror")
        .about("Keeps the tables of a running node or cluster in PostgreSQL or SQLite")
        .args([
            Arg::new("to")
                .long("to")
                .value_name("URL|FILE")
                .required(true)
                .help("postgres://USER@HOST/DATABASE with the password in PGPASSWORD, or a file"),
            at().value_delimiter(',').help(
                "Data directory of a node on this machine, or peer addresses separated by commas \
                 [default: the setting data]",
            ),
            Arg::new("data")
                .long("data")
                .value_name("DIR")
                .default_value("mirror-data")
                .value_parser(value_parser!(PathBuf))
                .help("Directory for the mirror's own copy of the rows"),
            Arg::new("schema")
                .long("schema")
                .value_name("NAME")
                .help("Schema in PostgreSQL [default: the name of the service]"),
        ])
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let addresses = match arguments.get_many::<String>("at") {
        Some(given) => given.map(|at| admin::address(at)).collect::<Result<_, _>>()?,
        None => vec![address(settings, arguments)?],
    };
    let to = arguments.get_one::<String>("to").expect("clap requires it");
    let schema = arguments.get_one::<String>("schema").map_or(service.schema().name, |name| name);
    let connection = crate::sql::mirror::connection(to, schema)?;
    let data = arguments.get_one::<PathBuf>("data").expect("it has a default").clone();
    let (service, settings) = (Arc::clone(service), Settings { data, ..settings.clone() });
    logging::start(&settings)?;
    let (ended, end) = tokio::sync::oneshot::channel();
    // The thread ends with the process, and the database then abandons the open transaction.
    std::thread::spawn(move || {
        let mut database = SqlDatabase::new(&Catalogue::new(service.schema()), connection);
        let Err(error) = mirror::run(&service, &settings, &addresses, &mut database);
        let _ = ended.send(error.to_string());
    });
    runtime()?.block_on(async {
        tokio::select! {
            () = stop_signal() => Ok(ExitCode::SUCCESS),
            error = end => Err(error.unwrap_or_else(|_| "the mirror panicked".to_owned())),
        }
    })
}

fn runtime() -> Result<tokio::runtime::Runtime, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| format!("cannot start the runtime: {error}"))
}
