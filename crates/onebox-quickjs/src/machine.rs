//! A runtime of QuickJS: its start, its calls and its limits.
//!
//! Invariant: a stop is final. Each further step fails, and so does the call that has started the
//! script. Only the exception for a full stack can be caught without a stop.

mod callbacks;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::ffi::{CStr, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::time::Duration;
use std::{ptr, slice};

use rquickjs_sys as js;

use self::callbacks::Shared;
use crate::escape::Escape;
use crate::heap::Heap;
use crate::lasting_strings::LastingStrings;
use crate::meters::Countdown;
use crate::templates::Templates;
use crate::value::{Name, Value};

/// The calls and branches between two checks of the limits.
const STEPS_PER_CHECK: c_int = 32;
/// The arguments that a host function receives at most.
const ARGUMENTS_MAX: usize = 8;

/// The errors for values that QuickJS does not try to allocate.
const TOO_LARGE: [&str; 3] = [
    "Error: invalid string length",
    "Error: string too long",
    "Error: BigInt is too large to allocate",
];

/// The limits of one use of a machine.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Calls and branches. Allocations count, too.
    pub steps: u64,
    /// Processor time. On Linux, it also ends a single call of a built-in function, once the machine
    /// is saved.
    pub time: Duration,
    /// The growth of the heap.
    pub memory_bytes: usize,
    /// The stack below the caller. The thread must have this room, and some for the host.
    pub stack_bytes: usize,
}

/// The machine has stopped. [`Machine::take_stop`] returns the reason.
#[derive(Debug, Clone, Copy)]
pub struct Stopped;

/// The reason why a machine has stopped.
#[derive(Debug)]
pub struct Stop {
    /// The first failure.
    pub cause: Cause,
    /// The stack trace of the script, if it was running.
    pub stack: String,
}

/// A failure.
#[derive(Debug)]
pub enum Cause {
    /// [`Limits::steps`]
    Steps,
    /// [`Limits::time`]
    Time,
    /// [`Limits::memory_bytes`]
    Memory,
    /// [`Limits::stack_bytes`]
    Stack,
    /// The text of an uncaught exception, or of [`Machine::fail`].
    Error(String),
    /// The host has unwound with this payload.
    Unwound(Box<dyn Any + Send>),
}

/// Executes the host function with a number. Missing arguments are `undefined`.
pub type Host<'h, 'm> =
    dyn FnMut(u8, &[Value<'m>; ARGUMENTS_MAX]) -> Result<Value<'m>, Stopped> + 'h;

type RawHost<'h> = &'h mut dyn FnMut(u8, &[js::JSValue]) -> js::JSValue;

/// A compiled script. Only [`Machine::compile`] creates one, because QuickJS trusts bytecode.
pub struct Bytecode(Vec<u8>);

/// A runtime with one context, in use by the current thread.
pub struct Machine {
    context: *mut js::JSContext,
    runtime: *mut js::JSRuntime,
    /// QuickJS has a pointer to it, which a `Box` would not allow.
    shared: Rc<Shared>,
    pub(crate) names: Vec<js::JSAtom>,
    /// `Object.prototype`, which is never freed.
    pub(crate) plain_prototype: *mut std::ffi::c_void,
    pub(crate) templates: Templates,
    strings: LastingStrings,
    root: Cell<js::JSValue>,
    is_saved: bool,
}

/// A machine in its saved state.
pub struct Idle(Machine);

// SAFETY: The machine owns all that its pointers reach, and `wake` gives it the new thread's stack.
unsafe impl Send for Idle {}

impl Idle {
    /// Begins a use of the machine.
    pub fn wake(self, limits: Limits) -> Machine {
        self.0.renew(limits);
        self.0
    }

    /// Returns the size of the saved state.
    pub fn image_bytes(&self) -> usize {
        self.0.shared.heap.borrow().image_bytes()
    }
}

#[expect(clippy::missing_errors_doc, reason = "each error is a stop of the machine")]
impl Machine {
    /// Starts a machine. A [`Name`] is a position in `names`. The machine has no weak references,
    /// because they would expose the garbage collector.
    pub fn new<'n>(names: impl Iterator<Item = &'n str>, limits: Limits) -> Machine {
        let shared = Rc::new(Shared {
            heap: RefCell::new(Heap::new()),
            limits: Cell::new(limits),
            steps: Cell::new(0),
            stopwatch: Cell::default(),
            countdown: Countdown::default(),
            escape: Escape::default(),
            unhandled: RefCell::default(),
            no_promises: Cell::new(None),
            stop: RefCell::new(None),
            host: Cell::new(ptr::null_mut()),
        });
        let opaque = Rc::as_ptr(&shared).cast_mut().cast();
        let allocator = js::JSMallocFunctions {
            js_calloc: Some(callbacks::calloc),
            js_malloc: Some(callbacks::malloc),
            js_free: Some(callbacks::free),
            js_realloc: Some(callbacks::realloc),
            js_malloc_usable_size: Some(callbacks::usable_size),
        };
        // SAFETY: The machine keeps `shared`, and each result is checked before its use.
        unsafe {
            let runtime = js::JS_NewRuntime2(&raw const allocator, opaque);
            assert!(!runtime.is_null(), "cannot start QuickJS");
            let context = js::JS_NewContextRaw(runtime);
            assert!(!context.is_null(), "cannot create a context of QuickJS");
            for add in [
                js::JS_AddIntrinsicBaseObjects,
                js::JS_AddIntrinsicDate,
                js::JS_AddIntrinsicEval,
                js::JS_AddIntrinsicRegExp,
                js::JS_AddIntrinsicJSON,
                js::JS_AddIntrinsicProxy,
                js::JS_AddIntrinsicMapSet,
                js::JS_AddIntrinsicTypedArrays,
                js::JS_AddIntrinsicPromise,
            ] {
                assert_eq!(add(context), 0, "cannot create the built-in objects of QuickJS");
            }
            js::JS_SetContextOpaque(context, opaque);
            shared.countdown.locate(context);
            js::JS_SetHostPromiseRejectionTracker(
                runtime,
                Some(callbacks::track_rejection),
                opaque,
            );
            js::JS_SetPromiseHook(runtime, Some(callbacks::check_promise), opaque);
            js::JS_SetInterruptHandler(runtime, Some(callbacks::check_limits), opaque);
            let atom =
                |name: &str| js::JS_NewAtomLen(context, name.as_ptr().cast(), name.len() as _);
            let (names, root) = (names.map(atom).collect(), Cell::new(js::JS_UNDEFINED));
            let (templates, strings) = Default::default();
            let plain_prototype = js::JS_GetClassProto(context, crate::layout::OBJECT_CLASS.into());
            let machine = Machine {
                context,
                runtime,
                shared,
                names,
                plain_prototype: js::JS_VALUE_GET_PTR(plain_prototype),
                templates,
                strings,
                root,
                is_saved: false,
            };
            machine.renew(limits);
            machine
        }
    }

    /// Sets the limits, counts steps and time from zero, and ends a stop, unless a call was abandoned.
    pub fn renew(&self, limits: Limits) {
        if self.is_abandoned() {
            return;
        }
        if self.is_saved {
            self.shared.escape.limit(limits.time);
        }
        self.shared.limits.set(limits);
        self.shared.stop.take();
        self.shared.steps.set(0);
        self.shared.stopwatch.take();
        self.shared.countdown.set(STEPS_PER_CHECK);
        self.shared.no_promises.take();
        self.shared.unhandled.take();
        self.shared.heap.borrow_mut().limit(limits.memory_bytes);
        // SAFETY: The runtime is valid.
        unsafe {
            js::JS_UpdateStackTop(self.runtime);
            js::JS_SetMaxStackSize(self.runtime, limits.stack_bytes as _);
        }
    }

    /// Sets the error with which a new promise stops the machine. Returns the earlier setting.
    pub fn forbid_promises(&self, error: Option<&'static str>) -> Option<&'static str> {
        self.shared.no_promises.replace(error)
    }

    /// Returns the limits of this use.
    pub fn limits(&self) -> Limits {
        self.shared.limits.get()
    }

    /// Ends a use. The first call saves the state, and each further call returns to it.
    pub fn reset(mut self) -> Idle {
        if std::mem::replace(&mut self.is_saved, true) {
            self.shared.heap.borrow_mut().restore();
            self.templates.restore();
            self.shared.escape.forget();
        } else {
            // A request collects garbage only after it has allocated much.
            let threshold = self.grown_bytes() + (2 << 20);
            // SAFETY: The runtime is valid, and no call is running.
            unsafe {
                js::JS_RunGC(self.runtime);
                js::JS_SetGCThreshold(self.runtime, threshold as _);
            }
            self.shared.heap.borrow_mut().save();
            self.templates.save();
        }
        self.strings.begin_use();
        Idle(self)
    }

    /// Returns the growth of the heap in this use.
    pub fn grown_bytes(&self) -> usize {
        self.shared.heap.borrow().grown_bytes()
    }

    /// Returns the steps of this use, up to the last check.
    pub fn steps(&self) -> u64 {
        self.shared.steps.get()
    }

    /// Compiles a script in strict mode. The bytecode has line numbers, but not the source.
    pub fn compile(&self, file: &CStr, source: &str) -> Result<Bytecode, Stopped> {
        let text = [source.as_bytes(), &[0]].concat();
        let flags = (js::JS_EVAL_FLAG_COMPILE_ONLY | js::JS_EVAL_FLAG_STRICT) as c_int;
        let form = (js::JS_WRITE_OBJ_BYTECODE | js::JS_WRITE_OBJ_STRIP_SOURCE) as c_int;
        // SAFETY: Both texts end with a zero, and QuickJS returns `length` bytes or null.
        unsafe {
            let function = self.own(js::JS_Eval(
                self.context(),
                text.as_ptr().cast(),
                source.len() as _,
                file.as_ptr(),
                flags,
            ))?;
            let mut length = 0;
            let bytes = js::JS_WriteObject(self.context(), &raw mut length, function.raw, form);
            self.check(!bytes.is_null())?;
            Ok(Bytecode(slice::from_raw_parts(bytes, length as usize).to_vec()))
        }
    }

    /// Runs a script, and returns the value of its last expression.
    pub fn run<'m>(
        &'m self,
        Bytecode(code): &Bytecode,
        host: &mut Host<'_, 'm>,
    ) -> Result<Value<'m>, Stopped> {
        let form = js::JS_READ_OBJ_BYTECODE as c_int;
        // SAFETY: This build of QuickJS has written the bytes. The evaluation owns the function.
        unsafe {
            let function =
                self.own(js::JS_ReadObject(self.context(), code.as_ptr(), code.len() as _, form))?;
            let function = function.into_raw();
            self.own(self.with_host(host, || js::JS_EvalFunction(self.context, function))?)
        }
    }

    /// Sets the object whose functions [`Machine::call`] calls.
    ///
    /// # Panics
    /// After the first [`Machine::reset`].
    pub fn set_root(&self, root: Value<'_>) {
        assert!(!self.is_saved, "the saved state would lack the object");
        self.root.set(root.raw_in(self));
        root.into_raw();
    }

    /// Calls a function of the root object.
    pub fn call<'m, const N: usize>(
        &'m self,
        function: Name,
        arguments: [&Value<'m>; N],
        host: &mut Host<'_, 'm>,
    ) -> Result<Value<'m>, Stopped> {
        let (mut raw, name) = (arguments.map(|it| it.raw_in(self)), self.names[function.0]);
        // SAFETY: All values belong to this machine, and outlive the call.
        unsafe {
            self.own(self.with_host(host, || {
                js::JS_Invoke(self.context, self.root.get(), name, N as c_int, raw.as_mut_ptr())
            })?)
        }
    }

    /// Runs calls with a lower limit of steps, and a quarter of the remaining time. Returns false
    /// if they exceed either, and unwinds if the host has unwound. The machine can continue then.
    pub fn try_within(
        &self,
        steps: u64,
        calls: impl FnOnce() -> Result<(), Stopped>,
    ) -> Result<bool, Stopped> {
        let (outer, used) = (self.limits(), self.shared.stopwatch.get().used);
        let time = used + outer.time.saturating_sub(used) / 4;
        self.shared.limits.set(Limits {
            steps: outer.steps.min(self.steps() + steps),
            time,
            ..outer
        });
        let result = calls();
        self.shared.limits.set(outer);
        if self.is_abandoned() {
            return Err(Stopped);
        }
        let is_local =
            |stop: &mut Stop| matches!(stop.cause, Cause::Steps | Cause::Time | Cause::Unwound(_));
        let stop = self.shared.stop.borrow_mut().take_if(is_local);
        match stop {
            Some(Stop { cause: Cause::Unwound(payload), .. }) => resume_unwind(payload),
            Some(_) => Ok(false),
            None => result.map(|()| true),
        }
    }

    /// Unwinds if the host has unwound with such a payload. The machine can continue then.
    pub fn unwind_if(&self, accepts: fn(&(dyn Any + Send)) -> bool) {
        if self.is_abandoned() {
            return;
        }
        let is_accepted =
            |stop: &mut Stop| matches!(&stop.cause, Cause::Unwound(it) if accepts(&**it));
        let stop = self.shared.stop.borrow_mut().take_if(is_accepted);
        if let Some(Stop { cause: Cause::Unwound(payload), .. }) = stop {
            resume_unwind(payload);
        }
    }

    /// Runs the reactions of settled promises, until none is left. Fails with an `Error` that no
    /// handler has received. Other rejections can get their handlers later.
    pub fn run_jobs<'m>(&'m self, host: &mut Host<'_, 'm>) -> Result<(), Stopped> {
        loop {
            let mut context = ptr::null_mut();
            // SAFETY: The runtime is valid.
            let ran = unsafe {
                self.with_host(host, || js::JS_ExecutePendingJob(self.runtime, &raw mut context))
            }?;
            self.check(ran >= 0)?;
            if ran == 0 {
                // SAFETY: The list has a reference to each reason.
                let is_error = |it: &&(_, js::JSValue)| unsafe { js::JS_IsError(it.1) };
                let found = self.shared.unhandled.borrow().iter().find(is_error).copied();
                if let Some((_, error)) = found {
                    self.stop_at(error);
                }
                return self.check(true);
            }
        }
    }

    /// Returns the reasons of the rejected promises that have no handler.
    pub fn unhandled_rejections(&self) -> Vec<Result<Value<'_>, Stopped>> {
        // SAFETY: The list has a reference to each reason.
        let own =
            |it: &(_, js::JSValue)| unsafe { self.own(js::JS_DupValue(self.context(), it.1)) };
        self.shared.unhandled.borrow().iter().map(own).collect()
    }

    /// Creates the host function with this number.
    pub fn host_function(&self, number: u8) -> Result<Value<'_>, Stopped> {
        let kind = js::JSCFunctionEnum_JS_CFUNC_generic_magic;
        // SAFETY: QuickJS casts the function back to the type that `kind` names.
        unsafe {
            let function = std::mem::transmute::<js::JSCFunctionMagic, js::JSCFunction>(Some(
                callbacks::call_host,
            ));
            self.own(js::JS_NewCFunction2(
                self.context(),
                function,
                c"onebox".as_ptr(),
                0,
                kind,
                number.into(),
            ))
        }
    }

    /// Stops the machine with an error of the script, unless it has stopped already.
    pub fn fail(&self, message: impl Into<String>) -> Stopped {
        self.shared.stop(Cause::Error(message.into()))
    }

    /// Returns the reason of a stop.
    pub fn take_stop(&self, Stopped: Stopped) -> Stop {
        let taken =
            Stop { cause: Cause::Error("the script has failed".to_owned()), stack: String::new() };
        self.shared.stop.replace(Some(taken)).expect("the machine has stopped")
    }

    /// Turns the pending exception of a failed operation into a stop. Fails after any stop.
    #[inline(always)]
    pub(crate) fn check(&self, has_succeeded: bool) -> Result<(), Stopped> {
        if !has_succeeded {
            // SAFETY: The context is valid.
            self.stop_at(unsafe { js::JS_GetException(self.context()) });
        }
        if self.shared.stop.borrow().is_some() { Err(Stopped) } else { Ok(()) }
    }

    /// The exception stays allocated until the next reset.
    #[cold]
    fn stop_at(&self, exception: js::JSValue) {
        let text = |value| {
            // SAFETY: The value belongs to this machine. The result is null or has `length` bytes.
            unsafe {
                let mut length = 0;
                let is_absent = js::JS_IsException(value) || js::JS_IsUninitialized(value);
                let convert = || js::JS_ToCStringLen2(self.context, &raw mut length, value, false);
                let text = if is_absent {
                    ptr::null()
                } else {
                    self.within_time(convert).unwrap_or(ptr::null())
                };
                if text.is_null() {
                    String::new()
                } else {
                    let bytes = slice::from_raw_parts(text.cast(), length as usize);
                    String::from_utf8_lossy(bytes).into_owned()
                }
            }
        };
        // The conversions need steps and stack, which may be exhausted.
        self.shared.countdown.set(STEPS_PER_CHECK);
        let stack_bytes = self.shared.limits.get().stack_bytes + (32 << 10);
        // SAFETY: The exception belongs to this machine.
        let stack = unsafe {
            js::JS_SetMaxStackSize(self.runtime, stack_bytes as _);
            let read = || js::JS_GetPropertyStr(self.context, exception, c"stack".as_ptr());
            js::JS_IsObject(exception).then(|| self.within_time(read).map_or(String::new(), text))
        };
        self.shared.stop(match text(exception) {
            message if message == "RangeError: Maximum call stack size exceeded" => Cause::Stack,
            message if TOO_LARGE.iter().any(|it| message.ends_with(it)) => Cause::Memory,
            message => Cause::Error(message),
        });
        if let Some(stop) = self.shared.stop.borrow_mut().as_mut().filter(|it| it.stack.is_empty())
        {
            stop.stack = stack.unwrap_or_default();
        }
    }

    /// Creates a string without a call of QuickJS, if it is short and ASCII.
    #[inline(always)]
    pub fn short_string(&self, text: &[u8]) -> Option<Value<'_>> {
        let allocate = |bytes| match self.is_abandoned() {
            true => ptr::null_mut(),
            false => self.shared.heap.borrow_mut().allocate(bytes),
        };
        // SAFETY: The block is one of this machine's heap.
        unsafe { self.strings.create(text, allocate) }.map(|raw| Value { raw, machine: self })
    }

    /// Returns true if the heap is inconsistent until the next reset.
    #[inline(always)]
    pub(crate) fn is_abandoned(&self) -> bool {
        self.shared.escape.has_happened()
    }

    #[inline]
    pub(crate) fn context(&self) -> *mut js::JSContext {
        assert!(!self.is_abandoned(), "the script has exceeded its processor time");
        self.context
    }

    /// Runs a function of QuickJS that can reach code of the script, within the limit of time.
    ///
    /// # Safety
    /// `run` only calls QuickJS.
    #[inline]
    pub(crate) unsafe fn within_time<T: Copy>(&self, run: impl FnMut() -> T) -> Result<T, Stopped> {
        if self.is_abandoned() {
            return Err(Stopped);
        }
        // SAFETY: The caller ensures it.
        unsafe { self.shared.escape.call(run) }.ok_or_else(|| self.shared.stop(Cause::Time))
    }

    /// # Safety
    /// `run` only calls QuickJS.
    unsafe fn with_host<'m, T: Copy>(
        &'m self,
        host: &mut Host<'_, 'm>,
        run: impl FnMut() -> T,
    ) -> Result<T, Stopped> {
        let mut raw_host: RawHost<'_> = &mut |number, raw| {
            let argument = |position| raw.get(position).copied().unwrap_or(js::JS_UNDEFINED);
            // The caller owns the arguments.
            let arguments = std::mem::ManuallyDrop::new(std::array::from_fn(|at| Value {
                raw: argument(at),
                machine: self,
            }));
            let result = catch_unwind(AssertUnwindSafe(|| {
                self.check(true)?;
                host(number, &arguments).inspect(|value| _ = value.raw_in(self))
            }));
            match result.unwrap_or_else(|payload| Err(self.shared.stop(Cause::Unwound(payload)))) {
                Ok(value) => value.into_raw(),
                Err(Stopped) if self.is_abandoned() => js::JS_UNDEFINED,
                Err(Stopped) => self.throw_uncatchable(),
            }
        };
        let outer = self.shared.host.replace((&raw mut raw_host).cast());
        // SAFETY: The caller ensures it.
        let result = unsafe { self.within_time(run) };
        self.shared.host.set(outer);
        result
    }

    fn throw_uncatchable(&self) -> js::JSValue {
        // SAFETY: The context is valid, and the throw owns the error.
        unsafe {
            let error = js::JS_NewError(self.context());
            if js::JS_IsException(error) {
                return error;
            }
            self.stop_at(error);
            if self.is_abandoned() {
                return js::JS_UNDEFINED;
            }
            js::JS_SetUncatchableError(self.context(), error);
            js::JS_Throw(self.context(), error)
        }
    }
}
