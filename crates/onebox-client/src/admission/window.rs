//! The number of calls that one queue may have in flight.
//!
//! By Little's law, the latency of a saturated partition is proportional to its calls in flight.
//! After each round trip, the window becomes the number that would have met the target latency.

use super::limits::{
    DISTANCE_MARGIN, DISTANCE_MAX, LATENCY_TARGET_MAX, LATENCY_TARGET_MIN, WINDOW_FIRST,
};

#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    size_min: usize,
    /// The latency without a backlog. Distant followers or a slow disk must not close the window.
    base: Option<u64>,
    /// A lower bound of that latency. Under load, the calls alone cannot show that it has grown.
    distance: u64,
    /// The time at which the distance has last leapt. Earlier calls have waited for the change.
    farther_at: u64,
    /// In the last round, only the window has held calls back.
    is_opening: bool,
    round: Round,
    /// The time between two responses in each of the last two rounds. 0 unless they had a backlog.
    intervals: [u64; 2],
}

/// The sums over the calls that have ended in one round trip.
#[derive(Debug, Default)]
struct Round {
    began_at: u64,
    calls: u64,
    latency: u64,
    in_flight: u64,
    was_full: bool,
}

/// The start of a call.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    pub(super) at: u64,
    /// The calls in flight, including this one.
    pub(super) in_flight: usize,
}

impl Window {
    pub(super) fn new(size_min: usize) -> Window {
        Window {
            size: WINDOW_FIRST.max(size_min),
            size_min,
            base: None,
            distance: 0,
            farther_at: 0,
            is_opening: false,
            round: Round::default(),
            intervals: [0; 2],
        }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn is_opening(&self) -> bool {
        self.is_opening
    }

    fn is_saturated(&self, latency: u64) -> bool {
        latency > self.base() + LATENCY_TARGET_MIN / 3 && !self.is_close_to_distance(latency)
    }

    fn is_close_to_distance(&self, micros: u64) -> bool {
        micros <= self.distance + self.distance / 4 + DISTANCE_MARGIN
    }

    /// At a greater distance, the same rate needs more calls in flight.
    pub(super) fn set_distance(&mut self, now: u64, distance: u64) {
        let distance = distance.min(DISTANCE_MAX);
        let (has_leapt, before) = (!self.is_close_to_distance(distance), self.base());
        self.distance = distance;
        if has_leapt && self.base.is_some() && self.base() > before {
            self.size =
                (self.size * self.base() as usize / before.max(1) as usize).min(4 * self.size);
            self.round = Round { began_at: now, ..Round::default() };
            (self.farther_at, self.intervals) = (now, [0; 2]);
        }
    }

    /// Returns the time that a call needs at least, as far as it is known.
    pub(super) fn base(&self) -> u64 {
        self.base.unwrap_or(0).min(LATENCY_TARGET_MAX).max(self.distance)
    }

    pub(super) fn target(&self) -> u64 {
        (self.base() * 3 / 2)
            .clamp(LATENCY_TARGET_MIN, LATENCY_TARGET_MAX.max(self.distance * 3 / 2))
    }

    /// Returns the time that a saturated partition needs for so many calls, and otherwise 0. A single
    /// slow round, as in a failover, does not count.
    pub(super) fn time_for(&self, calls: usize) -> u64 {
        self.intervals[0].min(self.intervals[1]) * calls as u64
    }

    /// Counts a call that has ended. `oldest` is the start of the oldest call that is still in flight.
    pub(super) fn observe(&mut self, now: u64, start: Start, oldest: u64) {
        if start.at < self.farther_at {
            return;
        }
        self.round.calls += 1;
        self.round.latency += (now - start.at).max(1);
        self.round.in_flight += start.in_flight as u64;
        self.round.was_full |= start.in_flight >= self.size;
        // Fast calls overtake slow ones, and must not open the window before those have ended.
        let Round { began_at, .. } = self.round;
        if start.at >= began_at && (oldest >= began_at || now - began_at > self.target()) {
            self.round.was_full &= now - oldest < 2 * self.target();
            let round =
                std::mem::replace(&mut self.round, Round { began_at: now, ..Round::default() });
            self.resize(&round);
            // Unlike the others of its round, this call has not waited through an earlier stall.
            let latency = now - start.at;
            let interval =
                if self.is_saturated(latency) { latency / start.in_flight as u64 } else { 0 };
            self.intervals = [self.intervals[1], interval];
        }
    }

    fn resize(&mut self, round: &Round) {
        let latency = round.latency / round.calls;
        // The first window is a guess, and too large for slow calls.
        let is_guess = self.base.is_none() && !round.was_full;
        let had_backlog = round.in_flight > self.size_min as u64 * round.calls;
        self.base = Some(self.base.filter(|_| had_backlog).map_or(latency, |it| it.min(latency)));

        let fitting = (round.in_flight * self.target() / round.latency) as usize;
        let before = self.size;
        if latency > self.target() || is_guess {
            self.size = fitting.clamp(self.size / 4, self.size).max(self.size_min);
        } else if round.was_full && self.is_close_to_distance(latency) {
            self.size *= 2;
        } else if round.was_full {
            // The added call lets the windows of several nodes converge to equal sizes.
            self.size = (fitting + 1).clamp(self.size, 2 * self.size);
        }
        self.is_opening = self.size > before && !self.is_saturated(latency);
    }
}
