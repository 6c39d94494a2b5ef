//! `demo`: three nodes under load, whose leader is killed every five seconds. Afterwards the demo
//! checks that nothing was lost or doubled.
//!
//! The clients use ordinary HTTP with idempotency keys and retries. The demo compares their counts
//! with the data of the service.

use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::{Arg, ArgMatches, Command, value_parser};
use onebox_service::{Schema, Service};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use self::clients::{Clients, Context};
use self::nodes::{Cleanup, Nodes};
use self::timeline::{Outcome, Timeline};
use crate::Load;
use crate::commands::http_client::{Codec, HttpClient};
use crate::commands::simulate::duration;
use crate::commands::terminal::{grouped, print};

mod clients;
mod nodes;
mod page;
pub(crate) mod services;
mod timeline;

pub use crate::commands::http_client::ServiceClient;

/// The number of concurrent clients.
const CLIENTS: usize = 16;
/// The interval between two kills.
const KILL_EVERY: Duration = Duration::from_secs(5);
/// The time between the kill of a node and its restart.
const DEAD_FOR: Duration = Duration::from_millis(1_500);
/// The limits of the arguments. The demo keeps every write in memory, to check it at the end.
const DURATION_SECONDS_MAX: u64 = 300;
const RATE_MAX: i64 = 1_000;

/// Returns the definition of the command line.
pub(crate) fn command() -> Command {
    Command::new("demo")
        .about(
            "Runs three nodes under load, kills the leader every 5 s, and checks that nothing is \
             lost",
        )
        .long_about(
            "Runs three nodes of the service on this machine under load. Every 5 seconds, the \
             demo kills the leader (SIGKILL) and starts it again. The terminal and a live page \
             show the writes per second and the longest wait of a client.\n\
             \n\
             At the end, or at Ctrl-C, the demo sends every acknowledged write again under its \
             idempotency key, compares the count of the clients with the service's, and compares \
             the states of the nodes. The exit code is 1 if a write was lost or doubled, or if \
             the states differ. The demo removes its processes and data.",
        )
        .arg(
            Arg::new("duration")
                .long("duration")
                .value_name("TIME")
                .value_parser(duration)
                .default_value("60s")
                .help("How long the load runs: 30s, 2m, at most 5m"),
        )
        .arg(
            Arg::new("rate")
                .long("rate")
                .value_name("N")
                .value_parser(value_parser!(u32).range(1..=RATE_MAX))
                .default_value("500")
                .help("Writes per second, at most 1000"),
        )
}

/// Runs the demo.
pub(crate) fn run(
    service: &Arc<dyn Service>,
    load: Option<Box<dyn Load>>,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let load = load.ok_or(
        "this service has no load for the demo; implement onebox::Load and pass it to \
         onebox::Binary::demo_load",
    )?;
    let duration = *arguments.get_one::<Duration>("duration").expect("it has a default");
    if duration.is_zero() || duration.as_secs() > DURATION_SECONDS_MAX {
        return Err("--duration must be at least 1s and at most 5m".to_owned());
    }
    let rate = *arguments.get_one::<u32>("rate").expect("it has a default");
    let is_stopped = Notify::new();
    let demo = demo(service.schema(), load, duration, rate, &is_stopped);
    let outcome = run_until_second_signal(demo, &is_stopped)?;
    Ok(if outcome.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_until_second_signal<T>(
    demo: impl Future<Output = Result<T, String>>,
    is_stopped: &Notify,
) -> Result<T, String> {
    let runtime =
        Runtime::new().map_err(|error| format!("cannot start the demo's threads: {error}"))?;
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = demo => outcome,
            () = second_signal(is_stopped) => {
                Err("interrupted before the checks were complete".to_owned())
            }
        }
    });
    // A request of the load may still wait for its response.
    runtime.shutdown_background();
    outcome
}

/// Sends a notification at the first Ctrl-C or SIGTERM, and returns at the second.
async fn second_signal(first: &Notify) {
    crate::binary::stop_signal().await;
    first.notify_one();
    crate::binary::stop_signal().await;
}

async fn demo(
    schema: &'static Schema,
    mut load: Box<dyn Load>,
    duration: Duration,
    rate: u32,
    is_stopped: &Notify,
) -> Result<Outcome, String> {
    let nodes = Arc::new(Nodes::new(schema.name, vec![schema], duration)?);
    let _cleanup = Cleanup(Arc::clone(&nodes));
    let timeline = Arc::clone(nodes.timeline());
    let shown = Arc::clone(&timeline);
    let page = page::serve(include_str!("demo/page.html"), move |_, path| {
        (path == "/timeline").then(|| shown.json())
    })?;
    print(&format!(
        "Three nodes run on this machine. Every {} s the leader is killed.\n\
         Live page: http://{page}\n\
         Ctrl-C ends the load and starts the checks.\n\
         \n",
        KILL_EVERY.as_secs()
    ))?;

    timeline.set_phase("starting");
    nodes.start_clusters().await?;
    let client = HttpClient::new(nodes.addresses());
    let codec = Codec::new(schema);
    let service =
        ServiceClient { codec: codec.clone(), client: client.clone(), runtime: Handle::current() };
    let prepared = spawn_blocking(move || {
        load.prepare(&service)?;
        // If the service cannot count the writes, the demo fails now and not after the load.
        match load.count_writes(&service)? {
            0 => Ok((load, service)),
            count => Err(format!(
                "`count_writes` returned {count} before the first write; count only the writes after \
                 `prepare`"
            )),
        }
    });
    let (load, service) = prepared.await.map_err(|panic| panic.to_string())??;

    timeline.set_phase("running");
    timeline.begin();
    let load = Arc::new(Mutex::new(load));
    let context = Context {
        client: client.clone(),
        codec,
        load: Arc::clone(&load),
        timeline: Arc::clone(&timeline),
    };
    let mut clients = Clients::start(CLIENTS, rate, &context);
    tokio::select! {
        () = tokio::time::sleep(duration) => {}
        () = is_stopped.notified() => {}
        why = clients.failure() => return Err(why),
        failed = kill_leaders(&nodes) => failed?,
        failed = print_every_second(&timeline) => failed?,
    }
    let writes = clients.stop().await?;

    timeline.set_phase("checking");
    timeline.end();
    let totals = timeline.totals();
    print(&format!("\nChecking {} writes.\n\n", grouped(totals.acknowledged)))?;
    nodes.start_dead()?;
    nodes.await_ready().await?;
    let counted = spawn_blocking(move || {
        let load = load.lock().unwrap_or_else(PoisonError::into_inner);
        load.count_writes(&service)
    });
    let held = counted.await.map_err(|panic| panic.to_string())??;
    // Do this last, because repeating a lost write makes it take effect.
    let unknown = clients::count_unknown(&client, writes).await?;
    let replicas = nodes.compare_replicas(0).await;

    let outcome = Outcome::new(totals.acknowledged, unknown, held, replicas.is_ok());
    timeline.set_outcome(outcome.clone());
    timeline.set_phase("done");
    let replicas = match replicas {
        Ok((entry, digest)) => format!("equal: state digest {digest:016x} at entry {entry}"),
        Err(states) => format!("DIFFERENT: {states}"),
    };
    print(&format!(
        "acknowledged   {}\n\
         lost           {}\n\
         doubled        {}\n\
         longest pause  {:.2} s, with {} kills of the leader\n\
         writes         {} counted by the clients, {} by the service\n\
         replicas       {replicas}\n",
        grouped(totals.acknowledged),
        outcome.lost,
        outcome.doubled,
        totals.longest_pause.as_secs_f64(),
        totals.kills,
        grouped(totals.acknowledged),
        grouped(held),
    ))?;
    page::await_last_request(&timeline).await;
    Ok(outcome)
}

/// Kills the leader every five seconds, and starts it again. Returns only if a node fails for
/// another reason.
async fn kill_leaders(nodes: &Nodes) -> Result<(), String> {
    let mut kill_at = Instant::now() + KILL_EVERY;
    loop {
        tokio::time::sleep_until(kill_at.into()).await;
        nodes.check_processes()?;
        if nodes.leader(0).is_some_and(|leader| nodes.kill(leader)) {
            kill_at = Instant::now() + KILL_EVERY;
            tokio::time::sleep(DEAD_FOR).await;
            nodes.start_dead()?;
        } else {
            // A node is still catching up. Killing the leader now would leave no majority.
            kill_at = Instant::now() + Duration::from_millis(100);
        }
    }
}

async fn print_every_second(timeline: &Timeline) -> Result<(), String> {
    print("  time    writes/s  longest wait  leader\n")?;
    let second = Duration::from_secs(1);
    let mut before = timeline.totals();
    let mut ticks = tokio::time::interval_at((Instant::now() + second).into(), second);
    for elapsed in 1_u32.. {
        ticks.tick().await;
        let now = timeline.totals();
        let killed = match timeline.last_killed().filter(|_| now.kills > before.kills) {
            Some(node) => format!("   {node} killed"),
            None => String::new(),
        };
        print(&format!(
            "{elapsed:>4} s  {:>10}  {:>9} ms  {}{killed}\n",
            grouped(now.acknowledged - before.acknowledged),
            timeline.longest_wait_since(second * (elapsed - 1)).as_millis(),
            timeline.leader().unwrap_or_else(|| "none".to_owned()),
        ))?;
        before = now;
    }
    Ok(())
}
