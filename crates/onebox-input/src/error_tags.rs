//! Tags that identify errors for `onebox dev`, like the error codes of a compiler. These errors
//! pass through cargo or another process, which keep only their text.
//!
//! Invariant: a tag never changes, because a service can use another release than the command.

/// The schema needs `onebox schema accept`.
pub const DRAFT_CHANGED: &str = "[DRAFT_CHANGED]";
/// The data was written with another schema, and the service would run without this data.
pub const OTHER_SCHEMA: &str = "[OTHER_SCHEMA]";
