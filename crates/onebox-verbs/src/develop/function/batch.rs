//! `function run`: runs a read-only batch function on a node, or in this process on a copy of the
//! rows. The output of the function goes to standard output, and the progress to standard error.

use std::io::{BufWriter, IsTerminal, StdoutLock, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::value_parser;
use onebox_admin::{BatchQuery, NewBatch, PollBatch, StartBatch};
use onebox_api::terminal_text::escaped;
use onebox_service::TenantId;
use onebox_service::function::{self, Batch, Output};
use onebox_tools::backup;

use super::{POLL_INTERVAL, read_module};
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::data::backup::describe_progress;
use crate::target::TenantTarget;
use crate::terminal::grouped;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a read-only batch function on a frozen view of a tenant's rows
#[derive(clap::Args)]
#[command(mut_arg("at", |at| at.help(
    "URL, address or data directory of a node [default: ONEBOX_URL, or the setting listen; with \
     --offline, the setting data]"
)))]
pub(super) struct Args {
    /// The module, for example pricing.wasm
    file: PathBuf,
    #[command(flatten)]
    target: TenantTarget,
    /// The input of the function
    #[arg(long, value_name = "TEXT")]
    input: Option<String>,
    /// The limit of fuel [default: 20,000,000,000; none with --offline]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=i64::MAX as u64))]
    fuel: Option<u64>,
    /// Copies the rows to a temporary folder, and runs the function in this process
    #[arg(long)]
    offline: bool,
    /// Calls the function for each tenant, with the tenant's name as its input
    #[arg(long, requires = "offline", conflicts_with_all = ["tenant", "input"])]
    all_tenants: bool,
}

pub(super) fn run(context: &Context<'_>, arguments: &Args) -> Result<(), String> {
    let out = BufWriter::new(std::io::stdout().lock());
    let mut printer = Printer { out, rows: 0, shown_at: Instant::now() };
    let result = match arguments.offline {
        true => run_here(context, arguments, &mut printer),
        false => run_on_node(context, arguments, &mut printer),
    };
    result.and(printer.out.flush().map_err(|error| format!("cannot write the output: {error}")))
}

fn run_on_node(
    context: &Context<'_>,
    arguments: &Args,
    printer: &mut Printer,
) -> Result<(), String> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let run = format!("{}-{}", std::process::id(), now.as_nanos());
    let start = NewBatch {
        run,
        code: STANDARD.encode(read_module(&arguments.file)?),
        input: input(arguments).into(),
        fuel: arguments.fuel,
    };
    let api = AdminApi::new(context, &arguments.target)?;
    let (mut status, mut received) = (api.call(StartBatch, &start)?, 0);
    loop {
        let output = STANDARD.decode(&status.output).map_err(|it| it.to_string())?;
        printer.write(&output)?;
        received += output.len();
        if status.has_ended {
            return status.error.map_or(Ok(()), Err);
        }
        printer.show(|| rows_read(status.rows));
        std::thread::sleep(POLL_INTERVAL);
        // Behind a load balancer, the poll must name the node that runs the function.
        let query = BatchQuery { run: start.run.clone(), from: received as u64, node: status.node };
        status = api.call(PollBatch, &query)?;
    }
}

fn run_here(context: &Context<'_>, arguments: &Args, printer: &mut Printer) -> Result<(), String> {
    let (service, settings) = (&context.service, context.settings()?);
    let file = &arguments.file;
    let program = function::runtime(service.schema())?.compile(&read_module(file)?);
    let program = program.map_err(|why| format!("cannot use {}: {why}", file.display()))?;
    let folder = tempfile::tempdir().map_err(|why| format!("cannot create a folder: {why}"))?;
    let (at, data) = (arguments.target.node.admin_address(context)?, &folder.path().join("data"));
    backup::copy_rows(service, settings, &at, data, &mut |progress| {
        printer.show(|| describe_progress(progress).text);
    })?;
    let fuel = arguments.fuel.unwrap_or(i64::MAX as u64);
    let mut run = |view: &onebox_node::View, input: &str, tenant: TenantId| {
        let (now, input) = (view.position().time, input.as_bytes());
        let batch = Batch { program: &*program, tenant, now, input, fuel };
        function::run_batch(&**service, view, batch, printer)
    };
    if arguments.all_tenants {
        let all = onebox_tools::read_all_offline(service, data, settings, run);
        return all.map_err(|error| error.to_string());
    }
    let tenant = arguments.target.tenant.as_deref().unwrap_or("default");
    let read = onebox_tools::read_offline(service, data, settings, tenant, |view, tenant| {
        Ok(run(view, input(arguments), tenant))
    });
    read.map_err(|error| error.to_string())?.1
}

fn input(arguments: &Args) -> &str {
    arguments.input.as_deref().unwrap_or_default()
}

fn rows_read(rows: u64) -> String {
    format!("{} rows read so far", grouped(rows))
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
            eprintln!("{}", progress());
        }
    }
}

impl Output for Printer {
    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        // A file receives the bytes as they are, because they need not be text.
        let text = self.out.get_ref().is_terminal().then(|| String::from_utf8_lossy(bytes));
        let text = text.as_deref().map(escaped);
        let bytes = text.as_deref().map_or(bytes, str::as_bytes);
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
