//! The rules that the option `validate` enforces on new requests.
//!
//! The leader applies them after it has looked up the idempotency key, so a retry of an accepted
//! request gets its response even if a rule has become stricter. Timers and messages pass them when
//! they execute.

use crate::{Code, Refusal, Time};

/// Begins the `detail` of the refusal. The path of the field follows.
const FIELD_MARKER: &str = "field:";

/// The rules of one method.
pub trait RequestRules: Sync {
    /// Checks an encoded request. If it has fields that a caller cannot set, returns the request
    /// without them.
    ///
    /// # Errors
    /// The request breaks a rule.
    fn admit(&self, request: &[u8], now: Time) -> Result<Option<Vec<u8>>, BrokenRule>;
}

/// The first rule that a request breaks.
#[derive(Debug)]
pub struct BrokenRule {
    /// The path of the field. Empty for a rule of the whole request.
    pub field: String,
    /// The text for people.
    pub message: String,
    /// True if the same request can be valid at another time.
    pub depends_on_time: bool,
}

impl BrokenRule {
    /// Returns the refusal for the caller.
    pub fn refusal(self) -> Refusal {
        let detail = format!("{FIELD_MARKER}{}", self.field).into_bytes();
        Refusal { detail, ..Refusal::platform(Code::InvalidArgument, self.message) }
    }

    /// Returns the path of the field, if [`Self::refusal`] has created this refusal.
    pub fn field_of(refusal: &Refusal) -> Option<&str> {
        let detail = refusal.kind.is_empty().then_some(&refusal.detail)?;
        str::from_utf8(detail).ok()?.strip_prefix(FIELD_MARKER)
    }
}
