//! Reads and writes the private structs of QuickJS, where its functions are too slow for each field
//! of a row.
//!
//! The version of QuickJS is pinned, and the tests of this file and of `templates` fail with another
//! layout. Each function here declines all but the plainest case, and then QuickJS does the work.

use std::ffi::{c_int, c_void};
use std::{ptr, slice};

use rquickjs_sys as js;

pub(crate) const OBJECT_CLASS: u16 = 1;
const ARRAY_CLASS: u16 = 2;
/// A bit of [`Object::flags`]: the items are in one block.
const IS_DENSE: u8 = 1 << 4;
/// The properties up to which a linear search beats the hash table of a shape.
const SEARCHED_PROPERTIES_MAX: usize = 32;
/// The position of the flags in [`Property::link_and_flags`].
const PROPERTY_FLAGS_SHIFT: u32 = 26;
/// The bits of [`Text::hash_and_kind`] that are set if the characters are in another place.
const IS_INDIRECT: u32 = 3 << 28;
/// A bit of [`Text::length`]: each character has two bytes.
const IS_WIDE: u32 = 1 << 31;
/// More references than a heap can hold, so that QuickJS neither frees nor changes a string.
const LASTING_REFERENCES: c_int = 1 << 30;

const _: () = assert!(cfg!(target_endian = "little"), "the bit fields have another order");

/// The beginning of `JSObject`.
#[repr(C)]
pub(crate) struct Object {
    links: [*mut c_void; 2],
    flags: [u8; 2],
    class: u16,
    pub(crate) shape: *mut Shape,
    pub(crate) values: *mut js::JSValue,
    weak_references: *mut c_void,
    /// This field and the next ones exist only in an array.
    item_capacity: usize,
    items: *const js::JSValue,
    item_count: u32,
}

/// `JSShape`. A hash table and the properties follow it.
#[repr(C)]
pub(crate) struct Shape {
    links: [*mut c_void; 2],
    hashing: [u32; 2],
    hash_mask: u32,
    pub(crate) capacity: c_int,
    pub(crate) count: c_int,
    deleted: c_int,
    next: *mut c_void,
    prototype: *mut c_void,
}

/// `JSShapeProperty`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Property {
    link_and_flags: u32,
    pub(crate) name: js::JSAtom,
}

/// `JSString`. The characters follow it.
#[repr(C)]
struct Text {
    length: u32,
    hash_and_kind: u32,
    next: u32,
    weak_references: *mut c_void,
}

/// `JSMallocBlockHeader`, which precedes each object, shape and string.
#[repr(C)]
struct Header {
    place: u32,
    references: c_int,
}

impl Property {
    /// Returns true if an assignment or a literal could have created the property.
    pub(crate) fn is_plain(self) -> bool {
        self.link_and_flags >> PROPERTY_FLAGS_SHIFT == js::JS_PROP_C_W_E
    }
}

/// Returns the address of the count of references.
#[inline(always)]
pub(crate) fn references<T>(counted: *mut T) -> *mut c_int {
    counted.cast::<c_int>().wrapping_sub(1)
}

/// Adds a reference to a value.
///
/// # Safety
/// The value is valid.
#[inline(always)]
pub(crate) unsafe fn duplicate(value: js::JSValue) -> js::JSValue {
    // SAFETY: A value with a count of references has a pointer.
    unsafe {
        if js::JS_VALUE_HAS_REF_COUNT(value) {
            *references(js::JS_VALUE_GET_PTR(value)) += 1;
        }
    }
    value
}

/// Returns the own properties of an ordinary small object, and their values.
///
/// # Safety
/// The value is valid. The results are valid until the next call of QuickJS.
#[inline(always)]
pub(crate) unsafe fn properties<'a>(
    value: js::JSValue,
) -> Option<(&'a [Property], *const js::JSValue)> {
    // SAFETY: As in `get_shape_prop` of QuickJS.
    unsafe {
        let object = object_of_class(value, OBJECT_CLASS)?;
        let shape = (*object).shape;
        let count = Some((*shape).count as usize).filter(|it| *it <= SEARCHED_PROPERTIES_MAX)?;
        let first = shape.add(1).cast::<u32>().add((*shape).hash_mask as usize + 1);
        Some((slice::from_raw_parts(first.cast(), count), (*object).values.cast_const()))
    }
}

/// Returns the prototype of an ordinary object.
///
/// # Safety
/// The value is valid.
#[inline(always)]
pub(crate) unsafe fn prototype(value: js::JSValue) -> Option<*mut c_void> {
    // SAFETY: Each object has a shape.
    unsafe { Some((*(*object_of_class(value, OBJECT_CLASS)?).shape).prototype) }
}

/// Returns the first items of an array without holes.
///
/// # Safety
/// As for [`properties`].
#[inline(always)]
pub(crate) unsafe fn items<'a>(value: js::JSValue) -> Option<&'a [js::JSValue]> {
    // SAFETY: A dense array has so many items.
    unsafe {
        let array = object_of_class(value, ARRAY_CLASS)?;
        let has_items = (*array).flags[0] & IS_DENSE != 0 && (*array).item_count > 0;
        has_items.then(|| slice::from_raw_parts((*array).items, (*array).item_count as usize))
    }
}

/// Returns a string that is stored as ASCII in one piece.
///
/// # Safety
/// The value is valid while the result is in use.
#[inline(always)]
pub(crate) unsafe fn ascii<'a>(value: js::JSValue) -> Option<&'a str> {
    // SAFETY: The tag selects the struct, and a narrow direct string has `length` bytes.
    unsafe {
        (js::JS_VALUE_GET_TAG(value) == js::JS_TAG_STRING).then_some(())?;
        let text = js::JS_VALUE_GET_PTR(value).cast::<Text>();
        ((*text).length & IS_WIDE == 0 && (*text).hash_and_kind & IS_INDIRECT == 0).then_some(())?;
        let bytes = slice::from_raw_parts(text.add(1).cast::<u8>(), (*text).length as usize);
        bytes.is_ascii().then(|| str::from_utf8_unchecked(bytes))
    }
}

/// Returns the room that [`write_lasting_string`] needs.
#[inline(always)]
pub(crate) fn lasting_string_bytes(length: usize) -> usize {
    (size_of::<Header>() + size_of::<Text>() + length + 1).next_multiple_of(align_of::<Text>())
}

/// Creates a string that QuickJS never frees.
///
/// # Safety
/// `place` is aligned, has the room, and stays valid as long as the runtime can reach it.
#[inline(always)]
pub(crate) unsafe fn write_lasting_string(place: *mut u8, ascii: &[u8]) -> js::JSValue {
    // SAFETY: As in `js_alloc_string_rt` of QuickJS.
    unsafe {
        let header = place.cast::<Header>();
        header.write(Header { place: 0xff_ffff, references: LASTING_REFERENCES });
        let (text, length) = (header.add(1).cast::<Text>(), ascii.len() as u32);
        text.write(Text { length, hash_and_kind: 0, next: 0, weak_references: ptr::null_mut() });
        let characters = text.add(1).cast::<u8>();
        characters.copy_from_nonoverlapping(ascii.as_ptr(), ascii.len());
        characters.add(ascii.len()).write(0);
        js::JS_MKPTR(js::JS_TAG_STRING, text.cast())
    }
}

#[inline(always)]
unsafe fn object_of_class(value: js::JSValue, class: u16) -> Option<*mut Object> {
    // SAFETY: The tag selects the struct.
    unsafe {
        (js::JS_VALUE_GET_TAG(value) == js::JS_TAG_OBJECT).then_some(())?;
        Some(js::JS_VALUE_GET_PTR(value).cast::<Object>()).filter(|it| (**it).class == class)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Limits, Machine, Name, Value};

    const LIMITS: Limits = Limits {
        steps: 100_000_000,
        time: Duration::MAX,
        memory_bytes: 32 << 20,
        stack_bytes: 256 << 10,
    };

    /// Returns a machine in its second use. Its function evaluates a source, which can use `it`.
    fn machine() -> Machine {
        let machine = Machine::new(["run", "a", "b"].into_iter(), LIMITS);
        let code = machine.compile(c"test", "({ run: (source, it) => eval(source) })").unwrap();
        machine.set_root(machine.run(&code, &mut |_, _| unreachable!()).unwrap());
        machine.reset().wake(LIMITS)
    }

    fn evaluate<'m>(machine: &'m Machine, source: &str, it: &Value<'m>) -> Value<'m> {
        let source = machine.string(source).unwrap();
        machine.call(Name(0), [&source, it], &mut |_, _| unreachable!()).unwrap()
    }

    fn text(value: Result<Value<'_>, crate::Stopped>) -> String {
        value.unwrap().to_text().unwrap().unwrap()
    }

    #[test]
    fn a_property_has_the_value_that_a_script_reads() {
        let machine = machine();
        for (source, expected, plain_names) in [
            ("({ a: 1, b: 'x' })", "x", Some(vec![Name(1), Name(2)])),
            ("({ b: 'x', get a() { return 1; } })", "x", None),
            ("({ get b() { return 'x'; } })", "x", None),
            ("({ __proto__: { b: 'x' } })", "x", None),
            ("Object.freeze({ b: 'x' })", "x", None),
            ("new Proxy({ b: 'y' }, { get: () => 'x' })", "x", None),
            ("it = { b: 'x', a: 1 }; delete it.b; it", "undefined", None),
            ("Object.assign([], { b: 'x' })", "x", None),
            ("it = {}; for (let n = 0; n < 99; n++) it['n' + n] = n; it.b = 'x'; it", "x", None),
            ("'text'", "undefined", None),
        ] {
            let object = evaluate(&machine, source, &machine.undefined());
            assert_eq!(text(object.get(Name(2))), expected, "{source}");
            let mut names = Vec::new();
            let is_plain = object.find_names(|| (0..3).map(Name), |at| names.push(Name(at)));
            assert_eq!(is_plain.then_some(names), plain_names, "{source}");
        }
    }

    #[test]
    fn an_item_has_the_value_that_a_script_reads() {
        let machine = machine();
        for (source, expected, is_direct) in [
            ("['a', 2]", "a 2", true),
            ("it = ['a']; it.length = 2; it", "a undefined", true),
            ("[, 'b']", "undefined b", false),
            ("Object.defineProperty(['a'], 0, { get: () => 'c' })", "c", false),
            ("new Uint8Array([1, 2])", "1 2", false),
            ("[]", "", false),
        ] {
            let array = evaluate(&machine, source, &machine.undefined());
            assert_eq!(Vec::from_iter(array.items().unwrap().map(text)).join(" "), expected);
            // SAFETY: The value is valid.
            assert_eq!(unsafe { items(array.raw) }.is_some(), is_direct, "{source}");
        }
    }

    #[test]
    fn a_string_from_the_host_behaves_like_any_other() {
        let machine = machine();
        let long = "0123456789".repeat(300);
        for given in ["", "a", "7", "key", "naïve", "€", "a\0b", &long] {
            let string = machine.string(given).unwrap();
            for (source, expected) in [
                ("it += '!'", format!("{given}!")),
                ("Object.keys({ [it]: 1 })[0]", given.to_owned()),
                ("new Map([[it, 'found']]).get([...it].join(''))", "found".to_owned()),
                ("Symbol(it).description + Symbol.for(it).description", given.repeat(2)),
                ("(it + it).slice(it.length)", given.to_owned()),
                ("it.slice(1)", given.chars().skip(1).collect()),
                ("it", given.to_owned()),
            ] {
                assert_eq!(text(Ok(evaluate(&machine, source, &string))), expected, "{source}");
            }
        }
        assert_eq!(
            // SAFETY: The value is valid.
            unsafe { ascii(evaluate(&machine, "'a' + 1", &machine.undefined()).raw) },
            Some("a1")
        );
    }

    #[test]
    fn strings_from_the_host_keep_a_bounded_part_of_the_heap() {
        let mut machine = machine();
        for _ in 0..3 {
            let first = machine.string("first").unwrap();
            (0..100_000).for_each(|_| drop(machine.string("a text of a row").unwrap()));
            assert!((256 << 10..300 << 10).contains(&machine.grown_bytes()));
            assert_eq!(text(Ok(first)), "first");
            machine = machine.reset().wake(LIMITS);
        }
    }
}
