//! The operation `events`: the events of a tenant from the newest to the oldest, across its moves.
//!
//! The log has no index by type or content. A page therefore ends after a bounded search, possibly
//! without an event, and names the position at which the search continues.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;
use std::time::Instant;

use onebox_admin::{EventPage, EventQuery, LoggedEvent};
use onebox_replica::capabilities::events::{EventCursor, EventPosition, empty_until, find_entries};
use onebox_service::keyspace::Direction;
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Outcome, TenantId};
use onebox_store::LogIndex;
use serde_json::{Value, json};

use super::backward_log::{BackwardLog, Logged};
use super::data::{Page, matches, timestamp};
use super::limits::LOG_SEARCH_TIME_MAX;
use super::{AdminApi, invalid, unreadable};
use crate::access::client_ids::ClientIds;
use crate::partition::event_feed::EventFormat;
use crate::partition::handle::PartitionHandle;
use crate::partition::handle::published::view_of;
use crate::partition::residences;
use crate::partition::tenant_view::TenantView;
use crate::partitions::tenant_search::find_tenant;

/// The part of one log that can contain the events of a tenant under one id.
pub(super) struct Stay {
    pub(super) handle: Arc<PartitionHandle>,
    pub(super) tenant: TenantId,
    pub(super) entries: RangeInclusive<u64>,
}

/// Returns the view that opens the events of all stays.
pub(super) fn current_view(stays: &[Stay]) -> Outcome<TenantView> {
    let current = stays.last().expect("a tenant has a current stay");
    TenantView::of(&current.handle, current.tenant)
}

/// The number of a stay, and a position in its log. Later events have greater places.
type Place = (usize, EventPosition);

/// A search for the events between two places, without these places.
struct Search {
    after: Place,
    /// Moves back with each searched event.
    before: Place,
    /// The full or the short name of the wanted events. Empty for all.
    type_name: String,
    terms: String,
    format: EventFormat,
    ids: ClientIds,
    page: Page<LoggedEvent>,
}

#[derive(PartialEq)]
enum End {
    /// The page is full, or its time is over.
    Page,
    /// No wanted event remains.
    History,
    /// This node lacks the next older entries.
    Gap,
}

impl AdminApi {
    pub(super) async fn event_history(
        &self,
        tenant: &str,
        query: EventQuery,
    ) -> Outcome<EventPage> {
        let stays = self.stays(tenant).await?;
        let current = stays.len() - 1;
        let newest = (current, EventPosition::after(LogIndex(*stays[current].entries.end())));
        let oldest = (0, EventPosition::after(LogIndex(0)));
        let ids = self.partitions.first().client_ids;
        let search = Search {
            after: requested_place(&query.after, "after", &stays)?.unwrap_or(oldest),
            before: requested_place(&query.before, "before", &stays)?.unwrap_or(newest),
            type_name: query.r#type,
            terms: query.search.to_lowercase(),
            format: Arc::clone(&self.formats.event),
            ids,
            page: Page::default(),
        };
        let (search, end) = self.search_events(search, &stays).await?;
        let id = |(stay, position): Place| {
            ids.write_event(stays[stay].handle.partition, stays[stay].tenant, position)
        };
        Ok(EventPage {
            events: search.page.items,
            next: (end == End::Page).then(|| id(search.before)),
            newest: id(newest),
            lacks_older: end == End::Gap,
        })
    }

    async fn search_events(&self, mut search: Search, stays: &[Stay]) -> Outcome<(Search, End)> {
        let began = Instant::now();
        for number in (search.after.0..=search.before.0).rev() {
            let Stay { handle, tenant, entries } = &stays[number];
            let (tenant, (mut first, mut last)) = (*tenant, entries.clone().into_inner());
            if number == search.after.0 {
                first = first.max(search.after.1.entry.0);
            }
            if number == search.before.0 {
                last = last.min(search.before.1.last_entry().0);
            }
            let mut log = BackwardLog::new(handle, first..=last);
            while let Some(LogIndex(unread)) = log.unread() {
                let view = handle.published_view();
                let find = move || match view {
                    Some(view) => find_entries(&view, tenant, first..=unread, Direction::Backward),
                    None => Ok(Some(first..=unread)),
                };
                let Some(own) = self.read(move || find().map_err(unreadable)).await? else { break };
                let Some(window) = log.next_within(own).await? else { break };
                let view = current_view(stays)?;
                let step = move || {
                    let opener = view.opener()?;
                    let end =
                        window.search(tenant, |logged| search.add(&opener, number, logged))?;
                    Ok((search, end.transpose()?))
                };
                search = match self.read(step).await? {
                    (search, Some(end)) => return Ok((search, end)),
                    (search, None) => search,
                };
                if let Some(unread) = log.unread().filter(|_| began.elapsed() > LOG_SEARCH_TIME_MAX)
                {
                    search.before = (number, EventPosition::after(unread));
                    return Ok((search, End::Page));
                }
            }
            if log.lacks_entries() {
                return Ok((search, End::Gap));
            }
        }
        Ok((search, End::History))
    }

    /// Returns the stays of a tenant. The last one is the current one.
    pub(super) async fn stays(&self, name: &str) -> Outcome<Vec<Stay>> {
        let (handle, tenant) = find_tenant(&self.partitions, name).await?;
        let (mut stays, mut next) = (Vec::new(), residences::of(&handle, tenant).await?.origin);
        while let Some(at) = next.filter(|at| (at.partition, at.id()) != (handle.partition, tenant))
        {
            let former = self.partitions.get(at.partition).ok_or_else(residences::lagging)?;
            let (owner, residence) = residences::find(former, at.id()).await?;
            // After a restore, another tenant can have the id.
            next = residence.next.filter(|_| owner == name);
            if next.is_some() {
                let entries = at.after_entry + 1..=residence.last_entry;
                stays.push(Stay { handle: Arc::clone(former), tenant: at.id(), entries });
            } else if owner == name {
                return Err(residences::lagging());
            }
        }
        let view = view_of(&handle)?;
        let last = view.position().index.0;
        let empty = self.read(move || empty_until(&view, tenant, 0).map_err(unreadable)).await?;
        let first = empty.0.max(next.map_or(0, |arrival| arrival.after_entry)) + 1;
        stays.push(Stay { handle, tenant, entries: first..=last });
        Ok(stays)
    }
}

impl Search {
    fn add(
        &mut self,
        opener: &Opener<'_>,
        stay: usize,
        logged: &Logged<'_>,
    ) -> ControlFlow<Outcome<End>> {
        for event in Vec::from_iter(logged.private.events()).into_iter().rev() {
            let place = (stay, EventPosition { entry: logged.entry, number: event.number });
            if place >= self.before || place <= self.after {
                continue;
            }
            self.page.admit(&[], event.data.len()).map_break(|()| Ok(End::Page))?;
            self.before = place;
            let clear = match opener.open(Stored::Event(event.id), event.data) {
                Ok(clear) => clear,
                Err(fault) => return ControlFlow::Break(Err(unreadable(fault))),
            };
            // An event of a newer build has no format.
            if let Some((name, data)) = (self.format)(event.id, &clear) {
                self.add_if_wanted(logged, place.1, &name, &data);
            }
            if event.number == 1 {
                return ControlFlow::Break(Ok(End::History));
            }
        }
        ControlFlow::Continue(())
    }

    fn add_if_wanted(&mut self, logged: &Logged<'_>, at: EventPosition, name: &str, data: &str) {
        let short_name = name.rsplit('.').next().unwrap_or(name);
        if !["", name, short_name].contains(&&self.type_name[..]) {
            return;
        }
        let data: Value = serde_json::from_str(data).unwrap_or_default();
        let Logged { record, partition, .. } = logged;
        let cause = json!({ "method": record.method, "caller": record.caller });
        if self.terms.split_whitespace().all(|term| matches(&data, term) || matches(&cause, term)) {
            self.page.items.push(LoggedEvent {
                id: self.ids.write_event(*partition, record.tenant, at),
                sequence: at.number.to_string(),
                time: timestamp(logged.time),
                r#type: name.into(),
                data,
                method: record.method.into(),
                caller: record.caller.into(),
                request: logged.request(),
                position: self.ids.write(*partition, at.entry),
            });
        }
    }
}

fn requested_place(text: &str, name: &str, stays: &[Stay]) -> Outcome<Option<Place>> {
    let find = |EventCursor { timeline, partition, tenant, position }| {
        let is_named = |Stay { handle, tenant: id, .. }: &Stay| {
            (handle.client_ids.timeline, handle.partition, *id) == (timeline, partition, tenant)
        };
        Some((stays.iter().position(is_named)?, position))
    };
    let parse = |text| {
        EventCursor::parse(text).and_then(find).ok_or_else(|| {
            invalid(format!("parameter {name}: use the id of an event of this tenant"))
        })
    };
    Some(text).filter(|text| !text.is_empty()).map(parse).transpose()
}
