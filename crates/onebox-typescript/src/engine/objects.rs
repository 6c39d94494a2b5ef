//! Converts encoded messages to the objects of a script.

use onebox::{Struct, StructValue, Timestamp};
use onebox_quickjs::{Stopped, TemplateId, Value as Js};
use onebox_schema::model::well_known::Form;
use onebox_service::person::person_of;
use prost::Message;
use serde::Serialize;

use super::operation::{Entry, of_property};
use super::session::Session;
use super::values::NANOS_PER_SECOND;
use crate::limits::NESTING_MAX;
use crate::message::shape::{Field, Integer, Kind, Label, Shape};
use crate::message::spans::{Brief, InvalidBytes, Item, after_tag};

const COUNTED: &str = "the fields were counted";

type Converted<'m> = Result<Js<'m>, Stopped>;

impl Session {
    pub(crate) fn decode(&self, shape: &Shape, bytes: &[u8]) -> Converted<'_> {
        self.try_decode(shape, bytes)?.or_else(|problem| self.fail(problem.0))
    }

    /// Like [`Session::decode`], but invalid bytes do not stop the script.
    #[inline]
    pub(super) fn try_decode(
        &self,
        shape: &Shape,
        bytes: &[u8],
    ) -> Result<Result<Js<'_>, InvalidBytes>, Stopped> {
        match self.message_to_script(shape, bytes, 0) {
            Err(Stopped) if self.has_met_invalid_bytes.take() => Ok(Err(shape.problem_of(bytes))),
            converted => converted.map(Ok),
        }
    }

    /// Builds the template of a message in which no field is absent.
    pub(super) fn add_template(&self, shape: &Shape) -> Result<(), Stopped> {
        let (machine, id) = (self.machine(), (template_of(shape, 0), shape.fields.len()));
        let name_at = |at: usize| of_property(shape.fields[at].property);
        let mut object = machine.begin_object(id, name_at)?;
        shape.fields.iter().try_for_each(|_| object.push(machine.undefined()))?;
        object.end();
        Ok(())
    }

    /// An error with content would make each result larger than a value, and its copies slow.
    fn valid<T, E>(&self, decoded: Result<T, E>) -> Result<T, Stopped> {
        decoded.map_err(|_| {
            self.has_met_invalid_bytes.set(true);
            Stopped
        })
    }

    fn message_to_script(&self, shape: &Shape, bytes: &[u8], depth: usize) -> Converted<'_> {
        self.valid(NESTING_MAX.checked_sub(depth).ok_or(()))?;
        self.valid(shape.read(bytes, |spans| match self.other_schema.get() {
            _ if shape.form == Form::OnlyField => {
                self.field_to_script(&shape.fields[0], spans[0], depth)
            }
            None if shape.fields.len() <= u64::BITS as usize => {
                self.object_from_template(shape, spans, depth)
            }
            None => self.wide_object(shape, spans, depth),
            Some(other) => self.named_object((shape, &other.shapes.properties), spans, depth),
        }))?
    }

    /// Returns true if a field gets no property, and notes it.
    #[inline]
    fn omit(&self, field: &Field, span: &[u8]) -> bool {
        let is_omitted = span.is_empty() && field.has_presence() && !field.is_inherited;
        if is_omitted {
            self.absent_fields.insert(field);
        }
        is_omitted
    }

    fn object_from_template(&self, shape: &Shape, spans: &[&[u8]], depth: usize) -> Converted<'_> {
        let mut omitted = 0_u64;
        for (position, (brief, span)) in shape.briefs.iter().zip(spans).enumerate() {
            if *brief == Brief::Omissible && self.omit(&shape.fields[position], span) {
                omitted |= 1 << position;
            }
        }
        let present = || (0..spans.len()).filter(|position| omitted & (1 << position) == 0);
        let name_at = |at| of_property(shape.fields[present().nth(at).expect(COUNTED)].property);
        let (machine, count) = (self.machine(), spans.len() - omitted.count_ones() as usize);
        let mut object = machine.begin_object((template_of(shape, omitted), count), name_at)?;
        for position in present() {
            let span = spans[position];
            // With one `push` for all arms, the fast ones would pass their values through memory.
            match shape.briefs[position] {
                Brief::Text if let Some(text) = machine.short_string(after_tag(span).1) => {
                    object.push(text)?;
                }
                Brief::Number if let Ok(number) = after_tag(span).0.try_into() => {
                    object.push(machine.small_integer(number))?;
                }
                Brief::Text | Brief::Number | Brief::Omissible | Brief::Other => {
                    object.push(self.field_to_script(&shape.fields[position], span, depth)?)?;
                }
            }
        }
        Ok(object.end())
    }

    fn wide_object(&self, shape: &Shape, spans: &[&[u8]], depth: usize) -> Converted<'_> {
        let object = self.machine().object()?;
        for (field, span) in shape.fields.iter().zip(spans).filter(|it| !self.omit(it.0, it.1)) {
            object.set(of_property(field.property), self.field_to_script(field, span, depth)?)?;
        }
        Ok(object)
    }

    /// Converts a message of another version, whose properties have these names.
    fn named_object(
        &self,
        (shape, names): (&Shape, &[String]),
        spans: &[&[u8]],
        depth: usize,
    ) -> Converted<'_> {
        self.converts_row.set(true);
        let object = self.machine().object()?;
        for (field, span) in shape.fields.iter().zip(spans) {
            // A schema without personal fields has no place for the value.
            if !field.is_personal || self.shows_handles.get() {
                let value = self.field_to_script(field, span, depth)?;
                let name = self.machine().string(&names[field.property])?;
                self.helper(Entry::SetField, [&object, &name, &value])?;
            }
        }
        Ok(object)
    }

    #[inline(always)]
    fn text_to_script(&self, Item(text): Item<'_>) -> Converted<'_> {
        self.machine().string(self.valid(str::from_utf8(text))?)
    }

    #[inline(never)]
    fn field_to_script(&self, field: &Field, span: &[u8], depth: usize) -> Converted<'_> {
        match field.label {
            Label::Optional | Label::Oneof(_) if span.is_empty() => Ok(self.machine().undefined()),
            Label::Plain | Label::Optional | Label::Oneof(_) => {
                self.value_to_script(field, field.item(span), depth)
            }
            Label::List | Label::PackedList => self.list_to_script(field, span, depth),
            Label::Map => self.helper(Entry::ToMap, [&self.list_to_script(field, span, depth)?]),
        }
    }

    fn list_to_script(&self, field: &Field, span: &[u8], depth: usize) -> Converted<'_> {
        self.machine().array(field.items(span).map(|item| self.value_to_script(field, item, depth)))
    }

    #[inline]
    fn value_to_script(&self, field: &Field, item: Item<'_>, depth: usize) -> Converted<'_> {
        let stored = self.item_to_script(&field.kind, item, depth)?;
        let is_handle = field.is_personal
            && matches!(field.kind, Kind::Text | Kind::Bytes)
            && self.shows_handles.get();
        // A test of truth in a library then has the same result as without the mark.
        if !is_handle || item.0.is_empty() {
            return Ok(stored);
        }
        let owner = self.machine().string(&person_of(item.0).unwrap_or_default())?;
        self.helper(Entry::ToHandle, [&stored, &owner])
    }

    #[inline]
    fn item_to_script(&self, kind: &Kind, item: Item<'_>, depth: usize) -> Converted<'_> {
        let machine = self.machine();
        Ok(match kind {
            Kind::Integer(it @ Integer { bits: 64, .. }) => machine.bigint(item.integer(*it))?,
            Kind::Integer(it) => machine.number(item.integer(*it) as i64 as f64),
            Kind::Enum(all) => match item.integer(Integer::I32) {
                number if let Some(it) = all.iter().find(|it| it.number == number) => {
                    machine.string(&it.name)?
                }
                number => machine.number(number as i64 as f64),
            },
            Kind::Bool => machine.boolean(item.is_true()),
            Kind::Float | Kind::Double => machine.number(item.float()),
            Kind::Text => self.text_to_script(item)?,
            Kind::Bytes => machine.bytes(item.0)?,
            Kind::Struct => self.json_to_script::<Struct>(item)?,
            Kind::Json => self.json_to_script::<StructValue>(item)?,
            Kind::Time(_) | Kind::Duration(_) => {
                let Timestamp { seconds, nanos } = self.valid(Timestamp::decode(item.0))?;
                machine.bigint(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos))?
            }
            Kind::Message(shape) => self.message_to_script(shape, item.0, depth + 1)?,
        })
    }

    fn json_to_script<T: Message + Default + Serialize>(&self, item: Item<'_>) -> Converted<'_> {
        let json =
            serde_json::to_string(&self.valid(T::decode(item.0))?).expect("the value is JSON");
        self.helper(Entry::FromJson, [&self.machine().string(&json)?])
    }
}

/// Shapes are never freed, so an address identifies one.
fn template_of(shape: &Shape, omitted: u64) -> TemplateId {
    TemplateId { list: std::ptr::from_ref(shape).addr(), omitted }
}
