//! Reads the files of format 1, which the release 9932910 wrote. Nothing here changes them.
//!
//! Only the module `legacy` of onebox-replica uses this module. FORMAT.md lists the differences to
//! the current files.

mod base;
mod log;

pub use self::base::{BASE_FILE, Base};
pub use self::log::OldLog;
