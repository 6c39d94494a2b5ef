//! Handles an incoming webhook: verifies its signature, and converts each event to a call.
//!
//! Invariants: no event executes before all are verified. JSON is parsed before that only if the
//! signature covers its members. The tenant follows from the secret and the body. The headers of
//! onebox have no effect, because nobody has signed them.

mod batch;

use std::time::SystemTime;

use http::StatusCode;
use onebox_input::webhook_template::depends_on_event;
use onebox_service::identifiers::check_tenant_name;
use onebox_service::webhook::{self, WebhookInfo};
use onebox_service::{BadRequest, Code, MethodId};
use serde_json::Value;
use tokio::time::Instant;

use crate::backend::trace_context::TraceContext;
use crate::backend::{Call, Consistency};
use crate::bounds::webhook_settings::WebhookSettings;
use crate::protocols::json::{RoutedRequest, parse_query, response_json};
use crate::request::body::BodyLimits;
use crate::request::foreign_fields::match_json_fields;
use crate::request::foreign_json::keep_declared;
use crate::request::problem::Problem;
use crate::request::webhook::events;
use crate::request::webhook::posted::{Posted, check_headers};
use crate::request::webhook::verification::{NO_MATCH, Verifier};
use crate::state::admission::Place;
use crate::state::gateway::{Content, Gateway, Reply, time_until};
use crate::state::webhook_senders::Sender;

/// A webhook with a valid signature.
struct Verified<'v> {
    gateway: &'v Gateway,
    method: MethodId,
    name: &'static str,
    sender: &'v Sender,
    posted: Posted<'v>,
    deadline: Instant,
}

pub(crate) async fn call(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    method: MethodId,
    webhook: &'static WebhookInfo,
) -> Result<Reply, Box<Problem>> {
    let reply = receive(gateway, request, method, webhook).await.inspect_err(|problem| {
        let is_unverified = problem.refusal.code == Code::Unauthenticated;
        gateway.metrics.count_webhook(if is_unverified { "unverified" } else { "failed" });
    })?;
    Ok(Reply { media_type: webhook.response_type, ..reply })
}

/// Counts the outcome of each event, unless the result is an error.
async fn receive(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
    method: MethodId,
    webhook: &'static WebhookInfo,
) -> Result<Reply, Box<Problem>> {
    let name = gateway.schema().info(method).name;
    let http::request::Parts { headers, uri, .. } = request.parts;
    check_headers(webhook, headers).map_err(unverified)?;
    let deadline = request.started + gateway.settings.timeout_default();
    let bytes_max = gateway.settings.body_bytes_max;
    let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
    let (body, _bytes_permit) = request.body.read(&limits).await?;

    let query = parse_query(uri.query().unwrap_or_default())?;
    let tenant = query.iter().find(|it| it.0 == "tenant").map_or("default", |it| &it.1[..]);
    let sender = gateway.webhook_senders.find(name, tenant).filter(|it| it.webhook == webhook);
    let path = uri.path_and_query().map_or("", |it| it.as_str());
    let url = sender.map_or_else(|| path.to_owned(), |it| it.settings.public_url(path));
    let posted =
        Posted { webhook, headers, url: &url, body: &body, event: &Value::Null, secret: "" };
    let mut events = verify(gateway, sender, &posted, deadline).await?;
    let sender = sender.ok_or_else(|| unverified(NO_MATCH.to_owned()))?;
    let verified = Verified { gateway, method, name, sender, posted, deadline };
    match webhook.events {
        "" => verified.execute(events.remove(0)).await,
        _ => batch::execute(&verified, events).await,
    }
}

/// Returns the events if the sender has signed all. A URL without a sender has no keys.
async fn verify(
    gateway: &Gateway,
    sender: Option<&Sender>,
    posted: &Posted<'_>,
    deadline: Instant,
) -> Result<Vec<Value>, Box<Problem>> {
    let signature = &posted.webhook.signature;
    let unix_seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let fetched = match (sender, posted.text(signature.certificate_url)) {
        (Some(sender), Ok(url)) if !sender.settings.certificate_urls.is_empty() => {
            Some(sender.certificates.key(&*gateway.backend, &url, unix_seconds, deadline).await?)
        }
        _ => None,
    };
    let no_secret = [String::new()];
    let verifier = Verifier {
        keys: sender.into_iter().flat_map(|it| &it.keys).chain(&fetched).collect(),
        secrets: sender.map_or(&no_secret[..], |it| &it.signed_secrets[..]),
        unix_seconds,
        tolerance_seconds: gateway.settings.webhook_tolerance_seconds,
    };
    if !depends_on_event(signature.content) {
        verifier.verify(posted).map_err(unverified)?;
        return events::split(posted).map_err(Problem::invalid);
    }
    let events = events::split(posted).map_err(unverified)?;
    if events.is_empty() {
        return Err(unverified("the body has no event, and thus no signature".to_owned()));
    }
    for event in &events {
        verifier.verify(&Posted { event, ..*posted }).map_err(unverified)?;
    }
    Ok(events)
}

fn unverified(message: String) -> Box<Problem> {
    Problem::new(Code::Unauthenticated, message)
}

impl Verified<'_> {
    async fn execute(&self, event: Value) -> Result<Reply, Box<Problem>> {
        let Verified { gateway, method, name, deadline, .. } = *self;
        let tenant = tenant_of(&self.sender.settings, &event)?;
        let place =
            Place::wait(gateway, method, &tenant, &Consistency::Linearizable, deadline).await?;
        let call = self.call_of(event)?;
        let permit = gateway.acquire_call()?;
        let answer = place.call(call).await;
        let reply = gateway.node_reply(name, answer, |response| self.content(Some(&response)));
        gateway.metrics.count_webhook(match reply.outcome {
            Ok(_) if reply.repeated => "repeated",
            Ok(_) => "executed",
            Err(_) => "failed",
        });
        Ok(reply.with_call_permit(permit, false))
    }

    fn call_of(&self, mut event: Value) -> Result<Call, Box<Problem>> {
        let Verified { gateway, method, name, sender, posted, deadline } = *self;
        let deadline = time_until(deadline)?;
        let tenant = tenant_of(&sender.settings, &event)?;
        let id = events::id(&Posted { event: &event, ..posted }).map_err(Problem::invalid)?;
        events::add_fields(&posted, &sender.request, &mut event).map_err(Problem::invalid)?;
        Ok(Call {
            method,
            tenant,
            key: Some(webhook::key(name, &id)),
            caller: webhook::caller(name),
            consistency: Consistency::Linearizable,
            deadline,
            body: encode(gateway, method, sender, event)?,
            trace: TraceContext::of(posted.headers),
        })
    }

    /// Returns the success that the sender expects. A batch has no response of the method.
    fn content(&self, response: Option<&[u8]>) -> Result<Content, Box<Problem>> {
        let WebhookInfo { response_type, response_body, response_field, .. } = *self.posted.webhook;
        let json = match response {
            Some(response) => response_json(self.gateway, self.method, response)?,
            None => Content { status: StatusCode::OK, bytes: b"{}".to_vec() },
        };
        if response_type.is_empty() {
            return Ok(json);
        }
        let members: Value = serde_json::from_slice(&json.bytes).unwrap_or_default();
        let text = members[response_field].as_str().filter(|text| !text.is_empty());
        Ok(Content { status: StatusCode::OK, bytes: text.unwrap_or(response_body).into() })
    }
}

fn tenant_of(sender: &WebhookSettings, json: &Value) -> Result<String, Box<Problem>> {
    let path = &sender.tenant_field;
    if path.is_empty() {
        return Ok(sender.tenant_in_url().to_owned());
    }
    let tenant = match path.split('.').fold(json, |outer, name| &outer[name]) {
        Value::String(name) => name.clone(),
        Value::Number(number) => number.to_string(),
        Value::Null if !sender.tenant.is_empty() => sender.tenant.clone(),
        _ => return Err(Problem::invalid(format!("field {path}: it must name the tenant"))),
    };
    check_tenant_name(&tenant)
        .map_err(|cause| Problem::invalid(format!("field {path}: {cause}")))?;
    Ok(tenant)
}

fn encode(
    gateway: &Gateway,
    method: MethodId,
    sender: &Sender,
    mut json: Value,
) -> Result<Vec<u8>, Box<Problem>> {
    // The fields from templates count, so that a feature can ignore a type that a header names.
    match_json_fields(&sender.request, &json).map_err(|it| Problem::invalid(it.to_string()))?;
    keep_declared(&sender.request, &mut json).map_err(Problem::invalid)?;
    let request = gateway.service.request_from_json(method, json.to_string().as_bytes(), &[]);
    // The position is not one in the sender's text.
    request.map_err(|bad| Problem::bad_request(BadRequest { at: None, ..bad }))
}
