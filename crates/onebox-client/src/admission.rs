//! Decides which calls a node begins, before it parses them. See docs/internals/load.md.
//!
//! Each tenant and method has a queue with a window of calls in flight. A backlog thus waits on the
//! node of its callers, where a refusal is cheap and a caller that leaves is noticed.
//!
//! Invariant: a call that is shed was never sent. Times are uptimes in microseconds, and never go back.

pub mod limits;
mod queue;
mod window;

use std::collections::BTreeMap;

use onebox_service::MethodId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::limits::{BUSY_QUEUES_MAX, QUEUES_MAX, WINDOW_MIN};
use self::queue::{Queue, Waiting};

/// The queues of one node. The host wakes a waiting call through its `W`.
#[derive(Debug)]
pub struct Admission<W> {
    processors: usize,
    queues: BTreeMap<QueueId, Queue<W>>,
    /// The number of queues that have calls.
    busy: BTreeMap<Group, usize>,
    last_number: u64,
    decisions: Vec<(W, Decision)>,
}

/// A new call.
#[derive(Debug, Clone, Copy)]
pub struct Arrival<'a> {
    /// The partition of the tenant.
    pub partition: u32,
    /// The resources that the call needs.
    pub kind: CallKind,
    /// The name of the tenant.
    pub tenant: &'a str,
    /// The method.
    pub method: MethodId,
    /// The time at which the caller stops waiting.
    pub deadline: u64,
    /// The time that the links and the disks need for the call, as the nodes have measured it; 0 if unknown.
    pub distance: u64,
}

/// Calls of different kinds never wait for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallKind {
    /// Needs the one writer.
    Write,
    /// Needs the leader, and runs in parallel with others: a linearizable read, or a prepared call.
    Parallel,
    /// A read that any replica serves.
    Local,
}

/// Identifies a call from [`Admission::arrive`] to [`Admission::end`].
#[derive(Debug, Clone, Copy)]
pub struct Ticket {
    queue: QueueId,
    number: u64,
}

/// The end of a wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The call may begin.
    Admitted,
    /// The call must be refused.
    Shed,
}

/// The end of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The call was sent, and has a result.
    Answered,
    /// The caller has left, or the deadline has passed.
    Unanswered,
    /// The call was not sent, for example because it is invalid.
    Rejected,
}

type Group = (u32, CallKind);

/// The hash of tenant and method is missing for the shared queue of a group.
type QueueId = (Group, Option<u64>);

impl<W> Admission<W> {
    /// Creates the queues of a node with this number of processors.
    pub fn new(processors: usize) -> Admission<W> {
        Admission {
            processors,
            queues: BTreeMap::new(),
            busy: BTreeMap::new(),
            last_number: 0,
            decisions: Vec::new(),
        }
    }

    /// Adds a call. It may begin at once, unless this function calls `waiter`.
    pub fn arrive(&mut self, now: u64, call: Arrival<'_>, waiter: impl FnOnce() -> W) -> Ticket {
        if self.queues.len() > QUEUES_MAX {
            self.queues.retain(|_, queue| queue.is_busy());
        }
        let group = (call.partition, call.kind);
        let own = (group, Some(xxh3_64_with_seed(call.tenant.as_bytes(), call.method.0.into())));
        let busy = self.busy.entry(group).or_default();
        let has_own = *busy < BUSY_QUEUES_MAX || self.queues.get(&own).is_some_and(Queue::is_busy);
        let id = if has_own { own } else { (group, None) };
        let queue = self.queues.entry(id).or_insert_with(|| match call.kind {
            CallKind::Write => Queue::new(WINDOW_MIN),
            CallKind::Parallel | CallKind::Local => Queue::new(WINDOW_MIN + self.processors),
        });
        *busy += usize::from(!queue.is_busy());
        queue.set_distance(now, call.distance);
        self.last_number += 1;
        if queue.has_room() {
            queue.start(now, self.last_number);
        } else {
            let waiting = Waiting { since: now, deadline: call.deadline, waiter: waiter() };
            queue.wait(self.last_number, waiting, &mut self.decisions);
        }
        Ticket { queue: id, number: self.last_number }
    }

    /// Removes a call in any state. A call that was sent ends with its result, even without a caller.
    pub fn end(&mut self, now: u64, ticket: Ticket, ending: Ending) {
        let Some(queue) = self.queues.get_mut(&ticket.queue).filter(|it| it.is_busy()) else {
            return;
        };
        queue.end(now, ticket.number, ending, &mut self.decisions);
        if !queue.is_busy() {
            self.busy.entry(ticket.queue.0).and_modify(|busy| *busy -= 1);
        }
    }

    /// Returns the calls whose wait has ended. The host takes them after each of the other methods.
    pub fn take_decisions(&mut self) -> Vec<(W, Decision)> {
        std::mem::take(&mut self.decisions)
    }
}
