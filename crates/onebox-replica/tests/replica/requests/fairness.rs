//! Tenants share the leader by cost, and each tenant keeps the order of its requests.

use onebox_replica::capabilities::timelines::PauseOutgoing;
use onebox_replica::fair_queue::{Class, FairQueue, Queued, Size};
use onebox_replica::limits::{DEBT_MAX, QUANTUM, READER_RESERVE_MICROS, SHARED_TURN_COST_MAX};
use onebox_replica::reader_queue::ReaderQueue;
use onebox_replica::{Input, Limits, PartitionCommand, Stopwatch, Work};
use onebox_service::TenantId;
use onebox_service::attempt::Reply;

use crate::capabilities::tenants::{TENANTS, with_tenants};
use crate::harness::{SECOND, call, of_tenant, response_of, set, was_repeated, with_key};
use crate::service::{NEW_ID, Request, SCHEDULE, USE_BUDGET};

struct Item(&'static str);

impl Queued for Item {
    fn tenant(&self) -> &str {
        self.0
    }
    fn bytes(&self) -> usize {
        100
    }
}

#[test]
fn a_debt_outlasts_the_items_of_its_tenant_and_is_limited() {
    for (cost, rounds) in [(10 * QUANTUM, 10), (i64::MAX, DEBT_MAX / QUANTUM + 1)] {
        let mut queue = FairQueue::default();
        queue.charge("costly", Class::Requests, cost as u64);
        assert!(queue.pop().is_none());
        queue.push(Item("costly"));
        (0..10_000).for_each(|_| queue.push(Item("cheap")));
        let mut served = 0;
        while let Some(Item("cheap")) = queue.pop() {
            queue.charge("cheap", Class::Requests, QUANTUM as u64);
            served += 1;
        }
        assert_eq!(served, rounds);
    }
}

#[test]
fn only_a_tenant_that_is_alone_receives_all_readers() {
    for (readers, shared) in [(1, 1), (2, 1), (4, 3)] {
        let mut queue = ReaderQueue::new(readers);
        let run_all = |queue: &mut ReaderQueue<Item>, now| {
            (0..readers).for_each(|reader| queue.end(reader, 1_000));
            Vec::from_iter((0..readers).filter_map(|reader| Some(queue.begin(now, reader)?.0)))
        };
        (0..20).for_each(|_| queue.push(0, Item("hot")));
        assert_eq!(run_all(&mut queue, 0).len(), readers);
        queue.push(0, Item("quiet"));
        assert!(run_all(&mut queue, 0).contains(&"quiet"));
        assert_eq!(run_all(&mut queue, READER_RESERVE_MICROS - 1).len(), shared);
        if readers > 1 {
            queue.push(0, Item("quiet"));
            assert!(matches!(queue.begin(0, readers - 1), Some(Item("quiet"))));
        }
        assert_eq!(run_all(&mut queue, READER_RESERVE_MICROS).len(), readers);
    }
}

#[test]
fn one_tenant_cannot_fill_the_queue() {
    for max in [Size { items: 16, bytes: usize::MAX }, Size { items: usize::MAX, bytes: 1_600 }] {
        let mut queue = FairQueue::default();
        for _ in 0..2 {
            let accepted = ["a", "b", "c", "d"].map(|tenant| {
                let mut accepted = 0;
                while accepted < 20 && queue.has_room(&Item(tenant), max) {
                    queue.push(Item(tenant));
                    accepted += 1;
                }
                accepted
            });
            assert_eq!(accepted, [14, 1, 1, 0]);
            while queue.pop().is_some() {}
        }
    }
}

#[test]
fn names_and_keys_count_towards_the_bytes_of_the_queue() {
    let (mut harness, session) =
        with_tenants(Limits { queue_bytes_max: 1_000, ..Limits::default() });
    for enlarge in [of_tenant, with_key] {
        let attempt = enlarge(&"n".repeat(1_000), set(session, 1, "", b""));
        assert_eq!(harness.execute(attempt), Reply::Overloaded);
    }
}

#[test]
fn a_backlog_is_overtaken_and_executes_once_and_in_order() {
    let (mut harness, session) = with_tenants(Limits::default());
    let new_id = |sequence| call(session, sequence, NEW_ID, &Request::default());
    harness.events.clear();
    let backlog: Vec<_> =
        (1..=500).chain(1..=500).map(|sequence| harness.send(new_id(sequence))).collect();
    harness.send(of_tenant("second", new_id(501)));
    harness.run_until_idle();
    let waited = harness.events.iter().position(|(tenant, ..)| *tenant == TenantId(2)).unwrap();
    assert!(waited < 40, "{waited} requests were executed first");
    let ids = backlog.iter().map(|token| response_of(harness.reply(*token).unwrap()).number);
    assert!(ids.eq((1..=500).chain(1..=500)));
    let mut harness = harness.restarted(Limits::default());
    assert_eq!(was_repeated(&harness.execute(new_id(250))), Ok(true));
}

#[test]
fn rows_and_bytes_decide_the_shares_and_the_length_of_a_turn() {
    let cheap = Request { events: 1, ..Request::default() };
    let rows = Request { reads: 90, ..cheap.clone() };
    for costly in [rows, Request { response_bytes: 90 * 256, ..cheap.clone() }] {
        let (mut harness, session) = with_tenants(Limits::default());
        harness.events.clear();
        for sequence in 1..=200 {
            harness.send(call(session, sequence, USE_BUDGET, &costly));
            harness.send(of_tenant("second", call(session, 200 + sequence, USE_BUDGET, &cheap)));
        }
        harness.turn();
        harness.sync_frame();
        let counts = harness.event_counts();
        let costs = [100 * counts[&TenantId(1)], 10 * counts[&TenantId(2)]];
        let is_half = |cost: &u64| cost.abs_diff(SHARED_TURN_COST_MAX / 2) < QUANTUM as u64;
        assert!(costs.iter().all(is_half), "{costs:?}");
    }
}

/// Each timer takes 10 ms.
struct CostlyTimers;

impl Stopwatch for CostlyTimers {
    fn lap(&mut self, work: Work) -> u64 {
        if work == Work::Timer { 10_000 } else { 0 }
    }
}

#[test]
fn costly_timers_end_their_turns_and_leave_room_for_requests_and_other_tenants() {
    let (mut harness, session) = with_tenants(Limits::default());
    harness.replica.set_stopwatch(Box::new(CostlyTimers));
    // The timer of the second tenant is due last.
    for number in 1..=101 {
        let request =
            Request { key: number.to_string(), steps: SECOND + number, ..Request::default() };
        harness.execute(of_tenant(
            TENANTS[number as usize / 101],
            call(session, number, SCHEDULE, &request),
        ));
    }
    let before = harness.event_counts();
    harness.advance_clock(2 * SECOND);
    harness.tick();
    harness.turn();
    let write = harness.send(set(session, 102, "own", b"write"));
    while harness.reply(write).is_none() {
        if harness.host.frame.is_some() {
            harness.sync_frame();
        }
        harness.turn();
    }
    assert!(harness.timers().len() > 90, "{} timers are left", harness.timers().len());
    assert!(harness.event_counts()[&TenantId(2)] > before[&TenantId(2)]);
    let write = harness.send(set(session, 103, "own", b"again"));
    let before = harness.timers().len();
    while harness.reply(write).is_none() {
        if harness.host.frame.is_some() {
            harness.sync_frame();
        } else {
            harness.turn();
        }
    }
    let fired = before - harness.timers().len();
    assert!(fired <= 2, "the write has waited for {fired} timers");
    harness.run_until_idle();
    assert_eq!(harness.timers().len(), 0);
}

/// Each request takes so many microseconds.
struct RequestTime(u64);

impl Stopwatch for RequestTime {
    fn lap(&mut self, work: Work) -> u64 {
        if work == Work::Request { self.0 } else { 0 }
    }
}

#[test]
fn a_pause_overtakes_only_costly_requests() {
    for (micros, expected) in [(100_000, 4), (300_000, 1)] {
        let (mut harness, session) = with_tenants(Limits::default());
        harness.replica.set_stopwatch(Box::new(RequestTime(micros)));
        let writes =
            Vec::from_iter((1..=4).map(|it| harness.send(set(session, it, "key", b"any"))));
        harness.turn();
        let pause = harness.token();
        harness.inputs.push(Input::command(pause, PartitionCommand::PauseOutgoing(PauseOutgoing)));
        harness.run_until_idle();
        assert!(matches!(harness.reply(pause), Some(Reply::Done { .. })));
        assert_eq!(writes.iter().filter_map(|it| harness.reply(*it)).count(), expected);
        harness.advance_clock(SECOND);
        harness.tick();
        harness.run_until_idle();
        assert_eq!(writes.iter().filter_map(|it| harness.reply(*it)).count(), 4);
    }
}

#[test]
fn only_a_batch_of_few_callers_gets_its_own_entry() {
    let cases = [(4, 3_000, 300, 1), (4, 100, 300, 4), (4, 3_000, 100, 4), (12, 3_000, 300, 5)];
    for (callers, bytes, micros, expected) in cases {
        let (mut harness, session) = with_tenants(Limits::default());
        harness.replica.set_stopwatch(Box::new(RequestTime(micros)));
        let write = |number| harness.send(set(session, number, "key", &vec![1; bytes]));
        let writes = Vec::from_iter((1..=callers).map(write));
        harness.turn();
        harness.sync_frame();
        harness.turn();
        let answered = writes.iter().filter(|write| harness.reply(**write).is_some()).count();
        assert_eq!(answered, expected, "{callers} callers, {bytes} bytes, {micros} µs");
        harness.run_until_idle();
        for write in writes {
            assert_eq!(harness.reply(write).map(was_repeated), Some(Ok(false)));
        }
    }
}
