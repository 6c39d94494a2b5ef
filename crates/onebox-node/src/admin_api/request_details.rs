//! The operation `request`: the request and the response of one call.
//!
//! The log has both for each write that took effect. The trace of a call has them also for reads
//! and refusals. Neither source contains secret fields.

use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_gateway::{AdminRequest, refusal_to_json};
use onebox_replica::entry::RecordKind;
use onebox_service::{Code, Outcome, Refusal, Service};
use serde_json::{Value, json};

use super::backward_log::{BackwardLog, Logged};
use super::data::{event, timestamp};
use super::limits::{PAGE_ITEMS_MAX, RESPONSE_DISTANCE_ENTRIES_MAX, SHOWN_BODY_BYTES_MAX};
use super::{AdminApi, Formats, invalid};
use crate::access::client_ids::ClientIds;
use crate::telemetry::bodies::Bodies;

impl AdminApi {
    pub(super) async fn request_details(&self, request: &AdminRequest) -> Outcome<Value> {
        let found = match request.get("trace") {
            "" => self.logged_request(request).await?,
            id => self.traced_request(id).await?,
        };
        let message = "this node has no such request; the log has only writes that took effect, \
                       and a node keeps only its own recent traces";
        found.ok_or_else(|| Refusal::platform(Code::NotFound, message))
    }

    async fn traced_request(&self, id: &str) -> Outcome<Option<Value>> {
        let id = u64::from_str_radix(id, 16)
            .map_err(|_| invalid("parameter trace: use an id from /onebox/v1/traces"))?;
        let Some(trace) = self.partitions.first().tracer().find(id) else { return Ok(None) };
        self.partitions.check_not_erased(&trace.tenant).await?;
        let service = &**self.partitions.service();
        let mut found = describe(service, &self.formats, trace.method, &trace.bodies);
        found["time"] = json!(timestamp(trace.time));
        found["caller"] = json!(trace.caller);
        Ok(Some(found))
    }

    async fn logged_request(&self, request: &AdminRequest) -> Outcome<Option<Value>> {
        let id = request.get("request");
        let position = ClientIds::read(request.get("position")).filter(|_| !id.is_empty());
        let position = position.ok_or_else(|| {
            invalid("use the parameter trace, or both request and position from a response")
        })?;
        // A client has the whole id, which continues with a deadline and a MAC.
        let id = Vec::from_iter(id.split('-').take(3)).join("-");
        let last = position.index.0;
        for stay in self.stays(&request.tenant).await? {
            let (handle, tenant) = (stay.handle, stay.tenant);
            if (handle.client_ids.timeline, handle.partition)
                != (position.timeline, position.partition)
            {
                continue;
            }
            let first = last.saturating_sub(RESPONSE_DISTANCE_ENTRIES_MAX);
            let mut log = BackwardLog::new(&handle, first..=last);
            while let Some(window) = log.next().await? {
                let (service, formats, id) =
                    (Arc::clone(handle.service()), self.formats.clone(), id.clone());
                let search = move || {
                    window.search(tenant, |logged| match is_call(logged, &id) {
                        true => ControlFlow::Break(describe_logged(&*service, &formats, logged)),
                        false => ControlFlow::Continue(()),
                    })
                };
                if let Some(found) = self.read(search).await? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }
}

/// Other kinds of records can have the same id, but contain no response of the method.
fn is_call(logged: &Logged<'_>, id: &str) -> bool {
    logged.record.kind == RecordKind::Call && logged.request() == id
}

fn describe_logged(service: &dyn Service, formats: &Formats, logged: &Logged<'_>) -> Value {
    let Logged { record, private, .. } = logged;
    let shown = |body: &[u8]| (body.len() <= SHOWN_BODY_BYTES_MAX).then(|| body.to_vec());
    let bodies =
        Bodies { request: shown(private.request), outcome: shown(private.response).map(Ok) };
    let events = private.events().take(PAGE_ITEMS_MAX);
    let mut found = describe(service, formats, record.method, &bodies);
    found["time"] = json!(timestamp(logged.time));
    found["caller"] = json!(record.caller);
    found["events"] = events.filter_map(|it| event(formats, it.id, it.data)).collect();
    found["eventCount"] = json!(record.event_count);
    found
}

fn describe(service: &dyn Service, formats: &Formats, method: &str, bodies: &Bodies) -> Value {
    let mut found = json!({ "method": method, "request": null, "response": null, "error": null });
    // Another build can have other methods.
    let Some(info) = service.schema().methods.iter().find(|info| info.name == method) else {
        return found;
    };
    if let Some(request) = &bodies.request {
        found["request"] = (formats.body)(info.request, request);
    }
    match &bodies.outcome {
        Some(Ok(response)) => found["response"] = (formats.body)(info.response, response),
        Some(Err(refusal)) => {
            let problem = refusal_to_json(refusal, service);
            found["error"] = serde_json::from_slice(&problem).unwrap_or_default();
        }
        None => {}
    }
    found
}
