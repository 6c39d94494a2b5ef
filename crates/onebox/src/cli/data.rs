//! The verbs that copy, read or restore the data of a cluster.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod events;
#[cfg(feature = "sqlite")]
pub(crate) mod export;
pub(crate) mod log;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub(crate) mod mirror;
#[cfg(not(feature = "sqlite"))]
pub(crate) mod without_sqlite;
