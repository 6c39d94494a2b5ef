//! Runs the scripts with which tenants change the decisions of a service. The language is Luau, a
//! dialect of Lua.
//!
//! A script decides from its input alone: it has no files, clocks, random numbers or variables from
//! earlier calls. The number of its steps and its memory are limited. Scripts run only within a
//! feature. Replays apply the recorded events.

mod convert;
mod engine;

use std::cell::RefCell;
use std::fmt;

use onebox_service::script::{self, Hook, ScriptInstalled};
use onebox_service::{Code, Refusal, Tx};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

use crate::engine::Engine;

/// The largest size of a script in bytes.
pub const SCRIPT_BYTES_MAX: usize = 64 * 1024;

/// The reason why a script did not return a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScriptError {
    /// The script called `refuse` with this text.
    Refused(String),
    /// The script has an error, or exceeded a limit.
    Failed {
        /// The line in the script, if it is known.
        line: Option<u32>,
        /// The reason.
        message: String,
    },
}

impl ScriptError {
    pub(crate) fn failed(message: impl Into<String>) -> ScriptError {
        ScriptError::Failed { line: None, message: message.into() }
    }
}

impl fmt::Display for ScriptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ScriptError::Refused(text) => f.write_str(text),
            ScriptError::Failed { line: Some(line), message } => {
                write!(f, "the script failed in line {line}: {message}")
            }
            ScriptError::Failed { line: None, message } => {
                write!(f, "the script failed: {message}")
            }
        }
    }
}

impl std::error::Error for ScriptError {}

impl From<ScriptError> for Refusal {
    fn from(error: ScriptError) -> Refusal {
        Refusal::platform(Code::FailedPrecondition, error.to_string())
    }
}

/// Adds scripts to the transaction of a feature.
pub trait Scripts {
    /// Runs the script that the tenant has installed for a hook, and returns its result. Returns
    /// `None` if the tenant has no script, or if the script returned nothing. `input` is called
    /// only if there is a script.
    ///
    /// # Errors
    /// The script refused the request or has failed. With `?`, the feature refuses the request.
    fn hook<H: Hook>(
        &mut self,
        input: impl FnOnce(&mut Self) -> H,
    ) -> Result<Option<H::Output>, ScriptError>;

    /// Installs the script of a hook. An empty source removes the script.
    ///
    /// # Errors
    /// The source is too long, or has a syntax error.
    fn install_script<H: Hook>(&mut self, source: &str) -> Result<(), ScriptError>;
}

impl Scripts for Tx<'_> {
    fn hook<H: Hook>(
        &mut self,
        input: impl FnOnce(&mut Self) -> H,
    ) -> Result<Option<H::Output>, ScriptError> {
        let Some(source) = script::source(self, H::NAME) else { return Ok(None) };
        let output = run(&source, &input(self));
        script::count_steps(
            self,
            ENGINE.with_borrow(|engine| engine.as_ref().map_or(0, Engine::steps_taken)),
        );
        output
    }

    fn install_script<H: Hook>(&mut self, source: &str) -> Result<(), ScriptError> {
        check(source)?;
        self.record(ScriptInstalled::new::<H>(source));
        Ok(())
    }
}

/// Checks the size and the syntax of a script.
///
/// # Errors
/// The first mistake.
pub fn check(source: &str) -> Result<(), ScriptError> {
    if source.len() > SCRIPT_BYTES_MAX {
        return Err(ScriptError::failed(format!(
            "it has {} bytes, and the limit is {SCRIPT_BYTES_MAX}",
            source.len()
        )));
    }
    engine::compile(source).map(drop)
}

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
