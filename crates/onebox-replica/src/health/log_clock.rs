//! Log time: the time of entries, which `now()` returns. It never goes back, and does not follow
//! large forward jumps of the wall clock, neither while the process runs nor while it was off.

use onebox_service::Time;

use crate::limits::CLOCK_JUMP_MAX;
use crate::protocol::clock::Clock;
use crate::protocol::notice::Notice;

/// Derives the times of entries from the machine's clocks.
#[derive(Debug)]
pub(crate) struct LogClock {
    last: Time,
    /// Wall time minus uptime, as of the last wall time that was trusted.
    offset: Option<u64>,
    /// The wall clock has jumped too far and is not trusted.
    has_jumped: bool,
    /// The wall clock is far behind log time.
    is_behind: bool,
}

/// How far the wall clock may be ahead before log time stops following it, in microseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JumpLimits {
    /// While the process runs.
    pub(crate) running: u64,
    /// Between the last entry and the start of the process.
    pub(crate) stopped: u64,
}

impl LogClock {
    /// Creates a clock that continues after the last entry's time.
    pub(crate) fn after(last: Time) -> LogClock {
        LogClock { last, offset: None, has_jumped: false, is_behind: false }
    }

    /// Returns the latest time of any entry.
    pub(crate) fn last(&self) -> Time {
        self.last
    }

    /// Records the time of an entry that was written or applied.
    pub(crate) fn seen(&mut self, time: Time) {
        self.last = self.last.max(time);
    }

    /// Lets [`LogClock::now`] report a jump again, if it lasts.
    pub(crate) fn postpone_notice(&mut self) {
        self.has_jumped = false;
    }

    /// Returns the time for the next entry. Also returns a notice when the wall clock begins to
    /// differ too much from log time.
    pub(crate) fn now(&mut self, clock: Clock, limits: JumpLimits) -> (Time, Option<Notice>) {
        let current_offset = clock.wall.0.saturating_sub(clock.uptime);
        let has_leapt =
            self.last > Time(0) && clock.wall.0.saturating_sub(self.last.0) > limits.stopped;
        let offset = *self.offset.get_or_insert(match has_leapt {
            true => self.last.0.saturating_sub(clock.uptime),
            false => current_offset,
        });
        let behind = self.last.0.saturating_sub(clock.wall.0);
        let was_behind = std::mem::replace(&mut self.is_behind, behind > CLOCK_JUMP_MAX);
        if self.is_behind {
            // When the wall clock is corrected, that is no jump.
            self.offset = None;
            let notice = Notice::LogTimeAhead { micros: behind };
            return (self.last, (!was_behind).then_some(notice));
        }
        let jump = current_offset.saturating_sub(offset);
        if jump <= limits.running {
            // Small steps in both directions are followed. `last` prevents log time from going
            // back.
            self.offset = Some(current_offset);
            self.has_jumped = false;
            return (clock.wall.max(self.last), None);
        }
        let is_reported = std::mem::replace(&mut self.has_jumped, true);
        let time = Time(offset.saturating_add(clock.uptime)).max(self.last);
        (time, (!is_reported).then_some(Notice::ClockJumped { micros: jump }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000_000;
    const YEAR: u64 = 365 * 24 * 60 * MINUTE;
    const LIMITS: JumpLimits = JumpLimits { running: MINUTE, stopped: YEAR };

    fn clock_at(wall: u64, uptime: u64) -> Clock {
        Clock { wall: Time(wall), uptime }
    }

    #[test]
    fn log_time_never_goes_back() {
        let mut clock = LogClock::after(Time(0));
        assert_eq!(clock.now(clock_at(1000, 0), LIMITS), (Time(1000), None));
        clock.seen(Time(1000));
        assert_eq!(clock.now(clock_at(400, 10), LIMITS), (Time(1000), None));
    }

    #[test]
    fn a_large_forward_jump_is_not_followed_and_reported_once() {
        let mut clock = LogClock::after(Time(0));
        clock.now(clock_at(1000, 0), LIMITS);
        let jump = 5 * MINUTE;
        let notice = Some(Notice::ClockJumped { micros: jump });
        assert_eq!(clock.now(clock_at(1010 + jump, 10), LIMITS), (Time(1010), notice));
        assert_eq!(clock.now(clock_at(1020 + jump, 20), LIMITS), (Time(1020), None));
        assert_eq!(clock.now(clock_at(1030, 30), LIMITS), (Time(1030), None));
    }

    #[test]
    fn a_start_with_a_clock_that_is_years_ahead_does_not_move_log_time() {
        let (last, wall) = (Time(5000), 5000 + 3 * YEAR);
        let mut clock = LogClock::after(last);
        let notice = Some(Notice::ClockJumped { micros: 3 * YEAR });
        assert_eq!(clock.now(clock_at(wall, 10), LIMITS), (last, notice));
        assert_eq!(clock.now(clock_at(wall + 7, 17), LIMITS), (Time(5007), None));
        let confirmed = JumpLimits { running: u64::MAX, ..LIMITS };
        assert_eq!(clock.now(clock_at(wall + 9, 19), confirmed), (Time(wall + 9), None));
        let mut off_for_months = LogClock::after(last);
        assert_eq!(off_for_months.now(clock_at(YEAR, 10), LIMITS), (Time(YEAR), None));
    }

    #[test]
    fn a_clock_far_behind_log_time_is_reported_once() {
        let mut clock = LogClock::after(Time(YEAR));
        let notice = Some(Notice::LogTimeAhead { micros: YEAR - 1000 });
        assert_eq!(clock.now(clock_at(1000, 10), LIMITS), (Time(YEAR), notice));
        assert_eq!(clock.now(clock_at(1001, 11), LIMITS), (Time(YEAR), None));
        assert_eq!(clock.now(clock_at(YEAR + 5, 12), LIMITS), (Time(YEAR + 5), None));
    }
}
