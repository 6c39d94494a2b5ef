//! Adds the types that a schema uses from shared packages to its model.
//!
//! The other types of these packages get no code, and need not be supported.

use prost_reflect::{Kind, MessageDescriptor};

use super::well_known::{self, Form};
use super::{Model, messages, services, value_kind};

pub(super) fn add(model: &mut Model) {
    let pool = model.service.parent_pool().clone();
    let is_shared = |package: &str| package != model.package && services::is_shared(&pool, package);
    let mut pending = Vec::new();
    for owner in std::iter::once(&*model).chain(&model.imports) {
        pending.extend(owner.methods.iter().map(|it| Kind::Message(it.descriptor.output())));
        pending.extend(owner.calls.iter().map(|it| Kind::Message(it.response.clone())));
        pending.extend(owner.messages.iter().flat_map(|it| it.fields()).map(|it| value_kind(&it)));
    }
    while let Some(kind) = pending.pop() {
        // The field that has an unsupported type reports it.
        if well_known::check_type(&kind).is_err() {
            continue;
        }
        match outermost(kind) {
            Kind::Enum(it) if is_shared(it.package_name()) && !model.enums.contains(&it) => {
                model.enums.push(it);
            }
            Kind::Message(it) if Form::of(&it) == Form::BuiltIn => {}
            Kind::Message(it) if is_shared(it.package_name()) && !model.messages.contains(&it) => {
                let mut added = Vec::new();
                messages::collect(it, &mut added);
                for field in added.iter().flat_map(MessageDescriptor::fields) {
                    pending.push(value_kind(&field));
                }
                model.enums.extend(added.iter().flat_map(MessageDescriptor::child_enums));
                model.messages.extend(added);
            }
            _ => {}
        }
    }
}

/// The code of a nested type is a part of the code of the message around it.
fn outermost(kind: Kind) -> Kind {
    let parent = match &kind {
        Kind::Message(message) => message.parent_message(),
        Kind::Enum(enumeration) => enumeration.parent_message(),
        _ => None,
    };
    parent.map_or(kind, |parent| outermost(Kind::Message(parent)))
}
