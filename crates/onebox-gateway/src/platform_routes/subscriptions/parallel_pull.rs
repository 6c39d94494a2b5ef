//! Pulls events of a parallel subscription: reads the page that the leader names, and returns the
//! events that the leader leases from it.

use std::time::Duration;

use onebox_service::delivery::{EventsPage, Subscription, SubscriptionAction, is_idle_store_due};
use onebox_service::ordering::{PageSummary, PullValues, PulledValues};
use tokio::time::Instant;

use super::{LEASE_CHECK_INTERVAL, Pull, execute};
use crate::backend::EventsQuery;
use crate::bounds::limits::{EVENTS_MAX, EVENTS_PAGE_BYTES};
use crate::platform_routes::events;
use crate::platform_routes::tenant_request::TenantRequest;
use crate::request::problem::Problem;

/// A page has events for this many pulls, because other workers take some of its values.
const PULLS_PER_PAGE: usize = 8;
/// The pages that one attempt searches for a free value. The next attempt continues after them.
const PAGES_MAX: usize = 32;

/// Returns the leased events and the id of the pull. `now` is the wall clock in microseconds.
pub(super) async fn lease_events(
    request: &TenantRequest<'_>,
    pull: &Pull,
    until: Instant,
    now: u64,
) -> Result<Option<(EventsPage, u64)>, Box<Problem>> {
    let (mut row, mut pulled) = send(request, PullValues::default()).await?;
    let mut limit = pull.limit * PULLS_PER_PAGE;
    for _ in 0..PAGES_MAX {
        let Subscription { epoch, types, order_by, parallel, .. } = row;
        let (Some(after), Some(field), Some(parallel)) = (pulled.read_after, order_by, parallel)
        else {
            break;
        };
        // An open value can become free without a new event.
        let wait_max = if parallel.open_values > 0 { LEASE_CHECK_INTERVAL } else { Duration::MAX };
        let query = EventsQuery {
            after: Some(after.position.clone()),
            types,
            limit: limit.min(EVENTS_MAX),
            bytes: EVENTS_PAGE_BYTES,
            wait: until.saturating_duration_since(Instant::now()).min(wait_max),
        };
        let mut page =
            events::read_with_tokens(request.gateway, &request.headers.tenant, query).await?;
        let is_idle = page.events.is_empty() && page.is_at_end;
        let unchanged_micros = now.saturating_sub(parallel.last_pull.max(epoch));
        if is_idle && !is_idle_store_due(unchanged_micros, page.passed_or_many()) {
            break;
        }
        let command = PullValues {
            epoch,
            page: Some(PageSummary::new(&field, after, &page)),
            limit: pull.limit as u32,
            micros: pull.lease * 1_000_000,
        };
        (row, pulled) = send(request, command).await?;
        page.events.retain(|event| pulled.sequences.binary_search(&event.sequence).is_ok());
        if is_idle || !page.events.is_empty() {
            return Ok((!is_idle).then_some((page, pulled.pull)));
        }
        // The page had only leased values, and many more of their events may follow.
        limit = EVENTS_MAX.min(4 * limit);
    }
    Ok(None)
}

async fn send(
    request: &TenantRequest<'_>,
    command: PullValues,
) -> Result<(Subscription, PulledValues), Box<Problem>> {
    let (row, response) = execute(request, SubscriptionAction::Pull(command)).await?;
    Ok((row, response.pulled.unwrap_or_default()))
}
