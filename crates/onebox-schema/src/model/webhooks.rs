//! Validates the option `webhook`, and completes it with the defaults of its scheme.
//!
//! Invariant: a webhook takes no field from its URL, unless the signature covers the URL.

mod schemes;
mod templates;

use std::collections::BTreeMap;

use prost::Message;
use prost_reflect::Kind;

use super::{Method, Model, Verb, is_singular, is_time};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::webhook_options::Scheme;
use crate::options::{self, WebhookField, WebhookOptions, WebhookSignature};
use crate::public_names::{PublicName, json_name};

/// The option `webhook` of a method, with the defaults of its scheme.
pub struct Webhook {
    pub options: WebhookOptions,
    pub signature: WebhookSignature,
    /// The templates of fields, by their public names.
    pub fields: BTreeMap<String, String>,
    /// The name of the field in JSON, or empty.
    pub response_field: String,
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

fn read(method: &Method, given: &WebhookOptions) -> Result<Webhook, String> {
    require(
        given.scheme() != Scheme::Unspecified,
        "set `scheme` to STANDARD_WEBHOOKS, STRIPE, GITHUB, ADYEN, PAYPAL, SHOPIFY, TWILIO, \
         SENDGRID or CUSTOM",
    )?;
    check_method(method)?;
    let mut options = schemes::options_of(given.scheme());
    options.merge(&given.encode_to_vec()[..]).expect("the message decodes its own encoding");
    let field = method.descriptor.input().get_field_by_name(&given.event_field);
    let event_field = field.as_ref().map(|it| it.public_name()).unwrap_or_default();
    if !given.event_field.is_empty() {
        require(
            given.scheme() == Scheme::Github
                && field.is_some_and(|it| matches!(it.kind(), Kind::String | Kind::Enum(_))),
            "`event_field` is for GITHUB, and names a string or an enum in the request",
        )?;
        let value = "{header.X-GitHub-Event}".to_owned();
        options.fields.push(WebhookField { name: given.event_field.clone(), value });
    }
    let signature = options.signature.take().unwrap_or_default();
    templates::check(&options, &signature)?;
    let fields = read_fields(method, &options)?;
    let response_field = read_response(method, &options)?;
    Ok(Webhook { options, signature, fields, response_field, event_field })
}

fn check_method(method: &Method) -> Result<(), &'static str> {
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
    Ok(())
}

fn read_fields(
    method: &Method,
    options: &WebhookOptions,
) -> Result<BTreeMap<String, String>, String> {
    let mut fields = BTreeMap::new();
    for WebhookField { name, value } in &options.fields {
        let field = method.descriptor.input().get_field_by_name(name);
        let field = field
            .filter(|it| !it.is_list() && it.kind().as_message().is_none_or(is_time))
            .ok_or_else(|| {
                format!("`fields`: {name:?} is no scalar, enum or time in the request")
            })?;
        if !value.contains('{') || fields.insert(field.public_name(), value.clone()).is_some() {
            return Err(format!("`fields`: {name:?} needs one `value`, like \"{{header.NAME}}\""));
        }
    }
    Ok(fields)
}

/// Returns the name of `response_field` in JSON.
fn read_response(method: &Method, options: &WebhookOptions) -> Result<String, String> {
    let WebhookOptions { response_type, response_body, response_field, .. } = options;
    let is_printable = response_type.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    require(
        [response_type, response_body, response_field].iter().all(|it| it.is_empty())
            || (response_type.contains('/') && is_printable),
        "set `response_type` to a media type, like \"text/plain\"",
    )?;
    if response_field.is_empty() {
        return Ok(String::new());
    }
    let field = method.descriptor.output().get_field_by_name(response_field);
    let field = field
        .filter(|it| it.kind() == Kind::String && is_singular(it) && options.events.is_empty())
        .ok_or("`response_field` names a string in the response, and a batch cannot have it")?;
    Ok(json_name(&field))
}

fn require(holds: bool, problem: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}
