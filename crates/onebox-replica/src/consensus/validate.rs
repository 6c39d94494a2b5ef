//! Rejects Raft messages that no correct replica sends. raft-rs trusts its input, and panics on
//! such messages.

use crate::protocol::peer::{RaftMessage, RaftMessageKind};

/// The highest term and log index in a message. raft-rs adds to both without an overflow check.
const NUMBER_MAX: u64 = 1 << 62;

/// Checks the terms and log indexes of a message against each other.
///
/// # Errors
/// The reason why the message is invalid.
pub(super) fn check(kind: RaftMessageKind, message: &RaftMessage) -> Result<(), String> {
    let RaftMessage { term, log_term, index, commit, reject_hint, .. } = *message;
    if term == 0 {
        return Err("the message has no term".to_owned());
    }
    if [term, log_term, index, commit, reject_hint].iter().any(|number| *number > NUMBER_MAX) {
        return Err(format!("a term or log index exceeds {NUMBER_MAX}"));
    }
    if kind == RaftMessageKind::Append && index > 0 && log_term == 0 {
        return Err(format!("entry {index} has no term"));
    }
    let mut previous = log_term.max(1);
    for entry in &message.entries {
        if !(previous..=term).contains(&entry.term) {
            return Err(format!("the term of entry {} is not in {previous}..={term}", entry.index));
        }
        previous = entry.term;
    }
    Ok(())
}
