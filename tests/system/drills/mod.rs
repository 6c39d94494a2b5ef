//! Long failure drills and measurements. `cargo xtask drill` runs them.

pub(crate) mod balancers;
pub(crate) mod failures;
pub(crate) mod history;
pub(crate) mod join;
pub(crate) mod network;
pub(crate) mod pauses;
