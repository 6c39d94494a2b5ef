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

/// The option `webhook` of a method, with the defaults of its scheme. The build has checked the
/// templates. An empty text means an absent option.
///
/// Services can read each field through [`Service::webhook`](crate::Service::webhook), so none may
/// be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WebhookInfo {
    /// The scheme that has supplied the defaults.
    pub scheme: Scheme,
    /// The field of the request that receives GitHub's type of event. `fields` also lists it.
    pub event_field: &'static str,
    /// The form of the signature.
    pub signature: Signature,
    /// The template of an event's id.
    pub id: &'static str,
    /// The path of the events in a batch.
    pub events: &'static str,
    /// The body is a URL-encoded form.
    pub is_form: bool,
    /// Names of fields of the request, with their templates.
    pub fields: &'static [(&'static str, &'static str)],
    /// The media type of a success that is not the method's response in JSON.
    pub response_type: &'static str,
    /// The body of that success.
    pub response_body: &'static str,
    /// The member of the method's response that replaces this body.
    pub response_field: &'static str,
}

/// The sender of a webhook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// A sender that follows Standard Webhooks.
    StandardWebhooks,
    /// Stripe.
    Stripe,
    /// GitHub.
    GitHub,
    /// Adyen.
    Adyen,
    /// PayPal.
    PayPal,
    /// Shopify.
    Shopify,
    /// Twilio.
    Twilio,
    /// SendGrid.
    SendGrid,
    /// A sender whose signature the schema describes.
    Custom,
}

/// The way in which a sender signs its webhooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signature {
    /// The algorithm.
    pub algorithm: Algorithm,
    /// The place of the signatures.
    pub value: &'static str,
    /// The text before each signature.
    pub prefix: &'static str,
    /// The encoding of a signature.
    pub encoding: Encoding,
    /// The encoding of an HMAC's secret.
    pub secret_encoding: Encoding,
    /// The template of the signed bytes.
    pub content: &'static str,
    /// The place of the signed time.
    pub time: &'static str,
    /// The greatest age of that time. With 0, a setting determines it.
    pub age_seconds_max: u32,
    /// The place of the certificate's URL.
    pub certificate_url: &'static str,
    /// The place of the hash of a JSON body that replaces the form.
    pub body_sha256: &'static str,
}

/// The algorithm of a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// HMAC with SHA-1.
    HmacSha1,
    /// HMAC with SHA-256.
    HmacSha256,
    /// HMAC with SHA-512.
    HmacSha512,
    /// ECDSA on the curve P-256, with the signature in ASN.1.
    EcdsaP256Sha256,
    /// RSA with the padding of PKCS #1 v1.5.
    RsaSha256,
}

/// The text form of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// The bytes of the text itself.
    Text,
    /// Hexadecimal digits in either case.
    Hex,
    /// Standard base64 with padding.
    Base64,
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
