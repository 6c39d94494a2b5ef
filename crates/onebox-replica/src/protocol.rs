//! The types that cross the boundary of a replica, and that its parts share.

pub(crate) mod caller;
pub(crate) mod clock;
pub mod membership;
pub(crate) mod notice;
pub mod peer;
pub mod recent_times;
pub mod room;
pub(crate) mod slow_requests;
pub(crate) mod stop_reason;
