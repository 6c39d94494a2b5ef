//! Runs JavaScript with QuickJS. A [`Machine`] has limits on steps, memory and stack, and its heap
//! returns to a saved image after each use. No variable, prototype or cache therefore outlives a
//! request. This crate must not depend on another crate of onebox.
//!
//! # Safety
//!
//! QuickJS has no mutable state outside of the memory that it gets from its allocator. A copy of
//! that memory to the same addresses is therefore a valid earlier state, under three conditions:
//!
//! 1. No Rust value refers to a later object. Each [`Value`] borrows its machine, and the copy
//!    consumes the machine.
//! 2. No call is running, for the same reason.
//! 3. The heap owns no Rust value. Host functions are numbers, and each call borrows its [`Host`].
//!
//! The safe crate `rquickjs` meets neither the first nor the third condition.

mod escape;
mod heap;
mod lasting_strings;
mod layout;
mod machine;
mod meters;
mod templates;
#[cfg(test)]
mod tests;
mod value;
mod written_pages;

pub use machine::{Bytecode, Cause, Host, Idle, Limits, Machine, Stop, Stopped};
pub use templates::{NewObject, TemplateId};
pub use value::{Kind, Name, Value};
