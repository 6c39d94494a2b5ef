//! Measures the steps and the processor time of a script.

use std::cell::Cell;
use std::ffi::c_int;
use std::ptr::NonNull;
use std::time::Duration;

use rquickjs_sys as js;
use rustix::time::{ClockId, clock_gettime};

/// `JS_INTERRUPT_COUNTER_INIT` in `quickjs.c`.
const DEFAULT_STEPS: c_int = 10_000;
/// The counter is among these first words of a context.
const CONTEXT_WORDS_MAX: usize = 256;

#[cfg(target_os = "linux")]
const COARSE_CLOCK: ClockId = ClockId::MonotonicCoarse;
#[cfg(not(target_os = "linux"))]
const COARSE_CLOCK: ClockId = ClockId::Monotonic;

/// The private field `interrupt_counter` of a context: the steps until its next interrupt.
///
/// QuickJS has no setting for it. With its default, a loop could sort an array thousands of times
/// between two checks of the time.
#[derive(Default)]
pub(crate) struct Countdown(Cell<Option<NonNull<c_int>>>);

impl Countdown {
    /// Finds the field by its values after the first and the second step.
    ///
    /// # Safety
    /// The context has taken no step, has no handler of interrupts, and outlives each use of
    /// `self`.
    pub(crate) unsafe fn locate(&self, context: *mut js::JSContext) {
        // SAFETY: QuickJS initializes the whole context, and the search ends at a field of it.
        unsafe {
            let step = || js::JS_Eval(context, c"0".as_ptr(), 1, c"".as_ptr(), 0);
            step();
            let mut words = (0..CONTEXT_WORDS_MAX).map(|at| context.cast::<c_int>().add(at));
            let mut expected = DEFAULT_STEPS;
            let field = words.find(|word| {
                word.read() == expected && {
                    step();
                    expected -= 1;
                    word.read() == expected
                }
            });
            self.0
                .set(NonNull::new(field.expect("this version of QuickJS counts steps otherwise")));
        }
    }

    pub(crate) fn set(&self, steps: c_int) {
        if let Some(field) = self.0.get() {
            // SAFETY: The context is alive, and only this thread uses it.
            unsafe { field.write(steps) };
        }
    }
}

/// The processor time of this thread. Reading it takes a system call, so the stopwatch reads it
/// only after each tick of a coarse clock. It starts at the first tick.
#[derive(Default, Clone, Copy)]
pub(crate) struct Stopwatch {
    tick: Option<Duration>,
    started: Option<Duration>,
    pub(crate) used: Duration,
}

impl Stopwatch {
    pub(crate) fn exceeds(&mut self, limit: Duration) -> bool {
        let tick = read(COARSE_CLOCK);
        if self.tick.replace(tick).is_none_or(|last| last == tick) {
            return false;
        }
        let now = read(ClockId::ThreadCPUTime);
        self.used = now.saturating_sub(*self.started.get_or_insert(now));
        self.used > limit
    }
}

fn read(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
