//! Data of earlier releases, and builds of other versions.

pub(crate) mod format_1;
pub(crate) mod next_version;
pub(crate) mod released;
