//! `demo`: three nodes under load, whose leader is killed every five seconds. Afterwards the demo
//! checks that nothing was lost or doubled.
//!
//! The clients use ordinary HTTP with idempotency keys and retries. The demo compares their counts
//! with the data of the service.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::value_parser;
use onebox_api::http_client::{Codec, HttpClient, ServiceClient};
use onebox_api::load::Load;
use onebox_node::erased;
use onebox_service::Schema;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{Mutex, Notify};

use self::clients::{Clients, Context};
use self::nodes::{Cleanup, Nodes};
use self::timeline::{Outcome, Timeline};
use crate::terminal::{grouped, print};
use crate::values::duration;

mod clients;
mod nodes;
mod page;
pub(crate) mod services;
mod surge;
mod timeline;

/// The number of concurrent clients.
const CLIENTS: usize = 16;
/// The interval between two kills.
const KILL_EVERY: Duration = Duration::from_secs(5);
/// The time between the kill of a node and its restart.
const DEAD_FOR: Duration = Duration::from_millis(1_500);
/// The interval between two counts during the load, and the wait for the writes in flight.
const COUNT_EVERY: Duration = Duration::from_secs(1);
const COUNT_WAIT_MAX: Duration = Duration::from_millis(50);
/// The limits of the arguments. The demo keeps every write in memory, to check it at the end.
const DURATION_SECONDS_MAX: u64 = 300;
const RATE_MAX: i64 = 1_000;

/// Kills nodes under load, and checks that nothing is lost
#[derive(clap::Args)]
#[command(long_about = "\
    Runs three nodes of the service on this machine under load. Every 5 seconds, the demo kills \
    the leader (SIGKILL) and starts it again. The terminal and a live page show the writes per \
    second and the longest wait of a client.\n\
    \n\
    At the end, or at Ctrl-C, the demo sends every acknowledged write again under its idempotency \
    key, compares the count of the clients with the service's, and compares the states of the \
    nodes. The exit code is 1 if a write was lost or doubled, or if the states differ. The demo \
    removes its processes and data.")]
pub(crate) struct Args {
    /// How long the load runs: 30s, 2m, at most 5m
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "60s")]
    duration: Duration,
    /// Writes per second, at most 1000
    #[arg(long, value_name = "N", default_value_t = 500)]
    #[arg(value_parser = value_parser!(u32).range(1..=RATE_MAX))]
    rate: u32,
    /// Kills no leader by itself; you cause the faults on the live page
    #[arg(long)]
    manual: bool,
}

/// Runs the demo.
pub(crate) fn run(
    context: &crate::context::Context<'_>,
    arguments: &Args,
) -> Result<ExitCode, String> {
    let load = context.load.take().ok_or(
        "this service has no load for the demo; only a Rust service can have one, which it passes \
         to onebox::Binary::demo_load",
    )?;
    let Args { duration, rate, manual } = *arguments;
    if duration.is_zero() || duration.as_secs() > DURATION_SECONDS_MAX {
        return Err("--duration must be at least 1s and at most 5m".to_owned());
    }
    let is_stopped = Arc::new(Notify::new());
    let kill_every = (!manual).then_some(KILL_EVERY);
    let demo = demo(context.schema(), load, duration, rate, kill_every, &is_stopped);
    let outcome = run_until_second_signal(demo, &is_stopped)?;
    Ok(if outcome.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_until_second_signal<T>(
    demo: impl Future<Output = Result<T, String>>,
    is_stopped: &Notify,
) -> Result<T, String> {
    let runtime =
        Runtime::new().map_err(|error| format!("cannot start the demo's threads: {error}"))?;
    let outcome = erased::block_on(&runtime, async {
        tokio::select! {
            // Signals are handled before the first node starts.
            biased;
            () = second_signal(is_stopped) => {
                Err("interrupted before the checks were complete".to_owned())
            }
            outcome = demo => outcome,
        }
    });
    // A request of the load may still wait for its response.
    runtime.shutdown_background();
    outcome
}

/// Sends a notification at the first Ctrl-C or SIGTERM, and returns at the second.
async fn second_signal(first: &Notify) {
    crate::process::signals::stop_signal().await;
    first.notify_one();
    crate::process::signals::stop_signal().await;
}

async fn demo(
    schema: &'static Schema,
    mut load: Box<dyn Load>,
    duration: Duration,
    rate: u32,
    kill_every: Option<Duration>,
    is_stopped: &Arc<Notify>,
) -> Result<Outcome, String> {
    let nodes = Arc::new(Nodes::new(schema.name, vec![schema], duration)?);
    let _cleanup = Cleanup(Arc::clone(&nodes));
    let timeline = Arc::clone(nodes.timeline());
    let kill = Arc::new(Notify::new());
    let surge = Arc::new(Notify::new());
    let page = page::serve(page::Site::Console, {
        let (timeline, kill, is_stopped) = (timeline.clone(), kill.clone(), is_stopped.clone());
        let surge = Arc::clone(&surge);
        // Commands use DELETE or PUT, which pages of other origins cannot send.
        move |verb, path| {
            match (verb, path) {
                ("GET", "/timeline") => {}
                ("DELETE", "/leader") => kill.notify_one(),
                ("PUT", "/surge") => surge.notify_one(),
                ("DELETE", "/load") => is_stopped.notify_one(),
                _ => return None,
            }
            Some(timeline.json())
        }
    })
    .await?;
    let kills = kill_every.map(|it| format!(" Every {} s the leader is killed.", it.as_secs()));
    print(&format!(
        "Three nodes run on this machine.{}\n\
         Live page: http://{page}\n\
         Ctrl-C ends the load and starts the checks.\n\
         \n",
        kills.unwrap_or_default()
    ))?;

    timeline.set_phase("starting");
    nodes.start_clusters().await?;
    let client = HttpClient::new(nodes.addresses());
    let codec = Codec::new(schema);
    let service =
        ServiceClient { codec: codec.clone(), client: client.clone(), runtime: Handle::current() };
    let prepared = erased::spawn_blocking(move || {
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
    let costly =
        load.surge_call().map(|call| codec.request(call.method, &call.body)).transpose()?;

    timeline.set_phase("running");
    timeline.begin();
    let load = Arc::new(Mutex::new(load));
    let context = Context {
        client: client.clone(),
        codec,
        load: Arc::clone(&load),
        timeline: Arc::clone(&timeline),
        writing: Arc::default(),
    };
    let mut clients = Clients::start(CLIENTS, rate, &context);
    tokio::select! {
        () = tokio::time::sleep(duration) => {}
        () = is_stopped.notified() => {}
        why = clients.failure() => return Err(why),
        failed = kill_leaders(&nodes, kill_every, &kill) => failed?,
        () = surge::send_on_request(&nodes, costly, &surge) => {}
        () = count_while_watched(&nodes, &context) => {}
        failed = print_every_second(&timeline) => failed?,
    }
    let writes = clients.stop().await?;

    timeline.set_phase("checking");
    timeline.end();
    let totals = timeline.totals();
    print(&format!("\nChecking {} writes.\n\n", grouped(totals.acknowledged)))?;
    nodes.start_dead()?;
    nodes.await_ready().await?;
    let counted = erased::spawn_blocking(move || load.blocking_lock().count_writes(&service));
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

/// Kills the leader at an interval and on request, and starts it again. Returns only if a node fails
/// for another reason.
async fn kill_leaders(
    nodes: &Nodes,
    every: Option<Duration>,
    requested: &Notify,
) -> Result<(), String> {
    let mut killed_at = Instant::now();
    loop {
        let due = tokio::time::sleep_until((killed_at + every.unwrap_or_default()).into());
        tokio::select! {
            () = due, if every.is_some() => {}
            () = requested.notified() => {}
        }
        // While a node is catching up, a kill would leave no majority.
        while !nodes.leader(0).is_some_and(|leader| nodes.kill(leader)) {
            nodes.check_processes()?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        killed_at = Instant::now();
        tokio::time::sleep(DEAD_FOR).await;
        nodes.start_dead()?;
    }
}

/// Compares the counts of the clients and the service while the page is open. The clients pause
/// meanwhile, so the counts must be equal.
async fn count_while_watched(nodes: &Nodes, context: &Context) {
    let Context { client, codec, load, timeline, writing } = context;
    loop {
        tokio::time::sleep(COUNT_EVERY).await;
        if timeline.is_watched(page::REQUEST_EVERY_MAX)
            && let Some(leader) = nodes.leader(0)
            && let Ok(_paused) = tokio::time::timeout(COUNT_WAIT_MAX, writing.write()).await
        {
            let (client, load) = (client.beginning_at(leader), Arc::clone(load));
            let service =
                ServiceClient { codec: codec.clone(), client, runtime: Handle::current() };
            let held = erased::spawn_blocking(move || load.blocking_lock().count_writes(&service));
            if let Ok(Ok(held)) = held.await {
                timeline.set_count(Outcome::new(timeline.totals().acknowledged, 0, held, true));
            }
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
