//! The results of a replay. Their size does not grow with the number of differences.

use std::collections::BTreeMap;

use onebox_replica::TimelineId;
use onebox_replica::limits::REPLAY_EXAMPLES_MAX;
use onebox_service::spec::Then;
use onebox_service::{Bytes, Caller, MethodId, TenantId, Time};
use onebox_store::LogIndex;

/// The results of a replay.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of executed requests from the log.
    pub records: u64,
    /// The number of executed samples.
    pub samples: u64,
    /// The number of applied events, of all tenants.
    pub events: u64,
    /// The numbers of requests that were not executed.
    pub skipped: BTreeMap<Skip, u64>,
    /// The differences, by method and kind.
    pub groups: BTreeMap<(String, Change), Group>,
    /// The requests of [`Scope::export`](super::Scope::export).
    pub exported: Vec<(ReplayId, Case)>,
}

/// The reason why a request was not executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Skip {
    /// The log lacks the secret fields of the request.
    Secrets,
    /// The request needs personal values that are erased or were not stored, or it tests a person
    /// who was erased later.
    Erased,
    /// A timer or a message has failed, and the cause may be outside of the feature.
    Interrupted,
    /// An earlier record of the tenant has written other rows.
    RowsDiffer,
    /// The request uses a table that a later push changes.
    UnfilledTable,
}

/// A kind of difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// This build lacks the method.
    MethodRemoved,
    /// This build accepts a refused request.
    Accepted,
    /// This build refuses an accepted request, or panics.
    Refused,
    /// This build returns another refusal.
    Refusal,
    /// This build records other events.
    Events,
    /// This build records the same events and returns another response.
    Response,
    /// `apply` writes other rows for the recorded events, or fails.
    Rows,
}

/// The differences of one method and kind.
#[derive(Debug, Default)]
pub struct Group {
    /// The number of requests.
    pub count: u64,
    /// The first requests.
    pub examples: Vec<(ReplayId, Detail)>,
}

/// Identifies a recorded request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayId {
    /// The replayed timeline.
    pub timeline: TimelineId,
    /// The partition.
    pub partition: u32,
    /// The entry.
    pub index: LogIndex,
    /// The request among those of the entry.
    pub origin: Origin,
}

/// The place at which the archive stores a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The record at this offset.
    Record(u32),
    /// The sample with this hash.
    Sample(u32),
}

/// The description of one difference.
#[derive(Debug)]
pub enum Detail {
    /// Two results of a request.
    Case(Box<Case>),
    /// A difference without a result.
    Text(String),
}

/// A request with its recorded result and the result of this build.
#[derive(Debug)]
pub struct Case {
    /// The tenant.
    pub tenant: TenantId,
    /// The method.
    pub method: MethodId,
    /// The encoded request.
    pub request: Vec<u8>,
    /// The sender.
    pub caller: Caller,
    /// The log time.
    pub now: Time,
    /// The seed of `random()`.
    pub seed: u64,
    /// The recorded result. Parts that the log omits are those of `got`.
    pub recorded: Then,
    /// The result of this build.
    pub got: Then,
    /// The keys and values that this build has read. Only an export collects them.
    pub rows: BTreeMap<Vec<u8>, Bytes>,
}

impl Report {
    /// Returns the number of differences.
    pub fn differences(&self) -> u64 {
        self.groups.values().map(|group| group.count).sum()
    }

    pub(super) fn add(
        &mut self,
        method: &str,
        change: Change,
        id: ReplayId,
        detail: impl FnOnce() -> Detail,
    ) {
        let group = self.groups.entry((method.to_owned(), change)).or_default();
        group.count += 1;
        if group.examples.len() < REPLAY_EXAMPLES_MAX {
            group.examples.push((id, detail()));
        }
    }
}
