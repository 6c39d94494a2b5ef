//! The parts that tests share: nodes of the inventory, loads on them, and outside programs.

pub(crate) mod area;
pub(crate) mod cluster;
pub(crate) mod fill;
pub(crate) mod kafka;
pub(crate) mod load;
pub(crate) mod programs;
pub(crate) mod server;
pub(crate) mod worker;

pub(crate) use onebox_harness::http as client;
