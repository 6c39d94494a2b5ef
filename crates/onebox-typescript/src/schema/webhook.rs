//! Describes a webhook of a loaded schema to the gateway, as the generated code does in Rust.

use onebox_schema::model::webhooks::Webhook;
use onebox_schema::options::webhook_options::Scheme as DeclaredScheme;
use onebox_schema::options::webhook_signature as declared;
use onebox_service::webhook::{Algorithm, Encoding, Scheme, Signature, WebhookInfo};

use super::leak;

pub(super) fn info(webhook: &Webhook) -> &'static WebhookInfo {
    let Webhook { options, signature, fields, response_field, event_field } = webhook;
    let fields = Vec::from_iter(fields.iter().map(|(name, value)| (leak(name), leak(value))));
    Box::leak(Box::new(WebhookInfo {
        scheme: scheme(options.scheme()),
        event_field: leak(event_field),
        signature: Signature {
            algorithm: algorithm(signature.algorithm()),
            value: leak(&signature.value),
            prefix: leak(&signature.prefix),
            encoding: encoding(signature.encoding()),
            secret_encoding: encoding(signature.secret_encoding()),
            content: leak(&signature.content),
            time: leak(&signature.time),
            age_seconds_max: signature.age_seconds_max,
            certificate_url: leak(&signature.certificate_url),
            body_sha256: leak(&signature.body_sha256),
        },
        id: leak(&options.id),
        events: leak(&options.events),
        is_form: options.form,
        fields: fields.leak(),
        response_type: leak(&options.response_type),
        response_body: leak(&options.response_body),
        response_field: leak(response_field),
    }))
}

fn scheme(declared: DeclaredScheme) -> Scheme {
    match declared {
        DeclaredScheme::StandardWebhooks => Scheme::StandardWebhooks,
        DeclaredScheme::Stripe => Scheme::Stripe,
        DeclaredScheme::Github => Scheme::GitHub,
        DeclaredScheme::Adyen => Scheme::Adyen,
        DeclaredScheme::Paypal => Scheme::PayPal,
        DeclaredScheme::Shopify => Scheme::Shopify,
        DeclaredScheme::Twilio => Scheme::Twilio,
        DeclaredScheme::Sendgrid => Scheme::SendGrid,
        DeclaredScheme::Unspecified | DeclaredScheme::Custom => Scheme::Custom,
    }
}

fn algorithm(declared: declared::Algorithm) -> Algorithm {
    match declared {
        declared::Algorithm::HmacSha1 => Algorithm::HmacSha1,
        declared::Algorithm::Unspecified | declared::Algorithm::HmacSha256 => Algorithm::HmacSha256,
        declared::Algorithm::HmacSha512 => Algorithm::HmacSha512,
        declared::Algorithm::EcdsaP256Sha256 => Algorithm::EcdsaP256Sha256,
        declared::Algorithm::RsaSha256 => Algorithm::RsaSha256,
    }
}

fn encoding(declared: declared::Encoding) -> Encoding {
    match declared {
        declared::Encoding::Unspecified | declared::Encoding::Text => Encoding::Text,
        declared::Encoding::Hex => Encoding::Hex,
        declared::Encoding::Base64 => Encoding::Base64,
    }
}
