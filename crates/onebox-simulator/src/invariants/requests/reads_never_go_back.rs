//! A linearizable request sees every write that was acknowledged before the request began, on any
//! replica. This includes requests that are refused, repeated or without an effect. A read at a
//! minimum position sees at least that position.
//!
//! The check compares only the positions of the responses, so it works for every service.

use onebox_store::LogIndex;

use crate::report::verdict::Violation;

/// Checks a response: `position` is the log index of its state, `required` the lowest allowed
/// index.
pub(crate) fn check(required: LogIndex, position: LogIndex) -> Result<(), Violation> {
    if position >= required {
        return Ok(());
    }
    Err((
        "reads never go back",
        format!("a response is from the state at entry {position}, expected {required} or later"),
    ))
}
