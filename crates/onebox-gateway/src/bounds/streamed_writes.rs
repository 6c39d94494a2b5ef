//! The windows of streamed writes, and the slots that a write takes in them.
//!
//! Each partition has its own window, so that one without a leader delays no other. A costly method
//! takes several slots per call, because even the smallest window would hold seconds of its work.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use onebox_service::MethodId;

use crate::bounds::limits::{WINDOW_LATENCY_MAX, WRITE_SLOTS_MAX};
use crate::bounds::window::Window;

/// Further methods share the estimate of another one.
const ESTIMATES: usize = 256;

pub(crate) struct StreamedWrites {
    windows: Mutex<BTreeMap<u32, Arc<Window>>>,
    slots: [AtomicU32; ESTIMATES],
}

impl Default for StreamedWrites {
    fn default() -> StreamedWrites {
        let slots = [const { AtomicU32::new(WRITE_SLOTS_MAX) }; ESTIMATES];
        StreamedWrites { windows: Mutex::default(), slots }
    }
}

impl StreamedWrites {
    pub(crate) fn window_of(&self, partition: u32) -> Arc<Window> {
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(windows.entry(partition).or_default())
    }

    pub(crate) fn slots_of(&self, method: MethodId) -> u32 {
        self.estimate(method).load(Ordering::Relaxed)
    }

    /// Corrects the `slots` with which a call has run in `window`. A larger window shrinks first.
    pub(crate) fn observe(&self, method: MethodId, slots: u32, took: Duration, window: &Window) {
        let fitting = (f64::from(slots) * took.div_duration_f64(WINDOW_LATENCY_MAX)) as u32;
        if fitting < slots || window.is_smallest() {
            self.estimate(method).store(fitting.clamp(1, WRITE_SLOTS_MAX), Ordering::Relaxed);
        }
    }

    fn estimate(&self, method: MethodId) -> &AtomicU32 {
        &self.slots[usize::from(method.0) % ESTIMATES]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::limits::BATCH_SLOTS_MAX;

    #[test]
    fn a_full_window_holds_little_work_of_any_cost() {
        let writes = StreamedWrites::default();
        for (micros, expected_calls) in [(10, 512), (12_500, 32), (100_000, 16), (10, 512)] {
            let slots = writes.slots_of(MethodId(3));
            let took = Duration::from_micros(micros) * (BATCH_SLOTS_MAX / slots);
            writes.observe(MethodId(3), slots, took, &writes.window_of(0));
            assert_eq!(BATCH_SLOTS_MAX / writes.slots_of(MethodId(3)), expected_calls);
        }
    }

    #[tokio::test]
    async fn a_full_window_does_not_delay_another_partition() {
        let writes = StreamedWrites::default();
        let _stuck = writes.window_of(0).acquire(BATCH_SLOTS_MAX).await;
        for (partition, has_room) in [(0, false), (1, true)] {
            let window = writes.window_of(partition);
            let slot = tokio::time::timeout(Duration::ZERO, window.acquire(1)).await;
            assert_eq!(slot.is_ok(), has_room);
        }
    }
}
