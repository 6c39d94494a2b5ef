//! Abandons a call of a built-in function that exceeds the time limit, because QuickJS checks no
//! limit inside one. On Linux, a timer on the thread's processor time jumps out of the call.
//!
//! # Safety
//!
//! The jump leaves only frames of QuickJS, which holds no lock and owns nothing outside of its heap.
//! Each callback with state [shields](Escape::shield) itself. The heap is then inconsistent, so
//! nothing may call QuickJS or return to it until the heap is restored.

use std::cell::Cell;
use std::ffi::c_void;
use std::ptr;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicPtr, AtomicU32, compiler_fence};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(20);

/// The ticks beyond the limit. The ordinary check comes first, and names the line of the script.
const GRACE_TICKS: u128 = 3;

unsafe extern "C" {
    fn onebox_escape_call(
        escape: &Escape,
        call: unsafe extern "C" fn(*mut c_void),
        data: *mut c_void,
    ) -> bool;
    fn onebox_escape_now(escape: &Escape) -> !;
    fn onebox_escape_start_ticks(timer: &mut *mut c_void, nanoseconds: u32) -> bool;
    fn onebox_escape_stop_ticks(timer: *mut c_void);
}

/// `escape.c` describes the first two fields.
#[derive(Default)]
#[repr(C)]
pub(crate) struct Escape {
    target: AtomicPtr<c_void>,
    ticks_left: AtomicU32,
    has_happened: Cell<bool>,
}

/// The timer of a thread.
struct Ticks(*mut c_void);

thread_local! {
    static TICKS: Option<Ticks> = Ticks::start();
}

impl Ticks {
    fn start() -> Option<Ticks> {
        let mut timer = ptr::null_mut();
        // SAFETY: The handler does nothing outside of `Escape::call`.
        unsafe { onebox_escape_start_ticks(&mut timer, TICK.subsec_nanos()) }.then(|| Ticks(timer))
    }
}

impl Drop for Ticks {
    fn drop(&mut self) {
        // SAFETY: `start` has created the timer.
        unsafe { onebox_escape_stop_ticks(self.0) };
    }
}

impl Escape {
    /// Sets the processor time of all further calls on this thread together.
    pub(crate) fn limit(&self, time: Duration) {
        TICKS.with(|_| {});
        let ticks = time.as_millis() / TICK.as_millis() + GRACE_TICKS;
        self.ticks_left.store(ticks.try_into().unwrap_or(0), Relaxed);
    }

    /// Returns true from an abandoned call until [`Escape::forget`].
    #[inline(always)]
    pub(crate) fn has_happened(&self) -> bool {
        self.has_happened.get()
    }

    pub(crate) fn forget(&self) {
        self.has_happened.set(false);
    }

    /// Runs a function of QuickJS. Returns `None` if it was abandoned.
    ///
    /// # Safety
    /// `run` does nothing else.
    pub(crate) unsafe fn call<T: Copy>(&self, mut run: impl FnMut() -> T) -> Option<T> {
        unsafe extern "C" fn enter(data: *mut c_void) {
            // SAFETY: `data` points to `call` below.
            unsafe { (*data.cast::<&mut dyn FnMut()>())() }
        }
        let mut result = None;
        let mut call: &mut dyn FnMut() = &mut || result = Some(run());
        // SAFETY: The frames up to QuickJS have no destructors.
        let has_returned = unsafe { onebox_escape_call(self, enter, (&raw mut call).cast()) };
        self.has_happened.set(!has_returned);
        if has_returned { result } else { None }
    }

    /// Runs a callback that no jump may interrupt. If a call inside it was abandoned, the call around
    /// it is abandoned, too.
    ///
    /// # Safety
    /// The caller was called by QuickJS, and has no value with a destructor.
    #[inline]
    pub(crate) unsafe fn shield<T: Copy>(&self, callback: impl FnOnce() -> T) -> T {
        let target = self.target.load(Relaxed);
        self.target.store(ptr::null_mut(), Relaxed);
        compiler_fence(SeqCst);
        let result = callback();
        compiler_fence(SeqCst);
        self.target.store(target, Relaxed);
        if self.has_happened() {
            assert!(!target.is_null(), "only a call has a host");
            // SAFETY: The target is the end of the call that has called the callback.
            unsafe { onebox_escape_now(self) }
        }
        result
    }
}
