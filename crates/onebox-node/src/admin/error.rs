//! The two ways in which an operation fails. A verb prints both, and a route must tell them apart.

use onebox_service::{Code, Refusal};

/// The failure of an operation.
#[derive(Debug)]
pub enum OperationError {
    /// The operation had no effect.
    Refused(Refusal),
    /// The operation may have taken effect, in some partitions or in all.
    Unconfirmed(String),
}

pub(super) fn refuse<T>(code: Code, message: String) -> Result<T, OperationError> {
    Err(OperationError::Refused(Refusal::platform(code, message)))
}

impl From<String> for OperationError {
    fn from(message: String) -> OperationError {
        OperationError::Unconfirmed(message)
    }
}

impl From<OperationError> for String {
    fn from(error: OperationError) -> String {
        match error {
            OperationError::Refused(Refusal { message, .. })
            | OperationError::Unconfirmed(message) => message,
        }
    }
}
