//! Validates the option `webhook`.
//!
//! Invariant: a webhook takes no field from its URL, which the signature does not cover.

use prost_reflect::Kind;

use super::{Method, Model, Verb, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::{self, WebhookOptions};
use crate::public_names::PublicName;

/// The option `webhook` of a method.
pub struct Webhook {
    /// The name of the variant in Rust.
    pub scheme: &'static str,
    /// The public name of the field, or empty.
    pub event_field: String,
}

impl Method {
    pub fn webhook(&self) -> Option<Webhook> {
        read(self, &options::method(&self.descriptor).webhook?).ok()
    }
}

/// Checks the schema with its own names, which the option uses.
pub(crate) fn check(model: &Model) -> Result<(), Vec<SchemaError>> {
    let errors = Vec::from_iter(model.methods.iter().filter_map(|method| {
        let problem = read(method, &options::method(&method.descriptor).webhook?).err()?;
        let message = format!("webhook {}: {problem}", method.descriptor.name());
        Some(method.descriptor.option_error(options::METHOD, message))
    }));
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn read(method: &Method, options: &WebhookOptions) -> Result<Webhook, &'static str> {
    let scheme = match options.scheme {
        1 => "StandardWebhooks",
        2 => "Stripe",
        3 => "GitHub",
        _ => return Err("set `scheme` to STANDARD_WEBHOOKS, STRIPE or GITHUB"),
    };
    if method.read_only || method.prepared().is_some() {
        return Err("the method cannot be read-only, or have a prepared field");
    }
    if method.is_public || !method.allow.is_empty() {
        return Err("the signature replaces the token; remove `public` and `allow`");
    }
    if method.routes.is_empty()
        || method.routes.iter().any(|it| it.verb != Verb::Post || !it.body || it.path.contains('{'))
    {
        return Err("use a route without variables, like `post: \"/webhooks/name\" body: \"*\"`");
    }
    if options.event_field.is_empty() {
        return Ok(Webhook { scheme, event_field: String::new() });
    }
    let field = method.descriptor.input().get_field_by_name(&options.event_field);
    let field = field
        .filter(|it| matches!(it.kind(), Kind::String | Kind::Enum(_)))
        .filter(|it| is_singular(it) && scheme == "GitHub")
        .ok_or("`event_field` is for GITHUB, and names a string or an enum in the request")?;
    Ok(Webhook { scheme, event_field: field.public_name() })
}
