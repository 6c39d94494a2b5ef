//! Sends a load on persistent connections, from one thread, and records the outcome of each call.
//!
//! Invariant: a latency begins when its call is due, so a late generator cannot improve a figure.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::http::Connection;

/// After this time, a caller gives up and closes its connection.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);

/// Above this rate, the generator wakes only once per tick, and sends all calls that are due.
const EXACT_RATE_MAX: f64 = 500.0;
const TICK: Duration = Duration::from_millis(10);

pub(super) struct Call {
    pub(super) number: u64,
    pub(super) due: Instant,
    pub(super) ended: Instant,
    pub(super) outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    /// The status 200 arrived in time.
    Answered,
    /// The status 429 arrived in time.
    Shed,
    GaveUp,
    /// Another status arrived, or the connection broke.
    Failed,
    /// The caller had no connection in time.
    Unsent,
}

impl Call {
    /// A call without an answer has an infinite latency.
    pub(super) fn latency_ms(&self) -> f64 {
        let latency = (self.ended - self.due).as_secs_f64() * 1e3;
        if self.outcome == Outcome::Answered { latency } else { f64::INFINITY }
    }
}

pub(super) fn count(calls: &[Call], outcome: Outcome) -> usize {
    calls.iter().filter(|call| call.outcome == outcome).count()
}

/// Returns the calls per second that the generator really sent.
pub(super) fn offered_rate(calls: &[Call], duration: Duration) -> f64 {
    (calls.len() - count(calls, Outcome::Unsent)) as f64 / duration.as_secs_f64()
}

/// Returns the answers per second that arrived in a period.
pub(super) fn answer_rate(calls: &[Call], period: Range<Instant>) -> f64 {
    let ended = calls.iter().filter(|call| period.contains(&call.ended));
    let answers = ended.filter(|call| call.outcome == Outcome::Answered).count();
    answers as f64 / (period.end - period.start).as_secs_f64()
}

pub(super) struct Generator {
    request_of: Box<dyn Fn(u64) -> Vec<u8>>,
    next_number: Cell<u64>,
    pub(super) patience: Cell<Duration>,
    /// The nodes, which take turns.
    targets: RefCell<Vec<Rc<Target>>>,
}

struct Target {
    address: SocketAddr,
    idle: RefCell<Vec<Connection>>,
}

impl Generator {
    /// `request_of` returns the bytes of the call with a number.
    pub(super) fn new(
        nodes: &[SocketAddr],
        request_of: impl Fn(u64) -> Vec<u8> + 'static,
    ) -> Rc<Self> {
        let targets =
            nodes.iter().map(|&address| Rc::new(Target { address, idle: RefCell::default() }));
        let targets = RefCell::new(targets.collect());
        Rc::new(Generator {
            request_of: Box::new(request_of),
            next_number: Cell::new(0),
            patience: Cell::new(PATIENCE),
            targets,
        })
    }

    pub(super) fn remove_node(&self, address: SocketAddr) {
        self.targets.borrow_mut().retain(|target| target.address != address);
    }

    /// Lets each caller send one call after the other.
    pub(super) async fn closed_loop(self: &Rc<Self>, callers: usize, end: Instant) -> Vec<Call> {
        let mut tasks = JoinSet::new();
        for generator in vec![Rc::clone(self); callers] {
            tasks.spawn_local(async move {
                let mut calls = Vec::new();
                while Instant::now() < end {
                    calls.push(Rc::clone(&generator).call(Instant::now()).await);
                }
                calls
            });
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// Sends `rate` calls per second regardless of responses, and waits for their ends.
    pub(super) async fn open_loop(
        self: &Rc<Self>,
        rate: f64,
        start: Instant,
        duration: Duration,
    ) -> Vec<Call> {
        self.open_loop_while(rate, start, |due| due < start + duration).await
    }

    /// Like [`Self::open_loop`], until `continues` rejects the due time of a call.
    pub(super) async fn open_loop_while(
        self: &Rc<Self>,
        rate: f64,
        start: Instant,
        continues: impl Fn(Instant) -> bool,
    ) -> Vec<Call> {
        let mut tasks = JoinSet::new();
        let offsets =
            (0..).map_while(|call| Duration::try_from_secs_f64(f64::from(call) / rate).ok());
        for due in offsets.map(|offset| start + offset).take_while(|due| continues(*due)) {
            if due > Instant::now() {
                sleep_until(if rate > EXACT_RATE_MAX { due + TICK } else { due }).await;
            }
            tasks.spawn_local(Rc::clone(self).call(due));
        }
        tasks.join_all().await
    }

    async fn call(self: Rc<Self>, due: Instant) -> Call {
        let number = self.next_number.replace(self.next_number.get() + 1);
        let outcome = self.send(number, due + self.patience.get()).await;
        Call { number, due, ended: Instant::now(), outcome }
    }

    async fn send(&self, number: u64, deadline: Instant) -> Outcome {
        let position = number as usize % self.targets.borrow().len();
        let target = Rc::clone(&self.targets.borrow()[position]);
        let mut connection = match timeout_at(deadline, target.connection()).await {
            Ok(Ok(connection)) if Instant::now() < deadline => connection,
            _ => return Outcome::Unsent,
        };
        let response = timeout_at(deadline, connection.send(&(self.request_of)(number))).await;
        let outcome = match response {
            _ if Instant::now() >= deadline => return Outcome::GaveUp,
            Ok(Ok(response)) if response.status == 200 => Outcome::Answered,
            Ok(Ok(response)) if response.status == 429 => Outcome::Shed,
            _ => return Outcome::Failed,
        };
        target.idle.borrow_mut().push(connection);
        outcome
    }
}

impl Target {
    async fn connection(&self) -> super::Result<Connection> {
        match std::iter::from_fn(|| self.idle.borrow_mut().pop()).find(Connection::is_open) {
            Some(connection) => Ok(connection),
            None => Connection::open(self.address).await,
        }
    }
}
