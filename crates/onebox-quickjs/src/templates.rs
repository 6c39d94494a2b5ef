//! Creates an object with all its properties at once, from the shape of an earlier object.
//!
//! QuickJS adds properties one at a time, and searches or copies a shape for each. It has no public
//! function that takes a shape, so this file uses its private [structs](crate::layout).
//!
//! Invariant: each template holds a reference to its shape. QuickJS copies a shared shape before it
//! changes it, so the shape keeps its properties.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use rquickjs_sys as js;

use crate::layout::{Object, Shape, references};
use crate::machine::{Machine, Stopped};
use crate::value::{Name, Value};

/// The templates that the saved state has at most, and that one use adds at most.
const TEMPLATES_MAX: usize = 128;

/// The caller's name for one list of properties.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TemplateId {
    /// Identifies a longer list.
    pub list: usize,
    /// Identifies the properties that are left out of that list.
    pub omitted: u64,
}

#[derive(Default)]
pub(crate) struct Templates {
    all: RefCell<Vec<(TemplateId, *mut Shape)>>,
    /// The number of the first templates, whose shapes are in the saved state.
    saved: Cell<usize>,
}

impl Templates {
    pub(crate) fn save(&self) {
        self.saved.set(self.all.borrow().len());
    }

    pub(crate) fn restore(&self) {
        self.all.borrow_mut().truncate(self.saved.get());
    }
}

/// An object that receives the values of its properties in order.
pub struct NewObject<'m, F> {
    object: Value<'m>,
    id: TemplateId,
    /// `None` if there is no template yet.
    values: Option<*mut js::JSValue>,
    /// The properties that still lack their values.
    positions: Range<usize>,
    name_at: F,
}

impl<'m, F: Fn(usize) -> Name> NewObject<'m, F> {
    /// Sets the next property.
    ///
    /// # Errors
    /// The machine has stopped.
    ///
    /// # Panics
    /// If all properties have their values.
    #[inline(always)]
    pub fn push(&mut self, value: Value<'m>) -> Result<(), Stopped> {
        let position = self.positions.next().expect("the object has another property");
        let Some(values) = self.values else {
            return self.object.set((self.name_at)(position), value);
        };
        value.raw_in(self.object.machine);
        // SAFETY: The place is within the values, and holds `undefined`. No script can reach the
        // object yet.
        unsafe { values.add(position).write(value.into_raw()) };
        Ok(())
    }

    /// Returns the object, after its last value.
    #[inline(always)]
    pub fn end(self) -> Value<'m> {
        if self.values.is_none() {
            self.object.machine.add_template(self.id, &self.object, self.positions.end);
        }
        self.object
    }
}

impl Machine {
    /// Begins an object with `count` properties. `name_at` receives each position. All calls with
    /// one id must have the same names.
    ///
    /// # Errors
    /// The machine has stopped.
    ///
    /// # Panics
    /// If an earlier call with this id has passed another number of properties.
    #[inline]
    pub fn begin_object<F: Fn(usize) -> Name>(
        &self,
        (id, count): (TemplateId, usize),
        name_at: F,
    ) -> Result<NewObject<'_, F>, Stopped> {
        let object = self.object()?;
        let known = self.templates.all.borrow().iter().rev().find(|it| it.0 == id).copied();
        // SAFETY: The object is new, and the template keeps the shape alive.
        let values = known.map(|(_, shape)| unsafe {
            assert_eq!((*shape).count as usize, count, "{id:?} names two lists of properties");
            self.reshape(&object, shape)
        });
        Ok(NewObject { object, id, values: values.transpose()?, positions: 0..count, name_at })
    }

    /// Keeps the shape after each property of a literal, so that a script only has to find them.
    ///
    /// # Errors
    /// The machine has stopped.
    pub fn keep_shapes(&self, names: impl Iterator<Item = Name>) -> Result<(), Stopped> {
        let object = self.object()?;
        for name in names {
            object.set(name, self.undefined())?;
            // SAFETY: The value is an object.
            unsafe { *references((*js::JS_VALUE_GET_PTR(object.raw).cast::<Object>()).shape) += 1 };
        }
        Ok(())
    }

    /// Gives an object a shape, with `undefined` in each property. Returns its values.
    ///
    /// # Safety
    /// The object has no properties, and the shape is that of a template.
    unsafe fn reshape(
        &self,
        object: &Value<'_>,
        shape: *mut Shape,
    ) -> Result<*mut js::JSValue, Stopped> {
        // SAFETY: As in `add_property` of QuickJS, the values have the capacity of the shape.
        unsafe {
            let object = js::JS_VALUE_GET_PTR(object.raw).cast::<Object>();
            let bytes = (*shape).capacity as usize * size_of::<js::JSValue>();
            let values = js::js_realloc(self.context(), (*object).values.cast(), bytes as _);
            let values = values.cast::<js::JSValue>();
            if values.is_null() {
                return self.check(false).and(Err(Stopped));
            }
            (0..(*shape).count as usize).for_each(|at| values.add(at).write(js::JS_UNDEFINED));
            *references(shape) += 1;
            // Only QuickJS can free a shape, so the last reference stays until the next reset.
            if *references((*object).shape) > 1 {
                *references((*object).shape) -= 1;
            }
            ((*object).shape, (*object).values) = (shape, values);
            Ok(values)
        }
    }

    fn add_template(&self, id: TemplateId, object: &Value<'_>, count: usize) {
        let mut all = self.templates.all.borrow_mut();
        // SAFETY: The value is an object.
        unsafe {
            let shape = (*js::JS_VALUE_GET_PTR(object.raw).cast::<Object>()).shape;
            // Two equal names are one property.
            let is_usable = count > 0 && (*shape).count as usize == count;
            if is_usable && all.len() < self.templates.saved.get() + TEMPLATES_MAX {
                *references(shape) += 1;
                all.push((id, shape));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::Limits;

    const LIMITS: Limits = Limits {
        steps: 100_000_000,
        time: Duration::MAX,
        memory_bytes: 32 << 20,
        stack_bytes: 256 << 10,
    };

    /// Creates `{ a: "a", b: "b" }`, with or without further properties.
    fn create(machine: &Machine, count: usize) -> Result<Value<'_>, Stopped> {
        let id = TemplateId { list: 0, omitted: count as u64 };
        let mut object = machine.begin_object((id, count), |at| Name(at + 1))?;
        "a b c d e".split(' ').take(count).try_for_each(|it| object.push(machine.string(it)?))?;
        Ok(object.end())
    }

    #[test]
    fn an_object_from_a_template_behaves_like_any_other_and_never_changes_the_template() {
        let machine = Machine::new(["run", "a", "b", "c", "d", "e"].into_iter(), LIMITS);
        let script = "({ run(change, create, count) {
            for (let n = 0; n < 30000; n++) { const it = create(count); it.a = it; }
            const [first, second] = [create(count), create(count)];
            eval(change)(first);
            return JSON.stringify([first, second, create(count)]);
        } })";
        let code = machine.compile(c"test", script).unwrap();
        machine.set_root(machine.run(&code, &mut |_, _| unreachable!()).unwrap());
        machine.keep_shapes((1..=3).map(Name)).unwrap();
        create(&machine, 2).unwrap();
        let mut idle = machine.reset();
        for (count, rest) in [(2, ""), (5, r#","c":"c","d":"d","e":"e""#)] {
            for (change, changed) in [
                ("it => delete it.a", r#""b":"b"REST"#),
                ("it => { it.z = 1; it.y = 2; }", r#""a":"a","b":"b"REST,"z":1,"y":2"#),
                ("it => Object.defineProperty(it, 'a', { get: () => 7 })", r#""a":7,"b":"b"REST"#),
                ("it => Object.freeze(Object.setPrototypeOf(it, null))", r#""a":"a","b":"b"REST"#),
            ] {
                let machine = idle.wake(LIMITS);
                let text = (|| {
                    let (change, host) = (machine.string(change)?, machine.host_function(0)?);
                    let arguments = [&change, &host, &machine.number(count as f64)];
                    machine.call(Name(0), arguments, &mut |_, _| create(&machine, count))?.to_text()
                })();
                let whole = format!(r#"{{"a":"a","b":"b"{rest}}}"#);
                let expected = format!("[{{{}}},{whole},{whole}]", changed.replace("REST", rest));
                assert_eq!(text.unwrap(), Some(expected), "{change}");
                assert_eq!(machine.templates.all.borrow().len(), if count == 2 { 1 } else { 2 });
                assert!(machine.grown_bytes() < 4 << 20, "the collector has freed the cycles");
                idle = machine.reset();
            }
        }
    }
}
