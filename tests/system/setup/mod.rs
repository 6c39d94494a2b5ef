//! The parts that tests share: servers, folders, a client, and loads on the inventory.

pub(crate) mod area;
pub(crate) mod client;
pub(crate) mod fill;
pub(crate) mod load;
pub(crate) mod server;
pub(crate) mod test_folder;
pub(crate) mod worker;
