//! `function run`: runs a read-only batch function on a node, or in this process on a copy of the
//! rows. The output of the function goes to standard output, and the progress to standard error.

use std::io::{BufWriter, StdoutLock, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::{Settings, backup};
use onebox_service::function::{self, Batch, Output};
use onebox_service::{Service, TenantId};
use serde_json::json;

use super::{POLL_INTERVAL, file, read_module};
use crate::cli::admin_api::{self, text};
use crate::cli::data::backup::{address, describe_progress};
use crate::cli::terminal::grouped;

const PATH: &str = "/onebox/v1/admin/batch";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn command() -> Command {
    let [at, tenant, token] = admin_api::arguments();
    let at = at.help(
        "Address of a node for clients [default: the setting listen]. With --offline: the data \
         directory of a running node, or its peer address [default: the setting data]",
    );
    Command::new("run")
        .about("Runs a read-only batch function on a frozen view of a tenant's rows")
        .args([file(), at, tenant, token])
        .arg(Arg::new("input").long("input").value_name("TEXT").help("The input of the function"))
        .arg(
            Arg::new("fuel")
                .long("fuel")
                .value_name("N")
                .value_parser(value_parser!(u64).range(1..=i64::MAX as u64))
                .help("The limit of fuel [default: 20,000,000,000; none with --offline]"),
        )
        .arg(
            Arg::new("offline").long("offline").action(ArgAction::SetTrue).help(
                "Copies the rows to a temporary folder, and runs the function in this process",
            ),
        )
        .arg(
            Arg::new("all-tenants")
                .long("all-tenants")
                .action(ArgAction::SetTrue)
                .requires("offline")
                .conflicts_with("tenant")
                .help("Calls the function for each tenant, with the tenant's name as its input")
                .conflicts_with("input"),
        )
}

pub(super) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<(), String> {
    let file = arguments.get_one::<PathBuf>("file").expect("clap requires it");
    let out = BufWriter::new(std::io::stdout().lock());
    let mut printer = Printer { out, rows: 0, shown_at: Instant::now() };
    let result = match arguments.get_flag("offline") {
        true => run_here(service, settings, arguments, file, &mut printer),
        false => run_on_node(settings, arguments, file, &mut printer),
    };
    result.and(printer.out.flush().map_err(|error| format!("cannot write the output: {error}")))
}

fn run_on_node(
    settings: &Settings,
    arguments: &ArgMatches,
    file: &Path,
    printer: &mut Printer,
) -> Result<(), String> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let run = format!("{}-{}", std::process::id(), now.as_nanos());
    let start = json!({
        "run": run,
        "code": STANDARD.encode(read_module(file)?),
        "input": input(arguments),
        "fuel": arguments.get_one::<u64>("fuel").map(u64::to_string).unwrap_or_default(),
    });
    let send = |method, path, body| admin_api::send(settings, arguments, method, path, body);
    let (mut status, mut received) = (send(Method::POST, PATH.to_owned(), Some(start))?, 0);
    loop {
        let output = STANDARD.decode(text(&status["output"])).map_err(|it| it.to_string())?;
        printer.write(&output)?;
        received += output.len();
        if status["hasEnded"] == true {
            return status["error"].as_str().map_or(Ok(()), |error| Err(error.to_owned()));
        }
        printer.show(|| rows_read(status["rows"].as_u64().unwrap_or(0)));
        std::thread::sleep(POLL_INTERVAL);
        status = send(Method::GET, format!("{PATH}?run={run}&from={received}"), None)?;
    }
}

fn run_here(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
    file: &Path,
    printer: &mut Printer,
) -> Result<(), String> {
    let program = function::runtime(service.schema())?.compile(&read_module(file)?);
    let program = program.map_err(|why| format!("cannot use {}: {why}", file.display()))?;
    let folder = tempfile::tempdir().map_err(|why| format!("cannot create a folder: {why}"))?;
    let (at, data) = (address(settings, arguments)?, &folder.path().join("data"));
    backup::copy_rows(service, settings, &at, data, &mut |progress| {
        printer.show(|| describe_progress(progress));
    })?;
    let fuel = arguments.get_one::<u64>("fuel").copied().unwrap_or(i64::MAX as u64);
    let mut run = |view: &onebox_node::View, input: &str, tenant: TenantId| {
        let (now, input) = (view.position().time, input.as_bytes());
        let batch = Batch { program: &*program, tenant, now, input, fuel };
        function::run_batch(&**service, view, batch, printer)
    };
    if arguments.get_flag("all-tenants") {
        let all = onebox_node::read_all_offline(service, data, settings, run);
        return all.map_err(|error| error.to_string());
    }
    let tenant = arguments.get_one::<String>("tenant").map_or("default", String::as_str);
    let read = onebox_node::read_offline(service, data, settings, tenant, |view, tenant| {
        Ok(run(view, input(arguments), tenant))
    });
    read.map_err(|error| error.to_string())?.1
}

fn input(arguments: &ArgMatches) -> &str {
    arguments.get_one::<String>("input").map_or("", String::as_str)
}

fn rows_read(rows: u64) -> String {
    format!("{} rows read so far\n", grouped(rows))
}

struct Printer {
    out: BufWriter<StdoutLock<'static>>,
    rows: u64,
    shown_at: Instant,
}

impl Printer {
    fn show(&mut self, progress: impl FnOnce() -> String) {
        if self.shown_at.elapsed() >= PROGRESS_INTERVAL {
            self.shown_at = Instant::now();
            eprint!("{}", progress());
        }
    }
}

impl Output for Printer {
    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.out.write_all(bytes).map_err(|error| format!("cannot write the output: {error}"))
    }

    fn count_row(&mut self) -> Result<(), String> {
        self.rows += 1;
        let rows = self.rows;
        if rows.is_multiple_of(1_024) {
            self.show(|| rows_read(rows));
        }
        Ok(())
    }
}
