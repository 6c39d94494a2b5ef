//! Seals and opens the personal fields of encoded messages.
//!
//! Invariant: events and rows of the schema have a token in each personal field, so that `apply`
//! can copy it. Every other stored message is an `envelope`, which opens without a schema.
//!
//! Reading order: `fields` finds the values with the help of `descriptors` and `encoding`, `sealer`
//! seals them for one request, `rows` guards the tables, and `handles` the bodies of workflows.
//! `owners` lists the values that a request has met, and `escapes` finds them
//! in the text of an error. `comparisons` guards `==` in Rust.
//! `doubts` finds the work that must wait after an erasure.
//! `older` and `respelling` concern the values from before a mark or a keyring, and `legacy` those
//! whose message names no owner.

pub(crate) mod comparisons;
pub(crate) mod descriptors;
pub(crate) mod doubts;
pub(crate) mod encoding;
pub(crate) mod envelope;
mod escapes;
pub(crate) mod fields;
pub(crate) mod handles;
mod legacy;
pub(crate) mod older;
pub(crate) mod owners;
pub(crate) mod respelling;
pub(crate) mod rows;
pub(crate) mod sealer;
mod successors;
