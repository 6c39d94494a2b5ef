//! The trace of a run: a hash of everything that happened and, if requested, the list of all
//! events.

use std::fmt;

use onebox_replica::PeerMessage;
use onebox_replica::peer::{PeerBody, RaftMessageKind};
use onebox_store::{LogIndex, Term};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::plan::faults::Fault;
use crate::report::verdict::seconds;
use crate::workload::CallResult;

/// Where something happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location {
    /// A machine, or its only replica.
    Machine(usize),
    /// A machine's replica of a partition, in a cluster with several partitions.
    Replica(usize, usize),
    /// A gateway with its clients.
    Gateway(usize),
    /// The whole cluster.
    Cluster,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TraceEventKind {
    /// A process started.
    Started,
    /// A machine lost its power.
    PowerLost,
    /// A replica and its process stopped. Contains the reason.
    Stopped(String),
    /// A disk was replaced by an empty one.
    DiskReplaced,
    /// A replica leads in this term, and its first entry has this index.
    BecameLeader(Term, LogIndex),
    /// A replica sent a message to a peer.
    Sent {
        /// The machine of the receiver.
        to: usize,
        /// The time of arrival, or `None` if the message is lost.
        arrives: Option<u64>,
        /// A summary of the message.
        message: String,
    },
    /// A fault begins.
    FaultInjected {
        /// Its number in the run's list of faults.
        number: usize,
        /// Its duration in microseconds.
        lasts: u64,
        /// Its kind.
        fault: Fault,
        /// The second machine, for a fault that concerns two.
        other: usize,
    },
    /// The fault with this number ends.
    FaultEnded(usize),
    /// A client's operation ended.
    Operation {
        /// The time at which it began.
        invoked: u64,
        /// `done`, `refused` or `unknown`.
        result: &'static str,
        /// The name of the method.
        method: &'static str,
        /// The encoded request.
        request: Vec<u8>,
        /// The reason of a refusal.
        reason: String,
    },
    /// An invariant was violated.
    InvariantViolated(String),
    /// Anything else.
    Note(String),
}

/// One event of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceEvent {
    /// The time, in virtual microseconds.
    pub at: u64,
    /// Where it happened.
    pub location: Location,
    /// What happened.
    pub kind: TraceEventKind,
}

/// Everything that happened in a run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Trace {
    hash: u64,
    /// All events in order, if [`Options::trace`](crate::Options::trace) is set; otherwise empty.
    pub events: Vec<TraceEvent>,
    keeps_events: bool,
}

impl Trace {
    pub(crate) fn new(keeps_events: bool) -> Trace {
        Trace { keeps_events, ..Trace::default() }
    }

    /// Returns a hash of the run. Equal runs have equal hashes.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Adds numbers to the hash, without an event.
    pub(crate) fn add_to_hash<const N: usize>(&mut self, numbers: [u64; N]) {
        let bytes = numbers.map(u64::to_le_bytes);
        self.hash = xxh3_64_with_seed(bytes.as_flattened(), self.hash);
    }

    pub(crate) fn add(&mut self, at: u64, location: Location, kind: TraceEventKind) {
        let event = TraceEvent { at, location, kind };
        self.add_to_hash(event.numbers());
        if self.keeps_events {
            self.events.push(event);
        }
    }

    pub(crate) fn add_message(
        &mut self,
        at: u64,
        (location, from): (Location, usize),
        to: usize,
        arrives: Option<u64>,
        message: &PeerMessage,
    ) {
        self.add_to_hash([at, from as u64, to as u64, arrives.unwrap_or(0)]);
        if self.keeps_events {
            let kind = TraceEventKind::Sent { to, arrives, message: summary(message) };
            self.events.push(TraceEvent { at, location, kind });
        }
    }

    pub(crate) fn add_operation(
        &mut self,
        gateway: usize,
        (method, request): (&'static str, &[u8]),
        (invoked, at): (u64, u64),
        result: &CallResult,
    ) {
        let (result, reason) = match result {
            CallResult::Done(_) => ("done", ""),
            CallResult::Refused(refusal) => ("refused", &refusal.message[..]),
            CallResult::Unknown => ("unknown", ""),
        };
        self.add_to_hash([at, gateway as u64, invoked, result.len() as u64]);
        if self.keeps_events {
            self.events.push(TraceEvent {
                at,
                location: Location::Gateway(gateway),
                kind: TraceEventKind::Operation {
                    invoked,
                    result,
                    method,
                    request: request.to_vec(),
                    reason: reason.to_owned(),
                },
            });
        }
    }
}

impl TraceEvent {
    /// Returns the event without its texts, so that a reworded message does not change the hash of
    /// a run.
    fn numbers(&self) -> [u64; 6] {
        let (location, machine, partition) = match self.location {
            Location::Machine(machine) => (0, machine, 0),
            Location::Replica(machine, partition) => (1, machine, partition),
            Location::Gateway(gateway) => (2, gateway, 0),
            Location::Cluster => (3, 0, 0),
        };
        let (kind, detail) = match self.kind {
            TraceEventKind::Started => (0, 0),
            TraceEventKind::PowerLost => (1, 0),
            TraceEventKind::Stopped(_) => (2, 0),
            TraceEventKind::DiskReplaced => (3, 0),
            TraceEventKind::BecameLeader(term, index) => (4, term.0 ^ index.0.rotate_left(32)),
            TraceEventKind::Sent { to, arrives, .. } => (5, to as u64 ^ arrives.unwrap_or(0)),
            TraceEventKind::FaultInjected { number, lasts, .. } => {
                (6, number as u64 ^ lasts.rotate_left(32))
            }
            TraceEventKind::FaultEnded(number) => (7, number as u64),
            TraceEventKind::Operation { invoked, .. } => (8, invoked),
            TraceEventKind::InvariantViolated(_) => (9, 0),
            TraceEventKind::Note(_) => (10, 0),
        };
        [self.at, location, machine as u64, partition as u64, kind, detail]
    }

    /// Returns true for the few kinds of events that summarize a run.
    pub fn is_in_summary(&self) -> bool {
        match &self.kind {
            TraceEventKind::Sent { .. }
            | TraceEventKind::Operation { .. }
            | TraceEventKind::Note(_) => false,
            TraceEventKind::Started
            | TraceEventKind::PowerLost
            | TraceEventKind::Stopped(_)
            | TraceEventKind::DiskReplaced
            | TraceEventKind::BecameLeader(..)
            | TraceEventKind::FaultInjected { .. }
            | TraceEventKind::FaultEnded(_)
            | TraceEventKind::InvariantViolated(_) => true,
        }
    }
}

fn summary(message: &PeerMessage) -> String {
    match &message.body {
        Some(PeerBody::Raft(raft)) => {
            let kind = RaftMessageKind::try_from(raft.kind).unwrap_or(RaftMessageKind::Unspecified);
            let entries = if raft.entries.is_empty() {
                String::new()
            } else {
                format!(", {} entries", raft.entries.len())
            };
            let rejected = if raft.reject { ", rejected" } else { "" };
            format!(
                "{kind:?} term {} index {} commit {}{entries}{rejected}",
                raft.term, raft.index, raft.commit
            )
        }
        Some(PeerBody::SnapshotRequired(_)) => "SnapshotRequired".to_owned(),
        Some(PeerBody::LogPosition(position)) => format!("LogPosition {}", position.commit_index),
        Some(PeerBody::SnapshotRequest(request)) => {
            format!("SnapshotRequest {}", request.snapshot_index)
        }
        Some(PeerBody::SnapshotChunk(chunk)) => format!(
            "SnapshotChunk {}: {} rows{}",
            chunk.snapshot_index,
            chunk.rows.len(),
            if chunk.is_last { ", the last" } else { "" }
        ),
        Some(PeerBody::HistoryRequest(request)) => format!("HistoryRequest {}", request.last),
        Some(PeerBody::HistoryBlock(block)) => {
            format!("HistoryBlock {}: {} bytes", block.last, block.block.len())
        }
        Some(PeerBody::EntriesRequest(request)) => format!("EntriesRequest {}", request.from),
        Some(PeerBody::EntriesChunk(chunk)) => {
            format!("EntriesChunk {}: {} entries", chunk.from, chunk.entries.len())
        }
        Some(PeerBody::StateReport(report)) => format!("StateReport {}", report.index),
        None => "an empty message".to_owned(),
    }
}

impl fmt::Display for TraceEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let location = match self.location {
            Location::Machine(machine) => format!("machine {machine}"),
            Location::Replica(machine, partition) => {
                format!("machine {machine}, partition {partition}")
            }
            Location::Gateway(gateway) => format!("gateway {gateway}"),
            Location::Cluster => "cluster".to_owned(),
        };
        write!(f, "{:>14}  {location:<10}  {}", seconds(self.at), self.kind)
    }
}

impl fmt::Display for TraceEventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TraceEventKind::Started => f.write_str("process started"),
            TraceEventKind::PowerLost => f.write_str("power lost"),
            TraceEventKind::Stopped(reason) => write!(f, "process stopped: {reason}"),
            TraceEventKind::DiskReplaced => f.write_str("disk replaced by an empty one"),
            TraceEventKind::BecameLeader(term, index) => {
                write!(f, "leader of term {}, from entry {index}", term.0)
            }
            TraceEventKind::Sent { to, arrives: Some(arrives), message } => {
                write!(f, "-> machine {to}, arrives at {}: {message}", seconds(*arrives))
            }
            TraceEventKind::Sent { to, arrives: None, message } => {
                write!(f, "-> machine {to}, lost: {message}")
            }
            TraceEventKind::FaultInjected { number, lasts, fault, other } => {
                write!(f, "fault {number}: {fault} for {}", seconds(*lasts))?;
                if *fault == Fault::CutPair { write!(f, ", from machine {other}") } else { Ok(()) }
            }
            TraceEventKind::FaultEnded(number) => write!(f, "fault {number} ended"),
            TraceEventKind::Operation { invoked, result, method, reason, .. } => {
                write!(f, "{method} of {}: {result}", seconds(*invoked))?;
                if reason.is_empty() { Ok(()) } else { write!(f, ": {reason}") }
            }
            TraceEventKind::InvariantViolated(message) => write!(f, "VIOLATED: {message}"),
            TraceEventKind::Note(text) => f.write_str(text),
        }
    }
}
