//! The queue of the threads that run queries.
//!
//! Invariant: while several tenants send queries, one tenant does not receive all of several
//! readers. A tenant that is alone receives all of them.

use std::collections::BTreeMap;

use crate::limits::{READER_RESERVE_MICROS, SECOND};
use crate::protocol::slow_requests::{SlowRequest, hash_body};
use crate::tenants::fair_queue::{Class, FairQueue, Queued, Size};

/// The time for which the queue may still have copies of a refused query.
const COPIES_MICROS: u64 = 30 * SECOND;

/// See the module's documentation. Readers have unique numbers. Times are in microseconds.
#[derive(Debug)]
pub struct ReaderQueue<T> {
    waiting: FairQueue<T>,
    readers: usize,
    /// The tenant and the class of each busy reader.
    running: BTreeMap<usize, (String, Class)>,
    last_tenant: Option<String>,
    /// One reader is reserved for other tenants until this time.
    shared_until: u64,
    /// Queries that did not end, and the times of their refusals.
    endless: Vec<(SlowRequest, u64)>,
}

impl<T: Queued> ReaderQueue<T> {
    /// Returns an empty queue for this number of readers.
    pub fn new(readers: usize) -> ReaderQueue<T> {
        let (waiting, running, endless) = Default::default();
        ReaderQueue { waiting, readers, running, last_tenant: None, shared_until: 0, endless }
    }

    /// See [`FairQueue::has_room`].
    pub fn has_room(&self, query: &T, max: Size) -> bool {
        self.waiting.has_room(query, max)
    }

    /// Adds a query for which the queue has room.
    pub fn push(&mut self, now: u64, query: T) {
        if self.last_tenant.as_deref() != Some(query.tenant())
            && self.last_tenant.replace(query.tenant().to_owned()).is_some()
        {
            self.shared_until = now + READER_RESERVE_MICROS;
        }
        self.waiting.push(query);
    }

    /// Returns the next query for an idle reader. Queries can remain after `None`, so each reader
    /// calls this method again after [`end`](Self::end).
    pub fn begin(&mut self, now: u64, reader: usize) -> Option<T> {
        let is_reserved = now < self.shared_until && self.running.len() + 1 >= self.readers;
        let mut tenants = self.running.values().map(|(tenant, _)| tenant);
        let excluded = tenants.next().filter(|first| is_reserved && tenants.all(|it| it == *first));
        let query = self.waiting.pop_except(excluded.map(String::as_str))?;
        self.running.insert(reader, (query.tenant().to_owned(), query.class()));
        Some(query)
    }

    /// Notes a query that did not end. Its client has repeated it before the replica refused it.
    pub fn add_endless(&mut self, now: u64, query: SlowRequest) {
        self.endless.retain(|(_, at)| now < at + COPIES_MICROS);
        self.endless.push((query, now));
    }

    /// Returns true if a query would take another reader forever.
    pub fn is_endless(&self, now: u64, tenant: &str, method: &str, body: &[u8]) -> bool {
        let mut recent = self.endless.iter().filter(|(_, at)| now < at + COPIES_MICROS);
        recent.any(|(it, _)| {
            it.tenant == tenant && it.method == method && it.body_hash == hash_body(body)
        })
    }

    /// Charges the tenant of a reader whose query has ended, or that was replaced.
    pub fn end(&mut self, reader: usize, micros: u64) {
        if let Some((tenant, class)) = self.running.remove(&reader) {
            self.waiting.charge(&tenant, class, micros);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Query;

    #[test]
    fn only_the_copies_of_an_endless_query_are_withheld() {
        let mut queue = ReaderQueue::<Query>::new(2);
        let (tenant, method) = ("acme".to_owned(), "List".to_owned());
        let body_hash = hash_body(b"all");
        queue.add_endless(0, SlowRequest { tenant, method, body_hash, ..SlowRequest::default() });
        assert!(queue.is_endless(SECOND, "acme", "List", b"all"));
        assert!(!queue.is_endless(SECOND, "acme", "List", b"one"));
        assert!(!queue.is_endless(SECOND, "other", "List", b"all"));
        assert!(!queue.is_endless(COPIES_MICROS, "acme", "List", b"all"));
    }
}
