//! The highest rate of the ledger in a closed loop.

use std::time::Duration;

use tokio::time::Instant;

use super::cluster::Cluster;
use super::generator::{Generator, answer_rate};
use super::ledger;

const WARM_UP: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) transfers: u64,
    pub(super) callers: usize,
    pub(super) duration: Duration,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Peak {
    /// Answers per second.
    pub(super) rate: f64,
    pub(super) resident_mib: f64,
}

impl Peak {
    /// Consumes a cluster, because the cost of a transfer grows with the data.
    pub(super) async fn measure(cluster: Cluster, load: Load) -> Peak {
        let generator = Generator::new(&cluster.addresses(), ledger::requests(load.transfers));
        let start = Instant::now() + WARM_UP;
        let calls = generator.closed_loop(load.callers, start + load.duration).await;
        Peak {
            rate: answer_rate(&calls, start..start + load.duration),
            resident_mib: cluster.resident_mib(),
        }
    }

    pub(super) fn max(self, other: Peak) -> Peak {
        if other.rate > self.rate { other } else { self }
    }
}
