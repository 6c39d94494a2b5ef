//! `mirror`: keeps the tables of a running cluster in PostgreSQL or SQLite.
//!
//! No message contains the value of `--to`, because it may have a password.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use onebox_node::{Settings, erased};
use onebox_tools::mirror;

use crate::context::Context;
use crate::mirror::statements::SqlDatabase;
use crate::process::signals::stop_signal;
use crate::process::{logging, runtime};
use crate::target::Target;
use crate::values;

/// Keeps the tables of a cluster in PostgreSQL or SQLite
#[derive(clap::Args)]
#[command(mut_arg("at", |at| at.value_delimiter(',').help(
    "URLs or peer addresses, separated by commas, or data directory of a node on this machine \
     [default: ONEBOX_URL, or the setting data]"
)))]
pub(crate) struct Args {
    /// postgres://USER@HOST/DATABASE with the password in PGPASSWORD, or a file
    #[arg(long, value_name = "URL|FILE")]
    to: String,
    #[command(flatten)]
    target: Target,
    /// Directory for the mirror's own copy of the rows
    #[arg(long, value_name = "DIR", default_value = "mirror-data", value_parser = values::path())]
    data: PathBuf,
    /// Schema in PostgreSQL [default: the name of the service]
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    if arguments.schema.is_some() && !arguments.to.contains("://") {
        return Err("--schema needs a URL of PostgreSQL in --to; remove it for SQLite".to_owned());
    }
    let (service, settings) = (&context.service, context.settings()?);
    let addresses = match &arguments.target.at[..] {
        [] => vec![arguments.target.admin_address(context)?],
        given => {
            given.iter().map(|at| arguments.target.parse(context, at)).collect::<Result<_, _>>()?
        }
    };
    let schema = arguments.schema.as_deref().unwrap_or(service.schema().name);
    let mut connection = crate::mirror::connection(&arguments.to, schema)?;
    let data = arguments.data.clone();
    let (service, settings) = (Arc::clone(service), Settings { data, ..settings.clone() });
    logging::start(&settings)?;
    let stop = stop_signal();
    let (ended, end) = tokio::sync::oneshot::channel();
    // The thread ends with the process, and the database then abandons the open transaction.
    std::thread::spawn(move || {
        if let Err(error) = connection.check() {
            return drop(ended.send(error));
        }
        let mut database = SqlDatabase::new(service.schema().service, connection);
        let Err(error) = mirror::run(&service, &settings, &addresses, &mut database);
        let _ = ended.send(error.to_string());
    });
    erased::block_on(&runtime()?, async {
        tokio::select! {
            () = stop => Ok(ExitCode::SUCCESS),
            error = end => Err(error.unwrap_or_else(|_| "the mirror panicked".to_owned())),
        }
    })
}
