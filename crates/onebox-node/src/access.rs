//! Decides who sends a request, and protects the ids and positions that clients receive.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

pub mod authentication;
mod claims;
pub mod client_ids;
mod jwt;
pub mod local_token;
pub(crate) mod oidc;
pub(crate) mod open_methods;
pub(crate) mod sender_certificates;
mod shared_callers;
mod signatures;
mod verified_tokens;
