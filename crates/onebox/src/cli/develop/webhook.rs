//! `webhook send`: signs a body as a third party would, and posts it to a running service.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::SystemTime;

use onebox_node::{GITHUB_EVENT, WebhookSettings, erased, sign_webhook};
use onebox_service::webhook::Scheme;
use serde_json::{Map, Value};

use super::call::find_method;
use crate::api::http_client::{HttpRequest, percent_encoded};
use crate::cli::context::Context;
use crate::cli::process::logging::print_error;
use crate::cli::process::runtime;
use crate::cli::target::TenantTarget;
use crate::cli::terminal::print;
use crate::cli::values;

/// Tests the incoming webhooks of a running service
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    target: TenantTarget,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Signs a body as the sender would, and posts it
    Send(TestWebhook),
}

#[derive(clap::Args)]
struct TestWebhook {
    /// Name of a method with the option `webhook`
    method: String,
    /// The body
    #[arg(value_name = "JSON", required_unless_present = "file")]
    body: Option<String>,
    /// File with the body
    #[arg(long, conflicts_with = "body", value_parser = values::path())]
    file: Option<PathBuf>,
    /// The secret, or file:PATH, or env:NAME [default: the first one in the setting
    /// gateway.webhooks]
    #[arg(long)]
    secret: Option<String>,
    /// The sender's id of the webhook [default: for Stripe the `id` in the body, or else a new id]
    #[arg(long)]
    id: Option<String>,
    /// GitHub's type of event
    #[arg(long, value_name = "TYPE", default_value = "ping")]
    event: String,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let Args { action: Action::Send(test), target } = arguments;
    let method = find_method(context.schema(), &test.method)?;
    let no_webhook = || format!("{} lacks the option `webhook`; use `call`", test.method);
    let scheme = context.service.webhook(method).ok_or_else(no_webhook)?.scheme;
    let tenant = target.tenant.as_deref().unwrap_or("default");
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let id = test.id.clone().unwrap_or_else(|| format!("test_{}", now.as_nanos()));
    let (body, secret) = (test.read_body(scheme, &id)?, test.read_secret(context, tenant)?);
    let mut headers = sign_webhook(scheme, &secret, &id, now.as_secs(), body.as_bytes())?;
    headers.extend((scheme == Scheme::GitHub).then(|| (GITHUB_EVENT, test.event.clone())));

    let path = context.schema().info(method).routes[0].path;
    let request = HttpRequest::get(format!("{path}?tenant={}", percent_encoded(tenant)));
    let request = HttpRequest { method: http::Method::POST, body: body.into(), ..request };
    let client = target.node.client(context)?.with_signature(headers);
    let response = erased::block_on(&runtime()?, client.send(&request, None, &mut 0))?;
    if response.is_repeated {
        print_error("note: a webhook with this id took effect earlier; this is its response");
    }
    print(&format!("{}\n", String::from_utf8_lossy(&response.body)))?;
    Ok(ExitCode::SUCCESS)
}

impl TestWebhook {
    /// Returns the given text, unless the id must be added to it.
    fn read_body(&self, scheme: Scheme, id: &str) -> Result<String, String> {
        let text = match &self.file {
            Some(path) => onebox_input::text::read(path)
                .map_err(|error| format!("cannot read {}: {error}", path.display()))?,
            None => self.body.clone().unwrap_or_default(),
        };
        let mut members: Map<String, Value> = serde_json::from_str(&text).map_err(|error| {
            format!("the body is no JSON object: {error}{}", onebox_input::text::look_alike(&text))
        })?;
        if scheme != Scheme::Stripe || (self.id.is_none() && members.contains_key("id")) {
            return Ok(text);
        }
        members.insert("id".to_owned(), id.into());
        Ok(Value::Object(members).to_string())
    }

    fn read_secret(&self, context: &Context<'_>, tenant: &str) -> Result<String, String> {
        if let Some(secret) = &self.secret {
            return WebhookSettings::read_secret(secret);
        }
        let (method, schema) = (&self.method[..], context.schema());
        let mut senders = context.settings()?.gateway.webhooks.iter();
        let sender =
            senders.find(|it| it.method_in(schema) == Some(method) && it.tenant_in_url() == tenant);
        WebhookSettings::read_secret(sender.and_then(|it| it.secrets.first()).ok_or_else(|| {
            format!(
                "gateway.webhooks has no secret for {method} and tenant {tenant}; give --secret"
            )
        })?)
    }
}
