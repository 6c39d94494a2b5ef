//! The admin routes for the usage and the quotas of tenants.

use http::StatusCode;
use onebox_admin::{
    ChangeQuota, GetUsage, NewQuota, Operation, Quota, QuotaChange, TenantUsage, TextFields,
    UsageReport, to_text,
};
use onebox_service::Refusal;
use onebox_service::identifiers::check_tenant_name;
use onebox_service::usage;
use serde::Serialize;

use crate::platform_routes::admin::check_input;
use crate::protocols::json::{self, RoutedRequest, parse_json};
use crate::request::permissions::check_admin;
use crate::request::problem::Problem;
use crate::state::gateway::{Content, Gateway, Reply, time_until};

/// Handles `GET /onebox/v1/usage`.
pub(crate) async fn report(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let headers = gateway.parse_headers(&request.parts.headers)?;
    check_admin(&gateway.authenticate(&request.parts.headers)?)?;
    check_input(GetUsage::DECLARATION, &request.parts.headers, &TextFields::new())?;
    let after = match request.parts.uri.query().map(|query| query.strip_prefix("after=")) {
        None => None,
        Some(Some(name)) if name.is_empty() || check_tenant_name(name).is_ok() => Some(name),
        Some(_) => return Err(Problem::invalid("the only query parameter is after=TENANT")),
    };
    let permit = gateway.acquire_call()?;
    let timeout = time_until(request.started + headers.timeout)?;
    let report = gateway.backend.usage(after.map(str::to_owned), timeout).await;
    let report =
        report.map(|it| UsageReport { tenants: it.tenants.into_iter().map(describe).collect() });
    Ok(gateway.local_reply(request.route.template, content(report)).with_call_permit(permit, true))
}

/// Handles `POST /onebox/v1/quotas`.
pub(crate) async fn change_quota(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let headers = gateway.parse_headers(&request.parts.headers)?;
    check_admin(&gateway.authenticate(&request.parts.headers)?)?;
    json::reject_query(&request)?;
    let deadline = request.started + headers.timeout;
    let (body, _bytes_permit) = json::read_json(gateway, &mut request, deadline).await?;
    let change: QuotaChange =
        parse_json(json::or_empty_object(&body)).map_err(Problem::bad_request)?;
    check_input(ChangeQuota::DECLARATION, &request.parts.headers, &to_text(&change))?;
    let QuotaChange { tenant, quota, reset } = change;
    let NewQuota { requests_per_second, bytes, keys, subscriptions, messages } = quota;
    let quota = usage::Quota { requests_per_second, bytes, keys, subscriptions, messages };
    let change = usage::QuotaChange { tenant, quota, reset };
    change.tenant.as_deref().map_or(Ok(()), check_tenant_name).map_err(Problem::invalid)?;
    let permit = gateway.acquire_call()?;
    let quota =
        gateway.backend.change_quota(change, time_until(deadline)?).await.map(describe_quota);
    Ok(gateway.local_reply(request.route.template, content(quota)).with_call_permit(permit, false))
}

fn content(result: Result<impl Serialize, Refusal>) -> Result<Content, Box<Problem>> {
    let value = result.map_err(|refusal| Problem::from_refusal(refusal, None))?;
    let bytes = serde_json::to_vec(&value).expect("names and numbers convert to JSON");
    Ok(Content { status: StatusCode::OK, bytes })
}

fn describe(tenant: usage::TenantUsage) -> TenantUsage {
    TenantUsage {
        name: tenant.name,
        partition: tenant.partition,
        requests_per_second: tenant.requests_per_second,
        busy_share: tenant.busy_share,
        queued: tenant.queued,
        rejected: tenant.rejected,
        bytes: tenant.bytes,
        keys: tenant.keys,
        subscriptions: tenant.subscriptions,
        quota: describe_quota(tenant.quota),
    }
}

fn describe_quota(quota: usage::Quota) -> Quota {
    let usage::Quota { requests_per_second, bytes, keys, subscriptions, messages } = quota;
    Quota { requests_per_second, bytes, keys, subscriptions, messages }
}
