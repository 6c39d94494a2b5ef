//! The parts of a value that are personal. The build follows them from the columns of tables to the
//! fields of a response.
//!
//! Invariant: where a statement hides the place of a personal value, the whole value is personal.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

/// A recursive table can nest its JSON without end.
const DEPTH_MAX: usize = 8;

/// Each path has the names of nested members of JSON, and the empty path is the whole value. The
/// items of a list and the values of a map have the path of their collection.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct PersonalParts(BTreeSet<Vec<String>>);

impl PersonalParts {
    pub(crate) fn of_field(field: &FieldDescriptor) -> PersonalParts {
        PersonalParts::below(field, &[])
    }

    /// `outer` has the messages that contain the field.
    fn below(field: &FieldDescriptor, outer: &[MessageDescriptor]) -> PersonalParts {
        match message_of(field) {
            _ if is_personal(field) => PersonalParts([Vec::new()].into()),
            // The second level of a recursive message stands for the deeper ones.
            Some(message) if outer.iter().filter(|it| **it == message).count() < 2 => {
                let outer = [outer, std::slice::from_ref(&message)].concat();
                let parts = |it| PersonalParts::below(&it, &outer).within(it.json_name());
                message.fields().map(parts).collect()
            }
            Some(_) | None => PersonalParts::default(),
        }
    }

    /// Returns the parts of a text that is made from the value.
    pub(crate) fn as_whole(&self) -> PersonalParts {
        PersonalParts(self.0.iter().map(|_| Vec::new()).collect())
    }

    /// Returns the parts of an object that has the value as its member `name`.
    pub(crate) fn within(&self, name: &str) -> PersonalParts {
        let nest = |path: &Vec<String>| {
            std::iter::once(name.to_owned()).chain(path.iter().cloned()).take(DEPTH_MAX).collect()
        };
        PersonalParts(self.0.iter().map(nest).collect())
    }

    /// Returns the parts of one member of the value.
    pub(crate) fn member(&self, name: &str) -> PersonalParts {
        let inner = self.0.iter().filter_map(|path| match path.split_first() {
            Some((first, rest)) => (first == name).then(|| rest.to_vec()),
            None => Some(Vec::new()),
        });
        PersonalParts(inner.collect())
    }

    /// Returns a field that would keep a part in clear, if the value fills `field`.
    pub(crate) fn find_unmarked(&self, field: &FieldDescriptor) -> Option<FieldDescriptor> {
        self.0.iter().find_map(|path| {
            let (mut field, mut has_key) = (field.clone(), false);
            for name in path {
                let Some(message) = message_of(&field) else { break };
                // `json_object` can fill a map, and then names a key.
                let is_key = field.is_map() && !std::mem::replace(&mut has_key, true);
                match message.get_field_by_name(name).or(message.get_field_by_json_name(name)) {
                    Some(member) => (field, has_key) = (member, false),
                    None if is_key => {}
                    None => return Some(field),
                }
            }
            let has_no_mark = PersonalParts::of_field(&field).0.is_empty();
            has_no_mark.then_some(field)
        })
    }
}

impl FromIterator<PersonalParts> for PersonalParts {
    fn from_iter<I: IntoIterator<Item = PersonalParts>>(all: I) -> PersonalParts {
        PersonalParts(all.into_iter().flat_map(|it| it.0).collect())
    }
}

/// Returns the type of a field, of its items or of the values of its map.
fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// The well-known types have no marks, and their JSON does not follow their fields.
fn message_of(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    value_kind(field).as_message().filter(|it| it.package_name() != "google.protobuf").cloned()
}

fn is_personal(field: &FieldDescriptor) -> bool {
    let options = field.options();
    let own = options.extensions().find(|(it, _)| it.full_name() == "onebox.field");
    let flag = own.and_then(|(_, it)| it.as_message()?.get_field_by_name("personal")?.as_bool());
    flag == Some(true)
}
