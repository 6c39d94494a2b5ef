//! Decides who sends a request, and protects the ids and positions that clients receive.

pub(crate) mod authentication;
pub(crate) mod client_ids;
pub(crate) mod oidc;
