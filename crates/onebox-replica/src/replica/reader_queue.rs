//! The queue of the threads that run queries.
//!
//! Invariant: while several tenants send queries, one tenant does not receive all of several
//! readers. A tenant that is alone receives all of them.

use std::collections::BTreeMap;

use crate::limits::READER_RESERVE_MICROS;
use crate::tenants::fair_queue::{Class, FairQueue, Queued, Size};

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
}

impl<T: Queued> ReaderQueue<T> {
    /// Returns an empty queue for this number of readers.
    pub fn new(readers: usize) -> ReaderQueue<T> {
        let (waiting, running) = Default::default();
        ReaderQueue { waiting, readers, running, last_tenant: None, shared_until: 0 }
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

    /// Charges the tenant of a reader whose query has ended, or that was replaced.
    pub fn end(&mut self, reader: usize, micros: u64) {
        if let Some((tenant, class)) = self.running.remove(&reader) {
            self.waiting.charge(&tenant, class, micros);
        }
    }
}
