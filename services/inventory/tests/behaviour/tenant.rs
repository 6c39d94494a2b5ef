//! Runs the service for one tenant as a replica does: executes requests, undoes failed ones, and
//! replays events.

use std::fmt;
use std::ops::ControlFlow;

use inventory::*;
use onebox::private::prost::Message;
use onebox_service::compaction::{self, Cursor, StreamEvent};
use onebox_service::execute::{self, RecordedEvents};
use onebox_service::timer::{self, TimerId};
use onebox_service::{
    Budget, Context, EncodedEvent, EventId, Failure, Method, Reader, Refusal, Service, TenantId,
    Time, version,
};

use crate::keyspace::MemoryRows;

const CONTEXT: Context = Context {
    tenant: TenantId::DEFAULT,
    now: Time(1),
    seed: 1,
    caller: &onebox_service::ANONYMOUS,
    budget: Budget {
        rows_read_max: 100_000,
        rows_written_max: 100_000,
        scan_steps_max: 100_000,
        bytes_max: 1 << 24,
        events_max: 10_000,
        new_ids_max: 10_000,
        key_bytes_max: 1024,
    },
    trigger: onebox_service::Trigger::None,
};

/// A method whose messages implement `Debug` and can be compared.
pub(crate) trait ComparableMethod:
    Method<Request: fmt::Debug, Response: fmt::Debug + PartialEq>
{
}
impl<M: Method<Request: fmt::Debug, Response: fmt::Debug + PartialEq>> ComparableMethod for M {}

/// An encoded event.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RecordedEvent {
    event: EventId,
    bytes: Vec<u8>,
}

pub(crate) struct Tenant {
    rows: MemoryRows,
    log: Vec<RecordedEvent>,
    budget: Budget,
    query_budget: Budget,
}

impl Default for Tenant {
    fn default() -> Tenant {
        Tenant::with_budgets(CONTEXT.budget, CONTEXT.budget)
    }
}

impl Tenant {
    pub(crate) fn with_budgets(budget: Budget, query_budget: Budget) -> Tenant {
        Tenant { rows: empty_rows(), log: Vec::new(), budget, query_budget }
    }

    /// Returns a tenant of a cluster that has not activated a later version of `apply`.
    pub(crate) fn with_version(active: u32) -> Tenant {
        let mut tenant = Tenant::default();
        version::set_active(&mut tenant.rows, active).unwrap();
        tenant
    }

    /// Applies an event without a request.
    pub(crate) fn given(&mut self, event: impl Into<EncodedEvent>) {
        let EncodedEvent { event, bytes } = event.into();
        let events = [RecordedEvent { event, bytes }];
        replay(&events, &mut self.rows);
        self.log.extend(events);
    }

    /// Fires each timer once. Returns false if there is none that succeeds.
    pub(crate) fn step(&mut self) -> bool {
        let (mut timers, logged) = (Vec::new(), self.log.len());
        let mut collect = |timer| {
            timers.push(timer);
            ControlFlow::Continue(())
        };
        timer::list(&self.rows, CONTEXT.tenant, TimerId(0), &mut collect).unwrap();
        for timer in timers {
            let name = timer.request.as_ref().unwrap().name().trim_start_matches("inventory.v1.");
            let method = Inventory.schema().method(name.trim_end_matches("Request")).unwrap();
            let context = Context { budget: self.budget, ..CONTEXT };
            let mut recorded = RecordedEvents::default();
            match execute::fire(&Inventory, method, &timer, &mut self.rows, &context, &mut recorded)
            {
                Ok(_) => self.log.extend(
                    recorded
                        .iter()
                        .map(|(event, bytes)| RecordedEvent { event, bytes: bytes.into() }),
                ),
                Err(Failure::Refused(refusal)) if refusal.kind.ends_with("ReturnBlocked") => {
                    self.rows = empty_rows();
                    replay(&self.log, &mut self.rows);
                }
                Err(failure) => panic!("{name} failed: {failure:?}"),
            }
        }
        self.log.len() > logged
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Reader<'_>) -> T) -> T {
        execute::with_reader(&Inventory, &self.rows, &CONTEXT, read).unwrap()
    }

    /// Executes a request. Undoes its writes if it is refused, and otherwise checks that replaying
    /// its events writes the same rows.
    pub(crate) fn execute<M: ComparableMethod>(
        &mut self,
        request: &M::Request,
    ) -> Result<(M::Response, Vec<RecordedEvent>), Refusal> {
        let (method, mut recorded, before) = (M::ID, RecordedEvents::default(), self.rows.clone());
        let outcome = execute::execute(
            &Inventory,
            method,
            &request.encode_to_vec(),
            &mut self.rows,
            &Context { budget: self.budget, ..CONTEXT },
            &mut recorded,
        );
        let response = match outcome {
            Ok(response) => response,
            Err(Failure::Refused(refusal)) => {
                self.rows = before;
                return Err(refusal);
            }
            Err(failure) => panic!("{} failed: {failure:?}", M::NAME),
        };
        let events: Vec<RecordedEvent> = recorded
            .iter()
            .map(|(event, bytes)| RecordedEvent { event, bytes: bytes.to_vec() })
            .collect();
        let mut replayed = before;
        replay(&events, &mut replayed);
        assert_eq!(
            replayed,
            self.rows,
            "replaying the events of {} should write the same rows",
            M::NAME
        );
        self.log.extend_from_slice(&events);
        Ok((M::Response::decode(&response[..]).unwrap(), events))
    }

    pub(crate) fn query<M: ComparableMethod>(
        &self,
        request: &M::Request,
    ) -> Result<M::Response, Refusal> {
        let context = Context { budget: self.query_budget, ..CONTEXT };
        match execute::query(&Inventory, M::ID, &request.encode_to_vec(), &self.rows, &context) {
            Ok(response) => Ok(M::Response::decode(&response[..]).unwrap()),
            Err(Failure::Refused(refusal)) => Err(refusal),
            Err(failure) => panic!("{} failed: {failure:?}", M::NAME),
        }
    }

    pub(crate) fn stock_in_pages(&self, location: u64, page_size: u32) -> Vec<StockItem> {
        all_pages(|page_token| {
            let request = GetStockRequest { location, page_size, page_token };
            let page = self.query::<GetStock>(&request).unwrap();
            (page.items, page.next_page_token.unwrap())
        })
    }

    pub(crate) fn locations_in_pages(&self, location: u64, page_size: u32) -> Vec<LocationNode> {
        all_pages(|page_token| {
            let request = ListLocationsRequest { location, page_size, page_token };
            let page = self.query::<ListLocations>(&request).unwrap();
            (page.locations, page.next_page_token.unwrap())
        })
    }

    pub(crate) fn products_in_pages(&self, page_size: u32) -> Vec<Product> {
        all_pages(|page_token| {
            let page =
                self.query::<ListProducts>(&ListProductsRequest { page_size, page_token }).unwrap();
            (page.products, page.next_page_token)
        })
    }

    /// Checks that replaying all events on an empty keyspace results in the current rows.
    #[track_caller]
    pub(crate) fn check_replay(&self) {
        let mut rows = empty_rows();
        replay(&self.log, &mut rows);
        assert_eq!(rows, self.rows, "replaying all events should result in the current rows");
    }

    /// Compacts the events in several steps. The result must be shorter, and write the same rows.
    #[track_caller]
    pub(crate) fn check_compaction(&self) {
        let (tenant, mut stream) = (TenantId::DEFAULT, Vec::new());
        for events in self.log.chunks(100) {
            let newer =
                events.iter().map(|it| StreamEvent::new(Time(1), 1, it.event, it.bytes.clone()));
            let mut groups = MemoryRows::default();
            for (position, event) in (0..).zip(stream.into_iter().chain(newer)) {
                compaction::add(&Inventory, &mut groups, (tenant, position), event).unwrap();
            }
            stream = Cursor::new(tenant).read(&groups, usize::MAX).unwrap();
        }
        let (events, mut rows) = (stream.iter().map(|it| (it.id(), it.data())), empty_rows());
        execute::apply(&Inventory, events, &mut rows, tenant, CONTEXT.now).unwrap();
        assert_eq!(rows, self.rows, "the compacted events should result in the current rows");
        assert!(stream.len() < self.log.len());
    }
}

fn all_pages<T>(page: impl Fn(String) -> (Vec<T>, String)) -> Vec<T> {
    let (mut all, mut token) = page(String::new());
    while !token.is_empty() {
        let (more, next) = page(token);
        all.extend(more);
        token = next;
    }
    all
}

/// Returns the rows of a new cluster.
fn empty_rows() -> MemoryRows {
    let mut rows = MemoryRows::default();
    version::set_active(&mut rows, *Inventory.versions().end()).unwrap();
    rows
}

fn replay(events: &[RecordedEvent], rows: &mut MemoryRows) {
    let events = events.iter().map(|event| (event.event, &event.bytes[..]));
    execute::apply(&Inventory, events, rows, TenantId::DEFAULT, CONTEXT.now).unwrap();
}
