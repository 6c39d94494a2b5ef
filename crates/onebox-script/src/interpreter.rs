//! Runs scripts on the engine of the current thread.

use std::cell::RefCell;

use onebox_service::script::Hook;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

use crate::ScriptError;
use crate::engine::{self, Engine};

thread_local! {
    static ENGINE: RefCell<Option<Engine>> = const { RefCell::new(None) };
}

/// Runs a script with an input.
///
/// # Errors
/// The script refused the request or has failed.
pub fn run<H: Hook>(source: &str, input: &H) -> Result<Option<H::Output>, ScriptError> {
    ENGINE.with_borrow_mut(|engine| {
        let engine = match engine {
            Some(engine) => engine,
            None => engine.insert(Engine::new()?),
        };
        let messages = engine.hook_types(H::INPUT, H::OUTPUT, || {
            DescriptorPool::decode(H::schema().descriptors)
                .expect("the generated descriptors are valid")
        });
        let input = DynamicMessage::decode(messages.0, &input.encode_to_vec()[..])
            .expect("a message has the type of its descriptor");
        let Some(output) = engine.run(source, &input, &messages.1)? else { return Ok(None) };
        let output = H::Output::decode(&output.encode_to_vec()[..]);
        Ok(Some(output.expect("a message has the type of its descriptor")))
    })
}

pub(crate) fn check_syntax(source: &str) -> Result<(), ScriptError> {
    engine::compile(source).map(drop)
}

/// Returns the steps of the last run on this thread.
pub(crate) fn steps_taken() -> usize {
    ENGINE.with_borrow(|engine| engine.as_ref().map_or(0, Engine::steps_taken))
}
