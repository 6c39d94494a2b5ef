//! `stress`: sends the workload of `simulate` to a running node or cluster, prints rates and
//! latencies, and checks the invariants of the workload.
//!
//! Invariant: every request goes to a tenant that this run has created.

mod connection;
mod statistics;
mod tenant;

use std::cell::{Cell, RefCell};
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::builder::RangedU64ValueParser;
use onebox_node::admin::{Address, Operator};
use onebox_node::{Settings, erased};
use onebox_service::Service;
use onebox_simulator::Random;
use onebox_spec::Catalogue;
use onebox_tools::backup;
use tokio::task::{JoinSet, LocalSet, spawn_local};
use tokio::time::{Instant, interval_at, sleep, sleep_until};

use self::connection::Connection;
use self::statistics::{HEADER, Statistics};
use self::tenant::Tenant;
use crate::context::Context;
use crate::process::signals::stop_signal;
use crate::target::{self, Target};
use crate::terminal::print;

/// The time between two rows of the table.
const ROW_INTERVAL: Duration = Duration::from_secs(1);
/// The pause of a client after an error.
const BACKOFF: Duration = Duration::from_millis(10);
/// Clients that share an HTTP/2 connection to a node.
const CLIENTS_PER_CONNECTION: usize = 16;
/// The largest value of `--clients`.
const CLIENTS_MAX: u64 = 10_000;
/// The largest value of `--tenants`.
const TENANTS_MAX: u64 = 1_000;

/// Sends the workload of `simulate` to a running service
#[derive(clap::Args)]
#[command(after_help = "The requests go to new tenants.")]
#[command(mut_arg("at", target::for_clients_of_several))]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    /// Duration; Ctrl-C ends the run earlier
    #[arg(long, value_name = "N", value_parser = up_to(u32::MAX.into()), default_value_t = 30)]
    seconds: u64,
    /// Ends the run earlier, after this number of requests
    #[arg(long, value_name = "N", value_parser = up_to(u32::MAX.into()))]
    requests: Option<u64>,
    /// Requests per second [default: full speed]
    #[arg(long, value_name = "N", value_parser = up_to(u32::MAX.into()))]
    rate: Option<u64>,
    /// Concurrent requests
    #[arg(long, value_name = "N", value_parser = up_to(CLIENTS_MAX), default_value_t = 64)]
    clients: u64,
    /// New tenants, which remain
    #[arg(long, value_name = "N", value_parser = up_to(TENANTS_MAX), default_value_t = 2)]
    tenants: u64,
    /// URL, data directory or peer address of the node whose rows are checked [default: without
    /// --at, ONEBOX_URL; otherwise the setting data]
    #[arg(long, value_name = "URL|DIR|ADDR")]
    check_at: Option<String>,
    /// Skips the check, which copies all rows to a temporary directory
    #[arg(long, conflicts_with = "check_at")]
    no_check: bool,
}

fn up_to(max: u64) -> RangedU64ValueParser {
    RangedU64ValueParser::new().range(1..=max)
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, settings) = (&context.service, context.settings()?);
    // Specs are no substitute here, because their requests may name any tenant.
    let workload = context
        .workload
        .ok_or("this service has no workload; define one (see docs/build/simulation.md)")?;
    let check_at = check_address(context, arguments)?;
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
    let tenants = Tenant::all(seed, arguments.tenants as usize, workload);
    let urls = urls(settings, arguments)?;
    let connection = Connection::new(service.schema(), arguments.target.token(settings)?);
    let runtime = crate::process::runtime()?;
    for tenant in &tenants {
        erased::block_on(&runtime, connection.create_tenant(&urls[0], tenant.name()))?;
    }
    let (first, last) = (tenants[0].name(), tenants[tenants.len() - 1].name());
    print(&format!("created the tenants {first} to {last}\n\n{HEADER}"))?;
    let started = Instant::now();
    let run = Rc::new(Run {
        catalogue: Catalogue::new(service.schema()),
        urls,
        tenants,
        seed,
        rate: arguments.rate,
        requests_max: arguments.requests.unwrap_or(u64::MAX),
        started,
        end: started + Duration::from_secs(arguments.seconds),
        requests: Cell::new(0),
        recent: RefCell::default(),
        disk_bytes: Cell::new(None),
    });
    let clients = Rc::clone(&run).run_clients(connection, arguments.clients as usize);
    let total = LocalSet::new().block_on(&runtime, clients)?;
    print(&total.describe_errors())?;
    if let Some(at) = check_at {
        check(service, settings, &at, &run.tenants)?;
        print("the invariants of the workload hold in all tenants\n")?;
    }
    total.check().map(|()| ExitCode::SUCCESS)
}

fn urls(settings: &Settings, arguments: &Args) -> Result<Vec<String>, String> {
    let default = if settings.gateway.tls_certificate.is_empty() { "http" } else { "https" };
    let url = |at: &str| {
        let (scheme, host) = at.split_once("://").unwrap_or((default, at));
        format!("{scheme}://{}", host.trim_end_matches('/'))
    };
    arguments.target.client_addresses(settings).into_iter().map(|at| Ok(url(&at?))).collect()
}

/// Returns the address of the node whose rows are checked. A wrong address fails before the run.
fn check_address(context: &Context<'_>, arguments: &Args) -> Result<Option<Address>, String> {
    if arguments.no_check {
        return Ok(None);
    }
    let (settings, target) = (context.settings()?, &arguments.target);
    let at = match &arguments.check_at {
        Some(at) => target.parse(context, at),
        None if target.at.is_empty() => target.admin_address(context),
        None => target.parse(context, &settings.data.to_string_lossy()),
    };
    let reach = |at: Address| {
        Operator::new(context.schema(), settings, at.clone()).status(0).map(|_| Some(at))
    };
    at.and_then(reach).map_err(|error| {
        let error = error.replace("--at", "--check-at");
        format!("cannot read rows for the final check, which --no-check skips: {error}")
    })
}

/// Copies the rows of the node, and checks those of each tenant.
fn check(
    service: &Arc<dyn Service>,
    settings: &Settings,
    at: &Address,
    tenants: &[Tenant],
) -> Result<(), String> {
    // The copy contains the rows of all tenants, so only the owner may read it.
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let folder = tempfile::Builder::new().prefix("onebox-stress").permissions(private).tempdir();
    let folder = folder.map_err(|error| format!("cannot create a directory in TMPDIR: {error}"))?;
    let data = folder.path().join("data");
    backup::copy_rows(service, settings, at, &data, &mut |_| {})?;
    tenants.iter().try_for_each(|tenant| tenant.check(service, settings, &data))
}

/// The state that the clients share. All clients run on one thread, because workloads are not
/// `Send`.
struct Run {
    catalogue: Catalogue,
    urls: Vec<String>,
    tenants: Vec<Tenant>,
    seed: u64,
    rate: Option<u64>,
    requests_max: u64,
    started: Instant,
    end: Instant,
    /// The number of scheduled requests.
    requests: Cell<u64>,
    /// The results since the last row of the table.
    recent: RefCell<Statistics>,
    disk_bytes: Cell<Option<u64>>,
}

impl Run {
    /// Prints the table until all clients have ended. Returns the results of the whole run.
    async fn run_clients(
        self: Rc<Run>,
        mut connection: Connection,
        count: usize,
    ) -> Result<Statistics, String> {
        spawn_local(Rc::clone(&self).watch_disk(connection.clone()));
        let mut clients = JoinSet::new();
        for client in 0..count {
            if client.is_multiple_of(CLIENTS_PER_CONNECTION) {
                connection = connection.with_own_sockets();
            }
            clients.spawn_local(Rc::clone(&self).send_requests(connection.clone(), client));
        }
        let (mut ended, mut stop) = (Box::pin(clients.join_all()), Box::pin(stop_signal()));
        let mut rows = interval_at(self.started + ROW_INTERVAL, ROW_INTERVAL);
        let (mut total, mut last_row) = (Statistics::default(), self.started);
        loop {
            tokio::select! {
                _ = &mut ended => break,
                () = &mut stop => break,
                _ = rows.tick() => {}
            }
            let (recent, second) = (self.recent.take(), self.started.elapsed().as_secs());
            print(&recent.row(&second.to_string(), last_row.elapsed(), self.disk_bytes.get()))?;
            last_row = Instant::now();
            total.merge(recent);
        }
        drop(ended);
        total.merge(self.recent.take());
        let elapsed = self.started.elapsed();
        print(&total.row("total", elapsed, connection.disk_bytes(&self.urls[0]).await))?;
        Ok(total)
    }

    async fn watch_disk(self: Rc<Run>, connection: Connection) {
        loop {
            self.disk_bytes.set(connection.disk_bytes(&self.urls[0]).await);
            sleep(ROW_INTERVAL).await;
        }
    }

    /// Sends one request after the other. There are no retries: they need idempotency keys, which
    /// would count against the limit that real tenants share.
    async fn send_requests(self: Rc<Run>, connection: Connection, client: usize) {
        let mut random = Random::stream(self.seed, "stress", client as u64);
        let mut node = client;
        while let Some(began) = self.await_next_request().await {
            let tenant = &self.tenants[random.index(self.tenants.len())];
            let (call, body) = tenant.next_call(&self.catalogue, client, &mut random);
            let url = &self.urls[node % self.urls.len()];
            let result = connection.call(url, tenant.name(), call.method, &body).await;
            self.recent.borrow_mut().record(began.elapsed(), &result);
            if let Ok(outcome) = result {
                tenant.completed(&call, &outcome);
            } else {
                node += 1;
                sleep(BACKOFF).await;
            }
        }
    }

    /// Waits until the next request is due. Returns the time from which its latency counts, or
    /// `None` at the end of the run.
    async fn await_next_request(&self) -> Option<Instant> {
        let (number, now) = (self.requests.replace(self.requests.get() + 1), Instant::now());
        let scheduled = |rate| self.started + Duration::from_secs_f64(number as f64 / rate as f64);
        let due = self.rate.map_or(now, scheduled);
        if number >= self.requests_max || due.max(now) >= self.end {
            return None;
        }
        if due <= now {
            // The wait for a free client counts. Otherwise a stall would hide its own effect.
            return Some(due);
        }
        sleep_until(due).await;
        Some(Instant::now())
    }
}
