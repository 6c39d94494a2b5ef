//! Runs scripts on the engine of the current thread.

use std::cell::RefCell;

use onebox_service::Tx;
use onebox_service::script::{self, Hook};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};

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
    with_engine(|engine| {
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

/// Runs the script of a request, for a schema that was loaded at run time.
///
/// # Errors
/// The script refused the request or has failed.
pub fn run_untyped(
    tx: &mut Tx<'_>,
    source: &str,
    input: &DynamicMessage,
    output: &MessageDescriptor,
) -> Result<Option<DynamicMessage>, ScriptError> {
    let output = with_engine(|engine| engine.run(source, input, output));
    script::count_steps(tx, steps_taken());
    output
}

fn with_engine<T>(
    run: impl FnOnce(&mut Engine) -> Result<T, ScriptError>,
) -> Result<T, ScriptError> {
    ENGINE.with_borrow_mut(|engine| match engine {
        Some(engine) => run(engine),
        None => run(engine.insert(Engine::new()?)),
    })
}

pub(crate) fn check_syntax(source: &str) -> Result<(), ScriptError> {
    engine::compile(source).map(drop)
}

/// Returns the steps of the last run on this thread.
pub(crate) fn steps_taken() -> usize {
    ENGINE.with_borrow(|engine| engine.as_ref().map_or(0, Engine::steps_taken))
}
