//! One reader for each kind of value that people write into settings, flags, headers and files.
//! docs/reference/values.md lists the spellings.
//!
//! Invariant: a reader returns the one meaning of its input, or an error with the cause. The caller
//! adds the name of the setting, flag or file. This crate depends on no other crate of onebox, so
//! build scripts can use it. The reader of times is `Timestamp::read` in `onebox-service`.

pub mod error_tags;
pub mod path;
pub mod schema_lock;
pub mod text;
mod values;
pub mod webhook_template;

pub use values::{duration, list, size, switch, token};

/// Marks a data directory that only `onebox dev` has served, so that its rows are disposable.
pub const DEVELOPMENT_MARK: &str = "only-dev";
