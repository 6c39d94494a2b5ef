//! Handles an incoming webhook: verifies its signature, and converts it to a call.
//!
//! Invariants: the body is parsed only after its verification. The tenant follows from the secret
//! and the signed body. The headers of onebox have no effect, because nobody has signed them.

use std::time::SystemTime;

use http::request::Parts;
use onebox_service::identifiers::check_tenant_name;
use onebox_service::webhook::{self, WebhookInfo};
use onebox_service::{BadRequest, Code, MethodId};
use serde_json::Value;

use crate::backend::trace_context::TraceContext;
use crate::backend::{Call, Consistency};
use crate::bounds::limits::WEBHOOK_ID_BYTES_MAX;
use crate::bounds::webhook_settings::WebhookSettings;
use crate::protocols::json::{RoutedRequest, parse_query, response_json, without_mark};
use crate::request::body::BodyLimits;
use crate::request::foreign_json::keep_known;
use crate::request::problem::Problem;
use crate::request::signatures::{self, GITHUB_EVENT, Signed};
use crate::state::admission::Place;
use crate::state::gateway::{Gateway, Reply, time_until};
use crate::state::webhook_senders::Sender;

pub(crate) async fn call(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    method: MethodId,
    webhook: WebhookInfo,
) -> Result<Reply, Box<Problem>> {
    let result = receive(gateway, request, method, webhook).await;
    gateway.metrics.count_webhook(match &result {
        Ok(Reply { outcome: Ok(_), repeated: false, .. }) => "executed",
        Ok(Reply { outcome: Ok(_), repeated: true, .. }) => "repeated",
        Err(problem) if problem.refusal.code == Code::Unauthenticated => "unverified",
        Ok(_) | Err(_) => "failed",
    });
    result
}

async fn receive(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
    method: MethodId,
    webhook: WebhookInfo,
) -> Result<Reply, Box<Problem>> {
    let (name, parts) = (gateway.schema().info(method).name, request.parts);
    let signed = Signed::parse(webhook.scheme, &parts.headers).map_err(unverified)?;
    let deadline = request.started + gateway.settings.timeout_default();
    let bytes_max = gateway.settings.body_bytes_max;
    let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
    let (body, _bytes_permit) = request.body.read(&limits).await?;
    let sender = verify(gateway, (name, parts), &signed, &body)?;
    let mut json = parse_object(&body)?;
    let (tenant, key) = (tenant_of(&sender.settings, &json)?, key_of(name, &signed, &json)?);
    if !webhook.event_field.is_empty() {
        let event = signatures::header(&parts.headers, GITHUB_EVENT).map_err(Problem::invalid)?;
        json[webhook.event_field] = event.into();
    }
    let place = Place::wait(gateway, method, &tenant, &Consistency::Linearizable, deadline).await?;
    let call = Call {
        method,
        tenant,
        key: Some(key),
        caller: webhook::caller(name),
        consistency: Consistency::Linearizable,
        deadline: time_until(deadline)?,
        body: encode(gateway, method, sender, json)?,
        trace: TraceContext::of(&parts.headers),
    };
    let permit = gateway.acquire_call()?;
    let answer = place.call(call).await;
    Ok(gateway
        .node_reply(name, answer, |response| response_json(gateway, method, &response))
        .with_call_permit(permit, false))
}

/// Returns the sender that has signed the request. The error does not reveal which tenants exist.
fn verify<'g>(
    gateway: &'g Gateway,
    (method, parts): (&'static str, &Parts),
    signed: &Signed<'_>,
    body: &[u8],
) -> Result<&'g Sender, Box<Problem>> {
    let query = parse_query(parts.uri.query().unwrap_or_default())?;
    let tenant =
        query.iter().find(|(name, _)| name == "tenant").map_or("default", |(_, it)| &it[..]);
    let sender = gateway.webhook_senders.find(method, tenant);
    let Some(sender) = sender.filter(|it| it.keys.iter().any(|key| signed.matches(key, body)))
    else {
        return Err(unverified(format!(
            "the signature matches no secret that the setting gateway.webhooks has for {method} and \
             this URL; check the secret, the parameter `tenant`, and that no proxy changes the body"
        )));
    };
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let tolerance = gateway.settings.webhook_tolerance_seconds;
    match signed.time.map(|time| time.abs_diff(now)) {
        Some(seconds) if seconds > tolerance => Err(unverified(format!(
            "the timestamp of the signature differs from the node's clock by {seconds} s, and \
             gateway.webhook_tolerance_seconds is {tolerance}; sign each attempt, and check the clocks"
        ))),
        Some(_) | None => Ok(sender),
    }
}

fn unverified(message: String) -> Box<Problem> {
    Problem::new(Code::Unauthenticated, message)
}

fn parse_object(body: &[u8]) -> Result<Value, Box<Problem>> {
    serde_json::from_slice(without_mark(body)?).map(Value::Object).map_err(|error| {
        Problem::invalid(format!("the body is no JSON object: {error}; make the sender post JSON"))
    })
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

fn key_of(method: &str, signed: &Signed<'_>, json: &Value) -> Result<String, Box<Problem>> {
    let id = signed.id.or(json["id"].as_str()).unwrap_or_default();
    if !(1..=WEBHOOK_ID_BYTES_MAX).contains(&id.len()) || id.contains(char::is_control) {
        let place = if signed.id.is_some() { "the id in the header" } else { "the field `id`" };
        return Err(Problem::invalid(format!(
            "{place} must be a text of 1 to {WEBHOOK_ID_BYTES_MAX} bytes, without control characters"
        )));
    }
    Ok(webhook::key(method, id))
}

fn encode(
    gateway: &Gateway,
    method: MethodId,
    sender: &Sender,
    mut json: Value,
) -> Result<Vec<u8>, Box<Problem>> {
    keep_known(&sender.request, &mut json);
    let request = gateway.service.request_from_json(method, json.to_string().as_bytes(), &[]);
    // The position is not one in the sender's text.
    request.map_err(|bad| Problem::bad_request(BadRequest { at: None, ..bad }))
}
