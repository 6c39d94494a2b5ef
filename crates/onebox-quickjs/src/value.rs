//! Creates and reads the values of JavaScript.
//!
//! Invariant: a [`Value`] owns one reference, and reaches only the machine that has created it.

use std::ffi::c_int;
use std::mem::ManuallyDrop;
use std::{ptr, slice};

use rquickjs_sys as js;

use crate::layout;
use crate::machine::{Machine, Stopped};

/// The name of a property, as a position in the list of [`Machine::new`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Name(pub usize);

/// A value in a machine.
pub struct Value<'m> {
    pub(crate) raw: js::JSValue,
    pub(crate) machine: &'m Machine,
}

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq)]
#[expect(missing_docs, reason = "the names are those of JavaScript")]
pub enum Kind {
    /// `undefined` or `null`.
    Absent,
    Boolean(bool),
    Number(f64),
    BigInt,
    String,
    Array,
    Uint8Array,
    Promise,
    Object,
    Symbol,
}

#[expect(clippy::missing_errors_doc, reason = "each error is a stop of the machine")]
impl Machine {
    /// # Safety
    /// `raw` is a reference that an operation of this machine has returned.
    #[inline(always)]
    pub(crate) unsafe fn own(&self, raw: js::JSValue) -> Result<Value<'_>, Stopped> {
        let value = Value { raw, machine: self };
        self.check(value.tag() != js::JS_TAG_EXCEPTION).map(|()| value)
    }

    /// Returns `undefined`.
    #[inline]
    pub fn undefined(&self) -> Value<'_> {
        Value { raw: js::JS_UNDEFINED, machine: self }
    }

    /// Creates a boolean.
    pub fn boolean(&self, value: bool) -> Value<'_> {
        Value { raw: if value { js::JS_TRUE } else { js::JS_FALSE }, machine: self }
    }

    /// Creates a number.
    #[inline]
    pub fn number(&self, value: f64) -> Value<'_> {
        let is_small = f64::from(value as i32).to_bits() == value.to_bits();
        let raw = if is_small {
            js::JS_MKVAL(js::JS_TAG_INT, value as i32)
        } else {
            js::__JS_NewFloat64(value)
        };
        Value { raw, machine: self }
    }

    /// Like [`Machine::number`], without a conversion.
    #[inline]
    pub fn small_integer(&self, value: i32) -> Value<'_> {
        Value { raw: js::JS_MKVAL(js::JS_TAG_INT, value), machine: self }
    }

    /// Creates a bigint.
    pub fn bigint(&self, value: i128) -> Result<Value<'_>, Stopped> {
        // SAFETY: The context is valid, and the literal ends with a zero.
        unsafe {
            self.own(match (i64::try_from(value), u64::try_from(value)) {
                (Ok(signed), _) => js::JS_NewBigInt64(self.context(), signed),
                (_, Ok(unsigned)) => js::JS_NewBigUint64(self.context(), unsigned),
                (Err(_), Err(_)) => {
                    let literal = format!("{value}n\0");
                    js::JS_Eval(
                        self.context(),
                        literal.as_ptr().cast(),
                        (literal.len() - 1) as _,
                        c"".as_ptr(),
                        0,
                    )
                }
            })
        }
    }

    /// Creates a string.
    #[inline]
    pub fn string(&self, text: &str) -> Result<Value<'_>, Stopped> {
        if let Some(string) = self.short_string(text.as_bytes()) {
            return self.check(true).map(|()| string);
        }
        // SAFETY: QuickJS copies this number of bytes.
        unsafe {
            self.own(js::JS_NewStringLen(self.context(), text.as_ptr().cast(), text.len() as _))
        }
    }

    /// Creates a `Uint8Array`.
    pub fn bytes(&self, bytes: &[u8]) -> Result<Value<'_>, Stopped> {
        // SAFETY: QuickJS copies this number of bytes.
        unsafe {
            self.own(js::JS_NewUint8ArrayCopy(self.context(), bytes.as_ptr(), bytes.len() as _))
        }
    }

    /// Creates an empty object.
    pub fn object(&self) -> Result<Value<'_>, Stopped> {
        // SAFETY: The context is valid.
        unsafe { self.own(js::JS_NewObject(self.context())) }
    }

    /// Creates an array.
    pub fn array<'m>(
        &'m self,
        items: impl IntoIterator<Item = Result<Value<'m>, Stopped>>,
    ) -> Result<Value<'m>, Stopped> {
        let take = |item: Value<'_>| ManuallyDrop::new(item).raw_in(self);
        let items = items.into_iter().map(|item| item.map(take)).collect::<Result<Vec<_>, _>>()?;
        let count = c_int::try_from(items.len()).map_err(|_| self.fail("an array is too long"))?;
        // SAFETY: The array takes the references of the items.
        unsafe { self.own(js::JS_NewArrayFrom(self.context(), count, items.as_ptr())) }
    }
}

#[expect(clippy::missing_errors_doc, reason = "each error is a stop of the machine")]
impl<'m> Value<'m> {
    /// Returns the type.
    #[inline]
    pub fn kind(&self) -> Kind {
        let uint8 = js::JSTypedArrayEnum_JS_TYPED_ARRAY_UINT8 as c_int;
        // SAFETY: The tag selects the content.
        unsafe {
            match self.tag() {
                js::JS_TAG_UNDEFINED | js::JS_TAG_NULL => Kind::Absent,
                js::JS_TAG_BOOL => Kind::Boolean(js::JS_VALUE_GET_BOOL(self.raw)),
                js::JS_TAG_INT => Kind::Number(js::JS_VALUE_GET_INT(self.raw).into()),
                js::JS_TAG_FLOAT64 => Kind::Number(js::JS_VALUE_GET_FLOAT64(self.raw)),
                js::JS_TAG_BIG_INT | js::JS_TAG_SHORT_BIG_INT => Kind::BigInt,
                js::JS_TAG_STRING | js::JS_TAG_STRING_ROPE => Kind::String,
                js::JS_TAG_OBJECT
                    if self.readable().and_then(|raw| layout::properties(raw)).is_some() =>
                {
                    Kind::Object
                }
                js::JS_TAG_OBJECT if js::JS_IsArray(self.raw) => Kind::Array,
                js::JS_TAG_OBJECT if js::JS_IsPromise(self.raw) => Kind::Promise,
                js::JS_TAG_OBJECT if js::JS_GetTypedArrayType(self.raw) == uint8 => {
                    Kind::Uint8Array
                }
                js::JS_TAG_OBJECT => Kind::Object,
                _ => Kind::Symbol,
            }
        }
    }

    /// Returns the value if QuickJS stores it as an integer, which it does for most small ones.
    #[inline]
    pub fn as_small_integer(&self) -> Option<i32> {
        // SAFETY: The tag selects the content.
        (self.tag() == js::JS_TAG_INT).then(|| unsafe { js::JS_VALUE_GET_INT(self.raw) })
    }

    /// Reads a bigint. Returns `None` if it has more than 128 bits.
    pub fn to_integer(&self) -> Result<Option<i128>, Stopped> {
        let (machine, mut low) = (self.machine, 0);
        // SAFETY: The value belongs to the context.
        let is_exact = unsafe {
            machine.check(js::JS_ToBigInt64(machine.context(), &raw mut low, self.raw) == 0)?;
            self.tag() == js::JS_TAG_SHORT_BIG_INT
                || js::JS_IsStrictEqual(
                    machine.context(),
                    self.raw,
                    machine.bigint(low.into())?.raw,
                )
        };
        Ok(if is_exact { Some(low.into()) } else { self.to_text()?.and_then(|it| it.parse().ok()) })
    }

    /// Converts the value to a string. Returns `None` if that has half of a surrogate pair.
    pub fn to_text(&self) -> Result<Option<String>, Stopped> {
        self.with_text(str::to_owned)
    }

    /// Like [`Value::to_text`], without a copy.
    #[inline]
    pub fn with_text<T>(&self, read: impl FnOnce(&str) -> T) -> Result<Option<T>, Stopped> {
        // SAFETY: This reference keeps the string, and QuickJS changes only one that it owns alone.
        if let Some(text) = self.readable().and_then(|raw| unsafe { layout::ascii(raw) }) {
            return Ok(Some(read(text)));
        }
        let (context, mut length) = (self.machine.context(), 0);
        // SAFETY: QuickJS returns `length` bytes or null.
        unsafe {
            let text = self
                .machine
                .within_time(|| js::JS_ToCStringLen2(context, &raw mut length, self.raw, false))?;
            self.machine.check(!text.is_null())?;
            let result = str::from_utf8(slice::from_raw_parts(text.cast(), length as usize));
            let result = result.ok().map(read);
            js::JS_FreeCString(self.machine.context(), text);
            Ok(result)
        }
    }

    /// Copies the content of a `Uint8Array`.
    pub fn to_bytes(&self) -> Result<Vec<u8>, Stopped> {
        let mut length = 0;
        // SAFETY: QuickJS returns `length` bytes or null.
        unsafe {
            let bytes = js::JS_GetUint8Array(self.machine.context(), &raw mut length, self.raw);
            self.machine.check(!bytes.is_null())?;
            Ok(slice::from_raw_parts(bytes, length as usize).to_vec())
        }
    }

    /// Iterates over an array.
    pub fn items(
        &self,
    ) -> Result<impl ExactSizeIterator<Item = Result<Value<'m>, Stopped>>, Stopped> {
        let mut length = 0;
        // SAFETY: The value belongs to the context.
        let status = unsafe { js::JS_GetLength(self.machine.context(), self.raw, &raw mut length) };
        self.machine.check(status == 0)?;
        Ok((0..u32::try_from(length).unwrap_or(u32::MAX)).map(|position| self.item(position)))
    }

    /// Reads an element of an array.
    #[inline(always)]
    pub fn item(&self, position: u32) -> Result<Value<'m>, Stopped> {
        // SAFETY: The array is valid, and so are its items.
        let item = self.readable().and_then(|raw| unsafe {
            layout::items(raw)?.get(position as usize).map(|item| layout::duplicate(*item))
        });
        item.map_or_else(|| self.any_item(position), |raw| Ok(Value { raw, machine: self.machine }))
    }

    fn any_item(&self, position: u32) -> Result<Value<'m>, Stopped> {
        // SAFETY: The value belongs to the context.
        unsafe {
            self.machine.own(self.machine.within_time(|| {
                js::JS_GetPropertyUint32(self.machine.context(), self.raw, position)
            })?)
        }
    }

    /// Reads a property.
    #[inline(always)]
    pub fn get(&self, name: Name) -> Result<Value<'m>, Stopped> {
        let atom = self.machine.names[name.0];
        // SAFETY: The object is valid, and each plain property has a value.
        let value = self.readable().and_then(|raw| unsafe {
            let (properties, values) = layout::properties(raw)?;
            let position = properties.iter().position(|it| it.name == atom)?;
            properties[position].is_plain().then(|| layout::duplicate(*values.add(position)))
        });
        value
            .map_or_else(|| self.any_property(name), |raw| Ok(Value { raw, machine: self.machine }))
    }

    /// Passes the position in a list of names to `found`, for each own property. Returns false if
    /// the list lacks one, or if this value is no plain object.
    #[inline]
    pub fn find_names<L: Iterator<Item = Name>>(
        &self,
        list: impl Fn() -> L,
        mut found: impl FnMut(usize),
    ) -> bool {
        // SAFETY: The value is valid.
        let prototype = self.readable().and_then(|it| unsafe { layout::prototype(it) });
        if prototype != Some(self.machine.plain_prototype) {
            return false;
        }
        // SAFETY: The object is valid, and the property is copied before the callbacks run.
        let property =
            |at| unsafe { Some(layout::properties(self.readable()?)?.0.get(at).copied()) };
        for at in 0.. {
            let Some(property) = property(at) else { return false };
            let Some(property) = property else { break };
            match list().position(|name| self.machine.names[name.0] == property.name) {
                Some(position) if property.is_plain() => found(position),
                Some(_) | None => return false,
            }
        }
        true
    }

    /// Returns `None` after a stop, which may have left the heap inconsistent.
    #[inline(always)]
    fn readable(&self) -> Option<js::JSValue> {
        (!self.machine.is_abandoned() && self.machine.check(true).is_ok()).then_some(self.raw)
    }

    fn any_property(&self, name: Name) -> Result<Value<'m>, Stopped> {
        let machine = self.machine;
        // SAFETY: The value and the name belong to the context.
        unsafe {
            machine.own(machine.within_time(|| {
                js::JS_GetProperty(machine.context(), self.raw, machine.names[name.0])
            })?)
        }
    }

    /// Returns true if an object has or inherits a property, even one that is `undefined`.
    pub fn has(&self, name: Name) -> Result<bool, Stopped> {
        let machine = self.machine;
        // SAFETY: The value and the name belong to the context.
        let found = unsafe {
            machine.within_time(|| {
                js::JS_HasProperty(machine.context(), self.raw, machine.names[name.0])
            })?
        };
        machine.check(found >= 0).map(|()| found > 0)
    }

    /// Defines a property.
    #[inline]
    pub fn set(&self, name: Name, value: Value<'m>) -> Result<(), Stopped> {
        let (machine, flags) = (self.machine, js::JS_PROP_C_W_E as c_int);
        let (name, value) = (machine.names[name.0], ManuallyDrop::new(value).raw_in(machine));
        // SAFETY: All belong to the context, and the object takes the reference of the value.
        machine.check(
            unsafe { js::JS_DefinePropertyValue(machine.context(), self.raw, name, value, flags) }
                >= 0,
        )
    }

    #[inline]
    pub(crate) fn raw_in(&self, machine: &Machine) -> js::JSValue {
        assert!(ptr::eq(self.machine, machine), "the value belongs to another machine");
        self.raw
    }

    #[inline]
    pub(crate) fn into_raw(self) -> js::JSValue {
        ManuallyDrop::new(self).raw
    }

    #[inline]
    fn tag(&self) -> i32 {
        // SAFETY: Each value has a tag.
        unsafe { js::JS_VALUE_GET_NORM_TAG(self.raw) }
    }
}

impl Drop for Value<'_> {
    #[inline]
    fn drop(&mut self) {
        // Only the negative tags count references.
        if self.tag() < 0 && !self.machine.is_abandoned() {
            // SAFETY: The value owns one reference.
            unsafe {
                match &mut *layout::references(js::JS_VALUE_GET_PTR(self.raw)) {
                    count @ 2.. => *count -= 1,
                    _ => js::JS_FreeValue(self.machine.context(), self.raw),
                }
            }
        }
    }
}
