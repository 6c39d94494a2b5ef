//! Tests of a partition whose log time is set back.

use onebox_replica::capabilities::timelines::{self, ResetTime};
use onebox_replica::limits::TIME_RESET_KEYS_MAX;
use onebox_replica::{Input, Limits, PartitionCommand};
use onebox_service::attempt::Reply;
use onebox_service::{Code, TenantId, Time};

use crate::harness::{Harness, SECOND, START, assert_refused, set, was_repeated, with_key};

/// Returns a replica whose clock is three years ahead.
pub(crate) fn in_the_future(limits: Limits) -> Harness {
    let mut harness = Harness::new(limits);
    harness.advance_clock(3 * 365 * 24 * 3_600 * SECOND);
    harness
}

/// Corrects the clock, and sets log time back. Returns the number of steps.
pub(crate) fn reset(harness: &mut Harness) -> usize {
    harness.clock.wall = Time(START);
    let mut steps = 0;
    let step = |tenant| {
        steps += 1;
        let token = harness.token();
        harness.inputs.push(Input::command(token, PartitionCommand::ResetTime(ResetTime(tenant))));
        harness.run_until_idle();
        Ok(harness.reply(token).expect("every step gets a reply").clone())
    };
    assert_eq!(timelines::reset_time(step), Ok(()));
    steps
}

#[test]
fn sessions_end_and_keys_are_kept_for_one_more_retention() {
    let limits = Limits { sessions_max: 1, ..Limits::default() };
    let mut harness = in_the_future(limits);
    let keyed = |session, number| with_key(&format!("{number}"), set(session, number, "cell", b""));
    let old = harness.session();
    for number in 1..=TIME_RESET_KEYS_MAX as u64 + 1 {
        harness.send(keyed(old, number));
    }
    harness.run_until_idle();
    assert_eq!(reset(&mut harness), 3, "one step for sessions, and two for keys");

    // The start replays the reset, and compares the rows.
    let mut harness = harness.restarted(limits);
    assert_eq!(harness.replica.status().time, Time(START));
    assert_eq!(harness.execute(set(old, 2_000, "cell", b"")), Reply::SessionGone);
    harness.advance_clock(limits.idempotency_retention - 1);
    let session = harness.session();
    assert_eq!(was_repeated(&harness.execute(keyed(session, 1))), Ok(true));
    harness.advance_clock(1);
    for sequence in 2..10 {
        harness.execute(set(session, sequence, "cell", b""));
    }
    assert_eq!(harness.keys(), 0);
}

#[test]
fn log_time_is_not_set_back_while_a_request_is_in_flight() {
    let mut harness = in_the_future(Limits::default());
    let (session, token) = (harness.session(), harness.token());
    harness.send(set(session, 1, "cell", b""));
    harness.turn();
    harness
        .inputs
        .push(Input::command(token, PartitionCommand::ResetTime(ResetTime(TenantId::PLATFORM))));
    harness.run_until_idle();
    assert_refused(harness.reply(token).expect("a reply"), Code::FailedPrecondition, "cannot set");
}
