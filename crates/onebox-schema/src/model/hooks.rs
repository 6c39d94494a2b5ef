//! Reads and checks hooks: their names, and the messages that scripts return.

use prost_reflect::MessageDescriptor;

use super::{Hook, Model};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

/// Returns all hooks, in declaration order.
pub(super) fn read(messages: &[MessageDescriptor], errors: &mut Vec<SchemaError>) -> Vec<Hook> {
    let mut hooks = Vec::new();
    for message in messages {
        let Some(options) = options::hook(message) else { continue };
        match messages.iter().find(|output| output.name() == options.returns) {
            None => errors.push(error(
                message,
                &format!(
                    "returns {:?}, which is no message of this schema; add `returns: \"NAME\"`",
                    options.returns
                ),
            )),
            Some(output) => hooks.push(Hook {
                name: options.name,
                input: message.clone(),
                output: output.clone(),
            }),
        }
    }
    hooks
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let is_name = |character: char| {
        character.is_ascii_lowercase() || character.is_ascii_digit() || character == '_'
    };
    for (position, Hook { name, input, .. }) in model.hooks.iter().enumerate() {
        if name.is_empty() || !name.chars().all(is_name) {
            let problem = "needs a name in lower_snake_case, for example `name: \"reserve\"`";
            errors.push(error(input, problem));
        } else if let Some(other) = model.hooks[..position].iter().find(|it| it.name == *name) {
            let problem =
                format!("has the name {name:?}, which {} already has", other.input.name());
            errors.push(error(input, &problem));
        }
    }
}

fn error(hook: &MessageDescriptor, problem: &str) -> SchemaError {
    hook.option_error(options::HOOK, format!("hook {} {problem}", hook.name()))
}
