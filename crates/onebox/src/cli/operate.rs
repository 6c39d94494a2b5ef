//! The verbs that show or change a running cluster.

pub(crate) mod cluster;
pub(crate) mod keyring;
pub(crate) mod keys;
pub(crate) mod messages;
pub(crate) mod migrate;
pub(crate) mod subscription;
pub(crate) mod tenant;
pub(crate) mod timers;
pub(crate) mod trace;
