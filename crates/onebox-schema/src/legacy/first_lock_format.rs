//! Locks with the line `version 1`. `onebox schema accept` of release 0.4.0 begins a draft with such
//! a lock, and the bundle of a service that began in Rust can have one.

use onebox_input::schema_lock::number;

use crate::lock::{Lock, LockFile};

pub(crate) const VERSION: &str = "version 1";

/// Reads the number of the draft. The schema implies all else that its data depends on, because this
/// format assigns no ids.
pub(crate) fn read(text: &str) -> LockFile {
    let draft = number(text, "draft ").unwrap_or(1);
    LockFile { built: Lock { draft, ..Lock::default() }, release: None }
}
