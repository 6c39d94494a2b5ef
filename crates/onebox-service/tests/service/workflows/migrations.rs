//! A run that waits for an outside call at each step of a conversion and of a rebuild.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::execute::{self, RecordedEvents};
use onebox_service::journal::{Run, RunState};
use onebox_service::keyspace::pack_onto;
use onebox_service::migration::progress::{PartitionProgress, Phase, Stage, TenantProgress};
use onebox_service::migration::step::{self, Action, PastEvent, Quantum, Replay};
use onebox_service::migration::{Conversion, Origin, Source};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::workflow::{self, Flow, FlowResult, Wake, WakeAction, Workflow};
use onebox_service::{
    Apply, BadRequest, Convert, Event, EventId, Format, Lifetime, MethodId, NewRows, Outcome, Read,
    Reader, Row, Rows, Schema, Sealed, Service, Spec, Table, TenantId, Time, Tx, format,
};
use prost::Message;

use super::Charge;
use super::world::{Build, TENANT, Text, text};
use crate::conversion::info;
use crate::fixture::{SCHEMA, TestKeyspace, UNLIMITED, context};

const OLD: u32 = 100;
const CONVERTED: u32 = 101;
const REBUILT: u32 = 102;

/// A row of a table. As an event, it writes this table from version 2 on, and `OLD` before.
#[derive(Clone, PartialEq, Message)]
struct Paid<const TABLE: u32> {
    #[prost(uint64, tag = "1")]
    month: u64,
    #[prost(bool, tag = "2")]
    breaks_conversion: bool,
}

fn paid<const TABLE: u32>(month: u64) -> Paid<TABLE> {
    Paid { month, breaks_conversion: false }
}

impl<const TABLE: u32> Row for Paid<TABLE> {
    const TABLE: u32 = TABLE;
    const NAME: &'static str = "payments";
    const INDEXED: bool = false;
    const LIFETIME: Lifetime = match TABLE {
        OLD => Lifetime {
            origin: Origin::Empty,
            replaced_in: Some(2),
            conversion: Some(Conversion::of::<Paid<OLD>>()),
            is_dropped: false,
        },
        CONVERTED => Lifetime {
            origin: Origin::Converted(Source::of::<Self>(2, OLD, &[])),
            ..Lifetime::UNLIMITED
        },
        _ => Lifetime { origin: Origin::Rebuilt(2), ..Lifetime::UNLIMITED },
    };
    fn pack_key(&self, out: &mut Vec<u8>) {
        pack_onto(&self.month, out);
    }
    fn pack_indexes(&self, _: &mut dyn FnMut(u32, bool, Vec<u8>)) {}
}

impl Convert for Paid<OLD> {
    fn convert(self, new: &mut NewRows) {
        assert!(!self.breaks_conversion, "a faulty conversion");
        new.put(&paid::<CONVERTED>(self.month));
    }
    fn restore(new: &NewRows) -> Self {
        paid(new.get::<Paid<CONVERTED>>().unwrap().month)
    }
}

impl<const NEW: u32> Event for Paid<NEW> {
    const ID: EventId = EventId(5);
    const NAME: &'static str = "Paid";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl<const NEW: u32> Apply for Paid<NEW> {
    fn apply(self, rows: &mut Rows<'_>) {
        let Paid { month, breaks_conversion } = self;
        if rows.version() == 1 {
            rows.put(&Paid::<OLD> { month, breaks_conversion });
        } else {
            rows.put(&self);
        }
    }
}

/// Charges each month. Panics if the serving table lacks a month.
async fn subscribe<const NEW: u32>(flow: &Flow<'_>) -> FlowResult<String> {
    for month in 1..100 {
        flow.call(&Charge(month)).await?;
        flow.record(paid::<NEW>(month));
        // The first reply writes a row without reading it.
        if month == 1 {
            continue;
        }
        let count = flow.transact("count", |tx| {
            Ok(match tx.version() {
                1 => Table::<Paid<OLD>>::new(tx).starting_with(0, &()).count() as u64,
                _ => Table::<Paid<NEW>>::new(tx).starting_with(0, &()).count() as u64,
            })
        });
        assert_eq!(count?, month);
    }
    Ok(String::new())
}

impl Workflow for Build<CONVERTED> {
    async fn run(flow: &Flow<'_>, _: Text) -> FlowResult<String> {
        subscribe::<CONVERTED>(flow).await
    }
    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for Build<REBUILT> {
    async fn run(flow: &Flow<'_>, _: Text) -> FlowResult<String> {
        subscribe::<REBUILT>(flow).await
    }
    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl<const NEW: u32> Service for Build<NEW>
where
    Self: Workflow<Request = Text>,
{
    fn schema(&self) -> &'static Schema {
        static CONVERSION: Schema =
            Schema { tables: &[info::<Paid<OLD>>(), info::<Paid<CONVERTED>>()], ..SCHEMA };
        static REBUILD: Schema =
            Schema { tables: &[info::<Paid<OLD>>(), info::<Paid<REBUILT>>()], ..SCHEMA };
        if NEW == CONVERTED { &CONVERSION } else { &REBUILD }
    }
    fn versions(&self) -> RangeInclusive<u32> {
        1..=2
    }
    fn apply(&self, _: EventId, event: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        rows.apply(Paid::<NEW>::decode(event).unwrap());
        Ok(())
    }
    fn execute(&self, _: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        match Wake::of(request) {
            Some(wake) => workflow::resume::<Self>(tx, wake),
            None => drop(workflow::start::<Self>(tx, &text(""))?),
        }
        Ok(Vec::new())
    }
    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!()
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn request_from_binary(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn redact_request<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn redact_response<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!()
    }
    fn specs(&self) -> Vec<Spec> {
        unreachable!()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!()
    }
}

/// A tenant with one run.
struct Tenant {
    service: &'static dyn Service,
    rows: TestKeyspace,
    events: Vec<PastEvent>,
    replies: usize,
}

impl Tenant {
    fn new(service: &'static dyn Service) -> Tenant {
        let mut rows = TestKeyspace::default();
        format::set_active(&mut rows, Format::V4).unwrap();
        let mut tenant = Tenant { service, rows, events: Vec::new(), replies: 0 };
        tenant.request(&[]);
        tenant
    }

    /// Executes a request, and checks that a follower computes the same rows from its events.
    fn request(&mut self, request: &[u8]) {
        let (mut leader, mut events) = (self.rows.clone(), RecordedEvents::default());
        let (service, context) = (self.service, context(UNLIMITED));
        execute::execute(service, MethodId(0), request, &mut leader, &context, &mut events)
            .unwrap();
        execute::apply(service, events.iter(), &mut self.rows, TENANT, context.now).unwrap();
        assert_eq!(self.rows.rows, leader.rows);
        for (id, data) in events.iter() {
            self.events.push(PastEvent { time: context.now.0, id: id.0, data: data.to_vec() });
        }
    }

    fn run(&self) -> Run {
        Run::get(&self.rows, TENANT, &1).unwrap().unwrap().map(Sealed::into_stored)
    }

    fn reply(&mut self) {
        let wake = Wake { run: 1, step: self.run().next - 1, ..Wake::default() };
        self.request(&wake.encode_to_vec());
        self.replies += 1;
    }

    /// No dispatcher deletes calls here, so each reply has added exactly one.
    fn check_progress(&self) {
        assert_eq!(self.run().state(), RunState::Running, "{}", self.run().problem);
        assert_eq!(EndpointCalled::all(&self.rows, TENANT, 999).unwrap().len(), self.replies + 1);
    }

    fn start_migration(&mut self) {
        let stage = Stage::Running as i32;
        let row = PartitionProgress {
            stage,
            version: 2,
            wants_new: true,
            epoch: 1,
            ..Default::default()
        };
        let action = Action::Partition(row);
        step::execute(self.service, &mut self.rows, TenantId::PLATFORM, &action).unwrap();
    }

    fn step(&mut self, action: &Action) -> Phase {
        step::execute(self.service, &mut self.rows, TENANT, action).unwrap();
        TenantProgress::read(&self.rows, TENANT).unwrap().unwrap_or_default().phase()
    }

    fn advance(&mut self) -> Phase {
        self.step(&Action::Advance(Quantum { rows_max: 3, bytes_max: u32::MAX }))
    }

    /// Alternates between steps of the migration and of the run.
    fn advance_to(&mut self, goal: Phase) {
        let is_reached = (0..30).any(|_| {
            let phase = self.advance();
            self.reply();
            self.check_progress();
            phase == goal
        });
        assert!(is_reached, "{goal:?}");
    }
}

#[test]
fn a_run_continues_through_a_conversion_and_back() {
    let mut tenant = Tenant::new(&Build::<CONVERTED>);
    (0..7).for_each(|_| tenant.reply());
    tenant.start_migration();
    tenant.advance_to(Phase::Switched);
    tenant.step(&Action::Choose(false));
    tenant.advance_to(Phase::Old);
}

#[test]
fn a_rebuild_repeats_no_call_and_both_tables_get_the_events_of_a_run() {
    let mut tenant = Tenant::new(&Build::<REBUILT>);
    (0..7).for_each(|_| tenant.reply());
    tenant.start_migration();
    let events = tenant.events.clone();
    tenant.step(&Action::Replay(Replay { events, is_last: true, ..Replay::default() }));
    tenant.advance_to(Phase::Switched);
    tenant.step(&Action::Choose(false));
    tenant.advance_to(Phase::Ready);
}

#[test]
fn a_conversion_that_panics_in_a_write_parks_the_run_and_keeps_its_reply() {
    let mut tenant = Tenant::new(&Build::<CONVERTED>);
    let event = Paid::<OLD> { month: 1, breaks_conversion: true }.encode_to_vec();
    let events = [(Paid::<OLD>::ID, &event[..])].into_iter();
    execute::apply(tenant.service, events, &mut tenant.rows, TENANT, Time(0)).unwrap();
    tenant.start_migration();
    assert_eq!(tenant.advance(), Phase::Converting);
    tenant.reply();
    assert_eq!(tenant.run().problem, "the code has panicked: a faulty conversion");
    tenant.step(&Action::Choose(false));
    assert!((0..9).any(|_| tenant.advance() == Phase::Old));
    let retry = Wake { run: 1, action: WakeAction::Retry.into(), ..Wake::default() };
    tenant.request(&retry.encode_to_vec());
    tenant.check_progress();
}
