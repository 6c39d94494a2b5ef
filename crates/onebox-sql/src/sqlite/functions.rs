//! The SQL functions that a translated query calls.

use std::ffi::{CStr, c_int};
use std::ptr::null_mut;

use onebox_service::Outcome;
use rusqlite::ffi::{self, sqlite3_context as Context};

use super::{execution, memory, values};
use crate::table::Execution;
use crate::value::{Held, Value};
use crate::values::arithmetic::DECIMAL_WORK;
use crate::values::sum::{AVERAGE, SUM, Sum};
use crate::values::{ARGUMENTS_MAX, Call, OPERATION, Operation, lists};

type Arguments = *mut *mut ffi::sqlite3_value;
pub(super) type Function = unsafe extern "C" fn(*mut Context, c_int, Arguments);
type Finish = unsafe extern "C" fn(*mut Context);

/// The bytes that an operation reads in the time of one instruction of SQLite.
const BYTES_PER_INSTRUCTION: usize = 16;

/// # Safety
/// The connection is open.
pub(super) unsafe fn register(database: *mut ffi::sqlite3) -> c_int {
    let (flags, data) = (ffi::SQLITE_UTF8 | ffi::SQLITE_DETERMINISTIC, null_mut());
    let scalars: [(&CStr, c_int, Function); 3] =
        [(OPERATION, -1, operate), (lists::CONTAINS, 2, contains), (c"has_role", 1, has_role)];
    let sums: [(&CStr, [Finish; 2]); 2] = [
        (SUM, [total::<false, true>, total::<false, false>]),
        (AVERAGE, [total::<true, true>, total::<true, false>]),
    ];
    // SAFETY: The caller guarantees it.
    unsafe {
        let scalars = scalars.into_iter().map(|(name, count, function)| {
            let (name, function) = (name.as_ptr(), Some(function));
            ffi::sqlite3_create_function_v2(
                database, name, count, flags, data, function, None, None, None,
            )
        });
        let sums = sums.into_iter().map(|(name, results)| {
            let [add, remove] = [add::<1>, add::<-1>].map(|it: Function| Some(it));
            let [last, current] = results.map(Some);
            ffi::sqlite3_create_window_function(
                database,
                name.as_ptr(),
                1,
                flags,
                data,
                add,
                last,
                current,
                remove,
                None,
            )
        });
        scalars.chain(sums).find(|code| *code != ffi::SQLITE_OK).unwrap_or(ffi::SQLITE_OK)
    }
}

/// Runs the body of a function, and passes its result or its failure to SQLite.
///
/// # Safety
/// The context is that of a running function of this module.
unsafe fn call(context: *mut Context, body: impl FnOnce(&Execution<'_>) -> Outcome<Held>) {
    // SAFETY: A function runs only during a session.
    unsafe {
        let execution = execution();
        match execution.guard(|| body(execution)) {
            // NULL is the default, and the step of an aggregate must not set a result.
            Some(Held::Plain(Value::Null)) => {}
            Some(value) => values::set_result(context, value.view()),
            None => ffi::sqlite3_result_error_code(context, ffi::SQLITE_ERROR),
        }
    }
}

unsafe extern "C" fn operate(context: *mut Context, count: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, |execution| {
            let (position, given) =
                values::array(arguments, count).split_first().expect("a position");
            let (mut arguments, mut bytes) = ([Value::Null; ARGUMENTS_MAX], 0);
            for (place, value) in arguments.iter_mut().zip(given) {
                *place = values::read(*value)?;
                if matches!(place, Value::Null) {
                    return Ok(Held::NULL);
                }
                bytes += place.bytes();
            }
            execution.charge(bytes / BYTES_PER_INSTRUCTION)?;
            let operations = execution.operations.borrow();
            let Operation { function, from, to } =
                &operations[ffi::sqlite3_value_int(*position) as usize];
            let (arguments, charge) = (&arguments[..given.len()], &|work| execution.charge(work));
            function(&Call { arguments, from, to, charge })
        });
    }
}

pub(super) unsafe extern "C" fn contains(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the two arguments of this call.
    unsafe {
        call(context, |execution| {
            let (list, item) = (values::read(*arguments)?, values::read(*arguments.add(1))?);
            lists::contains(list, item, &|work| execution.charge(work))
        });
    }
}

unsafe extern "C" fn has_role(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the argument of this call.
    unsafe {
        call(context, |execution| {
            let role = values::read(*arguments)?.text().unwrap_or_default();
            Ok(execution.request.is_some_and(|it| it.caller().has_role(role)).into())
        });
    }
}

/// Returns the state of an aggregate, which is absent before its first value.
///
/// # Safety
/// The context is that of a running sum.
unsafe fn state<'s>(context: *mut Context) -> Outcome<&'s mut Option<Box<Sum>>> {
    // SAFETY: The memory has the size and the alignment of a pointer, and begins as zero bytes, which
    // are `None`. SQLite ends each aggregate with one call of `total` that drops the box.
    unsafe {
        let place = ffi::sqlite3_aggregate_context(context, size_of::<Option<Box<Sum>>>() as c_int);
        place.cast::<Option<Box<Sum>>>().as_mut().ok_or_else(memory::exhausted)
    }
}

unsafe extern "C" fn add<const SIGN: i8>(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the argument of this call.
    unsafe {
        call(context, |execution| {
            let value = values::read(*arguments)?;
            if let Value::Text(digits) = value {
                execution.charge(DECIMAL_WORK + digits.len())?;
            }
            state(context)?.get_or_insert_default().add(value, SIGN).map(|()| Held::NULL)
        });
    }
}

unsafe extern "C" fn total<const IS_AVERAGE: bool, const IS_LAST: bool>(context: *mut Context) {
    // SAFETY: The state is that of `add`.
    unsafe {
        call(context, |_| {
            let state = state(context)?;
            let ended = state.take_if(|_| IS_LAST);
            ended.as_ref().or(state.as_ref()).map_or(Ok(Held::NULL), |it| it.result(IS_AVERAGE))
        });
    }
}
