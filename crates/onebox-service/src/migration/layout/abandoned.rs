//! Remembers the fields of events that only an undone build has written. The log keeps their values, while
//! the reverted `schema.lock` forgets their numbers.
//!
//! Invariant: no later build gives such a number another meaning.

use std::collections::BTreeSet;

use prost::Message;
use prost_types::FieldDescriptorProto as Field;
use prost_types::field_descriptor_proto::Label;

use super::messages::{kind, type_of};
use super::{Layout, Misfit};
use crate::EventId;
use crate::difference::is_wider;

/// A field of an event, or of a message in it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AbandonedField {
    #[prost(uint32, tag = "1")]
    event: u32,
    /// The numbers of the fields that lead to it, and its own.
    #[prost(uint32, repeated, tag = "2")]
    path: Vec<u32>,
    #[prost(bool, tag = "3")]
    is_list: bool,
    #[prost(string, tag = "4")]
    kind: String,
    #[prost(string, tag = "5")]
    name: String,
}

impl AbandonedField {
    fn of(event: EventId, path: Vec<u32>, field: &Field) -> AbandonedField {
        let (is_list, name) = (field.label() == Label::Repeated, field.name().to_owned());
        AbandonedField { event: event.0, path, is_list, kind: kind(field), name }
    }

    fn is_read_by(&self, field: &Field) -> bool {
        let new = AbandonedField::of(EventId(self.event), Vec::new(), field);
        (self.is_list, &self.name) == (new.is_list, &new.name)
            && (self.kind == new.kind || is_wider(&self.kind, &new.kind))
    }
}

impl Layout {
    /// Updates the list at the end of a deployment. This build stays, and `gone` has served.
    pub fn note_abandoned(&self, gone: &Layout, all: &mut Vec<AbandonedField>) {
        all.retain(|it| self.field_at(it).is_none());
        for id in gone.schema.events.iter().map(|it| it.id) {
            let Some((old, new)) = gone.event_name(id).zip(self.event_name(id)) else { continue };
            let (mut pending, mut seen) = (vec![([&old[..], &new], Vec::new())], BTreeSet::new());
            while let Some((names, parent)) = pending.pop() {
                for field in gone.messages.fields(names[0]) {
                    let number = field.number() as u32;
                    let path = [&parent[..], &[number]].concat();
                    let inner = self.messages.field(names[1], number);
                    match inner.map(|kept| [field, kept].map(type_of)) {
                        Some(inner) => pending.extend(seen.insert(inner).then_some((inner, path))),
                        None => {
                            all.retain(|it| (it.event, &it.path) != (id.0, &path));
                            all.push(AbandonedField::of(id, path, field));
                        }
                    }
                }
            }
        }
    }

    /// Checks that this build reads the events of the undone ones.
    ///
    /// # Errors
    /// It uses the number of an abandoned field for another one.
    pub fn check_abandoned(&self, all: &[AbandonedField]) -> Result<(), Misfit> {
        for old in all {
            if let Some(new) = self.field_at(old).filter(|new| !old.is_read_by(new)) {
                let label = if old.is_list { "repeated " } else { "" };
                return Err(Misfit::Abandoned {
                    field: format!(
                        "{} in {}",
                        new.name(),
                        self.schema.event_name(EventId(old.event))
                    ),
                    former: format!("{label}{} {}", old.kind, old.name),
                });
            }
        }
        Ok(())
    }

    fn field_at(&self, place: &AbandonedField) -> Option<&'static Field> {
        let (first, rest) = place.path.split_first()?;
        let outer = self.messages.field(&self.event_name(EventId(place.event))?, *first)?;
        rest.iter().try_fold(outer, |outer, number| self.messages.field(type_of(outer), *number))
    }
}
