//! Lets the periodic tasks of all partitions wake together. Waking a thread costs far more than a check
//! that finds no work.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Returns the next multiple of `interval` since the first call in this process.
pub(crate) fn next(interval: Duration) -> Instant {
    let beats = FIRST.elapsed().as_micros() / interval.as_micros() + 1;
    *FIRST + Duration::from_micros((beats * interval.as_micros()) as u64)
}

/// Returns the time until [`next`], for a thread without a runtime.
pub(crate) fn until_next(interval: Duration) -> Duration {
    next(interval).saturating_duration_since(Instant::now())
}

/// Returns a time within a tenth of `interval` that ends on a beat, or else nearer to one.
pub(crate) fn about(interval: Duration) -> Duration {
    let left = until_next(interval);
    let nearest = if left < interval / 2 { left + interval } else { left };
    nearest.clamp(interval * 9 / 10, interval * 11 / 10)
}

/// Sleeps for at most `interval`.
pub(crate) async fn wait(interval: Duration) {
    sleep_until(next(interval)).await;
}
