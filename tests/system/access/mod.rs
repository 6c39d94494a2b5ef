//! Keys, tokens and logins, and clients that send hostile input.

pub(crate) mod attacks;
pub(crate) mod authentication;
pub(crate) mod logins;
pub(crate) mod oidc;
