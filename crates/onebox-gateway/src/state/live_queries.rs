//! The live queries that run now, each with its last result. All clients that send the same request
//! share one query, unless its method reads the caller.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use onebox_service::{Caller, MethodId};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::bounds::limiter::Permit;
use crate::bounds::limits::{LIVE_RUNS_MAX, SHARES_MAX};
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;
use crate::state::publications::Publications;

/// A request that several clients can send.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Query {
    pub(crate) tenant: String,
    pub(crate) method: MethodId,
    pub(crate) body: Vec<u8>,
    /// Withheld in a query that callers share.
    pub(crate) caller: Caller,
}

/// The message with a result. All clients share its bytes.
#[derive(Clone)]
pub(crate) struct Message {
    pub(crate) text: Bytes,
    pub(crate) hash: u64,
}

/// The text of a message, which counts as response bytes until all clients have received it.
struct Counted {
    text: Vec<u8>,
    _permit: Permit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

impl Message {
    /// Returns `None` if too many response bytes are in flight.
    pub(crate) fn of_response(gateway: &Gateway, json: &[u8]) -> Option<Message> {
        let permit = gateway.response_bytes.try_acquire(json.len())?;
        Some(Message::new(gateway, [b"data: ", json, b"\n\n"].concat(), permit))
    }

    pub(crate) fn of_problem(gateway: &Gateway, event: &str, problem: &Problem) -> Message {
        let json = problem.to_json(&*gateway.service, "");
        let mut permit = gateway.empty_response_permit();
        permit.grow_past_limit(json.len());
        Message::new(
            gateway,
            [b"event: ", event.as_bytes(), b"\ndata: ", &json, b"\n\n"].concat(),
            permit,
        )
    }

    fn new(gateway: &Gateway, text: Vec<u8>, permit: Permit) -> Message {
        let hash = gateway.live_queries.hasher.hash_one(&text);
        Message { text: Bytes::from_owner(Counted { text, _permit: permit }), hash }
    }
}

/// The outcome of one run of a query.
pub(crate) struct Run {
    pub(crate) message: Message,
    /// `None` if the run has no result.
    pub(crate) position: Option<String>,
    pub(crate) ended: Instant,
    pub(crate) has_login_ended: bool,
}

/// The last run of a query. `None` before the first one.
pub(crate) type Latest = Option<Run>;

/// The queries that run now. Their clients are the receivers.
#[derive(Default)]
pub(crate) struct LiveQueries {
    queries: Mutex<HashMap<Query, watch::Sender<Latest>>>,
    /// The methods that have read their caller.
    personal: Mutex<HashSet<MethodId>>,
    /// By tenant.
    slots: Mutex<HashMap<String, Arc<Semaphore>>>,
    hasher: RandomState,
    pub(crate) publications: Publications,
}

impl LiveQueries {
    /// Returns the slots of which each run of a tenant's queries needs one.
    pub(crate) fn slots_of(&self, tenant: &str) -> Arc<Semaphore> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= SHARES_MAX {
            slots.retain(|_, it| Arc::strong_count(it) > 1);
        }
        Arc::clone(
            slots
                .entry(tenant.to_owned())
                .or_insert_with(|| Arc::new(Semaphore::new(LIVE_RUNS_MAX))),
        )
    }

    pub(crate) fn is_personal(&self, method: MethodId) -> bool {
        self.personal.lock().unwrap_or_else(PoisonError::into_inner).contains(&method)
    }

    /// Records that a method needs its caller. Each client of an ended query then starts its own.
    pub(crate) fn stop_sharing(&self, method: MethodId) {
        self.personal.lock().unwrap_or_else(PoisonError::into_inner).insert(method);
    }

    /// Removes a query without clients, and returns true in this case.
    pub(crate) fn remove_if_unused(&self, query: &Query) -> bool {
        let mut queries = self.lock();
        let is_unused = queries.get(query).is_none_or(|sender| sender.receiver_count() == 0);
        if is_unused {
            queries.remove(query);
        }
        is_unused
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<Query, watch::Sender<Latest>>> {
        self.queries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
