//! A window that the streams of a node share: limits their calls in flight.
//!
//! The cost of a call is not known in advance, so the window adapts like a congestion window of TCP.
//! Queues thus stay short enough for deadlines and for plain requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::bounds::limits::{BATCH_SLOTS_MAX, WINDOW_LATENCY_MAX, WINDOW_SLOTS_MAX};

/// Has between [`BATCH_SLOTS_MAX`] and [`WINDOW_SLOTS_MAX`] slots. Streams get slots in turn.
pub(crate) struct Window {
    free: Arc<Semaphore>,
    size: AtomicU32,
}

impl Default for Window {
    fn default() -> Window {
        let free = Arc::new(Semaphore::new(BATCH_SLOTS_MAX as usize));
        Window { free, size: AtomicU32::new(BATCH_SLOTS_MAX) }
    }
}

impl Window {
    pub(crate) async fn acquire(&self, slots: u32) -> OwnedSemaphorePermit {
        acquire(&self.free, slots).await
    }

    pub(crate) fn is_smallest(&self) -> bool {
        self.size.load(Ordering::Relaxed) == BATCH_SLOTS_MAX
    }

    /// Returns the slots of a batch. A round of slow batches halves the window. Fast batches enlarge
    /// a window of which at least one half is in use.
    pub(crate) fn release(&self, mut slots: OwnedSemaphorePermit, took: Duration) {
        let count = slots.num_permits() as u32;
        let free = self.free.available_permits() as u32;
        let resize = |size: u32| match took > WINDOW_LATENCY_MAX {
            true => (size - count.div_ceil(2)).max(BATCH_SLOTS_MAX),
            false if free <= size / 2 => (size + count).min(WINDOW_SLOTS_MAX),
            false => size,
        };
        let (Ok(before) | Err(before)) =
            self.size.try_update(Ordering::Relaxed, Ordering::Relaxed, |size| Some(resize(size)));
        let after = resize(before);
        self.free.add_permits(after.saturating_sub(before) as usize);
        let removed = slots.split(before.saturating_sub(after) as usize);
        removed.expect("a batch removes only its own slots").forget();
    }
}

pub(crate) async fn acquire(free: &Arc<Semaphore>, slots: u32) -> OwnedSemaphorePermit {
    Arc::clone(free).acquire_many_owned(slots).await.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_window_follows_the_latency_within_its_limits() {
        let window = Window::default();
        for (took, size) in
            [(WINDOW_LATENCY_MAX, WINDOW_SLOTS_MAX), (2 * WINDOW_LATENCY_MAX, BATCH_SLOTS_MAX)]
        {
            for _ in 0..30 {
                let mut batches = Vec::new();
                while window.free.available_permits() >= 100 {
                    batches.push(window.acquire(100).await);
                }
                batches.into_iter().for_each(|slots| window.release(slots, took));
            }
            assert_eq!(window.free.available_permits(), size as usize);
        }
    }
}
