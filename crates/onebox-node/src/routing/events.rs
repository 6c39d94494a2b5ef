//! Reads the events of a tenant from the local replicas, across its moves.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::EventsQuery;
use onebox_replica::capabilities::events::EventPosition;
use onebox_replica::capabilities::moves::{Location, Residence};
use onebox_service::attempt::WatchId;
use onebox_service::delivery::{DeliveryCommand, EventsPage, Operation};
use onebox_service::{Code, Refusal, TenantId, Timestamp};
use onebox_store::LogIndex;
use tokio::time::Instant;

use crate::access::client_ids::{ClientIds, Position};
use crate::machine::clocks::Clocks;
use crate::partition::event_feed::{EventFormat, EventsRead, Found};
use crate::partition::handle::PartitionHandle;
use crate::partition::residences;
use crate::partitions::Partitions;
use crate::partitions::tenant_search::find_tenant;
use crate::routing::calls::deliver;
use crate::routing::personal_events;

/// The interval at which a live query runs if this replica lacks its key ranges.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A position in the events that a tenant has under one id in one partition.
type EventCursor = (Arc<PartitionHandle>, TenantId, EventPosition);

/// Returns the next events of a tenant, from the partition that recorded them.
pub(super) async fn read_events(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    query: EventsQuery,
) -> Result<EventsPage, Refusal> {
    let EventsQuery { after, types, limit, bytes, wait } = query;
    let has_position = after.is_some();
    let (handle, id) = find_tenant(partitions, tenant).await?;
    let (mut handle, mut id, mut after) = match after.as_deref() {
        None => first_position(partitions, tenant, &handle, id).await?,
        Some("now") => {
            // A node that has just started does not know yet that its last entries are committed.
            let last = handle.status().map_or(LogIndex(0), |status| status.replica.last);
            let entry = handle.published().max(last).next();
            (handle, id, EventPosition { entry, number: 0 })
        }
        Some(after) => event_position(partitions, tenant, (&handle, id), after).await?,
    };
    let (types, wait_until) = (&types[..], Instant::now() + wait);
    loop {
        let mut moves = handle.events.residences.changes();
        let residence = residences::of(&handle, id).await?;
        let subject = tenant;
        let read =
            EventsRead { tenant: id, subject, after, residence, types, limit, bytes, wait_until };
        let found = tokio::select! {
            found = handle.events.read(&handle, format, read) => found?,
            _ = moves.changed(), if residence.next.is_none() => continue,
        };
        match found {
            Found::Moved(next) => (handle, id, after) = start_of(partitions, tenant, next).await?,
            Found::Page(page) if has_position && !page.deleted_until.is_empty() => {
                let message = format!(
                    "`archive drop-originals` has deleted the events after this position; to \
                     continue without them, seek to {}",
                    page.deleted_until
                );
                return Err(Refusal::platform(Code::OutOfRange, message));
            }
            Found::Page(page) => {
                return personal_events::open(partitions, format, tenant, page, bytes).await;
            }
        }
    }
}

/// Waits for the next event of a tenant after a position. See [`Backend::changed`].
pub(super) async fn changed(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    position: &str,
    wait: Duration,
) -> Option<bool> {
    // The search caches the placement, which is missing if the query ran through a gateway node.
    let found = find_tenant(partitions, tenant).await;
    let handle = partitions.of_tenant(tenant);
    let wait_until = Instant::now() + wait;
    let position = ClientIds::read(position);
    if position.is_some_and(|position| position.partition != handle.partition) {
        // The tenant has moved.
        return (!handle.is_stopping()).then_some(true);
    }
    let last = position.map_or_else(|| handle.published(), |read| read.index);
    let after = EventPosition { entry: last.next(), number: 0 };
    let event = match found {
        Ok((_, id)) => {
            let (subject, types) = (tenant, &[][..]);
            let (limit, bytes, residence) = (1, 1, Residence::default());
            let read = EventsRead {
                tenant: id,
                subject,
                after,
                residence,
                types,
                limit,
                bytes,
                wait_until,
            };
            handle.events.read(&handle, format, read).await.map(|_| ())
        }
        Err(refusal) => Err(refusal),
    };
    if event.is_err() && !handle.is_stopping() {
        tokio::time::sleep_until(wait_until).await;
    }
    (!handle.is_stopping()).then(|| handle.published() > last)
}

/// See [`Backend::query_changed`].
pub(super) async fn query_changed(
    handle: Arc<PartitionHandle>,
    at: LogIndex,
    query: WatchId,
    wait: Duration,
) -> Option<bool> {
    let changed = handle.watched.changed(query, at, handle.uptime(), wait).await;
    if changed.is_none() && handle.published() <= at && !handle.is_stopping() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    (!handle.is_stopping()).then_some(changed.unwrap_or(true))
}

/// See [`Backend::find_position`].
pub(super) async fn find_position(
    partitions: &Partitions,
    tenant: &str,
    start: String,
    deadline: Duration,
) -> Result<String, Refusal> {
    let (handle, id) = find_tenant(partitions, tenant).await?;
    // This node may lag. The response of the leader has the position of the newest write.
    let list = DeliveryCommand::new("", Operation::List(()));
    let (_, partition, last) = deliver(partitions, tenant, &list, deadline).await?;
    if partition != handle.partition {
        return Err(residences::lagging());
    }
    let in_future = || {
        let message = format!("the position {start:?} is in the future; use now for new events");
        Err(Refusal::platform(Code::OutOfRange, message))
    };
    if ClientIds::read_event(&start).is_some() {
        let (of, _, after) = event_position(partitions, tenant, (&handle, id), &start).await?;
        let exists = of.partition != partition || after.entry <= last.next();
        return if exists { Ok(start) } else { in_future() };
    }
    let (handle, id, mut after) = match (&start[..], Timestamp::read(&start)) {
        ("beginning", _) => first_position(partitions, tenant, &handle, id).await?,
        ("now", _) => (handle, id, EventPosition { entry: last.next(), number: 0 }),
        (_, Ok(time)) => {
            let time = time.to_log_time().unwrap_or_default();
            if time > Clocks::start().read().wall {
                return in_future();
            }
            let (mut handle, mut id, _) = first_position(partitions, tenant, &handle, id).await?;
            let last = loop {
                let residence = residences::of(&handle, id).await?;
                match residence.next {
                    Some(next) if residence.left_at < time.0 => {
                        (handle, id, _) = start_of(partitions, tenant, next).await?;
                    }
                    Some(_) => break LogIndex(residence.last_entry),
                    None if handle.partition == partition => break last,
                    None => return Err(residences::lagging()),
                }
            };
            let entry = handle.events.first_entry_at(&handle, time, last).await?;
            (handle, id, EventPosition { entry, number: 0 })
        }
        (_, Err(valid)) => {
            let message = format!(
                "{start:?} is not a position; use now, beginning, the id of an event, or {valid}"
            );
            return Err(Refusal::platform(Code::InvalidArgument, message));
        }
    };
    // The position names the oldest remaining entry, so that only a later deletion is an error.
    if after.entry == LogIndex(1) {
        let given_up = tokio::time::timeout(deadline / 2, handle.events.given_up(&handle)).await;
        after = given_up.ok().flatten().map_or(after, EventPosition::after);
    }
    Ok(handle.client_ids.write_event(handle.partition, id, after))
}

/// Returns the position before the first event of a tenant, in the partition that created it.
async fn first_position(
    partitions: &Partitions,
    tenant: &str,
    handle: &PartitionHandle,
    id: TenantId,
) -> Result<EventCursor, Refusal> {
    let own = Location { partition: handle.partition, tenant: id.0, after_entry: 0 };
    start_of(partitions, tenant, residences::of(handle, id).await?.origin.unwrap_or(own)).await
}

async fn start_of(
    partitions: &Partitions,
    tenant: &str,
    location: Location,
) -> Result<EventCursor, Refusal> {
    let handle = partitions.get(location.partition).ok_or_else(residences::lagging)?;
    // After a restore, another tenant can have the id.
    if residences::find(handle, location.id()).await?.0 != tenant {
        let message = format!(
            "a restore has discarded the events of {tenant:?} in partition {}; read from now",
            location.partition
        );
        return Err(Refusal::platform(Code::FailedPrecondition, message));
    }
    let entry = LogIndex(location.after_entry).next();
    Ok((Arc::clone(handle), location.id(), EventPosition { entry, number: 0 }))
}

/// Returns the position of an event whose id a client sent.
async fn event_position(
    partitions: &Partitions,
    name: &str,
    (serving, tenant): (&PartitionHandle, TenantId),
    id: &str,
) -> Result<EventCursor, Refusal> {
    let refuse = |code, message| Err(Refusal::platform(code, message));
    let invalid =
        || format!("{id:?} is not the id of an event; use an id that this service returned");
    let Some((Position { timeline, partition, .. }, of, event)) = ClientIds::read_event(id) else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let Some(handle) = partitions.get(partition).cloned() else {
        return refuse(Code::InvalidArgument, invalid());
    };
    let can_move = handle.partitions() > 1 && tenant != TenantId::DEFAULT;
    if (partition, of) != (serving.partition, tenant)
        && !(can_move && residences::find(&handle, of).await?.0 == name)
    {
        return refuse(
            Code::InvalidArgument,
            format!("the event {id:?} belongs to another tenant"),
        );
    }
    let current = handle.client_ids.timeline;
    if timeline == current {
        return Ok((handle, of, event));
    }
    let ended = handle.ended_timelines();
    if !ended.has_timeline(timeline) {
        return refuse(Code::InvalidArgument, invalid());
    }
    if !ended.has_position(current, timeline, event.last_entry()) {
        let message = format!(
            "the event {id:?} is from before a restore, which did not contain it; continue after \
             the last event that the backup contained"
        );
        return refuse(Code::FailedPrecondition, message);
    }
    Ok((handle, of, event))
}
