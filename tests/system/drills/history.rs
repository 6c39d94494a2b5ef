//! A load that records the times of all requests and responses, and checks that the stock of each
//! location is linearizable. It uses the checker of the simulator.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use onebox_harness::percentiles;
use onebox_simulator::linearizability::{self, Model, Operation, Verdict};
use serde_json::json;

use crate::setup::client::{Connection, FinalReply, Reply, Request, RetryingClient, number, text};

/// The number of locations. Each has its own history.
const LOCATIONS: usize = 48;
/// The initial stock of each location, which is never used up.
const STOCK: i64 = 1_000_000;
/// The number of clients. Each has one pending request.
const CLIENTS: u64 = 24;
/// The time limit of an attempt, after which the client retries on another node with the same key,
/// and of the whole request.
pub(crate) const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(1);
pub(crate) const DEADLINE: Duration = Duration::from_secs(15);
/// The maximum number of search steps per location.
const STEPS_MAX: u64 = 20_000_000;

/// An operation on the stock of a location.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Op {
    Read,
    Change(i64),
}

/// The stock of a location as a sequential object.
struct Stock;

impl Model for Stock {
    type Op = Op;
    type Response = i64;
    type State = i64;

    fn step(&self, state: &i64, op: &Op, response: Option<&i64>) -> Option<i64> {
        let after = state + if let Op::Change(change) = op { *change } else { 0 };
        response.is_none_or(|response| *response == after).then_some(after)
    }

    fn observes(&self, op: &Op, _: &i64) -> bool {
        matches!(op, Op::Read)
    }
}

/// The result of a request.
struct RequestResult {
    location: usize,
    operation: Operation<Op, i64>,
    /// The latency, measured from the scheduled time of the request.
    took: Duration,
    /// The number of attempts; 0 for a request that is not part of the load.
    attempts: u32,
    /// The reason of the first retry.
    why: Option<String>,
}

/// A load on a cluster, with its history.
pub(crate) struct Load {
    began: Instant,
    locations: Vec<String>,
    product: String,
    per_second: u64,
    history: Mutex<Vec<RequestResult>>,
    errors: Mutex<Vec<String>>,
}

/// The summary of a load.
pub(crate) struct Summary {
    pub(crate) requests: usize,
    pub(crate) retried: usize,
    /// The reason of the first retry.
    pub(crate) why: Option<String>,
    pub(crate) errors: Vec<String>,
    /// The median, 99 % quantile and maximum latency, measured from the scheduled time of a
    /// request.
    pub(crate) waits: [Duration; 3],
}

impl Load {
    /// Creates locations with stock through the node at `address`.
    pub(crate) fn prepare(address: SocketAddr, per_second: u64) -> Load {
        let mut connection = Connection::open(address).expect("a ready node accepts connections");
        let names: Vec<_> =
            (0..LOCATIONS).map(|number| json!({ "name": format!("hall {number}") })).collect();
        let made =
            connection.succeed(&Request::post("/v1/locations", &json!({ "locations": names })));
        let locations = made["locations"]
            .as_array()
            .expect("the response contains a list of locations")
            .iter()
            .map(|made| text(&made["id"]).to_owned())
            .collect();
        let made =
            connection.succeed(&Request::post("/v1/products", &json!({ "skus": ["thing"] })));
        let load = Load {
            began: Instant::now(),
            locations,
            product: text(&made["products"][0]).to_owned(),
            per_second,
            history: Mutex::default(),
            errors: Mutex::default(),
        };
        for location in 0..LOCATIONS {
            connection.succeed(&load.request(location, Op::Change(STOCK)));
        }
        load
    }

    fn request(&self, location: usize, op: Op) -> Request {
        let path = format!("/v1/locations/{}/stock", self.locations[location]);
        match op {
            Op::Read => Request::get(path),
            Op::Change(change) => Request::post(
                path,
                &json!({ "product": self.product, "change": change.to_string() }),
            ),
        }
    }

    /// Sends requests to the nodes at a fixed rate until `ended`. Late requests are sent
    /// immediately.
    pub(crate) fn run(&self, nodes: &[SocketAddr], ended: &AtomicBool) {
        thread::scope(|scope| {
            for client in 0..CLIENTS {
                scope.spawn(move || self.client(client, nodes, ended));
            }
        });
    }

    fn client(&self, client: u64, nodes: &[SocketAddr], ended: &AtomicBool) {
        let mut rng = Rng::with_seed(client + 1);
        let mut sender = RetryingClient::new(nodes, client as usize, ATTEMPT_TIME_MAX);
        let pause = Duration::from_secs(CLIENTS) / self.per_second as u32;
        let mut due = Instant::now() + pause.mul_f64(client as f64 / CLIENTS as f64);
        let mut asked = 0;
        while !ended.load(Ordering::Relaxed) {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            let location = rng.u64(..LOCATIONS as u64) as usize;
            let op = if rng.u64(..10) < 3 {
                Op::Read
            } else {
                Op::Change([-3, -2, -1, 1, 2, 3, 4][rng.u64(..7) as usize])
            };
            let key = format!("{}-{client}-{asked}", self.began.elapsed().as_nanos());
            asked += 1;
            let request = if matches!(op, Op::Read) {
                self.request(location, op)
            } else {
                self.request(location, op).keyed(key)
            };
            let began = Instant::now();
            let FinalReply { reply, attempts, why } = sender.send(&request, DEADLINE);
            let reply = reply.and_then(|reply| match reply.status {
                200 => Ok(reply),
                _ => Err(format!("refused: {reply}")),
            });
            let invoked = (began - self.began).as_nanos() as u64;
            let completed = match reply {
                Ok(reply) => {
                    Some((self.began.elapsed().as_nanos() as u64, self.stock_in(op, &reply)))
                }
                Err(why) => {
                    self.errors
                        .lock()
                        .expect("no client panics")
                        .push(format!("{request:?}: {why}"));
                    None
                }
            };
            let operation = Operation { op, invoked, completed };
            // A read without a response proves nothing.
            if operation.completed.is_some() || !matches!(op, Op::Read) {
                let asked =
                    RequestResult { location, operation, took: due.elapsed(), attempts, why };
                self.history.lock().expect("no client panics").push(asked);
            }
            // The latency of a late request counts from its scheduled time.
            due += pause;
        }
    }

    fn stock_in(&self, op: Op, reply: &Reply) -> i64 {
        let json = reply.json();
        match op {
            Op::Read => number(&json["items"][0]["onHand"]),
            Op::Change(_) => number(&json["onHand"]),
        }
    }

    /// Reads the stock of all locations from a node and adds it to the history. This proves that
    /// each acknowledged write took effect once.
    pub(crate) fn read_all(&self, node: SocketAddr) {
        let mut connection = Connection::open(node).expect("a ready node accepts connections");
        for location in 0..LOCATIONS {
            let invoked = self.began.elapsed().as_nanos() as u64;
            let reply = connection.request(&self.request(location, Op::Read));
            let completed =
                Some((self.began.elapsed().as_nanos() as u64, self.stock_in(Op::Read, &reply)));
            let operation = Operation { op: Op::Read, invoked, completed };
            let asked =
                RequestResult { location, operation, took: Duration::ZERO, attempts: 0, why: None };
            self.history.lock().expect("no client panics").push(asked);
        }
    }

    /// Checks the history and clears it. The next one starts with the current stock of each
    /// location.
    ///
    /// # Panics
    /// If some location's history is not linearizable.
    pub(crate) fn check_history(&self, stock: &mut Vec<i64>) -> Summary {
        let mut history = std::mem::take(&mut *self.history.lock().expect("no client panics"));
        let errors = std::mem::take(&mut *self.errors.lock().expect("no client panics"));
        stock.resize(LOCATIONS, STOCK);
        for (location, stock) in stock.iter_mut().enumerate() {
            let of_it: Vec<Operation<Op, i64>> = history
                .iter()
                .filter(|asked| asked.location == location)
                .map(|asked| asked.operation.clone())
                .collect();
            match linearizability::check(&Stock, *stock, &of_it, STEPS_MAX) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable { linearized, stuck } => {
                    let stuck: Vec<_> = stuck.iter().map(|place| &of_it[*place]).collect();
                    panic!(
                        "location {location}: after {} operations in order, none of these can come next: {stuck:?}",
                        linearized.len()
                    )
                }
                Verdict::TooHard { .. } => {
                    panic!("location {location}: {} operations are too many to check", of_it.len())
                }
            }
            let last = of_it.iter().filter_map(|operation| operation.completed).max();
            *stock = last.map_or(*stock, |(_, stock)| stock);
        }
        history.retain(|asked| asked.attempts > 0);
        let mut waits: Vec<Duration> = history.iter().map(|asked| asked.took).collect();
        Summary {
            requests: history.len(),
            retried: history.iter().filter(|asked| asked.attempts > 1).count(),
            why: history.iter().find_map(|asked| asked.why.clone()),
            errors,
            waits: percentiles(&mut waits, [50.0, 99.0, 100.0]),
        }
    }
}
