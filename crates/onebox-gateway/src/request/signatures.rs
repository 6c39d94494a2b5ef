//! Signs and verifies webhooks. All schemes use HMAC-SHA256 over a prefix and the raw body.
//!
//! | scheme | key | prefix | signature |
//! |---|---|---|---|
//! | Standard Webhooks | the secret, decoded from base64 | `ID.TIME.` | `v1,` and base64 |
//! | Stripe | the text of the secret | `TIME.` | `v1=` and hex |
//! | GitHub | the text of the secret | none | `sha256=` and hex |
//!
//! Invariant: a request costs one HMAC for each secret, however many signatures it has.

use base64::prelude::{BASE64_STANDARD, Engine};
use constant_time_eq::constant_time_eq;
use http::HeaderMap;
use onebox_service::webhook::Scheme;
use ring::hmac;

const STANDARD_ID: &str = "webhook-id";
const STANDARD_TIME: &str = "webhook-timestamp";
const STANDARD_SIGNATURE: &str = "webhook-signature";
const STRIPE_SIGNATURE: &str = "Stripe-Signature";
const GITHUB_ID: &str = "X-GitHub-Delivery";
const GITHUB_SIGNATURE: &str = "X-Hub-Signature-256";
/// The header with GitHub's type of event.
pub const GITHUB_EVENT: &str = "X-GitHub-Event";

/// The headers of a webhook, not yet verified.
pub(crate) struct Signed<'h> {
    scheme: Scheme,
    /// The sender's id. `None` if the body has it.
    pub(crate) id: Option<&'h str>,
    /// The Unix time of this attempt in seconds, if the scheme has one.
    pub(crate) time: Option<u64>,
    /// The signatures of all versions, separated as the scheme requires.
    signatures: &'h str,
}

/// Returns the names of the headers that a scheme requires.
pub fn webhook_headers(scheme: Scheme) -> &'static [&'static str] {
    match scheme {
        Scheme::StandardWebhooks => &[STANDARD_ID, STANDARD_TIME, STANDARD_SIGNATURE],
        Scheme::Stripe => &[STRIPE_SIGNATURE],
        Scheme::GitHub => &[GITHUB_ID, GITHUB_SIGNATURE],
    }
}

/// Returns the headers with which a sender posts this body. Stripe has its id in the body instead.
///
/// # Errors
/// The secret does not fit the scheme.
pub fn sign_webhook(
    scheme: Scheme,
    secret: &str,
    id: &str,
    unix_seconds: u64,
    body: &[u8],
) -> Result<Vec<(&'static str, String)>, String> {
    let signature = signature(scheme, &key(scheme, secret)?, (id, unix_seconds), body);
    let values = match scheme {
        Scheme::StandardWebhooks => vec![id.to_owned(), unix_seconds.to_string(), signature],
        Scheme::Stripe => vec![format!("t={unix_seconds},{signature}")],
        Scheme::GitHub => vec![id.to_owned(), signature],
    };
    Ok(webhook_headers(scheme).iter().copied().zip(values).collect())
}

pub(crate) fn key(scheme: Scheme, secret: &str) -> Result<hmac::Key, String> {
    let bytes = match scheme {
        Scheme::StandardWebhooks => BASE64_STANDARD
            .decode(without_label(secret))
            .map_err(|_| "a secret of Standard Webhooks must be whsec_ and base64")?,
        Scheme::Stripe | Scheme::GitHub => secret.as_bytes().to_vec(),
    };
    if bytes.is_empty() {
        return Err("a secret is empty".to_owned());
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

/// Removes the beginning of a secret that is optional in Standard Webhooks.
pub(crate) fn without_label(secret: &str) -> &str {
    secret.strip_prefix("whsec_").unwrap_or(secret)
}

/// Returns the only value of a header.
pub(crate) fn header<'h>(headers: &'h HeaderMap, name: &str) -> Result<&'h str, String> {
    let mut values = headers.get_all(name).iter();
    let value = values.next().and_then(|it| it.to_str().ok()).filter(|_| values.next().is_none());
    value.ok_or_else(|| format!("this webhook needs the header {name}, once and in ASCII"))
}

impl<'h> Signed<'h> {
    pub(crate) fn parse(scheme: Scheme, headers: &'h HeaderMap) -> Result<Signed<'h>, String> {
        let get = |name: &str| header(headers, name);
        let (signatures, id, time) = match scheme {
            Scheme::StandardWebhooks => {
                (get(STANDARD_SIGNATURE)?, Some(get(STANDARD_ID)?), Some(get(STANDARD_TIME)?))
            }
            Scheme::Stripe => {
                let list = get(STRIPE_SIGNATURE)?;
                let time = list.split(',').find_map(|item| item.trim().strip_prefix("t="));
                (list, None, Some(time.unwrap_or_default()))
            }
            Scheme::GitHub => (get(GITHUB_SIGNATURE)?, Some(get(GITHUB_ID)?), None),
        };
        let time = time.map(str::parse::<u64>).transpose();
        let time = time.map_err(|_| "the signature needs a timestamp in Unix seconds")?;
        Ok(Signed { scheme, id, time, signatures })
    }

    /// Returns true if one of the signatures is that of this key.
    pub(crate) fn matches(&self, key: &hmac::Key, body: &[u8]) -> bool {
        let attempt = (self.id.unwrap_or_default(), self.time.unwrap_or_default());
        let expected = signature(self.scheme, key, attempt, body);
        let separator = if self.scheme == Scheme::Stripe { ',' } else { ' ' };
        let mut given = self.signatures.split(separator);
        given.any(|given| constant_time_eq(given.trim().as_bytes(), expected.as_bytes()))
    }
}

fn signature(scheme: Scheme, key: &hmac::Key, (id, time): (&str, u64), body: &[u8]) -> String {
    let mac = |prefix: &str| {
        let mut context = hmac::Context::with_key(key);
        context.update(prefix.as_bytes());
        context.update(body);
        context.sign()
    };
    let hex = |tag: hmac::Tag| String::from_iter(tag.as_ref().iter().map(|it| format!("{it:02x}")));
    match scheme {
        Scheme::StandardWebhooks => {
            format!("v1,{}", BASE64_STANDARD.encode(mac(&format!("{id}.{time}."))))
        }
        Scheme::Stripe => format!("v1={}", hex(mac(&format!("{time}.")))),
        Scheme::GitHub => format!("sha256={}", hex(mac(""))),
    }
}
