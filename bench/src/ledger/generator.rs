//! The load generator of all servers: one thread, and one task per connection.
//!
//! Invariant: a run succeeds only if each request that it sent has succeeded.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{JoinSet, LocalSet};

use super::Result;
use super::figures::{Figures, Recorder};
use super::protocol::Protocol;
use super::transport::Transport;
use super::workload::{Transfer, Workload};

/// The interval in which an open loop sends the requests that are due.
const TICK: Duration = Duration::from_micros(500);
/// The time after a run in which the last responses must arrive.
const DRAIN_MAX: Duration = Duration::from_secs(60);

/// The longest run for a given number of transfers.
const COUNTED_RUN_MAX: Duration = Duration::from_secs(3_600);

/// Requests whose latency begins at the same time, and their number.
type Group = (Instant, u64);

pub(super) struct Generator {
    clients: Vec<Client>,
    shared: Rc<RefCell<Shared>>,
    runtime: Runtime,
    batch: u64,
}

struct Shared {
    transfers: u64,
    transfers_max: u64,
    recorder: Recorder,
}

struct Client {
    transport: Transport,
    protocol: Protocol,
    workload: Workload,
    shared: Rc<RefCell<Shared>>,
    groups: VecDeque<Group>,
    in_flight: u64,
    batch: Vec<Transfer>,
    output: Vec<u8>,
    input: BytesMut,
}

impl Generator {
    /// Opens the connections. `servers` are the ids of the processes whose cost is measured.
    pub(super) fn connect(
        address: SocketAddr,
        protocol: Protocol,
        workload: Workload,
        servers: Vec<u32>,
    ) -> Result<Generator> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let batch = workload.cell.batch;
        let recorder = Recorder::new(servers, batch);
        let shared =
            Rc::new(RefCell::new(Shared { transfers: 0, transfers_max: u64::MAX, recorder }));
        let clients = (0..workload.cell.clients)
            .map(|_| runtime.block_on(Client::connect(address, protocol, workload, shared.clone())))
            .collect::<Result<_>>()?;
        Ok(Generator { clients, shared, runtime, batch })
    }

    /// Returns the number of transfers of all runs.
    pub(super) fn transfers(&self) -> u64 {
        self.shared.borrow().transfers
    }

    /// Continues after the transfers of an earlier generator.
    pub(super) fn after(self, transfers: u64) -> Generator {
        self.shared.borrow_mut().transfers = transfers;
        self
    }

    /// Runs a closed loop until all runs together have so many transfers.
    pub(super) fn saturate_until(&mut self, transfers: u64) -> Result<Figures> {
        self.shared.borrow_mut().transfers_max = transfers;
        let figures = self.saturate(COUNTED_RUN_MAX);
        self.shared.borrow_mut().transfers_max = u64::MAX;
        figures
    }

    /// Runs a closed loop. The measured time ends with the last response.
    pub(super) fn saturate(&mut self, span: Duration) -> Result<Figures> {
        self.shared.borrow_mut().recorder.restart();
        self.run(Instant::now() + span, Vec::new(), async {})?;
        Ok(self.shared.borrow_mut().recorder.restart())
    }

    /// Runs an open loop at `rate` transfers per second, and reports each of `windows` spans.
    /// The latency of a request begins when it is due, even if the client sends it later.
    pub(super) fn pace(
        &mut self,
        rate: f64,
        span: Duration,
        windows: u32,
        mut report: impl FnMut(Figures),
    ) -> Result {
        let (senders, schedules): (Vec<_>, _) =
            self.clients.iter().map(|_| unbounded_channel()).unzip();
        let shared = self.shared.clone();
        shared.borrow_mut().recorder.restart();
        let (start, requests_per_second) = (Instant::now(), rate / self.batch as f64);
        // The timers of tokio would add up to two milliseconds to each latency.
        std::thread::spawn(move || schedule(start, requests_per_second, &senders));
        self.run(start + span * windows, schedules, async {
            for window in 1..=windows {
                tokio::time::sleep_until((start + span * window).into()).await;
                report(shared.borrow_mut().recorder.restart());
            }
        })
    }

    fn run(
        &mut self,
        until: Instant,
        mut schedules: Vec<UnboundedReceiver<Group>>,
        observer: impl Future<Output = ()>,
    ) -> Result {
        let clients = async {
            let mut tasks = JoinSet::new();
            for client in self.clients.drain(..) {
                tasks.spawn_local(client.run(until, schedules.pop()));
            }
            let deadline = (until + DRAIN_MAX).into();
            while let Some(client) = tokio::time::timeout_at(deadline, tasks.join_next())
                .await
                .map_err(|_| format!("responses are missing {DRAIN_MAX:?} after the run"))?
            {
                self.clients.push(client??);
            }
            Result::Ok(())
        };
        let observer = async {
            observer.await;
            Ok(())
        };
        LocalSet::new()
            .block_on(&self.runtime, async { tokio::try_join!(clients, observer) })
            .map(drop)
    }
}

/// Assigns the due requests to the clients in turn, until a client stops.
fn schedule(start: Instant, requests_per_second: f64, clients: &[UnboundedSender<Group>]) {
    let mut assigned = 0;
    for (tick, client) in (1_u32..).zip(clients.iter().cycle()) {
        let time = start + TICK * tick;
        std::thread::sleep(time.saturating_duration_since(Instant::now()));
        let due = ((TICK * tick).as_secs_f64() * requests_per_second) as u64;
        if due > assigned && client.send((time, due - assigned)).is_err() {
            return;
        }
        assigned = due;
    }
}

impl Client {
    async fn connect(
        address: SocketAddr,
        protocol: Protocol,
        workload: Workload,
        shared: Rc<RefCell<Shared>>,
    ) -> Result<Client> {
        let mut transport = Transport::connect(address, protocol).await?;
        let mut input = BytesMut::new();
        for request in protocol.handshake(workload.cell.batch) {
            transport.send(&request, 1)?;
            while protocol.decode(&input, 1)?.is_none() {
                transport.receive(&mut input).await?;
            }
            input.clear();
        }
        let (groups, in_flight, batch, output) = Default::default();
        Ok(Client {
            transport,
            protocol,
            workload,
            shared,
            groups,
            in_flight,
            batch,
            output,
            input,
        })
    }

    async fn run(
        mut self,
        until: Instant,
        mut schedule: Option<UnboundedReceiver<Group>>,
    ) -> Result<Client> {
        loop {
            let now = Instant::now();
            let Shared { transfers, transfers_max, .. } = *self.shared.borrow();
            let is_over = now >= until || transfers >= transfers_max;
            if is_over && self.in_flight == 0 {
                return Ok(self);
            }
            let room = self.workload.cell.depth.saturating_sub(self.in_flight);
            let due = async {
                match &mut schedule {
                    Some(schedule) => schedule.recv().await,
                    None => Some((now, room)),
                }
            };
            tokio::select! {
                biased;
                Some(group) = due, if room > 0 && !is_over => self.send(group)?,
                received = self.transport.receive(&mut self.input), if self.in_flight > 0 => {
                    received?;
                    self.record_responses()?;
                }
                else => return Ok(self),
            }
        }
    }

    fn send(&mut self, group @ (_, count): Group) -> Result {
        let next = &mut self.shared.borrow_mut().transfers;
        self.output.clear();
        for _ in 0..count {
            let numbers = *next..*next + self.workload.cell.batch;
            *next = numbers.end;
            self.batch.clear();
            self.batch.extend(numbers.map(|number| self.workload.transfer(number)));
            self.protocol.encode(&self.batch, &mut self.output);
        }
        self.groups.push_back(group);
        self.in_flight += count;
        self.transport.send(&self.output, count)
    }

    fn record_responses(&mut self) -> Result {
        let mut responses = 0;
        while let Some(size) = self.protocol.decode(&self.input, self.workload.cell.batch)? {
            self.input.advance(size);
            responses += 1;
        }
        let now = Instant::now();
        while responses > 0 {
            let (since, waiting) = self.groups.front_mut().ok_or("a response has no request")?;
            let count = u64::min(*waiting, responses);
            self.shared.borrow_mut().recorder.record(now, now - *since, count);
            *waiting -= count;
            responses -= count;
            self.in_flight -= count;
            if *waiting == 0 {
                self.groups.pop_front();
            }
        }
        Ok(())
    }
}
