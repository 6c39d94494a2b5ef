//! Checks the option `webhook`, and completes it with the defaults of its scheme.
//!
//! Invariant: a webhook takes no field from its URL, unless the signature covers the URL.

mod schemes;
mod templates;

use std::collections::{BTreeMap, BTreeSet};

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
        Some(read(self, &options::method(&self.descriptor).webhook?))
    }
}

/// Checks the schema with its own names, which the option uses.
pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    errors.extend(model.methods.iter().filter_map(|method| {
        let problem = check_one(method, &options::method(&method.descriptor).webhook?).err()?;
        let message = format!("webhook {}: {problem}", method.descriptor.name());
        Some(method.descriptor.option_error(options::METHOD, message))
    }));
}

fn read(method: &Method, given: &WebhookOptions) -> Webhook {
    let (request, response) = (method.descriptor.input(), method.descriptor.output());
    let public_name = |name: &str| Some(request.get_field_by_name(name)?.public_name());
    let mut options = schemes::options_of(given.scheme());
    options.merge(&given.encode_to_vec()[..]).expect("the message decodes its own encoding");
    if !given.event_field.is_empty() {
        let value = "{header.X-GitHub-Event}".to_owned();
        options.fields.push(WebhookField { name: given.event_field.clone(), value });
    }
    let fields = options.fields.iter();
    let response_field = response.get_field_by_name(&options.response_field);
    Webhook {
        fields: fields.filter_map(|it| Some((public_name(&it.name)?, it.value.clone()))).collect(),
        response_field: response_field.as_ref().map(json_name).unwrap_or_default(),
        event_field: public_name(&given.event_field).unwrap_or_default(),
        signature: options.signature.take().unwrap_or_default(),
        options,
    }
}

fn check_one(method: &Method, given: &WebhookOptions) -> Result<(), String> {
    require(
        given.scheme() != Scheme::Unspecified,
        "set `scheme` to STANDARD_WEBHOOKS, STRIPE, GITHUB, ADYEN, PAYPAL, SHOPIFY, TWILIO, \
         SENDGRID or CUSTOM",
    )?;
    check_method(method)?;
    if !given.event_field.is_empty() {
        let field = method.descriptor.input().get_field_by_name(&given.event_field);
        require(
            given.scheme() == Scheme::Github
                && field.is_some_and(|it| matches!(it.kind(), Kind::String | Kind::Enum(_))),
            "`event_field` is for GITHUB, and names a string or an enum in the request",
        )?;
    }
    let Webhook { options, signature, .. } = read(method, given);
    templates::check(&options, &signature)?;
    check_fields(method, &options)?;
    check_response(method, &options)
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

fn check_fields(method: &Method, options: &WebhookOptions) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for WebhookField { name, value } in &options.fields {
        let field = method.descriptor.input().get_field_by_name(name);
        let field = field
            .filter(|it| !it.is_list() && it.kind().as_message().is_none_or(is_time))
            .ok_or_else(|| {
                format!("`fields`: {name:?} is no scalar, enum or time in the request")
            })?;
        if !value.contains('{') || !seen.insert(field.number()) {
            return Err(format!("`fields`: {name:?} needs one `value`, like \"{{header.NAME}}\""));
        }
    }
    Ok(())
}

fn check_response(method: &Method, options: &WebhookOptions) -> Result<(), String> {
    let WebhookOptions { response_type, response_body, response_field, .. } = options;
    let is_printable = response_type.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    require(
        [response_type, response_body, response_field].iter().all(|it| it.is_empty())
            || (response_type.contains('/') && is_printable),
        "set `response_type` to a media type, like \"text/plain\"",
    )?;
    if response_field.is_empty() {
        return Ok(());
    }
    let field = method.descriptor.output().get_field_by_name(response_field);
    require(
        field.is_some_and(|it| it.kind() == Kind::String && is_singular(&it))
            && options.events.is_empty(),
        "`response_field` names a string in the response, and a batch cannot have it",
    )
}

fn require(holds: bool, problem: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}
