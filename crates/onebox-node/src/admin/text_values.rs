//! The texts with which the admin API writes ids, hashes and bytes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_service::Code;
use prost::Message;

use super::error::{OperationError, refuse};

/// Parses the hexadecimal id in a field. An empty text is 0.
pub(crate) fn id<T: TryFrom<u128>>(field: &str, text: &str) -> Result<T, OperationError> {
    let number = if text.is_empty() { Ok(0) } else { u128::from_str_radix(text, 16) };
    let id = number.ok().and_then(|number| T::try_from(number).ok());
    id.map_or_else(
        || refuse(Code::InvalidArgument, format!("field {field}: use a hexadecimal id")),
        Ok,
    )
}

pub fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// # Errors
/// The text of the field is not base64.
pub fn bytes(field: &str, text: &str) -> Result<Vec<u8>, OperationError> {
    STANDARD
        .decode(text)
        .or_else(|_| refuse(Code::InvalidArgument, format!("field {field}: use base64")))
}

/// # Errors
/// The text of the field is not such a message in base64.
pub fn message<M: Message + Default>(field: &str, text: &str) -> Result<M, OperationError> {
    M::decode(&bytes(field, text)?[..])
        .or_else(|error| refuse(Code::InvalidArgument, format!("field {field}: {error}")))
}
