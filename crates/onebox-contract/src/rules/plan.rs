//! The rules of a request and of the messages in it, in the form that a check walks.

use prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::expression::Expression;
use super::value::Check;
use super::wire::Encoding;

/// Levels of nested messages. The decoders of requests have the same limit.
pub(super) const DEPTH_MAX: usize = 100;

/// Messages refer to each other by their positions, because a type can contain itself.
pub(super) struct Plan {
    pub(super) messages: Vec<Message>,
    pub(super) has_output_only: bool,
}

pub(super) struct Message {
    pub(super) descriptor: MessageDescriptor,
    pub(super) fields: Vec<Field>,
    pub(super) groups: Vec<Group>,
    pub(super) expressions: Vec<Expression>,
    pub(super) update: Option<Update>,
}

/// The parts of a request that changes some fields of a resource (AIP-134).
pub(super) struct Update {
    pub(super) mask: u32,
    pub(super) resource: u32,
}

/// Fields of which at most one can be set.
pub(super) struct Group {
    pub(super) fields: Vec<FieldDescriptor>,
    pub(super) need: Need,
    pub(super) has_secret: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Optional,
    /// `REQUIRED`: an update can omit the field if its mask omits it, too.
    IfInMask,
    /// `required` of `buf.validate`.
    Always,
}

pub(super) struct Field {
    pub(super) descriptor: FieldDescriptor,
    pub(super) need: Need,
    /// An empty message does not satisfy `REQUIRED`.
    pub(super) needs_content: bool,
    pub(super) is_output_only: bool,
    pub(super) is_secret: bool,
    pub(super) skips_absent: bool,
    /// Checks of the number of elements.
    pub(super) count: Vec<Check>,
    pub(super) is_unique: bool,
    /// `None` unless the field is a map.
    pub(super) key: Option<Element>,
    /// The field's value, each element of a list, or each value of a map.
    pub(super) value: Element,
}

pub(super) struct Element {
    pub(super) encoding: Encoding,
    pub(super) skips_zero: bool,
    pub(super) checks: Vec<Check>,
    pub(super) message: Option<usize>,
}

impl Plan {
    /// Drops the fields that lead to no rule, so that a check does not visit them.
    pub(super) fn new(mut messages: Vec<Message>) -> Plan {
        let mut is_needed = vec![false; messages.len()];
        while let Some(position) = (0..messages.len()).find(|&position| {
            let Message { fields, groups, expressions, .. } = &messages[position];
            !is_needed[position]
                && (!groups.is_empty()
                    || !expressions.is_empty()
                    || fields.iter().any(|it| it.leads_to_rule(&is_needed)))
        }) {
            is_needed[position] = true;
        }
        for message in &mut messages {
            message.fields.retain(|field| field.leads_to_rule(&is_needed));
        }
        let has_output_only = messages.iter().flat_map(|it| &it.fields).any(|it| it.is_output_only);
        Plan { messages, has_output_only }
    }

    pub(super) fn without_rules(request: MessageDescriptor) -> Plan {
        Plan::new(vec![Message::without_rules(request)])
    }

    pub(super) fn request(&self) -> &Message {
        &self.messages[0]
    }

    pub(super) fn message_of(&self, element: &Element) -> Option<&Message> {
        element.message.map(|position| &self.messages[position]).filter(|it| it.has_rules())
    }
}

impl Message {
    pub(super) fn without_rules(descriptor: MessageDescriptor) -> Message {
        let (fields, groups, expressions) = Default::default();
        Message { descriptor, fields, groups, expressions, update: None }
    }

    pub(super) fn has_rules(&self) -> bool {
        !self.fields.is_empty() || !self.groups.is_empty() || !self.expressions.is_empty()
    }

    /// Returns the update whose resource is in this field.
    pub(super) fn update_of(&self, field: &Field) -> Option<&Update> {
        self.update.as_ref().filter(|update| update.resource == field.descriptor.number())
    }
}

impl Field {
    fn leads_to_rule(&self, is_needed: &[bool]) -> bool {
        self.need != Need::Optional
            || self.is_output_only
            || self.is_unique
            || !self.count.is_empty()
            || self.key.iter().chain([&self.value]).any(|element| !element.checks.is_empty())
            || self.value.message.is_some_and(|position| is_needed[position])
    }
}
