//! The routes of named subscriptions: administrators manage them, and workers pull their events.
//!
//! A webhook makes the node send requests into its own network. Only an administrator of all
//! tenants may therefore create one.

mod parallel_pull;

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use onebox_admin::{
    Ack, FailingValue, NewSubscription, ParkedEvent, Seek, SubscriptionList, Subscriptions,
};
use onebox_service::delivery::{
    Acquire, DeliveryCommand, DeliveryResponse, EventsPage, Operation, Subscription,
    SubscriptionAction, WebhookUpdate, is_idle_store_due,
};
use onebox_service::identifiers::check_tenant_name;
use onebox_service::kafka::TOPIC_SCHEME;
use onebox_service::ordering::{OrderingField, PARALLEL_REQUESTS_MAX, Parallel};
use onebox_service::{Code, Schema};
use tokio::time::Instant;

use crate::backend::EventsQuery;
use crate::bounds::limits::{
    EVENTS_DEFAULT, EVENTS_MAX, EVENTS_PAGE_BYTES, EVENTS_WAIT_SECONDS_MAX, LEASE_SECONDS_MAX,
    WEBHOOK_URL_BYTES_MAX,
};
use crate::platform_routes::consumers::check_topic;
use crate::platform_routes::events;
use crate::platform_routes::tenant_request::TenantRequest;
use crate::protocols::json::RoutedRequest;
use crate::request::problem::Problem;
use crate::state::gateway::{Gateway, Reply};

/// The interval at which a pull checks a subscription that is leased or paused.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The default time for which a replaced secret still signs.
const OVERLAP_SECONDS: u32 = 24 * 3_600;
/// The default number of requests that a parallel webhook has in progress.
const PARALLEL_REQUESTS: u32 = 16;
const LEASE_SECONDS_DEFAULT: u64 = 30;

/// A pull with its defaults.
struct Pull {
    limit: usize,
    /// Seconds until the events are delivered again.
    lease: u64,
}

pub(crate) async fn handle(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    route: Subscriptions,
) -> Result<Reply, Box<Problem>> {
    let sent = &request.parts.headers;
    let request = TenantRequest::of_operation(gateway, request, route.declaration()).await?;
    let action = match route {
        Subscriptions::ListSubscriptions => {
            let all = request.execute(DeliveryCommand::new("", Operation::List(()))).await?;
            let all = all.subscriptions.into_iter().map(|row| describe(gateway.schema(), row));
            return Ok(request.reply_json(&SubscriptionList { subscriptions: all.collect() }));
        }
        Subscriptions::PullEvents => {
            let page = pull(&request).await?;
            // The token may have ended during the wait.
            gateway.parse_headers(sent)?;
            return Ok(request.reply(page));
        }
        Subscriptions::AcknowledgeEvents => {
            acknowledge(&request).await?;
            return Ok(request.reply("{}"));
        }
        Subscriptions::CreateSubscription => {
            SubscriptionAction::Create(new_subscription(&request).await?)
        }
        Subscriptions::UpdateWebhook => SubscriptionAction::Update(update(&request)?),
        Subscriptions::GetSubscription => SubscriptionAction::Get(()),
        Subscriptions::DeleteSubscription => SubscriptionAction::Delete(()),
        Subscriptions::PauseSubscription => SubscriptionAction::SetPaused(true),
        Subscriptions::ResumeSubscription => SubscriptionAction::SetPaused(false),
        Subscriptions::ResendEvents => SubscriptionAction::Resend(()),
        Subscriptions::SeekSubscription => {
            SubscriptionAction::Seek(request.find_position(request.json::<Seek>()?.to).await?)
        }
    };
    let (row, response) = execute(&request, action).await?;
    let is_get = route == Subscriptions::GetSubscription;
    let parked = response.parked.into_iter().map(|event| ParkedEvent {
        id: event.id,
        sequence: event.sequence.to_string(),
        error: event.error,
    });
    let failing = response.open_values.into_iter().map(|open| FailingValue {
        value: open.value,
        position: open.finished.position,
        error: open.error,
    });
    let shows_secret = route == Subscriptions::CreateSubscription && !row.secret.is_empty();
    Ok(request.reply_json(&onebox_admin::Subscription {
        secret: shows_secret.then(|| row.secret.clone()),
        parked_events: is_get.then(|| parked.collect()),
        failing_values: (is_get && row.parallel.is_some()).then(|| failing.collect()),
        ..describe(gateway.schema(), row)
    }))
}

/// Executes an action. Returns the subscription, and the rest of the response.
async fn execute(
    request: &TenantRequest<'_>,
    action: SubscriptionAction,
) -> Result<(Subscription, DeliveryResponse), Box<Problem>> {
    check_tenant_name(&request.name)
        .map_err(|problem| Problem::invalid(problem.replace("tenant", "subscription")))?;
    let mut response =
        request.execute(DeliveryCommand::subscription(&request.name, action)).await?;
    Ok((response.subscriptions.pop().unwrap_or_default(), response))
}

fn describe(schema: &Schema, row: Subscription) -> onebox_admin::Subscription {
    let without = row.order_by.as_ref().map(|field| field.events_without_it(schema, &row.types));
    onebox_admin::Subscription {
        types_without_field: without,
        name: row.name,
        types: row.types,
        url: row.url,
        park_after: row.park_after,
        park_after_seconds: row.park_after_seconds,
        pause_if_gone: row.pauses_if_gone,
        position: row.position,
        is_paused: row.is_paused,
        error: row.error,
        parked: row.parked,
        order_by: row.order_by.map(|field| field.name),
        parallel: row.parallel.as_ref().map(|it| it.requests_max),
        open: row.parallel.as_ref().map(|it| it.open_values),
        failing: row.parallel.as_ref().map(|it| it.failing_values),
        ..Default::default()
    }
}

async fn new_subscription(request: &TenantRequest<'_>) -> Result<Subscription, Box<Problem>> {
    let NewSubscription {
        topic,
        order_by,
        parallel,
        types,
        start,
        url,
        park_after,
        park_after_seconds,
        pause_if_gone,
    } = request.json()?;
    let [park_after, park_after_seconds] =
        [park_after, park_after_seconds].map(Option::unwrap_or_default);
    let pause_if_gone = pause_if_gone.unwrap_or_default();
    let types = events::full_names(request.gateway, &types)?;
    url.as_deref().map_or(Ok(()), |url| check_url(request.gateway, url))?;
    let options = [
        ("parkAfter", park_after > 0),
        ("parkAfterSeconds", park_after_seconds > 0),
        ("pauseIfGone", pause_if_gone),
        ("parallel", parallel.is_some()),
    ];
    if let Some((field, _)) = options.iter().find(|(_, is_set)| *is_set && url.is_none()) {
        return Err(Problem::invalid(format!("field {field}: only webhooks have it; add a url")));
    }
    if parallel.is_some() && order_by.is_none() {
        let message = "field parallel: add orderBy, the field whose values keep their order";
        return Err(Problem::invalid(message));
    }
    check_parallel(parallel)?;
    let requests_max = if url.is_some() { parallel.unwrap_or(PARALLEL_REQUESTS) } else { 0 };
    let order_by = order_by
        .map(|name| OrderingField::find(request.gateway.schema(), &types, &name))
        .transpose()
        .map_err(|problem| Problem::invalid(format!("field orderBy: {problem}")))?;
    if let Some(topic) = &topic {
        if url.is_some() {
            return Err(Problem::invalid("field topic: send a url or a topic, but not both"));
        }
        check_topic(topic)?;
    }
    Ok(Subscription {
        parallel: (order_by.is_some() && topic.is_none())
            .then(|| Parallel { requests_max, ..Parallel::default() }),
        order_by,
        types,
        url: topic.map(|topic| format!("{TOPIC_SCHEME}{topic}")).or(url).unwrap_or_default(),
        park_after,
        park_after_seconds,
        pauses_if_gone: pause_if_gone,
        position: request.find_position(start.unwrap_or_else(|| "now".to_owned())).await?,
        ..Subscription::default()
    })
}

fn update(request: &TenantRequest<'_>) -> Result<WebhookUpdate, Box<Problem>> {
    let onebox_admin::WebhookUpdate {
        parallel,
        url,
        secret,
        overlap_seconds,
        park_after,
        park_after_seconds,
        pause_if_gone,
    } = request.json()?;
    url.as_deref().map_or(Ok(()), |url| check_url(request.gateway, url))?;
    let key = |secret: &str| BASE64_STANDARD.decode(secret.strip_prefix("whsec_")?).ok();
    let is_valid = |secret: &str| key(secret).is_some_and(|key| (24..=64).contains(&key.len()));
    if !secret.as_deref().map_or(overlap_seconds.is_none(), is_valid) {
        return Err(Problem::invalid("field secret: send whsec_ and 24 to 64 bytes in base64"));
    }
    check_parallel(parallel)?;
    Ok(WebhookUpdate {
        requests_max: parallel,
        url,
        secret,
        overlap_seconds: overlap_seconds.unwrap_or(OVERLAP_SECONDS),
        park_after,
        park_after_seconds,
        pauses_if_gone: pause_if_gone,
    })
}

fn check_url(gateway: &Gateway, url: &str) -> Result<(), Box<Problem>> {
    let checked = match url.len() {
        ..=WEBHOOK_URL_BYTES_MAX => gateway.backend.check_receiver(url),
        _ => Err(format!("use at most {WEBHOOK_URL_BYTES_MAX} bytes")),
    };
    checked.map_err(|advice| Problem::invalid(format!("field url: {advice}")))
}

fn check_parallel(requests: Option<u32>) -> Result<(), Box<Problem>> {
    check_range("parallel", requests.unwrap_or(1).into(), 1, PARALLEL_REQUESTS_MAX.into())
}

fn check_range(what: &str, number: u64, min: u64, max: u64) -> Result<(), Box<Problem>> {
    if (min..=max).contains(&number) {
        return Ok(());
    }
    Err(Problem::invalid(format!("{what} is {number}; it must be from {min} to {max}")))
}

/// Returns the JSON of the next events, with the token that acknowledges them.
async fn pull(request: &TenantRequest<'_>) -> Result<Vec<u8>, Box<Problem>> {
    let onebox_admin::Pull { limit, wait, lease } = request.json()?;
    let limit = limit.map_or(EVENTS_DEFAULT, |limit| limit as usize);
    let pull = Pull { limit, lease: lease.unwrap_or(LEASE_SECONDS_DEFAULT) };
    check_range("limit", pull.limit as u64, 1, EVENTS_MAX as u64)?;
    check_range("wait", wait, 0, EVENTS_WAIT_SECONDS_MAX)?;
    check_range("lease", pull.lease, 1, LEASE_SECONDS_MAX)?;
    let until = Instant::now() + Duration::from_secs(wait);
    loop {
        match lease_events(request, &pull, until).await {
            Ok(Some((page, epoch))) => {
                return Ok(events::page_json(&page, &format!("\"ack\":\"{epoch:x}\"")));
            }
            Err(problem) if problem.refusal.code != Code::Aborted => return Err(problem),
            Ok(None) | Err(_) if Instant::now() >= until => return Ok(b"{\"events\":[]}".to_vec()),
            Ok(None) | Err(_) => tokio::time::sleep(LEASE_CHECK_INTERVAL).await,
        }
    }
}

/// Reads the next events, and then takes the lease. Returns the events and the lease's epoch.
async fn lease_events(
    request: &TenantRequest<'_>,
    pull: &Pull,
    until: Instant,
) -> Result<Option<(EventsPage, u64)>, Box<Problem>> {
    let (row, _) = execute(request, SubscriptionAction::Get(())).await?;
    if !row.url.is_empty() {
        let message = format!("{:?} is a webhook; create a subscription without a url", row.name);
        return Err(Problem::new(Code::FailedPrecondition, message));
    }
    // This clock only saves work. The leader decides about the lease by log time.
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
    if row.is_paused || row.leased_until > now {
        return Ok(None);
    }
    if row.parallel.is_some() {
        return parallel_pull::lease_events(request, pull, until, now).await;
    }
    let query = EventsQuery {
        after: Some(row.position.clone()),
        types: row.types,
        limit: pull.limit,
        bytes: EVENTS_PAGE_BYTES,
        wait: until.saturating_duration_since(Instant::now()),
    };
    let page = events::read(request.gateway, &request.headers.tenant, query).await?;
    let is_empty = page.events.is_empty();
    // An epoch is the log time at which it began.
    let is_due = is_idle_store_due(now.saturating_sub(row.epoch), page.passed_or_many());
    if is_empty && page.is_at_end && !is_due {
        return Ok(None);
    }
    let micros = if is_empty { 0 } else { pull.lease * 1_000_000 };
    let acquire =
        Acquire { epoch: row.epoch, position: row.position, micros, pulled: page.next.clone() };
    let (Subscription { epoch, .. }, _) =
        execute(request, SubscriptionAction::Acquire(acquire)).await?;
    if is_empty {
        // The next pull need not search the same part of the log again.
        return execute(request, SubscriptionAction::Acknowledge(epoch)).await.map(|_| None);
    }
    Ok(Some((page, epoch)))
}

async fn acknowledge(request: &TenantRequest<'_>) -> Result<(), Box<Problem>> {
    let Ack { ack } = request.json()?;
    let epoch = u64::from_str_radix(&ack, 16)
        .map_err(|_| Problem::invalid("field ack: use the value that a pull returned"))?;
    execute(request, SubscriptionAction::Acknowledge(epoch)).await.map(drop)
}
