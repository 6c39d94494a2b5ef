//! Runs the service for one tenant as a replica does: executes requests, undoes failed ones, and
//! replays events.

use std::fmt;

use inventory::Inventory;
use onebox::private::prost::Message;
use onebox_service::compaction::{self, Cursor, StreamEvent};
use onebox_service::execute::{self, RecordedEvents};
use onebox_service::{Budget, Context, EventId, Failure, Method, Refusal, TenantId, Time};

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

#[derive(Default)]
pub(crate) struct Tenant {
    rows: MemoryRows,
    log: Vec<RecordedEvent>,
}

impl Tenant {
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
            &CONTEXT,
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
        self.query_within::<M>(request, CONTEXT.budget.scan_steps_max)
    }

    /// Runs a query with a limit on the scanned rows.
    pub(crate) fn query_within<M: ComparableMethod>(
        &self,
        request: &M::Request,
        scan_steps_max: u32,
    ) -> Result<M::Response, Refusal> {
        let context = Context { budget: Budget { scan_steps_max, ..CONTEXT.budget }, ..CONTEXT };
        match execute::query(&Inventory, M::ID, &request.encode_to_vec(), &self.rows, &context) {
            Ok(response) => Ok(M::Response::decode(&response[..]).unwrap()),
            Err(Failure::Refused(refusal)) => Err(refusal),
            Err(failure) => panic!("{} failed: {failure:?}", M::NAME),
        }
    }

    /// Checks that replaying all events on an empty keyspace results in the current rows.
    #[track_caller]
    pub(crate) fn check_replay(&self) {
        let mut rows = MemoryRows::default();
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
        let (events, mut rows) =
            (stream.iter().map(|it| (it.id(), it.data())), MemoryRows::default());
        execute::apply(&Inventory, events, &mut rows, tenant, CONTEXT.now).unwrap();
        assert_eq!(rows, self.rows, "the compacted events should result in the current rows");
        assert!(stream.len() < self.log.len());
    }
}

fn replay(events: &[RecordedEvent], rows: &mut MemoryRows) {
    let events = events.iter().map(|event| (event.event, &event.bytes[..]));
    execute::apply(&Inventory, events, rows, TenantId::DEFAULT, CONTEXT.now).unwrap();
}
