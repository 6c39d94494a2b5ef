//! The identity of timers, and their planned time.

use std::ops::ControlFlow;

use onebox_service::execute::{self, RecordedEvents};
use onebox_service::timer::{self, AnyRequest, Timer, TimerId, TimerSet};
use onebox_service::{
    Duration, Failure, Feature, Format, Method, MethodId, Missed, Outcome, Reader, Request, Spec,
    Time, Tx, format,
};
use prost::Message;

use crate::fixture::{Running, TestKeyspace, UNLIMITED, context, run};

#[derive(Clone, PartialEq, Message)]
struct Bill {
    #[prost(uint64, tag = "1")]
    cents: u64,
    #[prost(string, tag = "2")]
    customer: String,
}

impl Request for Bill {
    type Method = Billing;
    const NAME: &'static str = "fixture.v1.Bill";
    const TIMER_KEY: Option<&'static [u32]> = Some(&[2]);
}

struct Billing;

impl Method for Billing {
    type Request = Bill;
    type Response = Bill;
    const ID: MethodId = MethodId(0);
    const NAME: &'static str = "Bill";
}

impl Feature for Billing {
    fn run(_: &mut Tx<'_>, bill: Bill) -> Outcome<Bill> {
        Ok(bill)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

fn bill(customer: &str, cents: u64) -> Bill {
    Bill { cents, customer: customer.to_owned() }
}

fn rows_of(format: Format) -> TestKeyspace {
    let mut rows = TestKeyspace::default();
    format::set_active(&mut rows, format).unwrap();
    rows
}

fn change(rows: &mut TestKeyspace, work: fn(&mut Tx<'_>)) -> Result<Vec<u8>, Failure> {
    let feature = move |tx: &mut Tx<'_>| {
        work(tx);
        Ok(Vec::new())
    };
    run(rows, &context(UNLIMITED), feature).outcome
}

fn timers(rows: &TestKeyspace) -> Vec<Timer> {
    let mut all = Vec::new();
    let mut add = |timer| {
        all.push(timer);
        ControlFlow::Continue(())
    };
    timer::list(rows, context(UNLIMITED).tenant, TimerId(0), &mut add).unwrap();
    all.sort_by_key(|it: &Timer| it.planned);
    all
}

fn bills(rows: &TestKeyspace) -> Vec<Bill> {
    let requests = timers(rows).into_iter().map(|it| it.request.unwrap());
    requests.map(|it| Bill::decode(it.value.as_stored()).unwrap()).collect()
}

#[test]
fn only_the_key_identifies_a_timer_also_one_from_before_the_key() {
    let rows = &mut rows_of(Format::V6);
    change(rows, |tx| {
        for customer in ["stays", "leaves"] {
            TimerSet::new(Time(1).into(), AnyRequest::of(&bill(customer, 0)), None).record(tx);
        }
        tx.schedule(Time(2), &bill("stays", 100));
        tx.schedule(Time(3), &bill("stays", 200));
        tx.schedule(Time(4), &bill("new", 200));
        tx.cancel(&bill("leaves", 100));
    })
    .unwrap();
    assert_eq!(bills(rows), [bill("stays", 200), bill("new", 200)]);
    change(rows, |tx| tx.cancel(&bill("stays", 0))).unwrap();
    assert_eq!(bills(rows), [bill("new", 200)]);
}

#[test]
fn a_step_does_not_end_a_repetition() {
    let rows = &mut rows_of(Format::V6);
    change(rows, |tx| {
        tx.schedule_every(Time(7), Duration::from_days(1), Missed::Skip, &bill("ann", 0));
        tx.continue_with(&bill("bob", 1));
    })
    .unwrap();
    let failure = change(rows, |tx| tx.continue_with(&bill("ann", 1))).unwrap_err();
    assert!(matches!(failure, Failure::Refused(it) if it.message.contains("the repeating timer")));
}

#[test]
fn each_missed_time_is_the_planned_time_of_one_execution() {
    let rows = &mut rows_of(Format::V6);
    change(rows, |tx| {
        assert_eq!(tx.planned_for(), None);
        tx.schedule_every(Time(7), Duration::from_secs(1), Missed::CatchUp, &bill("ann", 100));
    })
    .unwrap();
    let late = execute::Context { now: Time(60_000_000), ..context(UNLIMITED) };
    for planned in [7, 1_000_007, 2_000_007] {
        let feature = move |tx: &mut Tx<'_>| {
            assert_eq!(tx.planned_for(), Some(Time(planned).into()));
            Ok(Vec::new())
        };
        let service = Running { feature, query: |_: &Reader<'_>| Ok(Vec::new()) };
        let (timer, recorded) = (timers(rows).remove(0), &mut RecordedEvents::default());
        execute::fire(&service, MethodId(0), &timer, rows, &late, recorded).unwrap();
    }
    assert_eq!(bills(rows), [bill("ann", 100)]);
}
