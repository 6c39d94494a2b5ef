//! A replica without a network, for benchmarks. The calling thread runs the turns. Between turns,
//! it writes log frames and runs jobs.

use std::collections::VecDeque;
use std::sync::Arc;

use inventory::{
    AddLocationsRequest, AddProductsRequest, Inventory, NewLocation, UpdateStockRequest,
};
use onebox_replica::replica::Opened;
use onebox_replica::turn::{Host, take_turn};
use onebox_replica::{
    AckPolicy, Bootstrap, Clock, Durability, Input, Job, Limits, Notice, Origin, PeerMessage,
    PersistBatch, Query, Replica, ReplicaConfig, StopReason, Token,
};
use onebox_service::attempt::{
    Attempt, Command, Reply, RequestId, RequestStatus, Sequence, SessionId,
};
use onebox_service::{Service, Time};
use onebox_store::log::LogWriter;
use onebox_store::names::NodeId;
use onebox_store::state::{Retired, View};
use onebox_store::{Disk, LogIndex};

use onebox::private::prost::Message;

/// Bytes of changed rows that start a flush. A node has the same default.
const FLUSH_BYTES: usize = 64 << 20;
/// Bytes of a log segment.
const SEGMENT_BYTES: u64 = 64 << 20;

/// Collects the effects of a turn and counts the replies.
#[derive(Default)]
struct Effects {
    frame: Option<PersistBatch>,
    jobs: VecDeque<Job>,
    replies: u64,
    succeeded: u64,
    failed: u64,
    opened: Option<SessionId>,
}

impl Host for Effects {
    fn persist(&mut self, batch: PersistBatch) {
        assert!(self.frame.replace(batch).is_none(), "at most one frame is outstanding");
    }
    fn send(&mut self, message: Box<PeerMessage>) {
        panic!("a replica without peers sends no messages: {message:?}");
    }

    fn publish(&mut self, _view: View) {}
    fn reply(&mut self, _to: Token, reply: Reply, _at: LogIndex) {
        self.replies += 1;
        match reply {
            Reply::Done { .. } | Reply::NoChange(_) => self.succeeded += 1,
            Reply::Opened(session) => self.opened = Some(session),
            Reply::Refused(_)
            | Reply::RefusedEarlier(_)
            | Reply::Withdrawn
            | Reply::Overloaded
            | Reply::NotLeader(_)
            | Reply::Retry(_)
            | Reply::Unknown(_)
            | Reply::SessionGone => self.failed += 1,
        }
    }
    fn send_request_status(&mut self, _to: Token, _status: RequestStatus) {}
    fn query(&mut self, _query: Query) {}
    fn start(&mut self, job: Job) {
        self.jobs.push_back(job);
    }
    fn discard(&mut self, _retired: Retired) {}
    fn notify(&mut self, _notice: Notice) {}
    fn drained(&mut self) {}
    fn stop(&mut self, stop: StopReason) {
        panic!("the replica stopped: {stop}");
    }
}

/// The options of a [`LocalReplica`].
pub struct Options {
    /// The limits of the replica.
    pub limits: Limits,
    /// Bytes of changed rows that start a flush.
    pub flush_bytes: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options { limits: Limits::default(), flush_bytes: FLUSH_BYTES }
    }
}

/// A replica of a service.
pub struct LocalReplica {
    service: Arc<dyn Service>,
    replica: Replica,
    writer: LogWriter,
    disk: Arc<dyn Disk>,
    effects: Effects,
    session: SessionId,
    sequence: u64,
    now: u64,
    frame_bytes: u64,
}

impl LocalReplica {
    /// Opens a replica of the inventory on `disk`, and replays its log.
    pub fn open(disk: Arc<dyn Disk>, options: Options) -> LocalReplica {
        LocalReplica::of_service(Arc::new(Inventory), disk, options)
    }

    /// Like [`LocalReplica::open`], for any service.
    pub fn of_service(service: Arc<dyn Service>, disk: Arc<dyn Disk>, options: Options) -> Self {
        let Options { limits, flush_bytes } = options;
        let config = ReplicaConfig {
            limits,
            node: NodeId(7),
            seed: 7,
            random_key: [7; 32],
            segment_bytes: SEGMENT_BYTES,
            cache_bytes: 256 << 20,
            flush_bytes_target: flush_bytes,
            election_ticks: 10,
            bootstrap: Bootstrap::Single,
            origin: Origin::WithCluster,
            ack_policy: AckPolicy::Committed,
            durability: Durability::Disk,
            format_max: onebox_service::Format::NEWEST,
        };
        let Opened { replica, writer, .. } =
            Replica::open(&disk, service.clone(), config).expect("the disk opens");
        let mut local = LocalReplica {
            service,
            replica,
            writer,
            disk,
            effects: Effects::default(),
            session: SessionId(0),
            sequence: 0,
            now: 1,
            frame_bytes: 0,
        };
        while !local.replica.status().accepts_writes {
            local.take_turn(Vec::new());
        }
        local
    }

    /// Opens the session that all further requests use.
    pub fn open_session(&mut self) {
        let id =
            RequestId { session: SessionId(0), sequence: Sequence(0), not_after: Time(u64::MAX) };
        let attempt =
            Attempt { id, acknowledged_below: Sequence(0), command: Command::OpenSession };
        self.run(vec![Input::Attempt(Token(0), attempt)]);
        self.session = self.effects.opened.expect("a session was opened");
    }

    /// Returns the input for the next request of the session. The replica may delete the stored
    /// responses to requests with a sequence number below `acknowledged_below`.
    pub fn attempt(&mut self, method: &str, body: Vec<u8>, acknowledged_below: u64) -> Input {
        self.sequence += 1;
        let id = RequestId {
            session: self.session,
            sequence: Sequence(self.sequence),
            not_after: Time(u64::MAX),
        };
        let method = self.service.schema().method(method).expect("the method is in the schema");
        let command = Command::Call {
            tenant: "default".to_owned(),
            method,
            body: body.into(),
            key: None,
            caller: onebox_service::ANONYMOUS.clone(),
        };
        Input::Attempt(
            Token(self.sequence),
            Attempt { id, acknowledged_below: Sequence(acknowledged_below), command },
        )
    }

    /// Returns the sequence number of the last request.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the bytes of all log frames written so far.
    pub fn frame_bytes(&self) -> u64 {
        self.frame_bytes
    }

    /// Runs a turn and performs its effects. If log frames or jobs were among the effects, runs
    /// further turns with their results.
    pub fn take_turn(&mut self, inputs: Vec<Input>) {
        self.now += 1_000;
        let clock = Clock { wall: Time(self.now), uptime: self.now };
        take_turn(&mut self.replica, clock, inputs, &mut self.effects);
        let mut results = Vec::new();
        if let Some(PersistBatch { number, batch, has_preallocated_segment }) =
            self.effects.frame.take()
        {
            if has_preallocated_segment {
                self.writer.on_preallocated();
            }
            self.frame_bytes += batch.frame_bytes();
            let appended = self.writer.append(&batch).expect("the disk works");
            results.push(Input::Persisted {
                number,
                appended,
                needs_preallocation: self.writer.needs_preallocation(),
            });
        }
        while let Some(job) = self.effects.jobs.pop_front() {
            results.push(Input::JobDone(job.run(&*self.disk)));
        }
        if !results.is_empty() {
            self.take_turn(results);
        }
    }

    /// Takes turns until the replica has replied to all of `inputs`.
    pub fn run(&mut self, inputs: Vec<Input>) {
        let expected = self.effects.replies + inputs.len() as u64;
        self.take_turn(inputs);
        while self.effects.replies < expected {
            self.take_turn(Vec::new());
        }
    }

    /// Returns the number of requests that succeeded, and the number of those that failed.
    pub fn reply_counts(&self) -> (u64, u64) {
        (self.effects.succeeded, self.effects.failed)
    }
}

/// A dataset in which each product has stock on each shelf.
pub struct Dataset {
    shelves: Vec<u64>,
    products: Vec<u64>,
}

impl Dataset {
    /// Creates the dataset with requests to the replica.
    pub fn build(replica: &mut LocalReplica, shelves: u64, products: u64) -> Dataset {
        let names = (0..shelves)
            .map(|number| NewLocation { name: format!("shelf {number}"), children: Vec::new() });
        let request = AddLocationsRequest { parent: 0, locations: names.collect() };
        let add = replica.attempt("AddLocations", request.encode_to_vec(), 0);
        replica.run(vec![add]);
        let request = AddProductsRequest {
            skus: (0..products).map(|number| format!("sku {number}")).collect(),
        };
        let add = replica.attempt("AddProducts", request.encode_to_vec(), 0);
        replica.run(vec![add]);
        let dataset = Dataset {
            shelves: (1..=shelves).collect(),
            products: (shelves + 1..=shelves + products).collect(),
        };
        for first in (0..dataset.rows()).step_by(1_000) {
            let acknowledged_below = replica.sequence;
            let rows = first..(first + 1_000).min(dataset.rows());
            let puts = rows
                .map(|row| dataset.update(replica, row, 1_000_000, acknowledged_below))
                .collect();
            replica.run(puts);
        }
        let (_, failed) = replica.reply_counts();
        assert_eq!(failed, 0, "every request should succeed");
        dataset
    }

    /// Returns the number of stock rows.
    pub fn rows(&self) -> u64 {
        (self.shelves.len() * self.products.len()) as u64
    }

    /// Returns the input for a request that changes a stock row.
    pub fn update(
        &self,
        replica: &mut LocalReplica,
        row: u64,
        change: i64,
        acknowledged_below: u64,
    ) -> Input {
        let shelf = self.shelves[(row % self.shelves.len() as u64) as usize];
        let product = self.products[(row / self.shelves.len() as u64) as usize];
        let request = UpdateStockRequest { location: shelf, product, change };
        replica.attempt("UpdateStock", request.encode_to_vec(), acknowledged_below)
    }
}

/// A random number generator (splitmix64).
pub struct Random(pub u64);

impl Random {
    /// Returns the next number.
    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number from 0 to 1, excluding 1.
    pub fn fraction(&mut self) -> f64 {
        (self.number() >> 11) as f64 / (1u64 << 53) as f64
    }
}

/// The distribution of the requests over the rows.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum RowDistribution {
    /// All rows are equally likely.
    Uniform,
    /// A few rows receive most requests: a Zipf distribution with exponent 0.99, approximated by
    /// the inverse of the continuous distribution.
    Zipf,
}

impl RowDistribution {
    /// Draws a row from 0 to `rows - 1`.
    pub fn row(self, random: &mut Random, rows: u64) -> u64 {
        match self {
            RowDistribution::Uniform => random.number() % rows,
            RowDistribution::Zipf => {
                let exponent = 1.0 - 0.99;
                let all = (rows as f64).powf(exponent) - 1.0;
                let rank = (random.fraction() * all + 1.0).powf(1.0 / exponent);
                // The multiplication spreads the frequent rows over the table.
                ((rank as u64).min(rows) - u64::from(rank >= 1.0))
                    .wrapping_mul(0x9e37_79b9_7f4a_7c15)
                    % rows
            }
        }
    }
}
