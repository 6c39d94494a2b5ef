//! The operation `traffic`: rate, errors and latency of the calls that all members have received.

use std::sync::Arc;

use onebox_gateway::{AdminRequest, erased};
use onebox_service::{Outcome, Time};
use serde_json::{Value, json};

use super::data::timestamp;
use super::limits::REPORT_TIME_MAX;
use super::relay::{Relay, named_node};
use super::{AdminApi, internal};
use crate::machine::mutex::lock;
use crate::partitions::node_report::{name, wall_clock};
use crate::telemetry::traffic::{INTERVAL_MICROS, Traffic};

impl AdminApi {
    pub(super) async fn traffic(&self, request: &AdminRequest) -> Outcome<Value> {
        let (handle, own) = (self.partitions.first(), self.peers.local_node());
        let now = Time(wall_clock());
        let mut sum = lock(&handle.tracer().traffic).clone();
        if named_node(request)? == Some(own) {
            // Another node computes the sum.
            return Ok(json!(sum));
        }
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
        let intervals = sum.into_series(now).map(|(time, interval)| {
            json!({
                "time": timestamp(time),
                "calls": interval.calls.total(),
                "refused": interval.calls.refused,
                "failed": interval.calls.failed,
                "p50Micros": interval.percentile(50),
                "p99Micros": interval.percentile(99),
            })
        });
        Ok(json!({
            "intervalMicros": INTERVAL_MICROS,
            "intervals": Value::from_iter(intervals),
            "missingNodes": missing,
        }))
    }
}

/// Returns `None` if the node is unreachable, is not ready, or runs an older build.
async fn fetch(relay: Arc<Relay>, mut request: AdminRequest, node: u64) -> Option<Traffic> {
    request.parameters.insert("node".to_owned(), name(node));
    let response = tokio::time::timeout(REPORT_TIME_MAX, relay.forward(request)).await;
    serde_json::from_slice(&response.ok()?.ok()?).ok()
}
