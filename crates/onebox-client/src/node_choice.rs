//! Selects the node of another service to which the next request goes.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use onebox_service::mutant::mutant;
use onebox_service::{Code, Outcome};

/// Stays with one node until that node is unavailable. Concurrent requests share one choice.
#[derive(Debug)]
pub struct NodeChoice {
    nodes: usize,
    current: AtomicUsize,
}

impl NodeChoice {
    /// Begins with the first one of so many nodes.
    #[must_use]
    pub fn among(nodes: usize) -> NodeChoice {
        NodeChoice { nodes, current: AtomicUsize::new(0) }
    }

    /// Returns the position of the node for the next request.
    pub fn current(&self) -> usize {
        self.current.load(Relaxed)
    }

    /// Receives the result of a request to a node. A request without a response is `UNAVAILABLE`.
    pub fn complete<T>(&self, node: usize, result: &Outcome<T>) {
        let is_unavailable = result.as_ref().is_err_and(|it| it.code == Code::Unavailable);
        if is_unavailable && !mutant("unavailable node kept") {
            // Another request may have moved on already.
            let _ = self.current.compare_exchange(node, (node + 1) % self.nodes, Relaxed, Relaxed);
        }
    }
}
