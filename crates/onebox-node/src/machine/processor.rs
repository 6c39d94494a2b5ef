//! Probes the processor on one thread of the process. [`ProcessorTimes`] judges the probes.

use std::hint::black_box;
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use onebox_replica::{Probe, ProcessorTimes};
use rustix::time::{ClockId, clock_gettime};

use crate::machine::clocks::micros;

/// The steps of one probe, which take about 20 microseconds.
const STEPS: u32 = 8_000;

/// macOS delays the timers of an idle process by up to 100 ms, to save power.
const WAKES_ON_TIME: bool = cfg!(target_os = "linux");

static DELAY: AtomicU64 = AtomicU64::new(0);

/// Starts the thread, unless another service of this process has done so.
pub(crate) fn watch() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        if let Err(error) = thread::Builder::new().name("probe".to_owned()).spawn(probe) {
            tracing::warn!(%error, "cannot measure the processor");
        }
    });
}

/// Returns the microseconds that a slow processor adds to a write.
pub(crate) fn delay_micros() -> u64 {
    DELAY.load(Ordering::Relaxed)
}

fn probe() {
    let (mut times, mut random, range) = (ProcessorTimes::default(), 1, ProcessorTimes::SLEEP);
    loop {
        let sleep = Duration::from_micros(range.start + random % (range.end - range.start));
        let (began, used_before) = (Instant::now(), used_micros());
        thread::sleep(sleep);
        let slept = began.elapsed();
        random = (0..STEPS).fold(black_box(random), |it, _| xorshift(it));
        black_box(random);
        let work = began.elapsed().saturating_sub(slept);
        times.add(Probe {
            late_micros: if WAKES_ON_TIME { micros(slept.saturating_sub(sleep)) } else { 0 },
            work_nanos: u64::try_from(work.as_nanos()).unwrap_or(u64::MAX),
            used_percent: 100 * used_micros().saturating_sub(used_before) / micros(slept).max(1),
        });
        DELAY.store(times.delay(), Ordering::Relaxed);
    }
}

fn xorshift(mut state: u64) -> u64 {
    state ^= state << 13;
    state ^= state >> 7;
    state ^ state << 17
}

fn used_micros() -> u64 {
    clock_gettime(ClockId::ProcessCPUTime).try_into().map_or(0, micros)
}
