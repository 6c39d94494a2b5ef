//! Estimates the time that a slow processor adds to a write, from the probes of an otherwise idle thread.
//!
//! A quota or a neighbour makes the thread wake late. A low clock rate makes its fixed work take longer.

use crate::limits::TURN_MICROS_MAX;
use crate::protocol::recent_times::RecentTimes;

/// A write wakes so many threads: for its request, for the end of the sync, and for its response.
const WAKES: u64 = 3;
/// Microseconds by which the threads of a healthy machine wake late.
const LATE_USUAL_MAX: u64 = 5_000;
/// Power saving makes a healthy processor up to so many times slower.
const SLOWNESS_USUAL_MAX: u64 = 4;
/// With this share of one processor, a node may delay its own threads. Load must move no leader.
const BUSY_PERCENT_MIN: u64 = 25;
/// A time counts once most of so many probes have had it.
const PROBES: usize = 15;

/// One sleep, and the fixed work after it.
#[derive(Debug, Clone, Copy)]
pub struct Probe {
    /// The microseconds by which the sleep was too long.
    pub late_micros: u64,
    /// The time of the work.
    pub work_nanos: u64,
    /// The processor time of the whole process, in percent of the time since the last probe.
    pub used_percent: u64,
}

/// The recent probes of a process.
#[derive(Debug, Clone, Default)]
pub struct ProcessorTimes {
    late: RecentTimes<PROBES>,
    work: RecentTimes<PROBES>,
    probes: usize,
    /// The lowest median of `work`.
    usual_work: Option<u64>,
}

impl ProcessorTimes {
    /// The microseconds before a probe. They vary, because a quota has a fixed period.
    pub const SLEEP: std::ops::Range<u64> = 50_000..150_000;

    /// Replaces the oldest probe.
    pub fn add(&mut self, probe: Probe) {
        let is_busy = probe.used_percent >= BUSY_PERCENT_MIN;
        self.late.add(if is_busy { 0 } else { probe.late_micros });
        // An idle processor may run at a tenth of its clock rate.
        let work_max = self.usual_work.filter(|_| !is_busy).unwrap_or(u64::MAX);
        self.work.add(probe.work_nanos.min(work_max));
        self.probes = self.probes.saturating_add(1);
        if self.probes >= PROBES {
            let work = self.work.median().max(1);
            self.usual_work = Some(self.usual_work.map_or(work, |usual| usual.min(work)));
        }
    }

    /// Returns the microseconds that a write loses, if it also waits for one full turn. 0 if healthy.
    #[must_use]
    pub fn delay(&self) -> u64 {
        let late = Some(self.late.median()).filter(|it| *it > LATE_USUAL_MAX);
        let slowness = self.usual_work.map(|usual| self.work.median() / usual);
        let turns = slowness.filter(|it| *it > SLOWNESS_USUAL_MAX).map_or(0, |it| it - 1);
        WAKES * late.unwrap_or(0) + turns * TURN_MICROS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: Probe = Probe { late_micros: 100, work_nanos: 20_000, used_percent: 3 };

    /// Returns the delay in milliseconds after a healthy start, and so many other probes.
    fn delay_after(count: usize, probe: Probe) -> u64 {
        let mut times = ProcessorTimes::default();
        (0..PROBES).for_each(|_| times.add(HEALTHY));
        (0..count).for_each(|_| times.add(probe));
        times.delay() / 1_000
    }

    #[test]
    fn only_a_lasting_delay_counts_that_load_does_not_explain() {
        let late = Probe { late_micros: 40_000, ..HEALTHY };
        assert_eq!([0, 7, 8].map(|count| delay_after(count, late)), [0, 0, 120]);
        assert_eq!(delay_after(100, Probe { used_percent: 50, ..late }), 0);
        assert_eq!(delay_after(100, Probe { work_nanos: 400_000, ..HEALTHY }), 0);
        let slow = Probe { work_nanos: 400_000, used_percent: 200, ..HEALTHY };
        assert_eq!(delay_after(100, slow), 95);
        assert_eq!(delay_after(100, Probe { work_nanos: 60_000, ..slow }), 0);
    }
}
