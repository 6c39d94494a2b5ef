//! The files of earlier formats. FORMAT.md lists the differences to the current files.
//!
//! `base` and `log` read format 1, which the release 9932910 wrote, for the module `legacy` of
//! onebox-replica. `checkpoint` converts the checkpoint of formats 3 and 4.

mod base;
pub(crate) mod checkpoint;
mod log;

pub use self::base::{BASE_FILE, Base};
pub use self::log::OldLog;
