//! The error of a step or of a whole run.

use std::fmt;

use crate::delivery::message::RETURNED;
use crate::{Code, Refusal, RefusalMessage};

/// The result of a step, a compensation or a workflow.
pub type FlowResult<T> = Result<T, FlowError>;

/// The reason of the error with which `within` ends.
pub(super) const DEADLINE_PASSED: &str = "a deadline of the workflow has passed";

/// A refusal as a journal stores it. `into()` converts a refusal of the schema.
#[derive(Clone)]
pub struct FlowError {
    /// The full name of the refusal, or the name of its code.
    pub refusal: String,
    /// The text of the refusal.
    pub reason: String,
    /// The refusal with its fields, which a replay cannot provide. The function never sees it.
    pub(super) original: Option<Box<Refusal>>,
}

impl FlowError {
    pub(super) fn new(refusal: &str, reason: &str) -> FlowError {
        FlowError { refusal: refusal.to_owned(), reason: reason.to_owned(), original: None }
    }

    pub(super) fn cancelled() -> FlowError {
        FlowError::new(Code::Aborted.name(), "the run was cancelled")
    }

    /// Returns true for this refusal of a schema: `error.is::<NotEnoughStock>()`.
    #[must_use]
    pub fn is<R: RefusalMessage>(&self) -> bool {
        self.refusal == R::KIND
    }

    /// Returns true if a deadline has passed. The awaited call may still take effect.
    #[must_use]
    pub fn is_deadline(&self) -> bool {
        self.refusal == Code::DeadlineExceeded.name()
    }

    /// Returns true if the call may have taken effect: after a deadline, an unclear response, or
    /// `messages return`.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        self.is_deadline() || self.refusal == Code::Unknown.name() || self.reason == RETURNED
    }
}

impl<R: Into<Refusal>> From<R> for FlowError {
    fn from(refusal: R) -> FlowError {
        let refusal: Refusal = refusal.into();
        let name = if refusal.kind.is_empty() { refusal.code.name() } else { refusal.kind };
        let stored = FlowError::new(name, &refusal.message);
        FlowError { original: Some(Box::new(refusal)), ..stored }
    }
}

impl fmt::Display for FlowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.refusal, self.reason)
    }
}

impl fmt::Debug for FlowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
