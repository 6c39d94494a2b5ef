//! Recognizes the errors of releases up to format 4, which have no [`Reason`], by their texts.
//!
//! These releases read the same words in the errors of newer nodes. An error therefore keeps them
//! as long as such a node, verb or client is supported.

use crate::{Code, Reason, Refusal};

/// Adds the reason to a refusal of the platform that an older node has sent or stored.
pub fn refusal(code: Code, message: String) -> Refusal {
    match reason(code.name(), &message) {
        Some(reason) => reason.refusal(message),
        None => Refusal::platform(code, message),
    }
}

/// Returns the reason for the name of a code and a message.
pub fn reason(code: &str, message: &str) -> Option<Reason> {
    let mut reasons = Reason::ALL.iter().copied();
    reasons.find(|reason| reason.code().name() == code && has_words(*reason, message))
}

/// Returns the reason in the error of a delivery, which is `CODE: message`.
pub fn reason_of_delivery(error: &str) -> Option<Reason> {
    match error.split_once(": ") {
        Some((code, message)) => reason(code, message),
        None => reason(Reason::EventGivenUp.code().name(), error),
    }
}

/// Returns true if a node of format 3 has rejected the row of an import.
pub fn lacks_imports(code: &str, message: &str) -> bool {
    (code == "INVALID_ARGUMENT" && message.contains("not a call: unknown field `importName`"))
        || (code == "UNIMPLEMENTED" && message.contains("an import needs format 4"))
}

/// Returns true for the health of a ready replica.
pub fn is_ready(health: &str) -> bool {
    health.starts_with("ready")
}

/// Returns true for the health of a fenced replica.
pub fn is_fenced(health: &str) -> bool {
    health.contains("this cluster is fenced")
}

fn has_words(reason: Reason, message: &str) -> bool {
    let begins = |words: &str| message.starts_with(words);
    match reason {
        Reason::Overloaded => {
            begins("the node is overloaded: ")
                || begins("too many requests are waiting; retry")
                || message.ends_with("retry later, or raise prepare_threads")
        }
        Reason::RateExceeded => {
            message.ends_with("requests per second; retry later, or raise it with `tenant quota`")
                || message.ends_with("retry later, or send a token")
        }
        Reason::BacklogFull => {
            message.ends_with("retry when some have expired")
                || message.contains(" waiting messages; nothing was changed; retry later")
        }
        Reason::TenantMissing => begins("there is no tenant "),
        Reason::TenantErased => message.contains(" was erased, and its name cannot be used again"),
        Reason::DeliveryParked => begins("parked until `messages retry`: "),
        Reason::NumberingBroken => [
            "one side was restored (see docs/messages.md#after-a-restore)",
            "one side was restored (see docs/build/messages.md#after-a-restore)",
        ]
        .iter()
        .any(|words| message.ends_with(words)),
        Reason::EventGivenUp => {
            message == "the original event is given up; another `resend` removes it from this list"
        }
        Reason::FormatInactive => begins("an import needs format 4"),
        Reason::AlreadyActive => begins("apply version ") && message.contains("is already active"),
        Reason::Compiling => message == "this node is still compiling the method's function; retry",
        Reason::ImportedEarlier => message == "the row was imported earlier",
        Reason::ImportStopped => {
            begins("the imports of this tenant have reached the limit of ")
                || message.ends_with("is partly forgotten; run `imports forget` again")
                || message.ends_with("do the same, or its rows would take effect again")
        }
        Reason::ValueTaken
        | Reason::IndexLoading
        | Reason::CallKeysUncertain
        | Reason::CallOfErasedPerson
        | Reason::LoginEnded => false,
        Reason::KeyTooLong => begins("a value in the request is too long for a table key"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attempt::ImportRow;
    use crate::{Format, function};

    #[test]
    fn the_wording_is_that_which_released_nodes_read() {
        let import = Format::V3.require(Format::V4, "an import").unwrap_err();
        for current in [
            ImportRow::imported_earlier(),
            Refusal::erased_tenant("acme"),
            Reason::Compiling.refusal(function::COMPILING),
            Reason::FormatInactive.refusal(import),
        ] {
            assert_eq!(refusal(current.code, current.message.clone()), current);
        }
    }
}
