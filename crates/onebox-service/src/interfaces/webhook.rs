//! An incoming webhook between the gateway, which verifies it, and the replica, which executes it
//! once. The sender's id travels in the place of an idempotency key.
//!
//! Invariant: no client can send the key of a webhook, because the keys of clients are ASCII.

use crate::Caller;

const KEY_PREFIX: &str = "webhook\u{b7}";
const HOUR: u64 = 3_600_000_000;
// Senders retry for about three days, and people resend failed webhooks for some weeks.
/// Microseconds for which the id of an incoming webhook is retained, at least.
pub const WEBHOOK_ID_RETENTION_MICROS: u64 = 31 * 24 * HOUR;

/// The option `webhook` of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WebhookInfo {
    /// The form of the signature.
    pub scheme: Scheme,
    /// The field of the request that receives GitHub's type of event, or empty.
    pub event_field: &'static str,
}

/// The way in which a sender signs its webhooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// The symmetric signatures of Standard Webhooks.
    StandardWebhooks,
    /// The header `Stripe-Signature`.
    Stripe,
    /// The header `X-Hub-Signature-256`.
    GitHub,
}

/// Returns the idempotency key for the sender's id.
#[must_use]
pub fn key(method: &str, id: &str) -> String {
    format!("{KEY_PREFIX}{method}\u{b7}{id}")
}

/// Recognizes the result of [`key`].
#[must_use]
pub fn is_key(key: &str) -> bool {
    key.starts_with(KEY_PREFIX)
}

/// Returns the caller of the webhooks of a method.
#[must_use]
pub fn caller(method: &str) -> Caller {
    Caller::user(&format!("webhook:{method}"), &[])
}
