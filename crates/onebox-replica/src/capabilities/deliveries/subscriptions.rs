//! Creates, changes and leases named subscriptions.
//!
//! Invariant: only an operator and the holder of the newest lease change a position.
//!
//! ```text
//! node A   takes the lease (epoch 7), delivers event 1, and is suspended
//! node B   takes the lease (epoch 8), delivers events 1 to 9, and stores position 9
//! node A   stores position 1 with epoch 7: rejected
//! ```

use onebox_service::delivery::{
    Acquire, Advance, DeliveryResponse, ParkedEvent, Subscription, SubscriptionAction,
    WebhookUpdate,
};
use onebox_service::delivery_rows::{DeliveryRow, activate, deactivate};
use onebox_service::mutant::mutant;
use onebox_service::ordering::{OpenValue, OrderingField};
use onebox_service::{Code, Fault, Keyspace, KeyspaceMut, TenantId};

use super::open_values::{OpenValues, stored_values};
use super::{Scope, shortened, value_leases};
use crate::capabilities::seam::{CommandError, refuse};
use crate::limits::{PARKED_EVENTS_MAX, SECOND};

/// Executes an action on the subscription of `scope`.
pub(crate) fn execute(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    action: SubscriptionAction,
    subscriptions_max: usize,
    last_event: u64,
) -> Result<DeliveryResponse, CommandError> {
    let Scope { tenant, name, .. } = scope;
    let Some(mut row) = Subscription::get(space, tenant, &name)? else {
        let SubscriptionAction::Create(new) = action else {
            return refuse(Code::NotFound, format!("the tenant has no subscription {name:?}"));
        };
        return create(space, scope, new, subscriptions_max).map(response);
    };
    let (mut parked, mut open_values, mut pulled) = (Vec::new(), Vec::new(), None);
    let row = match action {
        SubscriptionAction::Get(()) => {
            parked = parked_events(space, tenant, name, 0, PARKED_EVENTS_MAX)?;
            if row.parallel.as_ref().is_some_and(|it| it.failing_values > 0) {
                open_values = stored_values(space, scope)?;
                open_values.retain(|open| !open.error.is_empty());
            }
            row
        }
        // A client repeats its request after a lost response.
        SubscriptionAction::Create(new) if has_same_settings(&row, &new) => {
            match new.order_by.filter(|field| row.order_by.as_ref() != Some(field)) {
                Some(field) => change_field(space, scope, row, field, last_event)?,
                None => row,
            }
        }
        SubscriptionAction::Create(_) => {
            let message = format!(
                "the subscription {name:?} exists with other settings; update or delete it"
            );
            return refuse(Code::AlreadyExists, message);
        }
        SubscriptionAction::Delete(()) => delete(space, scope).map(|()| row)?,
        SubscriptionAction::SetPaused(is_paused) => {
            end_lease(space, scope, Subscription { is_paused, ..row })?
        }
        SubscriptionAction::Seek(position) => {
            restart(space, scope, Subscription { position, ..row })?
        }
        SubscriptionAction::Resend(()) => {
            let resend_from = u64::from(row.parked > 0);
            end_lease(space, scope, Subscription { resend_from, ..row })?
        }
        SubscriptionAction::Update(_) if row.topic().is_some() => {
            let message = format!("{name:?} writes to a topic; only a webhook can be updated");
            return refuse(Code::FailedPrecondition, message);
        }
        SubscriptionAction::Update(_) if row.url.is_empty() => {
            let message = format!("workers pull {name:?}; only a webhook can be updated");
            return refuse(Code::FailedPrecondition, message);
        }
        SubscriptionAction::Update(it) if it.requests_max.is_some() && row.parallel.is_none() => {
            let message = format!(
                "{name:?} is not parallel; create a webhook with an ordering field at its position"
            );
            return refuse(Code::FailedPrecondition, message);
        }
        SubscriptionAction::Update(update) => end_lease(space, scope, updated(row, update, scope))?,
        SubscriptionAction::Acquire(_) if row.parallel.is_some() && row.url.is_empty() => {
            let message = format!("{name:?} is parallel; pull it at a node of the newest release");
            return refuse(Code::FailedPrecondition, message);
        }
        SubscriptionAction::Acquire(request) => {
            open_values = stored_values(space, scope)?;
            acquire(space, scope, row, &request)?
        }
        SubscriptionAction::Pull(request) => {
            pulled = Some(value_leases::pull(space, scope, &mut row, &request)?);
            row
        }
        SubscriptionAction::Acknowledge(pull) if row.parallel.is_some() => {
            if !value_leases::acknowledge(space, scope, &mut row, pull)? {
                return lease_has_ended(name);
            }
            row
        }
        SubscriptionAction::Acknowledge(epoch) if epoch != row.epoch || row.pulled.is_empty() => {
            return lease_has_ended(name);
        }
        SubscriptionAction::Acknowledge(_) => {
            let row = Subscription { position: row.pulled.clone(), leased_until: 0, ..row };
            row.put(space, tenant, &name).map(|()| row)?
        }
        SubscriptionAction::Advance(progress) => advance(space, scope, row, progress, last_event)?,
    };
    Ok(DeliveryResponse { parked, open_values, pulled, ..response(row) })
}

/// Returns the parked events of a subscription from a sequence on.
pub(crate) fn parked_events(
    space: &dyn Keyspace,
    tenant: TenantId,
    name: &str,
    from: u64,
    limit: usize,
) -> Result<Vec<ParkedEvent>, Fault> {
    ParkedEvent::range(space, tenant, (&(name, from), &(name, u64::MAX)), limit)
}

fn response(row: Subscription) -> DeliveryResponse {
    DeliveryResponse { subscriptions: vec![row], ..DeliveryResponse::default() }
}

fn has_same_settings(row: &Subscription, new: &Subscription) -> bool {
    let options = |it: &Subscription| (it.park_after, it.park_after_seconds, it.pauses_if_gone);
    let ordering = |it: &Subscription| {
        let field = it.order_by.as_ref().map(|field| field.name.clone());
        (field, it.parallel.as_ref().map(|parallel| parallel.requests_max))
    };
    ordering(row) == ordering(new)
        && (&row.types, &row.url, options(row)) == (&new.types, &new.url, options(new))
}

fn updated(mut row: Subscription, update: WebhookUpdate, scope: Scope<'_>) -> Subscription {
    // A repeated request must not replace the old secret.
    if let Some(secret) = update.secret.filter(|secret| *secret != row.secret) {
        row.old_secret = std::mem::replace(&mut row.secret, secret);
        row.old_secret_until = scope.now.plus_micros(u64::from(update.overlap_seconds) * SECOND).0;
    }
    if let Some((parallel, requests_max)) = row.parallel.as_mut().zip(update.requests_max) {
        parallel.requests_max = requests_max;
    }
    Subscription {
        url: update.url.unwrap_or(row.url),
        park_after: update.park_after.unwrap_or(row.park_after),
        park_after_seconds: update.park_after_seconds.unwrap_or(row.park_after_seconds),
        pauses_if_gone: update.pauses_if_gone.unwrap_or(row.pauses_if_gone),
        rejections: 0,
        ..row
    }
}

fn create(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    new: Subscription,
    max: usize,
) -> Result<Subscription, CommandError> {
    if Subscription::all(space, scope.tenant, max)?.len() == max {
        let message =
            format!("the tenant has reached its quota of {max} subscriptions; delete one");
        return refuse(Code::ResourceExhausted, message);
    }
    Ok(restart(space, scope, Subscription { name: scope.name.to_owned(), ..new })?)
}

/// Follows a build that has added the ordering field to further events, which changes their values.
fn change_field(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    mut row: Subscription,
    field: OrderingField,
    last_event: u64,
) -> Result<Subscription, Fault> {
    if row.topic().is_none() {
        return restart(space, scope, Subscription { order_by: Some(field), ..row });
    }
    // A recorded event may be in the topic already. It must repeat in the same series and
    // partition, or a consumer would execute it twice.
    let has_changed = row.order_by.get_or_insert_default().add_places(field, last_event + 1);
    if has_changed { end_lease(space, scope, row) } else { Ok(row) }
}

/// Lets all values continue at the position of the row.
fn restart(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    row: Subscription,
) -> Result<Subscription, Fault> {
    let mut row = Subscription { rejections: 0, error: String::new(), ..row };
    if row.topic().is_some() {
        // In the old series, consumers would drop earlier events that they have never received.
        row.series = scope.next_epoch(row.epoch);
        row.partitioning = None;
        row.oversized_event.clear();
        for place in row.order_by.iter_mut().flat_map(|field| &mut field.places) {
            place.since = 0;
        }
    }
    OpenValues::at(row.position.clone()).replace(space, scope, &mut row)?;
    end_lease(space, scope, row)
}

fn delete(
    space: &mut dyn KeyspaceMut,
    scope @ Scope { tenant, name, .. }: Scope<'_>,
) -> Result<(), Fault> {
    for event in parked_events(space, tenant, name, 0, PARKED_EVENTS_MAX)? {
        ParkedEvent::delete(space, tenant, &(name, event.sequence))?;
    }
    for open in stored_values(space, scope)? {
        OpenValue::delete(space, tenant, &(name, open.value.as_str()))?;
    }
    deactivate::<Subscription>(space, tenant, name)?;
    Subscription::delete(space, tenant, &name)
}

/// Stores the change of an operator with a new epoch, so that no lease holder overwrites it.
fn end_lease(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    row: Subscription,
) -> Result<Subscription, Fault> {
    let row = Subscription {
        epoch: scope.next_epoch(row.epoch),
        leased_until: 0,
        pulled: String::new(),
        ..row
    };
    match row.url.is_empty() || row.is_paused {
        true => deactivate::<Subscription>(space, scope.tenant, scope.name)?,
        false => activate::<Subscription>(space, scope.tenant, scope.name)?,
    }
    row.put(space, scope.tenant, &scope.name)?;
    Ok(row)
}

fn acquire(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    mut row: Subscription,
    request: &Acquire,
) -> Result<Subscription, CommandError> {
    let is_unchanged = (row.epoch, &row.position) == (request.epoch, &request.position);
    if !is_unchanged || row.is_paused || row.leased_until > scope.now.0 {
        let message = format!("the subscription {:?} is leased, paused or changed", scope.name);
        return refuse(Code::Aborted, message);
    }
    row.epoch = scope.next_epoch(row.epoch);
    row.pulled.clone_from(&request.pulled);
    row.leased_until = scope.now.plus_micros(request.micros).0;
    row.put(space, scope.tenant, &scope.name)?;
    Ok(row)
}

fn advance(
    space: &mut dyn KeyspaceMut,
    scope @ Scope { tenant, name, .. }: Scope<'_>,
    mut row: Subscription,
    Advance {
        epoch,
        position,
        rejections,
        error,
        park,
        resent,
        pauses,
        progress,
        topic_partitions,
        oversized_event,
    }: Advance,
    last_event: u64,
) -> Result<Subscription, CommandError> {
    if epoch != row.epoch && !mutant("completion of an old lease accepted") {
        return lease_has_ended(name);
    }
    if resent > 0 {
        row.parked -= u32::from(ParkedEvent::get(space, tenant, &(name, resent))?.is_some());
        ParkedEvent::delete(space, tenant, &(name, resent))?;
        let next = parked_events(space, tenant, name, resent, 1)?;
        row.resend_from = next.first().map_or(0, |event| event.sequence);
    }
    if let Some(mut event) = park.filter(|_| !mutant("parked event not stored")) {
        let key = (name, event.sequence);
        // After a seek, the same event can be parked again.
        row.parked += u32::from(ParkedEvent::get(space, tenant, &key)?.is_none());
        event.error = shortened(&event.error);
        event.put(space, tenant, &key)?;
    }
    let mut row = Subscription { position, rejections, error: shortened(&error), ..row };
    if row.topic().is_some() {
        row.oversized_event = oversized_event;
        let old = row.partitioning.unwrap_or_default();
        if let Some(partitions) = topic_partitions.filter(|it| *it != old.partitions) {
            row.partitioning = Some(old.changed(partitions, last_event));
        }
    }
    if let Some(progress) = progress {
        OpenValues::from(progress).replace(space, scope, &mut row)?;
    }
    if pauses {
        return Ok(end_lease(space, scope, Subscription { is_paused: true, ..row })?);
    }
    row.put(space, tenant, &name)?;
    Ok(row)
}

fn lease_has_ended<T>(name: &str) -> Result<T, CommandError> {
    let message =
        format!("the lease of the subscription {name:?} has ended; its events may arrive again");
    refuse(Code::Aborted, message)
}
