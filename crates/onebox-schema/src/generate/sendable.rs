//! Generates the traits of requests that can be messages, or replies to messages.

use crate::model::{Method, Model, ReplyFields, contains_secret};
use crate::public_names::{self, PublicName};

/// Implements `Sendable` for the requests of an own or imported schema.
pub(crate) fn text(model: &Model) -> String {
    let text = |Method { descriptor, .. }: &Method| {
        format!(
            "impl onebox_private::Sendable for {request} {{\n\
             const SERVICE: &'static str = {service:?};\n\
             const FULL_NAME: &'static str = {full_name:?};\n\
             type Response = {response};\n}}\n",
            request = model.rust_path(descriptor.input().full_name()),
            service = public_names::short_name(&model.service),
            full_name = descriptor.input().public_full_name(),
            response = model.rust_path(descriptor.output().full_name()),
        )
    };
    sendable_methods(model).map(text).collect()
}

/// Implements `ReplyRequest` for the requests that have the fields of a reply.
pub(crate) fn replies_text(model: &Model) -> String {
    let text = |Method { descriptor, .. }: &Method| {
        let ReplyFields { received, numbers } = ReplyFields::of(&descriptor.input())?;
        Some(format!(
            "impl onebox_private::ReplyRequest for {request} {{\n\
             type Received = {received};\n\
             const FIELDS: (u32, u32, u32) = {numbers:?};\n}}\n",
            request = model.rust_path(descriptor.input().full_name()),
            received = model.rust_path(received.full_name()),
        ))
    };
    sendable_methods(model).filter_map(text).collect()
}

/// The log stores a message unchanged, so a request with secret fields cannot be a message.
pub fn sendable_methods(model: &Model) -> impl Iterator<Item = &Method> {
    model.methods.iter().filter(|method| {
        !method.read_only
            && method.follows.is_none()
            && method.prepared().is_none()
            && method.webhook().is_none()
            && !contains_secret(&method.descriptor.input())
    })
}
