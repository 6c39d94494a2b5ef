//! Tracks responses until they are written to the client's socket.
//!
//! A call is in flight until the bytes of its response are freed. Each connection also records how
//! long its oldest response has been waiting.
//!
//! The end of the HTTP body does not show that the response was written to the socket. hyper's
//! HTTP/2 server takes all bytes out of the body as soon as the client's flow-control window has
//! room for one byte, and buffers the rest. A [`ResponseGuard`] is therefore attached to the bytes,
//! not to the body.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::bounds::limiter::Permit;

/// Counts a response and its call as in flight until the guard is dropped.
pub(crate) struct ResponseGuard {
    pub(crate) _call: Option<Permit>,
    pub(crate) bytes_permit: Permit,
    /// The unsent responses of the client's connection, if the connection is known.
    pub(crate) unsent: Option<Arc<UnsentResponses>>,
}

impl ResponseGuard {
    /// Returns the response as bytes that own the guard.
    pub(crate) fn attach_to(mut self, response: Vec<u8>) -> Bytes {
        if response.is_empty() {
            return Bytes::new();
        }
        // So far, the permit counts only the body of a successful response. Also count the gRPC
        // header, or the JSON of an error.
        self.bytes_permit
            .grow_past_limit(response.len().saturating_sub(self.bytes_permit.amount()));
        self.attach_to_shared(response)
    }

    /// Returns bytes that own the guard, and that other responses also contain. The permit does not
    /// count them.
    pub(crate) fn attach_to_shared(self, response: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        let number = self.unsent.as_ref().map_or(0, |unsent| unsent.add_response());
        Bytes::from_owner(GuardedBytes { response, number, guard: self })
    }
}

struct GuardedBytes<B> {
    response: B,
    /// The number of the response on its connection. See [`WaitingResponses`].
    number: u64,
    guard: ResponseGuard,
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for GuardedBytes<B> {
    fn as_ref(&self) -> &[u8] {
        self.response.as_ref()
    }
}

impl<B> Drop for GuardedBytes<B> {
    fn drop(&mut self) {
        if let Some(unsent) = &self.guard.unsent {
            unsent.remove_response(self.number);
        }
    }
}

/// The responses of one connection that are not yet written to its socket.
#[derive(Debug, Default)]
pub(crate) struct UnsentResponses {
    waiting: Mutex<WaitingResponses>,
}

#[derive(Debug, Default)]
struct WaitingResponses {
    next: u64,
    /// The time at which each response began to wait, by its number. The first response has waited
    /// longest.
    since: BTreeMap<u64, Instant>,
}

impl UnsentResponses {
    /// Returns the number of responses so far.
    pub(crate) fn count(&self) -> u64 {
        self.waiting().next
    }

    /// Completes when a response has waited for `bound`. The client must read fast enough
    /// for the whole response to be written in that time: a few bytes now and then do not count.
    pub(crate) async fn wait_until_overdue(&self, bound: Duration) {
        loop {
            let waited = self
                .waiting()
                .since
                .first_key_value()
                .map_or(Duration::ZERO, |(_, since)| since.elapsed());
            match bound.checked_sub(waited) {
                None | Some(Duration::ZERO) => return,
                Some(left) => tokio::time::sleep(left).await,
            }
        }
    }

    fn add_response(&self) -> u64 {
        let mut waiting = self.waiting();
        let number = waiting.next;
        waiting.next += 1;
        waiting.since.insert(number, Instant::now());
        number
    }

    fn remove_response(&self, number: u64) {
        self.waiting().since.remove(&number);
    }

    /// Ignores poisoning: no panic can leave the map invalid, and `drop` must not panic.
    fn waiting(&self) -> MutexGuard<'_, WaitingResponses> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
