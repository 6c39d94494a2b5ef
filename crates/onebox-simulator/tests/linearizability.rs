//! Tests of the linearizability checker, also against a search of all orders.

use std::collections::HashSet;

use onebox_simulator::linearizability::{Model, Operation, Verdict, check};

/// A register. With `hints`, the optional methods of [`Model`] are implemented.
struct Register {
    hints: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    Read,
    Write(u64),
    CompareAndSet { from: u64, to: u64 },
    Add(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Response {
    Value(u64),
    Done,
    Refused,
}

impl Register {
    fn apply(state: u64, op: Op) -> (u64, Response) {
        match op {
            Op::Read => (state, Response::Value(state)),
            Op::Write(value) => (value, Response::Done),
            Op::CompareAndSet { from, to } if from == state => (to, Response::Done),
            Op::CompareAndSet { .. } => (state, Response::Refused),
            Op::Add(more) => (state + more, Response::Done),
        }
    }
}

impl Model for Register {
    type Op = Op;
    type Response = Response;
    type State = u64;

    fn step(&self, state: &u64, op: &Op, response: Option<&Response>) -> Option<u64> {
        let (after, given) = Self::apply(*state, *op);
        response.is_none_or(|response| *response == given).then_some(after)
    }

    fn observes(&self, _: &Op, response: &Response) -> bool {
        self.hints && *response != Response::Done
    }

    fn interchangeable(&self, left: &Op, right: &Op) -> bool {
        self.hints && left == right
    }
}

type History = Vec<Operation<Op, Response>>;

fn completed(invoked: u64, at: u64, op: Op, response: Response) -> Operation<Op, Response> {
    Operation { op, invoked, completed: Some((at, response)) }
}

fn read(invoked: u64, at: u64, value: u64) -> Operation<Op, Response> {
    completed(invoked, at, Op::Read, Response::Value(value))
}

fn write(invoked: u64, at: u64, value: u64) -> Operation<Op, Response> {
    completed(invoked, at, Op::Write(value), Response::Done)
}

fn unknown(invoked: u64, op: Op) -> Operation<Op, Response> {
    Operation { op, invoked, completed: None }
}

fn cas(from: u64, to: u64) -> Op {
    Op::CompareAndSet { from, to }
}

/// Checks a history of a register with the initial value 0, with and without hints.
fn check_register(history: &[Operation<Op, Response>]) -> Verdict {
    let verdict = check(&Register { hints: true }, 0, history, 100_000_000);
    let without_hints = check(&Register { hints: false }, 0, history, 100_000_000);
    assert_eq!(
        verdict == Verdict::Linearizable,
        without_hints == Verdict::Linearizable,
        "the verdicts with and without hints differ for {history:?}"
    );
    for verdict in [&verdict, &without_hints] {
        match verdict {
            Verdict::Linearizable => {}
            Verdict::NotLinearizable { linearized, stuck } => {
                check_evidence(history, linearized, stuck)
            }
            Verdict::TooHard { steps } => panic!("undecided after {steps} steps: {history:?}"),
        }
    }
    verdict
}

/// Checks that `linearized` is a valid order, and that each stuck operation could be next by
/// its times.
fn check_evidence(history: &[Operation<Op, Response>], linearized: &[usize], stuck: &[usize]) {
    assert!(
        explains(history, linearized),
        "{linearized:?} does not explain its responses in {history:?}"
    );
    assert!(!stuck.is_empty(), "no operation is stuck after {linearized:?} in {history:?}");
    for &operation in stuck {
        assert!(!linearized.contains(&operation), "{operation} was linearized in {history:?}");
        assert!(
            in_time(history, &[linearized, &[operation]].concat()),
            "{operation} is too late in {history:?}"
        );
    }
}

fn check_linearizable(history: &[Operation<Op, Response>]) {
    assert_eq!(check_register(history), Verdict::Linearizable, "{history:?}");
}

fn check_not_linearizable(history: &[Operation<Op, Response>]) {
    assert!(check_register(history) != Verdict::Linearizable, "{history:?}");
}

#[test]
fn histories_of_completed_operations() {
    check_linearizable(&[]);
    check_linearizable(&[read(1, 2, 0)]);
    check_linearizable(&[write(1, 10, 7), read(2, 3, 0), read(4, 5, 7), read(6, 7, 7)]);
    check_linearizable(&[write(1, 10, 7), write(2, 9, 8), read(11, 12, 7)]);
    check_linearizable(&[write(1, 10, 7), write(2, 9, 8), read(11, 12, 8)]);
    check_linearizable(&[
        write(1, 2, 7),
        completed(3, 9, cas(7, 8), Response::Done),
        completed(3, 9, cas(8, 9), Response::Done),
        read(10, 11, 9),
    ]);
    check_linearizable(&[
        write(1, 2, 7),
        completed(3, 9, cas(7, 8), Response::Done),
        completed(3, 9, cas(7, 9), Response::Refused),
        read(10, 11, 8),
    ]);
}

#[test]
fn a_stale_read_is_found() {
    check_not_linearizable(&[write(1, 2, 7), write(3, 4, 8), read(5, 6, 7)]);
}

#[test]
fn a_lost_write_is_found() {
    check_not_linearizable(&[write(1, 2, 7), read(3, 4, 0)]);
    check_not_linearizable(&[
        write(1, 5, 7),
        completed(6, 9, cas(7, 8), Response::Done),
        completed(6, 9, cas(7, 9), Response::Done),
    ]);
    check_not_linearizable(&[
        completed(1, 4, Op::Add(1), Response::Done),
        completed(1, 4, Op::Add(1), Response::Done),
        read(5, 6, 1),
    ]);
}

#[test]
fn a_value_that_was_never_written_is_found() {
    check_not_linearizable(&[write(1, 2, 7), write(1, 9, 8), read(3, 4, 9)]);
}

#[test]
fn reads_that_go_back_are_found() {
    check_not_linearizable(&[write(1, 10, 7), read(2, 3, 7), read(4, 5, 0)]);
    check_linearizable(&[write(1, 10, 7), read(2, 4, 7), read(3, 5, 0)]);
}

#[test]
fn operations_at_the_same_time_are_concurrent() {
    check_linearizable(&[write(1, 2, 7), read(2, 3, 0)]);
    check_linearizable(&[write(2, 2, 7), write(2, 2, 8), read(2, 2, 0), read(3, 3, 7)]);
    check_linearizable(&[unknown(2, Op::Write(7)), read(1, 2, 7)]);
    check_not_linearizable(&[unknown(3, Op::Write(7)), read(1, 2, 7)]);
    check_not_linearizable(&[write(1, 2, 7), read(3, 3, 0)]);
}

#[test]
fn an_unknown_operation_may_take_effect_late_or_never() {
    check_linearizable(&[
        unknown(1, Op::Write(7)),
        read(2, 3, 0),
        read(4, 5, 0),
        write(6, 7, 8),
        read(8, 9, 8),
        read(10, 11, 7),
    ]);
    check_linearizable(&[unknown(1, Op::Write(7)), read(2, 3, 0), write(4, 5, 8), read(6, 7, 8)]);
    check_linearizable(&[
        unknown(1, Op::Write(7)),
        unknown(1, cas(7, 8)),
        unknown(1, cas(8, 9)),
        read(2, 3, 9),
    ]);
    check_linearizable(&[unknown(1, Op::Write(7))]);
}

#[test]
fn an_unknown_operation_takes_effect_once() {
    check_not_linearizable(&[unknown(1, Op::Write(7)), read(2, 3, 7), read(4, 5, 0)]);
    check_not_linearizable(&[
        unknown(1, Op::Write(7)),
        read(2, 3, 7),
        write(4, 5, 8),
        read(6, 7, 8),
        read(8, 9, 7),
    ]);
    check_linearizable(&[
        unknown(1, Op::Write(7)),
        unknown(1, Op::Write(7)),
        read(2, 3, 7),
        write(4, 5, 8),
        read(6, 7, 8),
        read(8, 9, 7),
    ]);
    check_not_linearizable(&[unknown(1, Op::Add(1)), unknown(1, Op::Add(2)), read(2, 3, 4)]);
    check_not_linearizable(&[read(2, 3, 7), unknown(4, Op::Write(7))]);
}

#[test]
fn the_evidence_contains_the_stuck_operations() {
    let history = [write(1, 2, 7), write(3, 4, 8), read(5, 6, 7), read(5, 7, 7)];
    assert_eq!(
        check_register(&history),
        Verdict::NotLinearizable { linearized: vec![0, 1], stuck: vec![2, 3] }
    );
}

#[test]
fn the_search_is_bounded() {
    // Finding which of 60 additions with unknown outcomes make up the sum is hard.
    let mut history: History =
        (0..60).map(|it| unknown(1, Op::Add(1_000 + (1 << (it % 40))))).collect();
    history.push(read(2, 3, 999));
    let Verdict::TooHard { steps } = check(&Register { hints: true }, 0, &history, 10_000) else {
        panic!("the history was decided within the step limit")
    };
    assert!((10_000..100_000).contains(&steps), "{steps} steps");
}

#[test]
#[should_panic(expected = "before its invocation")]
fn a_response_before_its_invocation_is_refused() {
    let _ = check_register(&[read(3, 2, 0)]);
}

/// A Xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % bound
    }

    fn one_in(&mut self, bound: u64) -> bool {
        self.below(bound) == 0
    }
}

/// Returns true if the order respects real time.
fn in_time(history: &[Operation<Op, Response>], order: &[usize]) -> bool {
    let mut times = vec![usize::MAX; history.len()];
    for (position, &it) in order.iter().enumerate() {
        times[it] = position;
    }
    let precedes = |other: usize, it: usize| {
        history[other].completed.is_some_and(|(at, _)| at < history[it].invoked)
    };
    order
        .iter()
        .all(|&it| (0..history.len()).all(|other| times[other] < times[it] || !precedes(other, it)))
}

fn explains(history: &[Operation<Op, Response>], order: &[usize]) -> bool {
    let mut state = 0;
    let responses_fit = order.iter().all(|&it| {
        let (after, given) = Register::apply(state, history[it].op);
        state = after;
        history[it].completed.is_none_or(|(_, response)| response == given)
    });
    responses_fit && in_time(history, order)
}

/// Returns true if any permutation of all completed operations, and of some with unknown
/// outcomes, explains the history.
fn some_order_explains(history: &[Operation<Op, Response>], order: &mut Vec<usize>) -> bool {
    let complete =
        (0..history.len()).all(|it| history[it].completed.is_none() || order.contains(&it));
    if complete && explains(history, order) {
        return true;
    }
    (0..history.len()).any(|it| {
        if order.contains(&it) {
            return false;
        }
        order.push(it);
        let explained = some_order_explains(history, order);
        order.pop();
        explained
    })
}

fn random_op(random: &mut Random) -> Op {
    match random.below(5) {
        0 | 1 => Op::Read,
        2 => Op::Write(random.below(3)),
        3 => cas(random.below(3), random.below(3)),
        _ => Op::Add(1 + random.below(2)),
    }
}

/// Returns the history of a sequential execution with some changed responses.
fn small_history(random: &mut Random) -> History {
    let mut state = 0;
    let mut history = History::new();
    let span = 1 + random.below(10);
    for index in 0..2 + random.below(5) {
        let op = random_op(random);
        let (after, response) = Register::apply(state, op);
        if !random.one_in(5) {
            state = after;
        }
        let response = match op {
            Op::Read if random.one_in(3) => Response::Value(random.below(4)),
            Op::CompareAndSet { .. } if random.one_in(3) => Response::Done,
            _ => response,
        };
        let invoked = index * 3 + random.below(span);
        history.push(Operation {
            op,
            invoked,
            completed: (!random.one_in(4)).then(|| (invoked + random.below(span), response)),
        });
    }
    for index in (1..history.len()).rev() {
        let other = random.below(index as u64 + 1);
        history.swap(index, usize::try_from(other).expect("small"));
    }
    history
}

#[test]
fn small_histories_have_the_same_verdict_as_a_search_of_all_permutations() {
    let mut random = Random(0x5EED);
    let mut goods = 0;
    let rounds = 20_000;
    for round in 0..rounds {
        let history = small_history(&mut random);
        let expected = some_order_explains(&history, &mut Vec::new());
        assert_eq!(
            check_register(&history) == Verdict::Linearizable,
            expected,
            "round {round}: {history:?}"
        );
        goods += u32::from(expected);
    }
    assert!(
        (rounds / 4..rounds * 3 / 4).contains(&goods),
        "{goods} of {rounds} are linearizable: too many or too few"
    );
}

/// Returns the history of clients that use a register without pauses. One in 50 operations has
/// an unknown outcome.
fn large_history(seed: u64, clients: u64, count: usize, values: u64) -> History {
    let mut random = Random(seed);
    // The time at which each operation takes effect, and its index in the history.
    let mut effects: Vec<(u64, usize)> = Vec::new();
    let mut history = History::new();
    let mut free_at: Vec<u64> = (0..clients).map(|_| random.below(1_000)).collect();
    while history.len() < count {
        let client =
            (0..free_at.len()).min_by_key(|&it| free_at[it]).expect("there is at least one client");
        let invoked = free_at[client] + random.below(20);
        let effect = invoked + 1 + random.below(500);
        let at = effect + 1 + random.below(500);
        free_at[client] = at;
        let completed = if random.one_in(50) { None } else { Some((at, Response::Done)) };
        match completed {
            Some(_) => effects.push((effect, history.len())),
            None if random.one_in(2) => {
                effects.push((effect + random.below(50_000), history.len()))
            }
            None => {}
        }
        let value = if values == 0 { 1 + history.len() as u64 } else { random.below(values) };
        let op = match random.below(10) {
            0..5 => Op::Read,
            5..8 => Op::Write(value),
            _ => cas(0, value),
        };
        history.push(Operation { op, invoked, completed });
    }
    effects.sort_unstable();
    let mut state = 0;
    for (_, operation) in effects {
        let Operation { op, completed, .. } = &mut history[operation];
        if let Op::CompareAndSet { from, .. } = op {
            // Half of the conditional writes succeed.
            *from = if random.one_in(2) { state } else { state + 1 };
        }
        let (after, given) = Register::apply(state, *op);
        state = after;
        if let Some((_, response)) = completed {
            *response = given;
        }
    }
    history
}

/// Replaces the value of a late read by a value that was read much earlier.
fn corrupt(history: &mut History) {
    let reads: Vec<usize> = (0..history.len())
        .filter(|&it| history[it].op == Op::Read && history[it].completed.is_some())
        .collect();
    let (early, late) = (reads[reads.len() / 2], reads[reads.len() * 9 / 10]);
    let stale = history[early].completed.expect("only completed reads are selected").1;
    history[late].completed.as_mut().expect("only completed reads are selected").1 = stale;
}

/// Searches all possible orders, without the optimizations.
fn exhaustive_search_explains(history: &[Operation<Op, Response>]) -> bool {
    let mut seen = HashSet::new();
    let mut to_visit = vec![(vec![false; history.len()], 0)];
    while let Some((taken, state)) = to_visit.pop() {
        let left = || history.iter().enumerate().filter(|(it, _)| !taken[*it]);
        let Some(first_response) =
            left().filter_map(|(_, it)| it.completed.map(|(at, _)| at)).min()
        else {
            return true;
        };
        for (it, operation) in left().filter(|(_, it)| it.invoked <= first_response) {
            let (after, given) = Register::apply(state, operation.op);
            if operation.completed.is_none_or(|(_, response)| response == given) {
                let mut taken = taken.clone();
                taken[it] = true;
                if seen.insert((taken.clone(), after)) {
                    to_visit.push((taken, after));
                }
            }
        }
    }
    false
}

#[test]
fn longer_histories_have_the_same_verdict_as_an_exhaustive_search() {
    let mut violations = 0;
    for seed in 1..400 {
        let mut history = large_history(seed, 4, 120, if seed % 2 == 0 { 0 } else { 5 });
        check_linearizable(&history);
        corrupt(&mut history);
        let expected = exhaustive_search_explains(&history);
        assert_eq!(
            check_register(&history) == Verdict::Linearizable,
            expected,
            "seed {seed}: {history:?}"
        );
        violations += u32::from(!expected);
    }
    assert!(
        (100..350).contains(&violations),
        "{violations} histories are not linearizable: too many or too few"
    );
}

#[test]
fn a_stale_read_in_a_large_history_is_found() {
    for seed in 1..3 {
        let mut history = large_history(seed, 12, 5_000, 0);
        let unknown_count = history.iter().filter(|it| it.completed.is_none()).count();
        assert!((50..200).contains(&unknown_count), "{unknown_count} are unknown");
        assert_eq!(
            check(&Register { hints: true }, 0, &history, 100_000_000),
            Verdict::Linearizable
        );
        corrupt(&mut history);
        let verdict = check(&Register { hints: true }, 0, &history, 1_000_000_000);
        let Verdict::NotLinearizable { linearized, stuck } = verdict else {
            panic!("seed {seed}: {verdict:?}")
        };
        check_evidence(&history, &linearized, &stuck);
    }
}

#[test]
fn large_histories_with_many_clients_or_few_values_are_decided() {
    for seed in 1..4 {
        for (clients, values) in [(20, 0), (10, 8)] {
            let history = large_history(seed, clients, 5_000, values);
            assert_eq!(
                check(&Register { hints: true }, 0, &history, 100_000_000),
                Verdict::Linearizable
            );
        }
    }
}
