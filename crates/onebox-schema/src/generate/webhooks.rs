//! Generates the constant that describes a webhook to the gateway.

use crate::model::webhooks::Webhook;
use crate::options::webhook_options::Scheme;
use crate::options::{WebhookOptions, WebhookSignature};

/// `module` is the path of the module with `WebhookInfo`.
pub(super) fn info_text(module: &str, webhook: &Webhook) -> String {
    let Webhook { options, signature, fields, response_field, event_field } = webhook;
    let WebhookOptions { id, events, form, response_type, response_body, .. } = options;
    format!(
        "{module}::WebhookInfo {{ signature: {}, id: {id:?}, events: {events:?}, is_form: {form}, \
         fields: &{:?}, response_type: {response_type:?}, response_body: {response_body:?}, \
         response_field: {response_field:?}, scheme: {module}::Scheme::{}, \
         event_field: {event_field:?} }}",
        signature_text(module, signature),
        Vec::from_iter(fields),
        scheme_text(options.scheme()),
    )
}

fn scheme_text(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::StandardWebhooks => "StandardWebhooks",
        Scheme::Stripe => "Stripe",
        Scheme::Github => "GitHub",
        Scheme::Adyen => "Adyen",
        Scheme::Paypal => "PayPal",
        Scheme::Shopify => "Shopify",
        Scheme::Twilio => "Twilio",
        Scheme::Sendgrid => "SendGrid",
        Scheme::Unspecified | Scheme::Custom => "Custom",
    }
}

fn signature_text(module: &str, signature: &WebhookSignature) -> String {
    let WebhookSignature {
        value,
        prefix,
        content,
        time,
        age_seconds_max,
        certificate_url,
        body_sha256,
        ..
    } = signature;
    format!(
        "{module}::Signature {{ algorithm: {module}::Algorithm::{:?}, value: {value:?}, \
         prefix: {prefix:?}, encoding: {module}::Encoding::{:?}, \
         secret_encoding: {module}::Encoding::{:?}, content: {content:?}, time: {time:?}, \
         age_seconds_max: {age_seconds_max}, certificate_url: {certificate_url:?}, \
         body_sha256: {body_sha256:?} }}",
        signature.algorithm(),
        signature.encoding(),
        signature.secret_encoding(),
    )
}
