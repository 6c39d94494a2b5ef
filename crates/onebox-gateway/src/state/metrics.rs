//! The metrics of the gateway.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

/// Upper bounds of the latency buckets in seconds: from a read in memory to a retry after a
/// failover.
const LATENCY_BUCKETS: [f64; 14] = [
    0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 2.5, 10.0,
];

/// The metrics of the gateway. Clones share their values.
#[derive(Debug, Clone)]
pub struct Metrics {
    requests: Family<RequestLabels, Histogram, fn() -> Histogram>,
    streamed_calls: Family<RequestLabels, Counter>,
    import_rows: Family<OutcomeLabels, Counter>,
    webhooks: Family<OutcomeLabels, Counter>,
    logins: Family<OutcomeLabels, Counter>,
    pub(crate) requests_shed: Counter,
    pub(crate) admission_wait: Histogram,
    pub(crate) live_queries: Gauge,
    pub(crate) live_query_runs: Counter,
    pub(crate) connections: Gauge,
    pub(crate) connections_refused: Counter,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    code: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    outcome: &'static str,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics {
            requests: Family::new_with_constructor(latency_histogram),
            streamed_calls: Family::default(),
            import_rows: Family::default(),
            webhooks: Family::default(),
            logins: Family::default(),
            requests_shed: Counter::default(),
            admission_wait: latency_histogram(),
            live_queries: Gauge::default(),
            live_query_runs: Counter::default(),
            connections: Gauge::default(),
            connections_refused: Counter::default(),
        }
    }
}

/// Returns an empty histogram of durations in seconds.
pub fn latency_histogram() -> Histogram {
    Histogram::new(LATENCY_BUCKETS)
}

impl Metrics {
    /// Counts a request. `method` is the name of a method, or the template of a route.
    pub(crate) fn count_request(&self, method: &'static str, code: &'static str, took: Duration) {
        let labels = RequestLabels { method, code };
        self.requests.get_or_create(&labels).observe(took.as_secs_f64());
    }

    /// Counts calls of a stream that have the same method and code.
    pub(crate) fn count_streamed_calls(
        &self,
        method: &'static str,
        code: &'static str,
        count: usize,
    ) {
        self.streamed_calls.get_or_create(&RequestLabels { method, code }).inc_by(count as u64);
    }

    /// Counts rows of imports that took effect now, took effect earlier, and failed.
    pub(crate) fn count_import_rows(&self, counts: [u64; 3]) {
        for (outcome, count) in ["imported", "repeated", "failed"].into_iter().zip(counts) {
            self.import_rows.get_or_create(&OutcomeLabels { outcome }).inc_by(count);
        }
    }

    /// Counts an incoming webhook.
    pub(crate) fn count_webhook(&self, outcome: &'static str) {
        self.webhooks.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    /// Counts an attempt to log in.
    pub(crate) fn count_login(&self, outcome: &'static str) {
        self.logins.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    pub(crate) fn registry(&self) -> Registry {
        let mut registry = Registry::with_prefix("onebox");
        registry.register_with_unit(
            "request_duration",
            "Time from the arrival of a request to its response",
            Unit::Seconds,
            self.requests.clone(),
        );
        registry.register("streamed_calls", "Calls on streams", self.streamed_calls.clone());
        registry.register(
            "import_rows",
            "Rows of imports, by outcome: imported, repeated or failed",
            self.import_rows.clone(),
        );
        // An alert on the growth of a counter misses its first sample, unless that sample is 0.
        for outcome in ["executed", "repeated", "unverified", "failed"] {
            self.webhooks.get_or_create(&OutcomeLabels { outcome }).inc_by(0);
        }
        registry.register(
            "incoming_webhooks",
            "Incoming webhooks, by outcome: executed, repeated, unverified or failed",
            self.webhooks.clone(),
        );
        for outcome in ["issued", "failed", "limited"] {
            self.logins.get_or_create(&OutcomeLabels { outcome }).inc_by(0);
        }
        registry.register(
            "logins",
            "Attempts to log in, by outcome: issued, failed or limited",
            self.logins.clone(),
        );
        registry.register(
            "requests_shed",
            "Calls refused because of overload",
            self.requests_shed.clone(),
        );
        registry.register_with_unit(
            "admission_wait",
            "Waiting time of the calls that could not begin at once",
            Unit::Seconds,
            self.admission_wait.clone(),
        );
        registry.register(
            "live_queries",
            "Different queries that clients watch",
            self.live_queries.clone(),
        );
        registry.register(
            "live_query_runs",
            "Runs of live queries after their first responses",
            self.live_query_runs.clone(),
        );
        registry.register("connections", "Open client connections", self.connections.clone());
        registry.register(
            "connections_refused",
            "Client connections refused because of gateway.connections_max",
            self.connections_refused.clone(),
        );
        registry.register_collector(Box::new(super::certificates::ExpiryMetric));
        registry
    }
}
