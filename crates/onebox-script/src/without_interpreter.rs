//! Replaces `interpreter.rs` in a build without Luau. Scripts fail, so that no request passes a
//! script that would have refused it.

use onebox_service::Tx;
use onebox_service::script::Hook;
use prost_reflect::{DynamicMessage, MessageDescriptor};

use crate::ScriptError;

const MISSING: &str =
    "this build has no interpreter; it needs the feature `scripts` (see docs/start/install.md)";

/// Fails, because this build has no interpreter.
///
/// # Errors
/// Always.
pub fn run<H: Hook>(_source: &str, _input: &H) -> Result<Option<H::Output>, ScriptError> {
    Err(ScriptError::failed(MISSING))
}

/// Fails like [`run`].
///
/// # Errors
/// Always.
pub fn run_untyped(
    _tx: &mut Tx<'_>,
    _source: &str,
    _input: &DynamicMessage,
    _output: &MessageDescriptor,
) -> Result<Option<DynamicMessage>, ScriptError> {
    Err(ScriptError::failed(MISSING))
}

/// Accepts only the empty source, which removes a script.
pub(crate) fn check_syntax(source: &str) -> Result<(), ScriptError> {
    if source.is_empty() { Ok(()) } else { Err(ScriptError::failed(MISSING)) }
}

pub(crate) fn steps_taken() -> usize {
    0
}
