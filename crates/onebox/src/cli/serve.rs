//! The parts of `serve` besides a node with data.

pub(crate) mod second_site;
pub(crate) mod spec_service;
