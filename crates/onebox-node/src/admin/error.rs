//! The ways in which an operation fails. A verb prints all of them, and a route must tell them apart.
//!
//! No text converts to an error by itself, because only its source knows whether there was an effect.

use std::fmt;

use onebox_service::{Code, Refusal};

/// The failure of an operation.
#[derive(Debug)]
pub enum OperationError {
    /// The operation had no effect, and a repetition would not help.
    Refused(Refusal),
    /// The operation had no effect, because a node or a leader is missing.
    Unavailable(String),
    /// The operation may have taken effect, in some partitions or in all.
    Unconfirmed(String),
}

impl OperationError {
    /// Returns the refusal of an operation that the condition of the cluster does not allow.
    pub fn rejected(message: impl Into<String>) -> OperationError {
        OperationError::Refused(Refusal::platform(Code::FailedPrecondition, message))
    }

    /// Returns the same failure for an operation whose earlier steps may have had an effect.
    #[must_use]
    pub fn after_effect(self) -> OperationError {
        OperationError::Unconfirmed(self.into())
    }

    /// Returns the same failure for a step that only reads.
    #[must_use]
    pub fn of_read(self) -> OperationError {
        match self {
            OperationError::Unconfirmed(message) => OperationError::Unavailable(message),
            OperationError::Refused(_) | OperationError::Unavailable(_) => self,
        }
    }

    /// Changes the text.
    #[must_use]
    pub fn reworded(mut self, change: impl FnOnce(&str) -> String) -> OperationError {
        let (OperationError::Refused(Refusal { message, .. })
        | OperationError::Unavailable(message)
        | OperationError::Unconfirmed(message)) = &mut self;
        *message = change(message);
        self
    }

    /// Names the address, unless its node has decided.
    pub(crate) fn at(self, address: &super::Address) -> OperationError {
        match self {
            OperationError::Refused(_) => self,
            OperationError::Unavailable(_) | OperationError::Unconfirmed(_) => {
                self.reworded(|why| format!("{address}: {why}"))
            }
        }
    }

    pub(crate) fn into_refusal(self) -> Refusal {
        match self {
            OperationError::Refused(refusal) => refusal,
            OperationError::Unavailable(message) => Refusal::platform(Code::Unavailable, message),
            OperationError::Unconfirmed(message) => Refusal::platform(Code::Unknown, message),
        }
    }
}

pub(super) fn refuse<T>(code: Code, message: String) -> Result<T, OperationError> {
    Err(OperationError::Refused(Refusal::platform(code, message)))
}

impl fmt::Display for OperationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (OperationError::Refused(Refusal { message, .. })
        | OperationError::Unavailable(message)
        | OperationError::Unconfirmed(message)) = self;
        f.write_str(message)
    }
}

impl From<OperationError> for String {
    fn from(error: OperationError) -> String {
        error.into_refusal().message
    }
}
