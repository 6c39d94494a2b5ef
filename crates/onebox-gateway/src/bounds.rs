//! The settings and the limits of the gateway, and the counters that enforce the limits.
//!
//! Each call, body and response holds a permit of a counter while it uses memory. This layer knows
//! no route and no protocol.

pub(crate) mod client_address;
pub(crate) mod connections;
pub(crate) mod delivery;
pub(crate) mod guesses;
pub(crate) mod issuer_settings;
pub(crate) mod limiter;
pub(crate) mod limits;
pub(crate) mod origins;
pub(crate) mod public_rate;
mod setting_declaration;
pub(crate) mod streamed_writes;
pub(crate) mod webhook_settings;
pub(crate) mod window;
