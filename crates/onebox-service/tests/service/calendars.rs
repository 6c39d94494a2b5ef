//! The times of timers with a calendar.

use onebox_service::calendar::{self, Calendar, Weekday};
use onebox_service::timer::{self, AnyRequest, Timer, TimerId, TimerSet};
use onebox_service::{Code, Failure, Time, Timestamp};

use crate::fixture::{TestKeyspace, UNLIMITED, context, run};

/// Reads a minute in UTC.
fn time(text: &str) -> Time {
    Timestamp::of(&format!("{text}:00Z")).to_log_time().unwrap()
}

fn set(calendar: Calendar, after: &str) -> Result<Timer, Failure> {
    let mut rows = TestKeyspace::default();
    let event = TimerSet {
        at: Some(time(after).into()),
        calendar: Some(Box::new(calendar)),
        ..TimerSet::default()
    };
    let context = context(UNLIMITED);
    run(&mut rows, &context, move |tx| calendar::schedule(tx, event.clone()).map(|_| Vec::new()))
        .outcome?;
    Ok(timer::get(&rows, context.tenant, TimerId::of(&<AnyRequest>::default())).unwrap().unwrap())
}

/// The first of the times sets the timer, and the others are expected.
#[track_caller]
fn check(calendar: Calendar, times: &str) {
    let mut times = times.split(' ');
    let mut timer = set(calendar, times.next().unwrap()).unwrap();
    for expected in times {
        assert_eq!(Time(timer.planned), time(expected), "{expected}");
        timer.planned = timer.fired(Time(timer.planned)).unwrap().planned;
    }
}

fn midnight() -> Timer {
    set(Calendar::daily("00:00", "Europe/Berlin"), "2024-03-29T12:00").unwrap()
}

#[test]
fn each_day_fires_once_when_the_clocks_change() {
    for (at, zone, times) in [
        ("00:00", "Europe/Berlin", "2024-03-29T23:00 2024-03-30T23:00 2024-03-31T22:00"),
        ("02:30", "Europe/Berlin", "2024-03-30T12:00 2024-03-31T01:30 2024-04-01T00:30"),
        ("02:30", "Europe/Berlin", "2024-10-26T12:00 2024-10-27T00:30 2024-10-28T01:30"),
        ("02:30", "Europe/Berlin", "2024-10-27T01:00 2024-10-28T01:30"),
        ("00:00", "America/Santiago", "2024-09-07T12:00 2024-09-08T04:00 2024-09-09T03:00"),
        ("23:30", "America/Nuuk", "2024-03-31T01:10 2024-03-31T01:30 2024-04-01T00:30"),
        ("09:00:00", "Pacific/Apia", "2011-12-29T19:00 2011-12-30T19:00 2011-12-31T19:00"),
    ] {
        check(Calendar::daily(at, zone), times);
    }
}

#[test]
fn days_are_local_and_a_short_month_uses_its_last_one() {
    check(
        Calendar::monthly(&[30, 31], "12:00", "UTC"),
        "2024-01-31T00:00 2024-01-31T12:00 2024-02-29T12:00 2024-03-30T12:00 2024-03-31T12:00",
    );
    check(
        Calendar::weekly(&[Weekday::Friday, Weekday::Monday], "00:00", "Asia/Kathmandu"),
        "2024-01-01T00:00 2024-01-04T18:15 2024-01-07T18:15 2024-01-11T18:15",
    );
}

#[test]
fn downtime_and_refusals_keep_the_calendar() {
    let now = time("2024-04-05T21:59");
    for (catches_up, next) in [(false, "2024-04-05T22:00"), (true, "2024-03-30T23:00")] {
        let timer = Timer { catches_up, ..midnight() };
        assert_eq!(timer.fired(now).unwrap().planned, time(next).0);
        assert_eq!(timer.failed(now, &Code::NotFound.into(), true).due, time(next).0);
    }
}

#[test]
fn another_database_neither_repeats_nor_skips_a_day() {
    for planned in ["2024-01-10T22:00", "2024-01-11T00:00"].map(time) {
        let timer = Timer { planned: planned.0, ..midnight() };
        assert_eq!(timer.fired(planned).unwrap().planned, time("2024-01-11T23:00").0);
    }
    let calendar = Some(Box::new(Calendar::daily("00:00", "Europe/Later")));
    assert!(Timer { calendar, ..midnight() }.fired(Time(0)).unwrap_err().is_temporary());
}

#[test]
fn invalid_calendars_are_refused() {
    for (calendar, expected) in [
        (Calendar::daily("00:00", "Berlin"), "the time zone Berlin is not in"),
        (Calendar::daily("24:00", "UTC"), "24:00 is no time"),
        (Calendar::daily("09:00+02", "UTC"), "09:00+02 is no time"),
        (Calendar::weekly(&[], "00:00", "UTC"), "from monday to sunday"),
        (Calendar::monthly(&[257], "00:00", "UTC"), "from 1 to 31"),
    ] {
        let result = set(calendar, "2024-01-01T00:00");
        assert!(
            matches!(&result, Err(Failure::Refused(it)) if it.message.contains(expected)),
            "{result:?}"
        );
    }
}
