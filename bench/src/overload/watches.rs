//! The part `watches`: each user of the ledger watches the transfers of one account, at the leader.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::Program;
use super::generator::{Call, Generator, Outcome, PATIENCE, count, offered_rate};
use super::http::{self, Connection};
use super::usage::{Meter, resident_mib};
use super::{Options, Result, begin_table, ledger, percentile};

/// The number of connections that wait for their first results at the same time.
const OPENING_MAX: u64 = 50;
const TURNS: u32 = 20;

pub(super) async fn run(options: &Options) -> Result {
    let watches = options.connections * options.watches_per_connection;
    // The last two accounts have no watch.
    let bank = watches;
    let program = Program::ledger(&options.binaries);
    let control = ledger::start(&program, watches + 2).await?;
    let cluster = ledger::start(&program, watches + 2).await?;
    let node = cluster.first_leader().address;
    let process = cluster.first_leader().process.id();
    let term = cluster.term().await?;
    let pay = move |id: String, to| http::post("/v1/transfers", &ledger::transfer(&id, bank, to));
    let unwatched = [control.first_leader(), cluster.first_leader()].map(|leader| {
        let request = move |n| pay(format!("other-{n:09}"), bank + 1);
        (Generator::new(&[leader.address], request), leader.process.id())
    });
    let watched =
        Generator::new(&[node], move |n| pay(format!("{n:09}"), ledger::scatter(n, watches)));
    let duration = options.duration_or(10);
    let write = async |generator: &Rc<Generator>, process: u32, duration: Duration| {
        let meters = [process, std::process::id()].map(Meter::start);
        let calls = generator.open_loop(options.rate, Instant::now(), duration).await;
        let [node_percent, generator_percent] = meters.map(|meter| meter.percent_of_core());
        Phase { calls, node_percent, generator_percent }
    };

    let mib_before = resident_mib(process);
    let received = Rc::new(RefCell::new(Received::default()));
    let _connections = timeout(2 * http::SETUP_TIME_MAX, open(node, options, &received))
        .await
        .unwrap_or_else(|late| Err(late.into()))
        .map_err(|error| {
            format!("only {} watches began: {error}", received.borrow().users.len())
        })?;
    // The clusters take turns, because a machine's speed drifts by more than the watches cost.
    let mut phases = <[Phase; 2]>::default();
    for _ in 0..TURNS {
        for (phase, (generator, process)) in phases.iter_mut().zip(&unwatched) {
            let turn = write(generator, *process, 2 * duration / TURNS).await;
            phase.calls.extend(turn.calls);
            phase.node_percent += turn.node_percent / f64::from(TURNS);
        }
    }
    let [alone, idle] = phases;
    drop(control);
    let busy = write(&watched, process, duration).await;
    sleep(PATIENCE).await;
    let kib = (resident_mib(process) - mib_before) * 1024.0 / watches as f64;
    let elections = cluster.term().await? - term;

    let received = received.borrow();
    let delays = || busy.calls.iter().map(|call| received.delay_ms(call));
    let [p50, p99] = [50, 99].map(|percent| percentile(delays(), percent));
    let unanswered =
        [&alone, &idle, &busy].map(|it| it.calls.len() - count(&it.calls, Outcome::Answered));
    let title = format!("{watches} watches on {} connections", options.connections);
    begin_table(&title, "figure | result | goal");
    println!("| writes offered | {:.0}/s | |", offered_rate(&busy.calls, duration));
    println!("| writes without an answer | {} | 0 |", unanswered.iter().sum::<usize>());
    println!("| write to update, p50 and p99 | {p50:.0} and {p99:.0} ms | p99 < 200 ms |");
    println!("| missing updates | {} | 0 |", delays().filter(|it| it.is_infinite()).count());
    println!("| failures of watches | {} | 0 |", received.failures.len());
    println!("| memory per watch | {kib:.1} KiB | < 50 KiB |");
    println!("| node without watches, of a core | {:.1} % | |", alone.node_percent);
    println!("| unchanged watches add | {:.1} % | < 5 % |", idle.node_percent - alone.node_percent);
    println!("| changing watches add | {:.1} % | |", busy.node_percent - alone.node_percent);
    println!("| elections | {elections} | 0 |");
    println!("| generator, of a core | {:.0} % | |", busy.generator_percent);
    if let Some(failure) = received.failures.first() {
        eprintln!("the first failure of a watch: {failure}");
    }
    Ok(())
}

/// A period of writes, with the shares of a core.
#[derive(Default)]
struct Phase {
    calls: Vec<Call>,
    node_percent: f64,
    generator_percent: f64,
}

/// The events of all connections.
#[derive(Default)]
struct Received {
    /// The users whose watch has a result.
    users: BTreeSet<u64>,
    /// The first arrival of each transfer, by the number of its call.
    transfers: BTreeMap<u64, Instant>,
    failures: Vec<String>,
}

impl Received {
    /// Records a block of server-sent events from the connection of these users.
    fn record(&mut self, block: &str, users: &Range<u64>) -> Result {
        let field = |name| block.lines().find_map(|line| line.strip_prefix(name));
        match (field("event: "), field("data: ")) {
            (Some("waiting"), _) | (None, None) => {}
            (Some(_), _) => self.failures.push(block.to_owned()),
            (None, Some(data)) => {
                let position = field("id: ").filter(|_| users.end - users.start > 1);
                self.users.insert(users.start + position.map_or(Ok(0), str::parse)?);
                for rest in data.split(r#""transfer":""#).skip(1) {
                    let number = rest.split('"').next().unwrap_or_default().parse()?;
                    self.transfers.entry(number).or_insert_with(Instant::now);
                }
            }
        }
        Ok(())
    }

    fn delay_ms(&self, call: &Call) -> f64 {
        let arrival = self.transfers.get(&call.number);
        arrival.map_or(f64::INFINITY, |at| (*at - call.due).as_secs_f64() * 1e3)
    }
}

/// Opens the connections, and waits until each watch has a result.
async fn open(
    node: SocketAddr,
    options: &Options,
    received: &Rc<RefCell<Received>>,
) -> Result<JoinSet<()>> {
    let mut connections = JoinSet::new();
    for number in 1..=options.connections {
        let end = number * options.watches_per_connection;
        let users = end - options.watches_per_connection..end;
        let shared = Rc::clone(received);
        connections.spawn_local(async move {
            if let Err(error) = watch(node, users, &shared).await {
                shared.borrow_mut().failures.push(error.to_string());
            }
        });
        let ends_group = number % OPENING_MAX == 0 || number == options.connections;
        while ends_group && received.borrow().users.len() < end as usize {
            if let Some(failure) = received.borrow().failures.first() {
                return Err(failure.as_str().into());
            }
            sleep(Duration::from_millis(2)).await;
        }
    }
    Ok(connections)
}

/// Records the events of one connection until it fails.
async fn watch(node: SocketAddr, users: Range<u64>, received: &RefCell<Received>) -> Result {
    let parameter = |user| format!("path=%2Fv1%2Faccounts%2Fa{user}%2Ftransfers");
    let path = match &Vec::from_iter(users.clone().map(parameter))[..] {
        [_] => format!("/v1/accounts/a{}/transfers", users.start),
        parameters => format!("/onebox/v1/watches?{}", parameters.join("&")),
    };
    let mut connection = Connection::open(node).await?;
    connection.send(&http::get(&path, "text/event-stream")).await?.into_text()?;
    let mut text = String::new();
    loop {
        text += &String::from_utf8_lossy(&connection.read_chunk().await?);
        while let Some(end) = text.find("\n\n") {
            received.borrow_mut().record(text.drain(..end + 2).as_str(), &users)?;
        }
    }
}
