//! Counts the connections of a node or of one address, and those of them with server-sent events.
//!
//! Invariant: watchers never take the last connections.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::bounds::limiter::{Limiter, Permit};
use crate::bounds::limits::CONNECTIONS_RESERVE_DIVISOR;

pub(crate) struct ConnectionLimit {
    all: Arc<Limiter>,
    watching: Arc<Limiter>,
}

/// Counts one connection in the limits of its node and of its address.
pub(crate) struct ConnectionPermit {
    _all: [Permit; 2],
    watching: [Arc<Limiter>; 2],
    held: Mutex<Weak<[Permit; 2]>>,
}

/// Counts a connection as watching. All of its streams share this value.
pub(crate) type Watching = Arc<[Permit; 2]>;

impl ConnectionLimit {
    pub(crate) fn new(max: usize) -> ConnectionLimit {
        ConnectionLimit {
            all: Limiter::new(max),
            watching: Limiter::new(max - max / CONNECTIONS_RESERVE_DIVISOR),
        }
    }

    pub(crate) fn is_used(&self) -> bool {
        self.all.in_use() > 0
    }

    /// Counts a connection here and for its address, unless one of the limits is reached.
    pub(crate) fn admit(&self, address: &ConnectionLimit) -> Option<ConnectionPermit> {
        Some(ConnectionPermit {
            _all: [self.all.try_acquire(1)?, address.all.try_acquire(1)?],
            watching: [self, address].map(|limit| Arc::clone(&limit.watching)),
            held: Mutex::default(),
        })
    }
}

impl ConnectionPermit {
    /// Returns `None` if too many other connections are watching.
    pub(crate) fn watch(&self) -> Option<Watching> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let [node, address] = &self.watching;
        let watching = held
            .upgrade()
            .or_else(|| Some(Arc::new([node.try_acquire(1)?, address.try_acquire(1)?])))?;
        *held = Arc::downgrade(&watching);
        Some(watching)
    }
}
