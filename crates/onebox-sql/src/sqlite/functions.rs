//! The SQL functions for large integers and decimals, and those that a rewritten query calls.

use std::ffi::{CStr, c_int};
use std::ptr::null_mut;

use onebox_service::{Outcome, Refusal};
use rusqlite::ffi::{self, sqlite3_context as Context};

use super::{execution, invalid, memory, values};
use crate::conversion::{self, Conversion, Domain};
use crate::lists;
use crate::sum::{DecimalSum, Sum};
use crate::value::Value;

type Arguments = *mut *mut ffi::sqlite3_value;
pub(super) type Function = unsafe extern "C" fn(*mut Context, c_int, Arguments);
type Finish = unsafe extern "C" fn(*mut Context);

/// # Safety
/// The connection is open.
pub(super) unsafe fn register(database: *mut ffi::sqlite3, is_declared: bool) -> c_int {
    let (flags, data) = (ffi::SQLITE_UTF8 | ffi::SQLITE_DETERMINISTIC, null_mut());
    let of_requests = is_declared.then_some((c"has_role", 1, has_role as Function));
    let scalars: [(&CStr, c_int, Function); 6] = [
        (lists::CONTAINS, 2, contains),
        (c"uint", 1, uint),
        (c"digits", 1, digits),
        (c"approximate", 1, approximate),
        (c"decimal", 1, decimal),
        (c"onebox_convert", 3, convert),
    ];
    let sums: [(&CStr, [Function; 2], Finish); 2] = [
        (c"sum", [add::<1>, add::<-1>], sum),
        (c"onebox_decimal_sum", [add_decimal::<1>, add_decimal::<-1>], decimal_sum),
    ];
    // SAFETY: The caller guarantees it.
    unsafe {
        let scalars = scalars.into_iter().chain(of_requests).map(|(name, count, function)| {
            let (name, function) = (name.as_ptr(), Some(function));
            ffi::sqlite3_create_function_v2(
                database, name, count, flags, data, function, None, None, None,
            )
        });
        let sums = sums.into_iter().map(|(name, steps, value)| {
            let (name, value) = (name.as_ptr(), Some(value));
            let [add, remove] = steps.map(Some);
            ffi::sqlite3_create_window_function(
                database, name, 1, flags, data, add, value, value, remove, None,
            )
        });
        scalars.chain(sums).find(|code| *code != ffi::SQLITE_OK).unwrap_or(ffi::SQLITE_OK)
    }
}

/// Runs the body of a function, and passes its result or its failure to SQLite.
///
/// # Safety
/// The context is that of a running function of this module.
unsafe fn call<'v>(context: *mut Context, name: &str, body: impl FnOnce() -> Outcome<Value<'v>>) {
    // SAFETY: A function runs only during a session.
    unsafe {
        let execution = execution();
        match execution.guard(body) {
            // NULL is the default, and the step of an aggregate must not set a result.
            Some(Value::Null) => {}
            Some(value) => {
                // A large key is only compared, and no operator computes with it.
                if name != conversion::FUNCTION {
                    execution.observe(name, value);
                }
                values::set_result(context, value);
            }
            None => ffi::sqlite3_result_error_code(context, ffi::SQLITE_ERROR),
        }
    }
}

/// Returns the only argument. A text becomes a number, because JSON has 64-bit integers as texts.
///
/// # Safety
/// The arguments are those of a running function of this module.
unsafe fn number(arguments: Arguments, function: &str) -> Outcome<Value<'static>> {
    // SAFETY: Each function has an argument. The result does not borrow from it.
    let number = match unsafe { values::read(*arguments) }? {
        Value::Text(text) => str::from_utf8(text).ok().and_then(conversion::read_number),
        Value::Blob(_) => None,
        number @ (Value::Null | Value::Integer(_) | Value::Large(_) | Value::Real(_)) => {
            Some(number)
        }
    };
    number.ok_or_else(|| not_a_number(function))
}

fn not_a_number(function: &str) -> Refusal {
    invalid(format!("{function}() received a value that is not a number; filter or cast it"))
}

/// Returns `None` for NULL.
fn amount(value: Value<'_>, function: &str) -> Outcome<Option<String>> {
    let amount = conversion::text_of(value).and_then(|it| conversion::amount(&it));
    if amount.is_none() && value != Value::Null { Err(not_a_number(function)) } else { Ok(amount) }
}

fn text_or_null(text: &Option<String>) -> Value<'_> {
    text.as_ref().map_or(Value::Null, |it| Value::Text(it.as_bytes()))
}

unsafe extern "C" fn decimal(context: *mut Context, _: c_int, arguments: Arguments) {
    let buffer = &mut None;
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "decimal", move || {
            *buffer = amount(values::read(*arguments)?, "decimal")?;
            Ok(text_or_null(buffer))
        });
    }
}

unsafe extern "C" fn convert(context: *mut Context, _: c_int, arguments: Arguments) {
    let buffer = &mut String::new();
    // SAFETY: SQLite passes the context and the three arguments of this call.
    unsafe {
        call(context, conversion::FUNCTION, move || {
            let code = |at| ffi::sqlite3_value_int(*arguments.add(at)) as usize;
            let known = Conversion::ALL.get(code(0)).zip(Domain::ALL.get(code(1)));
            let (conversion, domain) =
                known.ok_or_else(|| invalid("onebox_convert() is internal"))?;
            conversion.apply(*domain, values::read(*arguments.add(2))?, buffer)
        });
    }
}

pub(super) unsafe extern "C" fn contains(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the two arguments of this call.
    unsafe {
        call(context, "contains", || {
            let list = values::read(*arguments)?;
            // Each call parses the list, which may be a long parameter.
            let is_long = |_: &_| list.bytes() > lists::FREE_BYTES_MAX;
            execution().request.filter(is_long).inspect(|it| it.charge_scanned(list.bytes()));
            lists::contains(list, values::read(*arguments.add(1))?)
        });
    }
}

unsafe extern "C" fn has_role(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "has_role", || {
            let role = conversion::text_of(values::read(*arguments)?).unwrap_or_default();
            let has_role = execution().request.is_some_and(|it| it.caller().has_role(&role));
            Ok(Value::Integer(has_role.into()))
        });
    }
}

unsafe extern "C" fn uint(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "uint", || match number(arguments, "uint")? {
            exact @ (Value::Null | Value::Integer(0..) | Value::Large(_)) => Ok(exact),
            _ => Err(invalid("uint() needs an integer that is not negative, or its digits")),
        });
    }
}

unsafe extern "C" fn digits(context: *mut Context, _: c_int, arguments: Arguments) {
    let mut buffer = None;
    let buffer = &mut buffer;
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "digits", move || {
            let text = match number(arguments, "digits")? {
                Value::Null => return Ok(Value::Null),
                Value::Integer(number) => number.to_string(),
                Value::Large(number) => number.to_string(),
                _ => return Err(invalid("digits() needs an integer")),
            };
            Ok(Value::Text(Option::insert(buffer, text).as_bytes()))
        });
    }
}

unsafe extern "C" fn approximate(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "approximate", || match number(arguments, "approximate")? {
            Value::Large(number) => Ok(Value::Real(number as f64)),
            other => Ok(other),
        });
    }
}

/// Changes the state of an aggregate, and returns the new state.
///
/// # Safety
/// The context is that of a running aggregate whose state is an `S`. Zero bytes are a valid `S`.
unsafe fn update<S: Copy>(
    context: *mut Context,
    change: impl FnOnce(&mut S) -> Outcome<()>,
) -> Outcome<S> {
    // SAFETY: The state has the size of an `S`, and begins as zero bytes. SQLite aligns it to only
    // 8 bytes.
    unsafe {
        let place = ffi::sqlite3_aggregate_context(context, size_of::<S>() as c_int).cast::<S>();
        if place.is_null() {
            return Err(memory::exhausted());
        }
        let mut state = place.read_unaligned();
        change(&mut state)?;
        place.write_unaligned(state);
        Ok(state)
    }
}

unsafe extern "C" fn add<const SIGN: i8>(context: *mut Context, _: c_int, arguments: Arguments) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "sum", || {
            update(context, |sum: &mut Sum| sum.add(number(arguments, "sum")?, SIGN))?;
            Ok(Value::Null)
        });
    }
}

unsafe extern "C" fn sum(context: *mut Context) {
    // SAFETY: The state is that of `add`.
    unsafe { call(context, "sum", || update::<Sum>(context, |_| Ok(()))?.value()) }
}

unsafe extern "C" fn add_decimal<const SIGN: i8>(
    context: *mut Context,
    _: c_int,
    arguments: Arguments,
) {
    // SAFETY: SQLite passes the context and the arguments of this call.
    unsafe {
        call(context, "sum", || {
            if let Some(digits) = amount(values::read(*arguments)?, "sum")? {
                update(context, |sum: &mut DecimalSum| sum.add(&digits, SIGN))?;
            }
            Ok(Value::Null)
        });
    }
}

unsafe extern "C" fn decimal_sum(context: *mut Context) {
    let buffer = &mut None;
    // SAFETY: The state is that of `add_decimal`.
    unsafe {
        call(context, "sum", move || {
            *buffer = update::<DecimalSum>(context, |_| Ok(()))?.text();
            Ok(text_or_null(buffer))
        });
    }
}
