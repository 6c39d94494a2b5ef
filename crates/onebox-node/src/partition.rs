//! The partitions of a running node: their threads, and the handles that send them requests.

pub(crate) mod bell;
pub(crate) mod disk_faults;
pub(crate) mod event_feed;
pub mod handle;
pub(crate) mod keyring_defect;
pub mod open_queries;
pub mod queries;
pub(crate) mod recent_load;
pub(crate) mod recent_syncs;
pub(crate) mod residences;
pub(crate) mod run_ends;
pub(crate) mod running_fill;
pub(crate) mod slow_request_file;
pub(crate) mod tenant_view;
pub(crate) mod threads;
pub(crate) mod turn_scheduler;
pub(crate) mod watchdog;
pub(crate) mod watched_queries;
