//! Sends traces to an OpenTelemetry collector, as OTLP/HTTP with JSON.
//!
//! Invariant: no request waits for the collector. Traces that do not fit are dropped and counted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::{HeaderName, HeaderValue, Request, Uri, header};
use onebox_gateway::erased;
use prost::bytes::Bytes;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::{Reason, Trace};
use crate::outgoing_http::{OutgoingHttp, is_temporary, pairs};
use crate::settings::Settings;

/// The traces that wait for the export.
pub(super) const QUEUED_TRACES_MAX: usize = 2_048;
/// The traces in one request. With [`PAUSE`], it bounds the processor time of the export.
const REQUEST_TRACES_MAX: usize = 50;
const PAUSE: Duration = Duration::from_millis(100);
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// The delay before each attempt of a request.
const ATTEMPT_DELAYS_MS: [u64; 3] = [0, 500, 4_000];

const SPAN_KIND_INTERNAL: u8 = 1;
const SPAN_KIND_SERVER: u8 = 2;
const STATUS_CODE_ERROR: u8 = 2;

pub(super) struct ExportQueue {
    sender: mpsc::Sender<Arc<Trace>>,
    dropped: Arc<AtomicU64>,
}

impl ExportQueue {
    pub(super) fn new() -> (ExportQueue, mpsc::Receiver<Arc<Trace>>) {
        let (sender, receiver) = mpsc::channel(QUEUED_TRACES_MAX);
        (ExportQueue { sender, dropped: Arc::default() }, receiver)
    }

    pub(super) fn offer(&self, trace: Arc<Trace>) {
        if self.sender.try_send(trace).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

/// Starts the export, if the settings name a collector.
pub(super) fn start(
    settings: &Settings,
    service: &str,
    runtime: &Handle,
) -> Result<Option<ExportQueue>, String> {
    if settings.otlp_endpoint.is_empty() {
        return Ok(None);
    }
    let url = format!("{}/v1/traces", settings.otlp_endpoint.trim_end_matches('/')).parse().ok();
    let url = url.filter(|url: &Uri| matches!(url.scheme_str(), Some("http" | "https")));
    let url = url.ok_or("the setting otlp_endpoint must be a URL like http://127.0.0.1:4318")?;
    let headers = pairs(&settings.otlp_headers)
        .map(|(name, value)| name.parse().ok().zip(value.parse().ok()))
        .collect::<Option<_>>()
        .ok_or("the setting otlp_headers must contain NAME=VALUE, separated by commas")?;
    let resource = attributes(&[("service.name", service), ("host.name", &settings.host)], &[]);
    let exporter = Exporter { http: OutgoingHttp::new(settings)?, url, headers, resource };
    let (queue, receiver) = ExportQueue::new();
    runtime.spawn(erased::task(exporter.run(receiver, Arc::clone(&queue.dropped))));
    Ok(Some(queue))
}

struct Exporter {
    http: OutgoingHttp,
    url: Uri,
    headers: Vec<(HeaderName, HeaderValue)>,
    resource: Value,
}

impl Exporter {
    async fn run(self, mut queue: mpsc::Receiver<Arc<Trace>>, dropped: Arc<AtomicU64>) {
        let (mut traces, mut is_failing) = (Vec::new(), false);
        while queue.recv_many(&mut traces, REQUEST_TRACES_MAX).await > 0 {
            let sent = self.send(self.encode(&traces)).await;
            match (&sent, is_failing) {
                (Err(error), false) => {
                    tracing::warn!(error, "cannot export traces; check the setting otlp_endpoint")
                }
                (Ok(()), true) => tracing::info!("the export of traces works again"),
                (Err(_), true) | (Ok(()), false) => {}
            }
            is_failing = sent.is_err();
            if is_failing {
                dropped.fetch_add(traces.len() as u64, Ordering::Relaxed);
            }
            traces.clear();
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn encode(&self, traces: &[Arc<Trace>]) -> Bytes {
        let mut request = json!({"resourceSpans": [{
            "resource": {"attributes": self.resource},
            "scopeSpans": [{"scope": {"name": "onebox", "version": env!("CARGO_PKG_VERSION")}}],
        }]});
        request["resourceSpans"][0]["scopeSpans"][0]["spans"] =
            traces.iter().flat_map(|trace| spans(trace)).collect();
        request.to_string().into()
    }

    async fn send(&self, body: Bytes) -> Result<(), String> {
        let mut error = String::new();
        for delay in ATTEMPT_DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            let mut request =
                Request::post(&self.url).header(header::CONTENT_TYPE, "application/json");
            for (name, value) in &self.headers {
                request = request.header(name, value);
            }
            error = match self.http.send(request, body.clone(), REQUEST_TIME_MAX).await {
                Ok((status, _)) if status.is_success() => return Ok(()),
                Ok((status, _)) if is_temporary(status) => status.to_string(),
                Ok((status, _)) => return Err(status.to_string()),
                Err(error) => error,
            };
        }
        Err(error)
    }
}

/// Returns the span of the call, and one child for each phase.
fn spans(trace: &Trace) -> Vec<Value> {
    let id = |number: u64| format!("{:016x}", trace.id.wrapping_add(number));
    let nanos = |offset: u64| format!("{}000", trace.time.0 + offset);
    let span = |number, name: &str, start, micros: u64| {
        json!({
            "traceId": trace.trace_id(),
            "spanId": id(number),
            "parentSpanId": if number == 0 { trace.parent_id() } else { id(0) },
            "kind": if number == 0 { SPAN_KIND_SERVER } else { SPAN_KIND_INTERNAL },
            "name": name,
            "startTimeUnixNano": nanos(start),
            "endTimeUnixNano": nanos(start + micros),
        })
    };
    let mut call = span(0, trace.method, 0, trace.micros);
    call["attributes"] = attributes(
        &[
            ("rpc.method", trace.method),
            ("enduser.id", &trace.caller),
            ("onebox.tenant", &trace.tenant),
            ("onebox.code", trace.code),
            ("onebox.refusal", trace.refusal),
            ("onebox.position", &trace.position),
            ("onebox.request", &trace.request),
        ],
        &[
            ("onebox.partition", trace.partition),
            ("onebox.rows_read", trace.rows_read),
            ("onebox.rows_written", trace.rows_written),
        ],
    );
    if trace.reason == Reason::Failed {
        call["status"] = json!({"code": STATUS_CODE_ERROR, "message": trace.code});
    }
    let phases = (1..).zip(&trace.spans);
    let phases = phases.map(|(number, it)| span(number, it.name, it.start_micros, it.micros));
    std::iter::once(call).chain(phases).collect()
}

/// Encodes attributes, and omits empty texts.
fn attributes(texts: &[(&str, &str)], numbers: &[(&str, u32)]) -> Value {
    let texts = texts.iter().filter(|(_, text)| !text.is_empty());
    let texts = texts.map(|(key, text)| (key, json!({"stringValue": text})));
    let numbers =
        numbers.iter().map(|(key, number)| (key, json!({"intValue": number.to_string()})));
    texts.chain(numbers).map(|(key, value)| json!({"key": key, "value": value})).collect()
}
