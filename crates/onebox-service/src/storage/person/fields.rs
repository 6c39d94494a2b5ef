//! Finds the personal values in an encoded message, and the persons that it names. Needs no keys.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::OnceLock;

use prost_types::field_descriptor_proto::Type;

use super::descriptors::{Declarations, Field, Mark};
use super::envelope::without_header;
use super::owners::Owners;
use crate::person::{self, FIRST_KIND};
use crate::values::encoding::{self, Edit, NESTING_MAX, Value, rewrite};
use crate::{Code, EventId, Failure, Refusal};

/// The personal fields of a schema and its imports. Each `name` is the full name of a message.
#[derive(Debug)]
pub struct PersonalFields {
    declared: Declarations,
    /// The messages with a personal field, at any depth.
    personal: BTreeSet<String>,
    events: BTreeMap<u32, String>,
    rows: BTreeMap<u32, &'static str>,
    /// The kinds of persons.
    kinds: BTreeSet<String>,
    /// True if an index has a personal field.
    pub(crate) has_index: bool,
    /// The highest `personal_since`.
    pub(crate) newest_mark: u32,
    /// The full name of each generated message, by the name of its Rust type.
    rust_types: OnceLock<BTreeMap<&'static str, &'static str>>,
}

/// A value of a personal field that is not empty.
#[derive(Debug, Clone, Copy)]
pub struct PersonalValue<'v> {
    /// The full name of the field.
    pub field: &'v str,
    /// The person in the nearest field `person_kind` that is set.
    pub person: Option<&'v str>,
    /// The value as the message has it: clear, or a token.
    pub value: &'v [u8],
}

/// A string or bytes that are not empty, with any mark.
pub(crate) struct Leaf<'l> {
    pub(crate) field: &'l Field,
    pub(crate) person: Option<&'l str>,
    pub(crate) value: &'l [u8],
    pub(crate) path: &'l [u32],
}

impl Leaf<'_> {
    pub(crate) fn is_personal(&self) -> bool {
        self.field.mark == Mark::Personal
    }

    pub(crate) fn is_unmarked(&self) -> bool {
        self.field.mark == Mark::None
    }

    pub(crate) fn set(&self, value: Vec<u8>) -> Edit {
        Edit::canonical(value, self.field.has_presence)
    }

    pub(crate) fn public(&self) -> PersonalValue<'_> {
        PersonalValue { field: &self.field.full_name, person: self.person, value: self.value }
    }
}

type EditLeaf<'e, E> = dyn FnMut(Leaf<'_>) -> Result<Edit, E> + 'e;
type FillEmpty<'e, E> = dyn FnMut(&str, &Field) -> Result<Option<Vec<u8>>, E> + 'e;

impl PersonalFields {
    /// `events` and `rows` have the full name of the message for each id.
    pub(crate) fn read(
        (descriptors, service): (&[u8], &str),
        events: BTreeMap<u32, String>,
        rows: BTreeMap<u32, &'static str>,
        has_index: bool,
    ) -> Option<PersonalFields> {
        let declared = Declarations::read(descriptors).with_sealed_kinds(descriptors, service);
        let mut personal = BTreeSet::<String>::new();
        loop {
            let is_personal =
                |it: &Field| it.mark == Mark::Personal || personal.contains(&it.type_name);
            let found = declared.messages.iter().filter(|it| it.1.values().any(is_personal));
            let found = BTreeSet::from_iter(found.map(|(name, _)| name.clone()));
            if found.len() == personal.len() {
                break;
            }
            personal = found;
        }
        let ids = declared.messages.values().flat_map(BTreeMap::values);
        let ids = ids.filter(|field| field.mark == Mark::Person);
        let kinds = ids.map(|field| kind_of(field).to_owned()).collect();
        let all = declared.messages.values().flat_map(BTreeMap::values);
        let newest_mark = all.map(|field| field.personal_since).max().unwrap_or(0);
        (!personal.is_empty()).then_some(PersonalFields {
            kinds,
            has_index,
            newest_mark,
            declared,
            personal,
            events,
            rows,
            rust_types: OnceLock::new(),
        })
    }

    /// Receives the `type_name` and the full name of each message from the generated code.
    #[doc(hidden)]
    pub fn set_rust_types(&self, names: &[(&'static str, &'static str)]) {
        self.rust_types.get_or_init(|| names.iter().copied().collect());
    }

    /// Returns the full name of a generated message.
    pub(crate) fn name_of_rust_type(&self, type_name: &str) -> Option<&'static str> {
        self.rust_types.get()?.get(type_name).copied()
    }

    /// Returns the kinds of persons, in alphabetical order.
    pub fn kinds(&self) -> impl ExactSizeIterator<Item = &str> {
        self.kinds.iter().map(String::as_str)
    }

    /// Returns the person with an id. The kind is optional while the schema has only one.
    ///
    /// # Errors
    /// The schema lacks the kind, or has several.
    pub fn person(&self, kind: Option<&str>, id: &str) -> Result<String, Refusal> {
        let kinds = || Vec::from_iter(self.kinds()).join(", ");
        let problem = match kind {
            None | Some(FIRST_KIND) if self.kinds.is_empty() => return Ok(id.to_owned()),
            Some(kind) if self.kinds.contains(kind) => return Ok(person::of_kind(kind, id)),
            Some(kind) => format!("{kind:?} is no kind of person; the schema has: {}", kinds()),
            None if self.kinds.len() == 1 => return Ok(person::of_kind(&kinds(), id)),
            None => format!("each kind of person has its own ids; name one of: {}", kinds()),
        };
        Err(Refusal::platform(Code::InvalidArgument, problem))
    }

    /// Like [`PersonalFields::person`], for the text of an operator. An empty kind is the only one.
    ///
    /// # Errors
    /// No field could name this person, so that an erasure would miss the intended one.
    pub fn typed_person(&self, kind: &str, id: &str) -> Result<String, Refusal> {
        let person = self.person(Some(kind).filter(|it| !it.is_empty()), id).map_err(|it| {
            Refusal::platform(Code::InvalidArgument, format!("{} (--kind)", it.message))
        })?;
        let kind = person::kind_and_id(&person).0;
        let all = self.declared.messages.values().flat_map(BTreeMap::values);
        let ids = Vec::from_iter(all.filter(|it| it.mark == Mark::Person && kind_of(it) == kind));
        let number = id.trim().parse::<i128>().ok();
        let is_hexadecimal = id.bytes().all(|it| it.is_ascii_hexdigit());
        let can_hold = |field: &&Field| match field.kind {
            Type::String => true,
            Type::Bytes => is_hexadecimal && id.len().is_multiple_of(2) && id == id.to_lowercase(),
            _ => number.is_some_and(|it| it.to_string() == id),
        };
        match ids.first().filter(|_| !ids.iter().any(can_hold)) {
            None => Ok(person),
            Some(field) => Err(Refusal::platform(
                Code::InvalidArgument,
                format!(
                    "{} never has the id {id:?}; write a number in decimal without leading zeros, \
                     and bytes in lowercase hexadecimal",
                    field.full_name
                ),
            )),
        }
    }

    /// Returns true if a message has a personal field, at any depth.
    pub fn has(&self, name: &str) -> bool {
        self.personal.contains(name)
    }

    /// Returns true if the field with this number is marked `personal`.
    pub fn is_personal(&self, name: &str, number: u32) -> bool {
        self.field(name, number).is_some_and(|field| field.mark == Mark::Personal)
    }

    /// Returns the full name of an event of the schema.
    pub fn event_name(&self, id: EventId) -> Option<&str> {
        self.events.get(&id.0).map(String::as_str)
    }

    /// Returns the full name of the row of a table.
    pub fn row_name(&self, table: u32) -> Option<&str> {
        self.rows.get(&table).copied()
    }

    /// Returns the name of the response to a request of any service, or an empty name.
    pub(crate) fn response_name(&self, request: &str) -> &str {
        self.declared.responses.get(request).map_or("", String::as_str)
    }

    /// Returns the name of the response to a request or an outside call, or an empty name.
    pub fn result_name(&self, request: &str) -> &str {
        self.declared.call_responses.get(request).map_or(self.response_name(request), |it| it)
    }

    /// Returns the name of the result of a workflow, or an empty name.
    pub(crate) fn output_name(&self, request: &str) -> &str {
        let mut fields = self.fields(self.response_name(request));
        fields.find(|it| it.full_name.ends_with(".response")).map_or("", |it| &it.type_name[..])
    }

    /// Returns true if a message has a field `person` for each personal field.
    pub(crate) fn names_all_persons(&self, name: &str) -> bool {
        let mut pending = vec![name];
        let mut seen = BTreeSet::new();
        while let Some(name) = pending.pop() {
            if !seen.insert(name) || self.fields(name).any(|it| it.mark == Mark::Person) {
                continue;
            }
            if self.fields(name).any(|it| it.mark == Mark::Personal) {
                return false;
            }
            pending.extend(self.fields(name).map(|it| &it.type_name[..]));
        }
        true
    }

    /// Returns a message with empty personal fields. Lists and maps keep their lengths.
    pub fn blank<'b>(&self, name: &str, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        let Ok(blank) =
            self.edit_personal::<Infallible>(name, bytes, &mut |leaf| Ok(leaf.set(Vec::new())));
        blank
    }

    /// Returns true if the schema has a message with this name.
    pub fn declares(&self, name: &str) -> bool {
        self.declared.messages.contains_key(name)
    }

    /// Returns true if another version of the schema has one of the personal fields without its mark.
    pub fn adds_marks_to(&self, other_descriptors: &[u8]) -> bool {
        Declarations::read(other_descriptors).messages.iter().any(|(name, fields)| {
            let mut unmarked = fields.iter().filter(|(_, field)| field.mark != Mark::Personal);
            unmarked.any(|(number, _)| self.is_personal(name, *number))
        })
    }

    /// Returns the name of a text that is personal in the message `marked`, but not in `other`.
    pub fn unmarked_namesake(&self, marked: &str, other: &str) -> Option<&str> {
        let personal = self.fields(marked).filter(|it| it.mark == Mark::Personal);
        personal.filter_map(|it| it.full_name.rsplit('.').next()).find(|name| {
            self.fields(other).any(|it| {
                it.mark != Mark::Personal
                    && matches!(it.kind, Type::String | Type::Bytes)
                    && it.full_name == format!("{other}.{name}")
            })
        })
    }

    /// Returns a message without the texts, bytes and messages of retired fields, whose marks are
    /// unknown.
    pub fn without_retired(&self, name: &str, bytes: &[u8]) -> Vec<u8> {
        self.remove_retired(name, bytes, &mut Vec::new()).unwrap_or_else(|| bytes.to_vec())
    }

    fn remove_retired(&self, name: &str, bytes: &[u8], path: &mut Vec<u32>) -> Option<Vec<u8>> {
        let fields = self.declared.messages.get(name)?;
        let Ok(edited) = rewrite::<Infallible>(bytes, path, |path, number, value| {
            let nested = |it: &Field| Edit::of(self.remove_retired(&it.type_name, value, path));
            Ok(fields.get(&number).map_or(Edit::Remove, nested))
        });
        edited
    }

    /// Passes each personal value of a message to `each`.
    pub fn visit(&self, name: &str, bytes: &[u8], each: &mut dyn FnMut(PersonalValue<'_>)) {
        let Ok(_) = self.edit_personal::<Infallible>(name, bytes, &mut |leaf| {
            each(leaf.public());
            Ok(Edit::Keep)
        });
    }

    /// Replaces each personal value of a message.
    ///
    /// # Errors
    /// The first error of `each`.
    pub fn replace<'b>(
        &self,
        name: &str,
        bytes: &'b [u8],
        each: &mut dyn FnMut(PersonalValue<'_>) -> Result<Vec<u8>, Failure>,
    ) -> Result<Cow<'b, [u8]>, Failure> {
        self.edit_personal(name, bytes, &mut |leaf| Ok(leaf.set(each(leaf.public())?)))
    }

    /// Returns the full name of a field without a mark that has the value of a personal field, in
    /// any of these clear messages.
    pub fn find_missing_mark(&self, messages: &[(String, Vec<u8>)]) -> Option<String> {
        let mut owners = Owners::default();
        messages.iter().for_each(|(name, bytes)| owners.note_message(self, name, bytes));
        messages.iter().find_map(|(name, bytes)| {
            let found = self.edit(name, bytes, &mut |leaf| match leaf.is_unmarked()
                && owners.is_copy(leaf.value)
            {
                true => Err(leaf.field.full_name.clone()),
                false => Ok(Edit::Keep),
            });
            found.err()
        })
    }

    /// Like [`PersonalFields::find_missing_mark`], for a stored message of unknown type.
    pub fn has_clear_copy(&self, messages: &[(String, Vec<u8>)], stored: &[u8]) -> bool {
        let mut owners = Owners::default();
        messages.iter().for_each(|(name, bytes)| owners.note_message(self, name, bytes));
        let mut pending = vec![without_header(stored)];
        while let Some(value) = pending.pop() {
            if owners.is_copy(value) {
                return true;
            }
            for (_, inner) in encoding::fields(value).filter(|_| encoding::is_message(value)) {
                if let Value::Delimited(inner) = inner {
                    pending.push(inner);
                }
            }
        }
        false
    }

    /// Returns the full names of the messages with a personal field.
    pub(crate) fn messages(&self) -> impl Iterator<Item = &str> {
        self.personal.iter().map(String::as_str)
    }

    /// Returns the ids in the fields `person` of a message, at any depth.
    pub fn persons(&self, name: &str, bytes: &[u8]) -> BTreeSet<String> {
        let mut persons = BTreeSet::new();
        let mut pending = vec![(name, bytes, 0)];
        while let Some((name, bytes, depth)) = pending.pop() {
            persons.extend(self.own_person(name, bytes));
            for (number, value) in encoding::fields(bytes) {
                if let (Some(field), Value::Delimited(inner)) = (self.field(name, number), value)
                    && field.kind == Type::Message
                    && depth < NESTING_MAX
                {
                    pending.push((&field.type_name[..], inner, depth + 1));
                }
            }
        }
        persons
    }

    /// Sets each empty personal field for which `value_of` returns a value. It receives the person
    /// and the field. Absent fields and messages stay absent.
    pub(crate) fn fill_empty<E>(
        &self,
        name: &str,
        bytes: &[u8],
        outer_person: Option<&str>,
        path: &mut Vec<u32>,
        value_of: &mut FillEmpty<'_, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        let Some(fields) = self.declared.messages.get(name).filter(|_| self.has(name)) else {
            return Ok(None);
        };
        let own_person = self.own_person(name, bytes);
        let person = own_person.as_deref().or(outer_person);
        let is_value = |field: &Field| field.mark == Mark::Personal && field.kind != Type::Message;
        let mut filled = rewrite(bytes, path, |path, number, value| {
            Ok(Edit::of(match (fields.get(&number), person) {
                (Some(field), _) if field.kind == Type::Message => {
                    self.fill_empty(&field.type_name, value, person, path, value_of)?
                }
                (Some(field), Some(person)) if is_value(field) && value.is_empty() => {
                    value_of(person, field)?
                }
                _ => None,
            }))
        })?;
        for (number, field) in fields.iter().filter(|it| is_value(it.1) && !it.1.has_presence) {
            if let Some(person) = person
                && encoding::fields(bytes).all(|it| it.0 != *number)
                && let Some(value) = value_of(person, field)?
            {
                prost::encoding::bytes::encode(*number, &value, filled.get_or_insert(bytes.into()));
            }
        }
        Ok(filled)
    }

    pub(crate) fn edit_personal<'b, E>(
        &self,
        name: &str,
        bytes: &'b [u8],
        each: &mut EditLeaf<'_, E>,
    ) -> Result<Cow<'b, [u8]>, E> {
        if !self.has(name) {
            return Ok(Cow::Borrowed(bytes));
        }
        self.edit(name, bytes, &mut |it| if it.is_personal() { each(it) } else { Ok(Edit::Keep) })
    }

    pub(crate) fn edit<'b, E>(
        &self,
        name: &str,
        bytes: &'b [u8],
        each: &mut EditLeaf<'_, E>,
    ) -> Result<Cow<'b, [u8]>, E> {
        let edited = self.edit_nested(name, bytes, None, &mut Vec::new(), each)?;
        Ok(edited.map_or(Cow::Borrowed(bytes), Cow::Owned))
    }

    fn edit_nested<E>(
        &self,
        name: &str,
        bytes: &[u8],
        outer_person: Option<&str>,
        path: &mut Vec<u32>,
        each: &mut EditLeaf<'_, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        let Some(fields) = self.declared.messages.get(name) else { return Ok(None) };
        let own_person = self.own_person(name, bytes);
        let person = own_person.as_deref().or(outer_person);
        rewrite(bytes, path, |path, number, value| match fields.get(&number) {
            Some(field) if field.kind == Type::Message => {
                self.edit_nested(&field.type_name, value, person, path, each).map(Edit::of)
            }
            Some(field)
                if matches!(field.kind, Type::String | Type::Bytes) && !value.is_empty() =>
            {
                each(Leaf { field, person, value, path })
            }
            Some(_) | None => Ok(Edit::Keep),
        })
    }

    /// Returns true if the schema has only the persons of release 0.3.0.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.kinds().eq([FIRST_KIND])
    }

    /// Returns the person that the outermost level of a message names.
    pub(crate) fn own_person(&self, name: &str, bytes: &[u8]) -> Option<String> {
        let fields = self.declared.messages.get(name)?;
        let (number, field) = fields.iter().find(|(_, field)| field.mark == Mark::Person)?;
        let (_, value) = encoding::fields(bytes).filter(|it| it.0 == *number).last()?;
        let id = match (value, field.kind) {
            (Value::Number(0) | Value::Delimited([]), _) => return None,
            (Value::Number(id), Type::Int32 | Type::Sfixed32) => (id as i32).to_string(),
            (Value::Number(id), Type::Int64 | Type::Sfixed64) => (id as i64).to_string(),
            (Value::Number(id), Type::Sint32 | Type::Sint64) => {
                ((id >> 1) as i64 ^ -((id & 1) as i64)).to_string()
            }
            (Value::Number(id), _) => id.to_string(),
            (Value::Delimited(id), Type::Bytes) => {
                id.iter().map(|it| format!("{it:02x}")).collect()
            }
            (Value::Delimited(id), _) => String::from_utf8_lossy(id).into_owned(),
        };
        Some(person::of_kind(kind_of(field), &id))
    }

    fn field(&self, name: &str, number: u32) -> Option<&Field> {
        self.declared.messages.get(name)?.get(&number)
    }

    pub(crate) fn fields<'f>(&'f self, name: &str) -> impl Iterator<Item = &'f Field> + use<'f> {
        self.declared.messages.get(name).into_iter().flat_map(BTreeMap::values)
    }
}

fn kind_of(id: &Field) -> &str {
    if id.person_kind.is_empty() { FIRST_KIND } else { &id.person_kind }
}
