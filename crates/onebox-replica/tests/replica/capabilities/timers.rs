//! Tests of timers: when requests execute, and what happens after failures.

use onebox_replica::capabilities::timelines::ResumeOutgoing;
use onebox_replica::capabilities::timers::{TimerAction, TimerCommand, TimerList};
use onebox_replica::{EndedTimeline, Input, Limits, PartitionCommand, TimelineId};
use onebox_service::Code;
use onebox_service::attempt::Reply;
use onebox_service::timer::TimerId;
use prost::Message;

use crate::capabilities::time_reset;
use crate::harness::{Harness, SECOND, START, assert_refused, call, set, was_repeated};
use crate::requests::slow_requests::{REFUSAL_TIME, refuse_last_request};
use crate::service::{PANICS, REFUSED, Replay, Request, SCHEDULE};

/// A request that sets the cell `key` after `delay`, and then again after each interval.
pub(crate) fn schedule(
    harness: &mut Harness,
    key: &str,
    delay: u64,
    interval: u64,
    catches_up: bool,
) {
    let session = harness.session();
    let request = Request {
        key: key.to_owned(),
        steps: delay,
        events: interval,
        flag: catches_up,
        ..Request::default()
    };
    let reply = harness.execute(call(session, 1, SCHEDULE, &request));
    assert_eq!(was_repeated(&reply), Ok(false));
}

pub(crate) fn pass(harness: &mut Harness, micros: u64) {
    harness.advance_clock(micros);
    harness.tick();
    harness.run_until_idle();
}

/// Returns the numbers of events so far. A timer that fires records two: its own, and the cell.
fn events(harness: &Harness) -> u64 {
    harness.event_counts().values().sum()
}

fn command(harness: &mut Harness, command: TimerCommand) -> Reply {
    let token = harness.token();
    let command = TimerCommand { tenant: "default".to_owned(), ..command };
    harness.inputs.push(Input::command(token, PartitionCommand::Timers(command)));
    harness.run_until_idle();
    harness.reply(token).expect("every command gets a reply").clone()
}

#[test]
fn a_timer_fires_once_at_its_time() {
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, "cell", 10 * SECOND, 0, false);
    pass(&mut harness, 9 * SECOND);
    assert_eq!((events(&harness), harness.timers().len()), (1, 1));
    let mut harness = harness.restarted(Limits::default());
    pass(&mut harness, SECOND);
    assert_eq!((events(&harness), harness.timers().len()), (3, 0));
    let mut harness = harness.restarted(Limits::default());
    pass(&mut harness, 60 * SECOND);
    assert_eq!(events(&harness), 3);
}

#[test]
fn an_idle_replica_takes_its_ticks_in_batches_until_a_timer_or_a_request_comes() {
    let batch = |it: &mut Harness| it.replica.ticks_per_batch(it.clock, SECOND / 20);
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, "cell", 20 * SECOND, 0, false);
    assert_eq!(batch(&mut harness), 1);
    for (time, ticks) in [(4, 1), (2, 10), (12, 10), (1, 1), (1, 1), (4, 1), (2, 10)] {
        pass(&mut harness, time * SECOND);
        assert_eq!(batch(&mut harness), ticks, "{time} s later, at {:?}", harness.clock);
    }
    assert_eq!(events(&harness), 3);
    harness.read("cell");
    harness.run_until_idle();
    assert_eq!(batch(&mut harness), 1);
}

#[test]
fn a_timer_fires_although_its_entry_was_open_during_a_search_and_no_entry_follows() {
    let mut harness = Harness::new(Limits { entries_in_flight_max: 1, ..Limits::default() });
    let session = harness.session();
    // The first entry waits for its sync, so the second one stays open.
    for sequence in [1, 2] {
        harness.send(set(session, sequence, "other", &[sequence as u8]));
        harness.turn();
    }
    harness.advance_clock(SECOND / 10);
    harness.tick();
    harness.turn();
    let request = Request { key: "cell".to_owned(), steps: 1, ..Request::default() };
    harness.send(call(session, 3, SCHEDULE, &request));
    harness.turn();
    harness.run_until_idle();
    pass(&mut harness, SECOND / 10);
    assert_eq!((events(&harness), harness.timers().len()), (5, 0));
}

#[test]
fn after_a_reset_of_log_time_only_new_timers_are_due() {
    let mut harness = time_reset::in_the_future(Limits::default());
    schedule(&mut harness, "old", SECOND, SECOND, false);
    pass(&mut harness, SECOND);
    let old = harness.timers();
    time_reset::reset(&mut harness);
    schedule(&mut harness, "new", SECOND, 0, false);
    pass(&mut harness, 10 * SECOND);
    assert_eq!((events(&harness), harness.timers()), (6, old));
}

/// After a restore, an operator first checks the data.
#[test]
fn timers_wait_while_outgoing_work_is_paused() {
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, "cell", 10 * SECOND, 0, false);
    let ended = EndedTimeline { id: TimelineId(1), last: harness.replica.status().last };
    let begin = harness.token();
    harness.inputs.push(Input::command(begin, PartitionCommand::BeginTimeline(ended)));
    harness.run_until_idle();
    pass(&mut harness, 60 * SECOND);
    assert_eq!((events(&harness), harness.timers().len()), (1, 1));
    let resume = harness.token();
    harness.inputs.push(Input::command(resume, PartitionCommand::ResumeOutgoing(ResumeOutgoing)));
    harness.run_until_idle();
    pass(&mut harness, 0);
    assert_eq!((events(&harness), harness.timers().len()), (3, 0));
}

#[test]
fn a_replica_that_starts_paused_waits_for_the_next_resume() {
    let resume = |harness: &mut Harness| {
        let token = harness.token();
        harness
            .inputs
            .push(Input::command(token, PartitionCommand::ResumeOutgoing(ResumeOutgoing)));
        harness.run_until_idle();
    };
    let mut harness = Harness::new(Limits::default());
    // The start applies this entry again, and it must not end the pause.
    resume(&mut harness);
    schedule(&mut harness, "cell", SECOND, 0, false);
    harness.advance_clock(10 * SECOND);
    let mut harness = harness.reopened(Limits::default(), Replay::Correct);
    harness.replica.start_paused();
    (0..3).for_each(|_| pass(&mut harness, SECOND));
    assert!(harness.replica.status().accepts_writes);
    assert_eq!(harness.timers().len(), 1);
    resume(&mut harness);
    pass(&mut harness, 0);
    assert_eq!((events(&harness), harness.timers().len()), (3, 0));
}

#[test]
fn a_timer_whose_request_does_not_end_waits_for_an_operator() {
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, "cell", SECOND, 10 * SECOND, false);
    pass(&mut harness, SECOND);
    refuse_last_request(&mut harness);
    pass(&mut harness, 10 * SECOND);
    let mut harness = harness.restarted(Limits::default());
    pass(&mut harness, 2 * REFUSAL_TIME);
    let timer = harness.timers().remove(0);
    assert_eq!((timer.due, timer.failures), (0, 1));
    assert!(timer.message.starts_with("parked until `timers retry`"), "{timer:?}");

    let id = TimerId::of(&timer.request.expect("timers have a request")).0.to_be_bytes().to_vec();
    let retry = TimerCommand { action: TimerAction::Retry as i32, id, ..TimerCommand::default() };
    command(&mut harness, retry);
    pass(&mut harness, 0);
    let timer = harness.timers().remove(0);
    assert!(timer.failures == 0 && timer.due > harness.clock.wall.0, "it repeats: {timer:?}");
}

#[test]
fn a_repeating_timer_skips_missed_times_or_catches_up() {
    for (catches_up, fired) in [(false, 1), (true, 4)] {
        let mut harness = Harness::new(Limits::default());
        schedule(&mut harness, "cell", 10 * SECOND, 10 * SECOND, catches_up);
        // Nobody is there at 10, 20, 30 and 40 seconds.
        pass(&mut harness, 45 * SECOND);
        (0..10).for_each(|_| pass(&mut harness, 0));
        assert_eq!(events(&harness), 1 + 2 * fired, "catches up: {catches_up}");
        let timers = harness.timers();
        let [timer] = &timers[..] else { panic!("one timer remains: {timers:?}") };
        assert_eq!((timer.due - START) / SECOND, 50, "the times do not drift");
    }
}

#[test]
fn a_request_that_fails_is_retried_with_longer_pauses() {
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, PANICS, SECOND, 0, false);
    pass(&mut harness, SECOND);
    for failures in 1..=14_u32 {
        let timers = harness.timers();
        let [timer] = &timers[..] else { panic!("the timer remains: {timers:?}") };
        assert_eq!((timer.failures, timer.code), (failures, Code::Internal as i32));
        let pause = (timer.due - harness.clock.wall.0).div_ceil(SECOND);
        assert_eq!(pause, (1 << (failures - 1)).min(3_600), "after {failures} failures");
        pass(&mut harness, pause * SECOND);
    }
}

#[test]
fn a_refused_request_waits_for_an_operator() {
    let mut harness = Harness::new(Limits::default());
    schedule(&mut harness, REFUSED, SECOND, 0, false);
    schedule(&mut harness, "cell", 3_600 * SECOND, 0, false);
    pass(&mut harness, SECOND);
    pass(&mut harness, 3_500 * SECOND);
    let list = TimerCommand { only_failed: true, ..TimerCommand::default() };
    let Reply::Done { response, .. } = command(&mut harness, list) else { panic!("a list") };
    let timers = TimerList::decode(&response[..]).expect("lists decode").timers;
    let [timer] = &timers[..] else { panic!("one timer has failed: {timers:?}") };
    assert_eq!((timer.due, timer.failures, &timer.message[..]), (0, 1, "not allowed"));

    let id = TimerId::of(timer.request.as_ref().expect("timers have a request")).0;
    let change = |action: TimerAction| TimerCommand {
        action: action as i32,
        id: id.to_be_bytes().to_vec(),
        ..TimerCommand::default()
    };
    command(&mut harness, change(TimerAction::Retry));
    pass(&mut harness, 0);
    let failures: Vec<u32> = harness.timers().iter().map(|timer| timer.failures).collect();
    assert_eq!(failures.iter().sum::<u32>(), 2, "the request was refused again");
    command(&mut harness, change(TimerAction::Cancel));
    assert_eq!(harness.timers().len(), 1);
    let again = command(&mut harness, change(TimerAction::Cancel));
    assert_refused(&again, Code::NotFound, "timer");
}

#[test]
fn timers_count_towards_turn_requests_max() {
    let mut harness = Harness::new(Limits { turn_requests_max: 3, ..Limits::default() });
    for number in 0..10 {
        schedule(&mut harness, &format!("cell {number}"), SECOND, 0, false);
    }
    harness.advance_clock(SECOND);
    harness.tick();
    let mut turns = 1;
    while harness.turn() {
        turns += 1;
        assert!(turns < 100, "the timers end");
    }
    assert_eq!(turns, 4, "3, 3, 3 and 1 timers");
    harness.run_until_idle();
    assert_eq!(harness.timers().len(), 0);
}
