//! Opens the personal values in a page of events. Streams, subscriptions, Kafka topics and following
//! services all receive their events through this module.

use std::sync::Arc;

use onebox_gateway::erased;
use onebox_service::delivery::{CommittedEvent, EventsPage};
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Code, EventId, Outcome, Refusal, Sealed};

use crate::partition::event_feed::{EventFormat, stopping, unreadable};
use crate::partition::tenant_view::TenantView;
use crate::partitions::Partitions;
use crate::partitions::tenant_search::find_tenant;

/// Begins the last field of a CloudEvent. Within a string, its quotes would be escaped.
const DATA_FIELD: &str = ",\"data\":";

/// Opens a page. The page ends earlier if the clear events reach `bytes`.
pub(super) async fn open(
    partitions: &Partitions,
    format: &EventFormat,
    tenant: &str,
    mut page: EventsPage,
    mut bytes: usize,
) -> Outcome<EventsPage> {
    if page.events.iter().all(|event| event.sealed.is_none()) {
        return Ok(page);
    }
    // The tenant may have moved while the reader waited.
    let (handle, id) = find_tenant(partitions, tenant).await?;
    let view = TenantView::of(&handle, id)?;
    let format = Arc::clone(format);
    let task = erased::spawn_blocking(move || -> Outcome<EventsPage> {
        let opener = view.opener()?;
        for mut event in std::mem::take(&mut page.events) {
            if let Some(last) = page.events.last().filter(|_| bytes == 0) {
                page.next = last.position();
                page.is_at_end = false;
                break;
            }
            open_event(&opener, &format, &mut event)?;
            bytes = bytes.saturating_sub(event.json.len());
            page.events.push(event);
        }
        Ok(page)
    });
    task.await.map_err(|_| stopping())?
}

fn open_event(
    opener: &Opener<'_>,
    format: &EventFormat,
    event: &mut CommittedEvent,
) -> Outcome<()> {
    let Some(sealed) = &mut event.sealed else { return Ok(()) };
    let id = EventId(sealed.id);
    let (clear, persons) = opener
        .open_with_persons(Stored::Event(id), Sealed::from_stored(&sealed.data))
        .map_err(unreadable)?;
    sealed.persons = persons;
    let Some((_, data)) = format(id, &clear) else {
        let message = format!(
            "cannot decode the opened event {}; use a node with the newest version of the service",
            event.position()
        );
        return Err(Refusal::platform(Code::Internal, message));
    };
    let json = String::from_utf8_lossy(&event.json).into_owned();
    let (head, _) = json.split_once(DATA_FIELD).expect("each event has data");
    event.json = format!("{head}{DATA_FIELD}{data}}}").into();
    event.data = clear.into();
    Ok(())
}
