//! Recognizes the errors that releases up to format 4 have stored, without a [`Reason`], by their
//! texts.

use crate::{Code, Reason, Refusal};

/// Adds the reason to a refusal of the platform that an older node has stored.
pub fn refusal(code: Code, message: String) -> Refusal {
    match reason(code.name(), &message) {
        Some(reason) => reason.refusal(message),
        None => Refusal::platform(code, message),
    }
}

/// Returns the reason for the name of a code and a message.
fn reason(code: &str, message: &str) -> Option<Reason> {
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

    #[test]
    fn a_stored_text_gets_its_reason() {
        let stored = "one side was restored (see docs/messages.md#after-a-restore)";
        let stored = format!("{}: {stored}", Reason::NumberingBroken.code().name());
        assert_eq!(reason_of_delivery(&stored), Some(Reason::NumberingBroken));
        assert_eq!(reason_of_delivery("INTERNAL: other words"), None);
    }
}
