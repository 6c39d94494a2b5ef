//! The request of a timer executes exactly once for each of its times, and not before it is due.
//! When the cluster has recovered, no timer is overdue. A timer whose request does not end waits
//! for an operator.

use std::collections::BTreeMap;

use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::timer::{
    AnyRequest, PARKED, TimerCancelled, TimerFailed, TimerFired, TimerId, TimerSet,
};
use onebox_service::{Calendar, Event, Time};

use super::calendar_times;
use crate::report::verdict::Violation;

const INVARIANT: &str = "timers fire once and in time";

/// Microseconds that a timer may be late at the end of a run.
pub(super) const LATE_MAX: u64 = 3_000_000;

/// A timer that waits for an operator.
const NEVER: Time = Time(u64::MAX);

/// The timers of a tenant that are set in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct Timers(BTreeMap<TimerId, Timer>);

#[derive(Debug, Clone)]
struct Timer {
    due: Time,
    /// The time for which the request executes next. A failure delays only `due`.
    planned: u64,
    /// The interval of a repeating timer, or 0.
    every: u64,
    catches_up: bool,
    calendar: Option<Box<Calendar>>,
}

impl Timer {
    /// Returns the time that follows an execution at `now`, or 0.
    fn next(&self, now: Time) -> u64 {
        if let Some(calendar) = &self.calendar {
            return calendar_times::next(
                calendar,
                if self.catches_up { self.planned } else { now.0.max(self.planned) },
            );
        }
        let since = if self.catches_up { 0 } else { now.0.saturating_sub(self.planned) };
        let steps = since.checked_div(self.every);
        steps.map_or(0, |steps| self.planned.saturating_add((steps + 1).saturating_mul(self.every)))
    }
}

impl Timers {
    /// Records the events of a committed request.
    pub(crate) fn add(
        &mut self,
        time: Time,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        let id = |request: Option<AnyRequest>| TimerId::of(&request.unwrap_or_default());
        for event in private.events() {
            if event.id == TimerSet::ID {
                let TimerSet {
                    at, request, every_micros: every, catches_up, calendar, key, ..
                } = decode(event.data.into_stored())?;
                let at = at.and_then(|at| at.to_log_time()).unwrap_or_default();
                if let Some(calendar) = &calendar
                    && calendar_times::next(calendar, at.0.saturating_sub(1)) != at.0
                {
                    return Err((INVARIANT, format!("{} is no time of `{calendar}`", at.0)));
                }
                self.0.insert(
                    id(key.map(|it| *it).or(request)),
                    Timer { due: at.max(time), planned: at.0, every, catches_up, calendar },
                );
            } else if event.id == TimerCancelled::ID {
                self.0.remove(&id(decode::<TimerCancelled>(event.data.into_stored())?.request));
            } else if event.id == TimerFired::ID {
                let TimerFired { request, planned } = decode(event.data.into_stored())?;
                let (id, due) = (id(request), Time(planned).max(time));
                let timer = self.take(time, id)?;
                check_next(&timer, time, planned)?;
                self.0.extend((planned > 0).then_some((id, Timer { due, planned, ..timer })));
            } else if event.id == TimerFailed::ID {
                let TimerFailed { request, due, planned, message, .. } =
                    decode(event.data.into_stored())?;
                if due > 0 && message.starts_with(PARKED) {
                    return Err((INVARIANT, format!("a timer is due again, and is {message}")));
                }
                let (id, due) = (id(request), if due > 0 { Time(due) } else { NEVER });
                let timer = self.take(time, id)?;
                if planned != timer.planned {
                    check_next(&timer, time, planned)?;
                }
                self.0.insert(id, Timer { due, planned, ..timer });
            }
        }
        if record.kind == RecordKind::Timer && record.event_count == 0 {
            return Err((INVARIANT, "a timer fired without an event".to_owned()));
        }
        Ok(())
    }

    /// Checks and removes a timer that has fired.
    fn take(&mut self, time: Time, id: TimerId) -> Result<Timer, Violation> {
        match self.0.remove(&id) {
            None => Err((INVARIANT, "a timer fired twice, or was never set".to_owned())),
            Some(Timer { due, .. }) if due > time => {
                Err((INVARIANT, format!("a timer fired {} µs early", due.0 - time.0)))
            }
            Some(timer) => Ok(timer),
        }
    }

    /// Checks that no timer is overdue at the end of a run.
    pub(crate) fn check_overdue(&self, tenant: &str, now: Time) -> Result<(), Violation> {
        match self.0.values().find(|timer| timer.due.0.saturating_add(LATE_MAX) < now.0) {
            None => Ok(()),
            Some(Timer { due, .. }) => {
                Err((INVARIANT, format!("a timer of {tenant} is {} µs late", now.0 - due.0)))
            }
        }
    }
}

fn check_next(timer: &Timer, now: Time, planned: u64) -> Result<(), Violation> {
    match timer.next(now) {
        next if next == planned => Ok(()),
        next => Err((INVARIANT, format!("{timer:?} continues at {planned} instead of {next}"))),
    }
}

fn decode<E: Event>(bytes: &[u8]) -> Result<E, Violation> {
    E::decode(bytes).map_err(|error| (INVARIANT, format!("{}: {error}", E::NAME)))
}
