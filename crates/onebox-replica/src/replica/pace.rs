//! Spreads the room below `dirty_bytes_max` over the time of a flush, so that writes slow down
//! instead of stopping at the limit.

use crate::limits::SECOND;

/// The room lasts at least and at most so long.
const ROOM_LASTS_MICROS_MIN: u64 = SECOND / 2;
const ROOM_LASTS_MICROS_MAX: u64 = 4 * SECOND;
/// The writes of a tick may always use so many bytes.
const ROOM_PER_TICK_BYTES_MIN: usize = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Pace {
    running: Option<Flush>,
    last: Flush,
    /// The dirty bytes above which writes wait for the next tick, or for the end of the flush.
    allowed_bytes: Option<usize>,
    /// The uptime of the last tick.
    ticked_at: u64,
}

#[derive(Debug, Default, Clone, Copy)]
struct Flush {
    bytes: usize,
    micros: u64,
}

impl Pace {
    pub(super) fn begin_flush(&mut self, bytes: usize) {
        (self.running, self.allowed_bytes) = (Some(Flush { bytes, micros: 0 }), None);
    }

    pub(super) fn end_flush(&mut self) {
        self.last = self.running.take().unwrap_or_default();
        self.allowed_bytes = None;
    }

    /// Allots the room for the writes until the next tick.
    pub(super) fn tick(&mut self, dirty_bytes: usize, bytes_max: usize, uptime: u64) {
        let micros = uptime.saturating_sub(std::mem::replace(&mut self.ticked_at, uptime));
        let Some(flush) = &mut self.running else { return };
        flush.micros += micros;
        // The fixed cost of a small flush says little about a large one.
        let known_bytes = self.last.bytes.max(flush.bytes / 2).max(1);
        let expected = u128::from(self.last.micros) * flush.bytes as u128 / known_bytes as u128;
        // A late flush will probably last much longer.
        let left = expected.saturating_sub(flush.micros.into()).max((flush.micros / 2).into());
        let lasts = left.clamp(ROOM_LASTS_MICROS_MIN.into(), ROOM_LASTS_MICROS_MAX.into());
        // A large request has also used the room of the following ticks.
        let used = dirty_bytes.min(self.allowed_bytes.unwrap_or(usize::MAX));
        let allotted = bytes_max.saturating_sub(used) as u128 * lasts.min(micros.into()) / lasts;
        self.allowed_bytes = Some(used + (allotted as usize).max(ROOM_PER_TICK_BYTES_MIN));
    }

    /// Returns true if the writes of this tick have used their room.
    pub(super) fn is_exceeded(&self, dirty_bytes: impl FnOnce() -> usize) -> bool {
        self.allowed_bytes.is_some_and(|allowed| dirty_bytes() > allowed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// Runs 100 flushes at a speed in MiB per tick, beside up to five requests of 1 MiB per tick.
    /// Returns the most consecutive ticks without a request, and the requests of 100 ticks.
    fn run(speed: usize) -> (u64, usize) {
        let (mut pace, mut active, mut uptime) = (Pace::default(), 64 * MIB, 0);
        let (mut gap, mut gap_max, mut requests, mut ticks) = (0, 0, 0, 0);
        for _ in 0..100 {
            let flushed = std::mem::take(&mut active);
            pace.begin_flush(flushed);
            for _ in 0..flushed.div_ceil(speed * MIB) {
                (uptime, gap, ticks) = (uptime + SECOND / 20, gap + 1, ticks + 1);
                pace.tick(flushed + active, 256 * MIB, uptime);
                for _ in 0..5 {
                    if flushed + active <= 256 * MIB && !pace.is_exceeded(|| flushed + active) {
                        (active, requests, gap) = (active + MIB, requests + 1, 0);
                    }
                }
                gap_max = gap_max.max(gap);
            }
            pace.end_flush();
        }
        (gap_max, 100 * requests / ticks)
    }

    #[test]
    fn writes_continue_at_the_speed_of_slow_flushes_and_do_not_wait_for_fast_ones() {
        for speed in [2, 3, 4] {
            let (gap, requests) = run(speed);
            assert!(
                gap <= 2 && requests >= 97 * speed,
                "{speed}: {gap} ticks, {requests} requests"
            );
        }
        assert_eq!(run(6), (0, 500));
    }
}
