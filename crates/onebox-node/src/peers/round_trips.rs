//! The round trips to the connected nodes, as their dialers have measured them.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use crate::machine::mutex::lock;

/// The times of one link, in microseconds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct RoundTrip {
    pub(crate) now: u64,
    /// The shortest time since the start of this node. It tells a slow link from a long one.
    pub(crate) usual: u64,
}

/// The link to each node, and whether its connection is open.
#[derive(Default)]
pub(crate) struct RoundTrips(Mutex<BTreeMap<u64, (RoundTrip, bool)>>);

impl RoundTrips {
    pub(super) fn set(&self, node: u64, micros: Option<u64>) {
        let mut all = lock(&self.0);
        match (micros, all.get_mut(&node)) {
            (Some(now), known) => {
                let usual = known.map_or(now, |(link, _)| link.usual.min(now));
                all.insert(node, (RoundTrip { now, usual }, true));
            }
            (None, Some((_, is_open))) => *is_open = false,
            (None, None) => {}
        }
    }

    /// Returns 0 for this node, and for one without a measurement.
    pub(crate) fn micros_to(&self, node: u64) -> u64 {
        lock(&self.0).get(&node).map_or(0, |(link, _)| link.now)
    }

    pub(crate) fn open(&self) -> Vec<(u64, RoundTrip)> {
        lock(&self.0).iter().filter(|(_, it)| it.1).map(|(node, it)| (*node, it.0)).collect()
    }
}
