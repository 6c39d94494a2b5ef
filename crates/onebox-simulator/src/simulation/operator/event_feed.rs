//! Searches the events of a tenant on one machine, as its node does for webhooks and for other
//! services. The search decides from the state of the replica, and reads the recorded log.

use onebox_replica::capabilities::deliveries::dispatcher::TaskId;
use onebox_replica::capabilities::events::{
    EventCursor, EventPosition, PageEnd, PageRequest, PageSearch, SearchStep, SearchedReplica,
};
use onebox_replica::capabilities::moves::{Location, Residence};
use onebox_replica::{EndedTimelines, Replica};
use onebox_service::delivery::{CommittedEvent, EventsPage, ReadEvents};
use onebox_service::{Code, Outcome, Refusal};
use onebox_store::LogIndex;

use crate::invariants::tenants::webhooks_get_all_events::add_ordering_field;
use crate::register::notes;
use crate::simulation::Simulation;
use crate::simulation::event::Event;
use crate::simulation::operator::second_service::FOLLOWED_ONE_IN;
use crate::world::callers::Origin;

/// Microseconds between two steps of a search that waits for events.
const POLL_INTERVAL: u64 = 200_000;
/// The entries of one read.
const READ_ENTRIES_MAX: u64 = 64;

/// The recipient of a page.
pub(crate) enum Reader {
    Webhook(Origin),
    /// A task of the second service, and the incarnation of its machine.
    SecondService(TaskId, u64),
}

/// A request for events.
pub(crate) struct Search {
    reader: Reader,
    machine: usize,
    incarnation: u64,
    tenant: usize,
    read: ReadEvents,
    wait_until: u64,
    /// `None` before the first step.
    cursor: Option<EventCursor>,
    page: Option<(PageSearch, Residence)>,
    events: Vec<CommittedEvent>,
}

struct Searched<'r>(&'r Replica);

impl SearchedReplica for Searched<'_> {
    fn published(&self) -> LogIndex {
        self.0.view().position().index
    }

    fn unreadiness(&self) -> Option<String> {
        let readiness = self.0.readiness(&self.0.status());
        (!readiness.is_ready()).then(|| format!("{readiness:?}"))
    }

    fn is_fenced(&self) -> bool {
        false
    }
}

fn unavailable<E>(_: E) -> Refusal {
    Refusal::platform(Code::Unavailable, "the node does not respond, or lacks the tenant")
}

impl Simulation {
    pub(crate) fn begin_search(
        &mut self,
        reader: Reader,
        machine: usize,
        tenant: &str,
        read: ReadEvents,
    ) {
        let tenant = self.tenants.named(tenant).expect("readers know only existing tenants");
        let (incarnation, wait_until) =
            (self.machines[machine].incarnation, self.now + 1_000 * u64::from(read.wait_ms));
        let (cursor, page, events) = Default::default();
        let search =
            Search { reader, machine, incarnation, tenant, read, wait_until, cursor, page, events };
        self.at(self.now + self.plan.link_delay.0, Event::Search(Box::new(search)));
    }

    pub(crate) fn continue_search(&mut self, mut search: Box<Search>) {
        let page = self.search(&mut search);
        if self.machines[search.machine].has_lost_power() {
            self.power_loss(search.machine);
        }
        match (page.transpose(), search.reader) {
            (None, reader) => {
                search.reader = reader;
                self.at(self.now + POLL_INTERVAL, Event::Search(search));
            }
            (Some(page), Reader::Webhook(origin)) => {
                let completion = page.map_or_else(
                    Into::into,
                    onebox_replica::capabilities::deliveries::dispatcher::Completion::Read,
                );
                self.schedule_completion(origin, completion);
            }
            (Some(page), Reader::SecondService(task, incarnation)) => {
                self.receive_page((task, incarnation), search.machine, page);
            }
        }
    }

    /// Returns `None` while the search waits.
    fn search(&self, search: &mut Search) -> Outcome<Option<EventsPage>> {
        let (machine, client) = (search.machine, self.endpoint_of(0));
        let is_cut = self.network.is_cut(machine, client) || self.network.is_cut(client, machine);
        if !self.is_running(machine, search.incarnation)
            || self.paused_until(machine).is_some()
            || (is_cut && matches!(search.reader, Reader::SecondService(..)))
        {
            return Err(unavailable(()));
        }
        let mut cursor = search.cursor.map_or_else(|| self.first_cursor(search), Ok)?;
        loop {
            search.cursor = Some(cursor);
            let replica = self.replica_of(machine, cursor.partition)?;
            let found = Residence::find(replica.view(), cursor.tenant).map_err(unavailable)?;
            let (_, residence) = found.ok_or(()).map_err(unavailable)?;
            let mut page = match search.page.take().filter(|(_, known)| *known == residence) {
                Some((page, _)) => page,
                None => self.begin_page(search, cursor, residence),
            };
            match page.step(self.now, &Searched(replica))? {
                SearchStep::Skip(query) => {
                    page.skip(Some(query.run(replica.view()).map_err(unavailable)?));
                    search.page = Some((page, residence));
                }
                SearchStep::Read(from, last) => {
                    self.read_events_of(
                        search,
                        &mut page,
                        (from, last.min(LogIndex(from.0 + READ_ENTRIES_MAX))),
                    );
                    search.page = Some((page, residence));
                }
                SearchStep::Wait(_) => {
                    search.page = Some((page, residence));
                    return Ok(None);
                }
                SearchStep::Moved(next) => cursor = self.cursor_at(next),
                SearchStep::Page(PageEnd { next, is_at_end, passed }) => {
                    let next = EventCursor { position: next, ..cursor }.to_string();
                    let (events, passed) = (std::mem::take(&mut search.events), Some(passed));
                    return Ok(Some(EventsPage {
                        events,
                        next,
                        is_at_end,
                        passed,
                        deleted_until: String::new(),
                    }));
                }
            }
        }
    }

    fn replica_of(&self, machine: usize, partition: u32) -> Outcome<&Replica> {
        let holder = &self.machines[self.holder_for(machine, partition as usize)];
        holder.running(partition as usize).map(|it| &it.replica).ok_or_else(|| unavailable(()))
    }

    fn cursor_at(&self, location: Location) -> EventCursor {
        let (partition, position) =
            (location.partition, EventPosition::after(LogIndex(location.after_entry)));
        EventCursor { timeline: self.timeline, partition, tenant: location.id(), position }
    }

    fn first_cursor(&self, search: &Search) -> Outcome<EventCursor> {
        let view = |partition| self.replica_of(search.machine, partition).map(Replica::view);
        if let Some(cursor) = EventCursor::parse(&search.read.after) {
            let ended = EndedTimelines::read(view(cursor.partition)?).map_err(unavailable)?;
            return match ended.has_position(
                self.timeline,
                cursor.timeline,
                cursor.position.last_entry(),
            ) {
                true => Ok(EventCursor { timeline: self.timeline, ..cursor }),
                false if !ended.has_timeline(cursor.timeline) => Err(unavailable(())),
                false => Err(Refusal::platform(Code::FailedPrecondition, "the event is lost")),
            };
        }
        let served = self.tenants.all[search.tenant].history.served;
        let (partition, id) = served.ok_or(()).map_err(unavailable)?;
        let own = Location { partition: partition as u32, tenant: id.0, after_entry: 0 };
        let found = Residence::find(view(own.partition)?, id).map_err(unavailable)?;
        Ok(self.cursor_at(found.ok_or(()).map_err(unavailable)?.1.origin.unwrap_or(own)))
    }

    fn begin_page(&self, search: &Search, cursor: EventCursor, residence: Residence) -> PageSearch {
        let (tenant, after, wait_until) = (cursor.tenant, cursor.position, search.wait_until);
        let (limit, bytes) = (search.read.limit as usize, usize::MAX);
        let request = PageRequest { tenant, residence, after, limit, bytes, wait_until };
        PageSearch::new(self.now, request)
    }

    /// Adds the events of some entries. Each event stands for itself with a note of its hash.
    fn read_events_of(
        &self,
        search: &mut Search,
        page: &mut PageSearch,
        (from, last): (LogIndex, LogIndex),
    ) {
        let cursor = search.cursor.expect("the search has begun");
        let all = &self.partitions[cursor.partition as usize].checker.events;
        let [from, to] = [from, last.next()].map(|at| all.partition_point(|(_, it)| it.entry < at));
        let one_in = if matches!(search.reader, Reader::Webhook(_)) { 1 } else { FOLLOWED_ONE_IN };
        page.add(
            last,
            &all[from..to],
            |event| *event,
            |&(_, position)| {
                let sequence =
                    Some(position.number).filter(|number| number.is_multiple_of(one_in))?;
                let (.., hash) =
                    self.tenants.all[search.tenant].history.events[sequence as usize - 1];
                let (id, name) = (
                    EventCursor { position, ..cursor }.to_string().into(),
                    notes::FOLLOWED_EVENT.into(),
                );
                let mut data = notes::of_hash(hash);
                if matches!(search.reader, Reader::Webhook(_)) {
                    add_ordering_field(sequence, &mut data);
                }
                let (data, json) = (data.into(), "{}".into());
                search.events.push(CommittedEvent {
                    time: 0,
                    id,
                    sequence,
                    name,
                    data,
                    json,
                    sealed: None,
                });
                Some(1)
            },
        );
    }
}
