//! The operation `request`: the request and the response of one call.
//!
//! The log has both for each write that took effect. The trace of a call has them also for reads
//! and refusals. Neither source contains secret fields.

use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_admin::{LoggedRequestId, RequestDetails};
use onebox_gateway::refusal_to_json;
use onebox_replica::entry::RecordKind;
use onebox_service::personal::Stored;
use onebox_service::{Code, Outcome, Refusal, Sealed, Service};

use super::backward_log::{BackwardLog, Logged};
use super::data::{events, timestamp};
use super::event_history::current_view;
use super::limits::{PAGE_ITEMS_MAX, RESPONSE_DISTANCE_ENTRIES_MAX, SHOWN_BODY_BYTES_MAX};
use super::{AdminApi, Formats, invalid, unreadable};
use crate::access::client_ids::ClientIds;
use crate::partition::tenant_view::TenantView;
use crate::telemetry::bodies::Bodies;

impl AdminApi {
    pub(super) async fn traced_request(&self, id: &str) -> Outcome<RequestDetails> {
        let id = u64::from_str_radix(id, 16)
            .map_err(|_| invalid("parameter trace: use an id from /onebox/v1/traces"))?;
        let trace = self.partitions.first().tracer().find(id).ok_or_else(not_found)?;
        self.partitions.check_not_erased(&trace.tenant).await?;
        let service = &**self.partitions.service();
        let bodies = without_personal_values(service, trace.method, &trace.bodies);
        let mut found = describe(service, &self.formats, trace.method, &bodies);
        found.time = timestamp(trace.time);
        found.caller.clone_from(&trace.caller);
        Ok(found)
    }

    pub(super) async fn logged_request(
        &self,
        tenant: &str,
        request: &LoggedRequestId,
    ) -> Outcome<RequestDetails> {
        let id = &request.request;
        let position = ClientIds::read(&request.position).filter(|_| !id.is_empty());
        let position = position.ok_or_else(|| {
            invalid("use the parameter trace, or both request and position from a response")
        })?;
        // A client has the whole id, which continues with a deadline and a MAC.
        let id = Vec::from_iter(id.split('-').take(3)).join("-");
        let last = position.index.0;
        let stays = self.stays(tenant).await?;
        for stay in &stays {
            let (handle, tenant) = (&stay.handle, stay.tenant);
            if (handle.client_ids.timeline, handle.partition)
                != (position.timeline, position.partition)
            {
                continue;
            }
            let first = last.saturating_sub(RESPONSE_DISTANCE_ENTRIES_MAX);
            let mut log = BackwardLog::new(handle, first..=last);
            while let Some(window) = log.next().await? {
                let (service, formats, id) =
                    (Arc::clone(handle.service()), self.formats.clone(), id.clone());
                let view = current_view(&stays)?;
                let search = move || {
                    window.search(tenant, |logged| match is_call(logged, &id) {
                        true => {
                            ControlFlow::Break(describe_logged(&*service, &formats, &view, logged))
                        }
                        false => ControlFlow::Continue(()),
                    })
                };
                if let Some(found) = self.read(search).await? {
                    return found;
                }
            }
        }
        Err(not_found())
    }
}

fn not_found() -> Refusal {
    let message = "this node has no such request; the log has only writes that took effect, and a \
                   node keeps only its own recent traces";
    Refusal::platform(Code::NotFound, message)
}

/// Other kinds of records can have the same id, but contain no response of the method.
fn is_call(logged: &Logged<'_>, id: &str) -> bool {
    logged.record.kind == RecordKind::Call && logged.request() == id
}

/// Returns the full names of the request and the response, which are empty for an unknown method.
fn types_of(service: &dyn Service, method: &str) -> (&'static str, &'static str) {
    let info = service.schema().methods.iter().find(|info| info.name == method);
    info.map_or(("", ""), |info| (info.request, info.response))
}

/// A trace can be older than a mark.
fn without_personal_values(service: &dyn Service, method: &str, bodies: &Bodies) -> Bodies {
    let (request, response) = types_of(service, method);
    let blank = |name: &str, body: &[u8]| match service.personal_fields() {
        Some(fields) => fields.blank(name, body).into_owned(),
        None => body.to_vec(),
    };
    Bodies {
        request: bodies.request.as_ref().map(|body| blank(request, body)),
        outcome: bodies.outcome.clone().map(|outcome| outcome.map(|body| blank(response, &body))),
    }
}

fn describe_logged(
    service: &dyn Service,
    formats: &Formats,
    view: &TenantView,
    logged: &Logged<'_>,
) -> Outcome<RequestDetails> {
    let opener = view.opener()?;
    let Logged { record, private, .. } = logged;
    let (request, response) = types_of(service, record.method);
    let shown = |name: &str, body: Sealed<&[u8]>| {
        let clear = opener.open(Stored::Body(name), body).map_err(unreadable);
        clear.map(|clear| (clear.len() <= SHOWN_BODY_BYTES_MAX).then(|| clear.into_owned()))
    };
    let bodies = Bodies {
        request: shown(request, private.request)?,
        outcome: shown(response, private.response)?.map(Ok),
    };
    let stored = private.events().take(PAGE_ITEMS_MAX).map(|it| (it.id, it.data));
    let mut found = describe(service, formats, record.method, &bodies);
    found.time = timestamp(logged.time);
    found.caller = record.caller.into();
    found.events = Some(events(formats, &opener, stored)?);
    found.event_count = Some(record.event_count);
    Ok(found)
}

fn describe(
    service: &dyn Service,
    formats: &Formats,
    method: &str,
    bodies: &Bodies,
) -> RequestDetails {
    let mut found = RequestDetails { method: method.into(), ..RequestDetails::default() };
    // Another build can have other methods.
    let Some(info) = service.schema().methods.iter().find(|info| info.name == method) else {
        return found;
    };
    if let Some(request) = &bodies.request {
        found.request = (formats.body)(info.request, request);
    }
    match &bodies.outcome {
        Some(Ok(response)) => found.response = (formats.body)(info.response, response),
        Some(Err(refusal)) => {
            let problem = refusal_to_json(refusal, service);
            found.error = serde_json::from_slice(&problem).unwrap_or_default();
        }
        None => {}
    }
    found
}
