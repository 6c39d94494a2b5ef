//! The parts that tests share: servers, folders, and loads on the inventory.

pub(crate) mod area;
pub(crate) mod fill;
pub(crate) mod kafka;
pub(crate) mod load;
pub(crate) mod programs;
pub(crate) mod server;
pub(crate) mod test_folder;
pub(crate) mod worker;

pub(crate) use onebox_harness::http as client;
