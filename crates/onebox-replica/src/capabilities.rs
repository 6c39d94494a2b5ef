//! X

pub mod api_keys;
pub mod deliveries;
pub mod erasure;
pub mod events;
pub(crate) mod indexes;
pub mod migrations;
pub mod moves;
pub mod timelines;
pub mod timers;
