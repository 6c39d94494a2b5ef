//! The processes that serve or copy a cluster without being its members.

pub(crate) mod gateway_node;
pub mod mirror;
pub mod second_site;
