//! The partitions of a running node: their threads, and the handles that send them requests.

pub(crate) mod event_feed;
pub(crate) mod handle;
pub(crate) mod partitions;
pub(crate) mod queries;
pub(crate) mod residences;
pub(crate) mod slow_request_file;
pub(crate) mod threads;
pub(crate) mod turn_scheduler;
pub(crate) mod watchdog;
