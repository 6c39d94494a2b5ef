//! The operation `traffic`: rate, errors and latency of the calls that all members have received.

use std::sync::Arc;

use onebox_admin::{TrafficInterval, TrafficSeries};
use onebox_gateway::{AdminRequest, erased};
use onebox_service::{Outcome, Time};

use super::data::timestamp;
use super::limits::REPORT_TIME_MAX;
use super::relay::Relay;
use super::{AdminApi, internal};
use crate::machine::mutex::lock;
use crate::partitions::node_report::{name, wall_clock};
use crate::telemetry::traffic::{INTERVAL_MICROS, Traffic};

impl AdminApi {
    pub(super) fn own_traffic(&self) -> Traffic {
        lock(&self.partitions.first().tracer().traffic).clone()
    }

    pub(super) async fn traffic(&self, request: &AdminRequest) -> Outcome<TrafficSeries> {
        let own = self.peers.local_node();
        let now = Time(wall_clock());
        let mut sum = self.own_traffic();
        let others = self.partitions.nodes().into_iter().filter(|node| *node != own);
        let start = |node| erased::spawn(fetch(Arc::clone(&self.relay), request.clone(), node));
        let tasks: Vec<_> = others.map(|node| (node, start(node))).collect();
        let mut missing = Vec::new();
        for (node, task) in tasks {
            match task.await.map_err(internal)? {
                Some(traffic) => sum.add(traffic),
                None => missing.push(name(node)),
            }
        }
        let intervals = sum.into_series(now).map(|(time, interval)| TrafficInterval {
            time: timestamp(time),
            calls: interval.calls.total(),
            refused: interval.calls.refused,
            failed: interval.calls.failed,
            p50_micros: interval.percentile(50),
            p99_micros: interval.percentile(99),
        });
        Ok(TrafficSeries {
            interval_micros: INTERVAL_MICROS,
            intervals: Vec::from_iter(intervals),
            missing_nodes: missing,
        })
    }
}

/// Returns `None` if the node is unreachable, is not ready, or runs an older build.
async fn fetch(relay: Arc<Relay>, mut request: AdminRequest, node: u64) -> Option<Traffic> {
    request.parameters.insert("node".to_owned(), name(node));
    let response = tokio::time::timeout(REPORT_TIME_MAX, relay.forward(request)).await;
    serde_json::from_slice(&response.ok()?.ok()?).ok()
}
