//! Accepts connections and serves a router on them, with or without TLS. Several services can share
//! one port. This layer knows no handler.

mod closing;
pub(crate) mod serve;
pub(crate) mod shared_port;
pub(crate) mod tls;
