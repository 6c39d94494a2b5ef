//! Three nodes admit calls to one writer, in steps of a millisecond.

use std::collections::{BTreeMap, VecDeque};

use onebox_client::admission::limits::WINDOW_FIRST;
use onebox_client::admission::{Admission, Arrival, CallKind, Decision, Ending};
use onebox_service::MethodId;

const MS: u64 = 1_000;

#[derive(Clone, Copy)]
struct Model {
    /// The microseconds of a call on the writer, and on the network.
    cost: u64,
    distance: u64,
    patience_ms: u64,
    tenants: usize,
    /// The writer begins at this time.
    outage_ms: u64,
    /// After four seconds, the writer pauses for two round trips, and continues at this distance.
    later_distance: Option<u64>,
}

const USUAL: Model = Model {
    cost: 2 * MS,
    distance: MS,
    patience_ms: 1_000,
    tenants: 1,
    outage_ms: 0,
    later_distance: None,
};

#[derive(Default)]
struct Results {
    /// The arrival and the latency of each answered call, in milliseconds.
    answered: Vec<(u64, u64)>,
    shed: usize,
}

impl Results {
    fn count(&self, arrivals: std::ops::Range<u64>, latency_max: u64) -> u64 {
        self.answered
            .iter()
            .filter(|(at, took)| arrivals.contains(at) && *took <= latency_max)
            .count() as u64
    }
}

fn arrival(tenant: &str, partition: u32, deadline: u64) -> Arrival<'_> {
    Arrival { partition, kind: CallKind::Write, tenant, method: MethodId(0), deadline, distance: 0 }
}

/// `load` returns the number of calls that arrive in a millisecond.
fn run(model: Model, load: impl Fn(u64) -> u64) -> Results {
    let mut nodes = [(); 3].map(|()| Admission::new(2));
    let (mut open, mut responses, mut results) =
        (BTreeMap::new(), VecDeque::new(), Results::default());
    let mut sent = BTreeMap::new();
    let (mut number, mut writer_free_at) = (0, model.outage_ms * MS);
    for ms in 0..12_000 {
        let (now, mut decisions) = (ms * MS, Vec::new());
        let distance = model.later_distance.filter(|_| ms >= 4_000).unwrap_or(model.distance);
        if ms == 4_000 && model.later_distance.is_some() {
            writer_free_at = writer_free_at.max(now) + 2 * distance;
        }
        for _ in 0..load(ms) {
            number += 1;
            let (tenant, mut waits) = ((number % model.tenants).to_string(), false);
            let call = Arrival { distance, ..arrival(&tenant, 0, now + 10_000 * MS) };
            let ticket = nodes[number % 3].arrive(now, call, || {
                waits = true;
                number
            });
            open.insert(number, (ms, ticket));
            decisions.extend((!waits).then_some((number, Decision::Admitted)));
        }
        while let Some((_, number)) =
            responses.pop_front_if(|(at, _): &mut (u64, usize)| *at <= now)
        {
            let caller = open.remove(&number);
            let ending = if caller.is_some() { Ending::Answered } else { Ending::Unanswered };
            nodes[number % 3].end(now, sent.remove(&number).unwrap(), ending);
            results.answered.extend(caller.map(|(arrived, _)| (arrived, ms - arrived)));
        }
        while let Some(oldest) =
            open.first_entry().filter(|it| it.get().0 + model.patience_ms <= ms)
        {
            let (number, (_, ticket)) = oldest.remove_entry();
            if !sent.contains_key(&number) {
                nodes[number % 3].end(now, ticket, Ending::Unanswered);
            }
        }
        decisions.extend(nodes.iter_mut().flat_map(Admission::take_decisions));
        for (number, decision) in decisions {
            if decision == Decision::Shed {
                open.remove(&number);
                results.shed += 1;
            } else if let Some((_, ticket)) = open.get(&number) {
                sent.insert(number, *ticket);
                writer_free_at = writer_free_at.max(now) + model.cost;
                responses.push_back((writer_free_at + distance, number));
            }
        }
    }
    results
}

#[test]
fn a_surge_keeps_the_peak_rate_and_leaves_no_backlog() {
    let models = [
        USUAL,
        Model { patience_ms: 10_000, ..USUAL },
        Model { cost: 20 * MS, ..USUAL },
        Model { distance: 300 * MS, ..USUAL },
        Model { tenants: 500, ..USUAL },
        Model { outage_ms: 1_500, ..USUAL },
    ];
    for (number, model) in models.into_iter().enumerate() {
        for rate in [1, 5] {
            let results = run(model, |ms| if ms < 8_000 { rate } else { u64::from(ms % 100 == 0) });
            let percent = 100 * results.count(4_000..8_000, 1_000) / (4_000 * MS / model.cost);
            assert!(percent >= 90, "model {number} at rate {rate}: {percent} % of the peak");
            let usual = (model.cost + model.distance) / MS;
            assert_eq!(results.count(10_000..11_000, usual), 10, "model {number} at rate {rate}");
        }
    }
}

#[test]
fn a_longer_way_to_the_leader_is_no_overload() {
    for (before, after) in [(2, 160), (80, 160), (80, 240), (2, 320), (160, 620)] {
        let (distance, later_distance) = (before * MS, Some(after * MS));
        let model = Model { cost: 300, distance, later_distance, patience_ms: 10_000, ..USUAL };
        let results = run(model, |_| 1);
        assert_eq!(results.shed, 0, "from {before} to {after} ms");
        assert_eq!(results.count(9_000..11_000, after + 10), 2_000, "from {before} to {after} ms");
    }
}

#[test]
fn the_first_seconds_of_a_surge_of_slow_calls_are_not_lost() {
    let slow = Model { cost: 30 * MS, ..USUAL };
    let results = run(slow, |ms| u64::from(ms % if ms < 1_000 { 100 } else { 3 } == 0));
    let answered = results.count(1_000..4_000, 1_000);
    assert!(answered >= 90, "{answered} of 100 possible calls were answered in time");
}

#[test]
fn a_burst_and_the_backlog_of_a_failover_are_served() {
    let patient = Model { patience_ms: 10_000, ..USUAL };
    let burst =
        run(patient, |ms| if ms == 0 { 600 } else { u64::from(ms % 10 == 0 && ms <= 5_000) });
    assert_eq!((burst.answered.len(), burst.shed), (1_100, 0));
    let failover =
        run(Model { outage_ms: 2_000, cost: 200, ..patient }, |ms| u64::from(ms < 5_000));
    assert_eq!((failover.answered.len(), failover.shed), (5_000, 0));
}

#[test]
fn a_partition_without_a_leader_delays_no_other_and_keeps_few_calls() {
    let mut node = Admission::new(2);
    for ms in 0..5_000 {
        node.arrive(ms * MS, arrival("stuck", 0, u64::MAX), || ());
    }
    assert_eq!(5_000 - node.take_decisions().len(), WINDOW_FIRST + 64);
    for tenant in 0..1_000 {
        node.arrive(5_000 * MS, arrival(&tenant.to_string(), 0, u64::MAX), || ());
    }
    node.arrive(5_000 * MS, arrival("other", 1, u64::MAX), || panic!("the call must not wait"));
}

#[test]
fn a_call_does_not_begin_after_its_caller_has_left_or_too_late_for_its_deadline() {
    let mut node = Admission::new(2);
    let running =
        [(); WINDOW_FIRST].map(|()| node.arrive(0, arrival("a", 0, u64::MAX), || "running"));
    let left = node.arrive(0, arrival("a", 0, u64::MAX), || "left");
    node.arrive(0, arrival("a", 0, 10 * MS), || "late");
    node.arrive(0, arrival("a", 0, u64::MAX), || "patient");
    node.end(MS, left, Ending::Unanswered);
    node.end(8 * MS, running[0], Ending::Answered);
    assert_eq!(node.take_decisions(), [("late", Decision::Shed), ("patient", Decision::Admitted)]);
}

#[test]
fn fast_calls_do_not_open_the_window_for_slow_ones() {
    let (mut node, mut slow) = (Admission::new(2), 0);
    for now in (0..1_000 * MS).step_by(100) {
        let mut waits = false;
        let fast = node.arrive(now, arrival("a", 0, u64::MAX), || waits = true);
        node.end(now + 10, fast, Ending::Answered);
        node.arrive(now + 20, arrival("a", 0, u64::MAX), || waits = true);
        slow += usize::from(!waits);
    }
    assert_eq!(slow, WINDOW_FIRST);
}

#[test]
fn a_backlog_that_would_take_too_long_is_refused_before_its_callers_give_up() {
    let results = run(USUAL, |ms| if ms < 700 { 10 } else { 0 });
    assert!(results.shed > 6_000, "{} of 7,000 calls were refused", results.shed);
}

#[test]
fn calls_are_refused_after_many_callers_have_given_up_together() {
    for (left, pause_ms, refused) in [(200, 2_000, 200 - 64), (10, 100, 0), (200, 4_000, 0)] {
        let mut node = Admission::new(2);
        let call = arrival("a", 0, u64::MAX);
        let tickets = Vec::from_iter((0..WINDOW_FIRST + left).map(|_| node.arrive(0, call, || ())));
        for ticket in &tickets[WINDOW_FIRST..] {
            node.end(1_000 * MS, *ticket, Ending::Unanswered);
        }
        for _ in 0..200 {
            node.arrive((1_000 + pause_ms) * MS, call, || ());
        }
        assert_eq!(node.take_decisions(), vec![((), Decision::Shed); refused], "{left} have left");
    }
}

#[test]
fn the_leftovers_of_a_surge_do_not_delay_later_calls() {
    let slow = Model { cost: 20 * MS, patience_ms: 10_000, ..USUAL };
    let results = run(slow, |ms| u64::from(ms < 8_000 || ms % 100 == 0));
    assert_eq!(results.count(9_500..10_500, 21), 10);
}
