//! The functions that QuickJS calls: for memory, for limits, for promises and for the host.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::{ptr, slice};

use rquickjs_sys as js;

use super::{Cause, Limits, RawHost, STEPS_PER_CHECK, Stop, Stopped};
use crate::escape::Escape;
use crate::heap::Heap;
use crate::meters::{Countdown, Stopwatch};

/// The allocated bytes that count as one step.
const BYTES_PER_STEP: usize = 128;
/// The memory beyond a limit, for the exception and its stack trace.
const RESERVE_BYTES: usize = 256 << 10;

/// The state that the callbacks of QuickJS use.
pub(super) struct Shared {
    pub(super) heap: RefCell<Heap>,
    pub(super) limits: Cell<Limits>,
    pub(super) steps: Cell<u64>,
    pub(super) stopwatch: Cell<Stopwatch>,
    pub(super) countdown: Countdown,
    pub(super) escape: Escape,
    /// The reasons of rejected promises that have no handler, by the address of the promise.
    pub(super) unhandled: RefCell<Vec<(*mut c_void, js::JSValue)>>,
    /// The error for a new promise.
    pub(super) no_promises: Cell<Option<&'static str>>,
    pub(super) stop: RefCell<Option<Stop>>,
    /// The `RawHost` of the innermost call. Null while that host runs.
    pub(super) host: Cell<*mut c_void>,
}

impl Shared {
    /// # Safety
    /// `opaque` is the pointer that `Machine::new` has passed to QuickJS, and QuickJS has called the
    /// caller.
    unsafe fn with<T: Copy>(opaque: *mut c_void, callback: impl FnOnce(&Shared) -> T) -> T {
        // SAFETY: QuickJS runs only while its machine exists.
        unsafe {
            let shared = &*opaque.cast::<Shared>();
            shared.escape.shield(|| callback(shared))
        }
    }

    pub(super) fn stop(&self, cause: Cause) -> Stopped {
        self.stop.borrow_mut().get_or_insert(Stop { cause, stack: String::new() });
        // Each further step fails, because the constructor of a promise catches even an interrupt.
        self.countdown.set(1);
        Stopped
    }

    fn allocate(&self, bytes: usize) -> *mut c_void {
        let (mut heap, limits) = (self.heap.borrow_mut(), self.limits.get());
        // Otherwise a loop over large strings would continue until the next check.
        if bytes > RESERVE_BYTES / 16 && self.steps.get() > limits.steps {
            self.stop(Cause::Steps);
            return ptr::null_mut();
        }
        self.steps.set(self.steps.get().saturating_add((bytes / BYTES_PER_STEP) as u64));
        let block = heap.allocate(bytes);
        if block.is_null() {
            self.stop(Cause::Memory);
            heap.limit(limits.memory_bytes.saturating_add(RESERVE_BYTES));
        }
        block.cast()
    }
}

pub(super) unsafe extern "C" fn call_host(
    context: *mut js::JSContext,
    _: js::JSValue,
    count: c_int,
    arguments: *mut js::JSValue,
    number: c_int,
) -> js::JSValue {
    // SAFETY: `with_host` keeps the host alive while it is set. It is unset while it runs, so no
    // getter of the script can borrow it a second time. QuickJS passes `count` arguments.
    unsafe {
        Shared::with(js::JS_GetContextOpaque(context), |shared| {
            let host = shared.host.replace(ptr::null_mut());
            if host.is_null() {
                return js::JS_ThrowTypeError(
                    context,
                    c"a getter of a message cannot call onebox".as_ptr(),
                );
            }
            let arguments =
                if count > 0 { slice::from_raw_parts(arguments, count as usize) } else { &[] };
            let result = (*host.cast::<RawHost<'_>>())(number as u8, arguments);
            shared.host.set(host);
            result
        })
    }
}

pub(super) unsafe extern "C" fn check_limits(_: *mut js::JSContext, opaque: *mut c_void) -> c_int {
    // SAFETY: QuickJS passes the pointer unchanged.
    unsafe { Shared::with(opaque, must_stop) }.into()
}

fn must_stop(shared: &Shared) -> bool {
    let (mut stopwatch, limits) = (shared.stopwatch.get(), shared.limits.get());
    shared.steps.set(shared.steps.get().saturating_add(STEPS_PER_CHECK as u64));
    if shared.steps.get() > limits.steps {
        shared.stop(Cause::Steps);
    } else if stopwatch.exceeds(limits.time) {
        shared.stop(Cause::Time);
    }
    shared.stopwatch.set(stopwatch);
    let is_stopped = shared.stop.borrow().is_some();
    shared.countdown.set(if is_stopped { 1 } else { STEPS_PER_CHECK });
    is_stopped
}

pub(super) unsafe extern "C" fn check_promise(
    _: *mut js::JSContext,
    _: js::JSPromiseHookType,
    _: js::JSValue,
    _: js::JSValue,
    opaque: *mut c_void,
) {
    let check = |shared: &Shared| {
        shared.no_promises.get().map(|error| shared.stop(Cause::Error(error.to_owned())))
    };
    // SAFETY: QuickJS passes the pointer unchanged.
    unsafe { Shared::with(opaque, check) };
}

pub(super) unsafe extern "C" fn track_rejection(
    context: *mut js::JSContext,
    promise: js::JSValue,
    reason: js::JSValue,
    is_handled: bool,
    opaque: *mut c_void,
) {
    // SAFETY: QuickJS passes valid values. The added references keep them until the next reset.
    unsafe {
        Shared::with(opaque, |shared| {
            let mut unhandled = shared.unhandled.borrow_mut();
            if is_handled {
                unhandled.retain(|it| it.0 != js::JS_VALUE_GET_PTR(promise));
            } else {
                let [promise, reason] = [promise, reason].map(|it| js::JS_DupValue(context, it));
                unhandled.push((js::JS_VALUE_GET_PTR(promise), reason));
            }
        });
    }
}

pub(super) unsafe extern "C" fn malloc(opaque: *mut c_void, bytes: js::size_t) -> *mut c_void {
    // SAFETY: QuickJS passes the pointer unchanged.
    unsafe { Shared::with(opaque, |shared| shared.allocate(bytes as usize)) }
}

pub(super) unsafe extern "C" fn calloc(
    opaque: *mut c_void,
    count: js::size_t,
    size: js::size_t,
) -> *mut c_void {
    let bytes = count.saturating_mul(size);
    // SAFETY: A block has at least the requested bytes.
    unsafe {
        let block = malloc(opaque, bytes);
        if !block.is_null() {
            block.cast::<u8>().write_bytes(0, bytes as usize);
        }
        block
    }
}

pub(super) unsafe extern "C" fn free(opaque: *mut c_void, block: *mut c_void) {
    if !block.is_null() {
        // SAFETY: QuickJS frees only its own blocks, and each once.
        unsafe { Shared::with(opaque, |shared| shared.heap.borrow_mut().free(block.cast())) };
    }
}

pub(super) unsafe extern "C" fn realloc(
    opaque: *mut c_void,
    old: *mut c_void,
    bytes: js::size_t,
) -> *mut c_void {
    // SAFETY: `old` is null or a block, and the new block is larger.
    unsafe {
        let capacity = usable_size(old);
        if bytes <= capacity {
            return old;
        }
        let new = malloc(opaque, bytes);
        if !new.is_null() && !old.is_null() {
            new.cast::<u8>().copy_from_nonoverlapping(old.cast(), capacity as usize);
            free(opaque, old);
        }
        new
    }
}

pub(super) unsafe extern "C" fn usable_size(block: *const c_void) -> js::size_t {
    // SAFETY: QuickJS passes only its own blocks.
    if block.is_null() { 0 } else { unsafe { Heap::capacity(block.cast()) as js::size_t } }
}
