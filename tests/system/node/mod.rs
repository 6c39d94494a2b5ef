//! A single node: its start and its end, its disk, and more load than it can handle.

pub(crate) mod corruption;
pub(crate) mod endless_requests;
pub(crate) mod full_disk;
pub(crate) mod kill;
pub(crate) mod log_output;
pub(crate) mod overload;
pub(crate) mod rest;
pub(crate) mod shutdown;
pub(crate) mod slow_reads;
pub(crate) mod startup;
