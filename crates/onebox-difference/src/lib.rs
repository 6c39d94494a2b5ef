//! The difference of two schemas, and its effect on stored messages.
//!
//! [`Difference::between`] compares two forms of a message at any depth, and lists each [`Change`].
//! The lock, a push, a rollback and a Rust deployment only decide what they do about each [`Effect`].
//! [`Difference::affecting`] selects the changes that concern one encoded message, and a [`Loss`] is a
//! result that needs consent.
//!
//! Invariant: all functions are pure.

mod changes;
mod consent;
mod stored;
#[cfg(test)]
mod tests;
mod types;

pub use changes::{Change, Difference, Effect, is_wider};
pub use consent::{Loss, Unaccepted, check_consent};
pub use types::{EnumType, Field, Label, MessageType, Types};
