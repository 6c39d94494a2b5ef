//! `webhook send`: signs a body as a third party would, and posts it to a running service.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use onebox_api::http_client::{HttpRequest, percent_encoded};
use onebox_input::webhook_template::{Place, places};
use onebox_node::{
    WebhookDraft, WebhookSettings, WebhookSigner, erased, webhook_headers, webhook_needs_secret,
};
use onebox_service::webhook::{Algorithm, WebhookInfo};

use super::call::find_method;
use crate::context::Context;
use crate::process::logging::print_error;
use crate::process::runtime;
use crate::target::TenantTarget;
use crate::terminal::print;
use crate::unclear_command::refuse_ignored;
use crate::values;

const GITHUB_EVENT: &str = "X-GitHub-Event";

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
    /// The body; an object can also stand for a form, or for a batch of one event
    #[arg(value_name = "JSON", required_unless_present = "file")]
    body: Option<String>,
    /// File with the body
    #[arg(long, conflicts_with = "body", value_parser = values::path())]
    file: Option<PathBuf>,
    /// The secret, or file:PATH, or env:NAME [default: the first one in the setting
    /// gateway.webhooks]
    #[arg(long)]
    secret: Option<String>,
    /// The sender's id of the webhook [default: the id in the body, or else a new id]
    #[arg(long)]
    id: Option<String>,
    /// GitHub's type of event [default: ping]
    #[arg(long, value_name = "TYPE")]
    event: Option<String>,
    /// A further header, such as Shopify's topic
    #[arg(long, value_name = "NAME:VALUE")]
    header: Vec<String>,
    /// A further query parameter
    #[arg(long, value_name = "NAME=VALUE")]
    query: Vec<String>,
    /// File with a key in PEM, for a scheme with ECDSA or RSA
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    private_key: Option<PathBuf>,
    /// The public URL before the route, for a scheme that signs the URL [default: base_url in the
    /// setting gateway.webhooks]
    #[arg(long, value_name = "URL")]
    base_url: Option<String>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let Args { action: Action::Send(test), target } = arguments;
    let method = find_method(context.schema(), &test.method)?;
    let no_webhook = || format!("{} lacks the option `webhook`; use `call`", test.method);
    let webhook = context.service.webhook(method).ok_or_else(no_webhook)?;
    let tenant = target.tenant.as_deref().unwrap_or("default");
    let signs_url = places(webhook.signature.content).contains(&Place::Url);
    let has_key_pair =
        matches!(webhook.signature.algorithm, Algorithm::EcdsaP256Sha256 | Algorithm::RsaSha256);
    let ignored = [
        ("--secret", test.secret.is_some() && !webhook_needs_secret(webhook)),
        ("--event", test.event.is_some() && !webhook_headers(webhook).contains(&GITHUB_EVENT)),
        ("--private-key", test.private_key.is_some() && !has_key_pair),
        ("--base-url", test.base_url.is_some() && !signs_url),
    ];
    let situation = format!("in the scheme of {}", test.method);
    refuse_ignored(&ignored, &situation)?;
    let base_url = if signs_url { test.read_base_url(context, tenant)? } else { String::new() };
    let base_url = base_url.trim_end_matches('/');
    let path = context.schema().info(method).routes[0].path;
    let url = format!("{base_url}{path}?tenant={}", percent_encoded(tenant));
    let mut draft = test.draft(webhook, url)?;

    let secret = webhook_needs_secret(webhook).then(|| test.read_secret(context, tenant));
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let signer = WebhookSigner {
        webhook,
        secret: &secret.transpose()?.unwrap_or_default(),
        private_key: &test.private_key.as_deref().map(read).transpose()?.unwrap_or_default(),
        id: test.id.as_deref(),
        new_id: &format!("test_{}", now.as_nanos()),
        unix_seconds: now.as_secs(),
    };
    signer.sign(&mut draft)?;
    let is_missing = |name: &&str| !draft.headers.contains_key(*name);
    if let Some(name) = webhook_headers(webhook).into_iter().find(is_missing) {
        return Err(format!("{} needs a header; give --header {name}:VALUE", test.method));
    }

    let request = HttpRequest::get(draft.url[base_url.len()..].to_owned());
    let request = HttpRequest { method: http::Method::POST, body: draft.body.into(), ..request };
    let client = target.node.client(context)?.with_signature(draft.headers);
    let response = erased::block_on(&runtime()?, client.send(&request, None, &mut 0))?;
    if response.is_repeated {
        print_error("note: a webhook with this id took effect earlier; this is its response");
    }
    print(&format!("{}\n", String::from_utf8_lossy(&response.body)))?;
    Ok(ExitCode::SUCCESS)
}

impl TestWebhook {
    fn draft(&self, webhook: &WebhookInfo, url: String) -> Result<WebhookDraft, String> {
        let body = match &self.file {
            Some(path) => read(path)?,
            None => self.body.clone().unwrap_or_default(),
        };
        let mut draft = WebhookDraft { url, headers: http::HeaderMap::new(), body };
        draft.set_header("Content-Type", "application/json")?;
        if webhook_headers(webhook).contains(&GITHUB_EVENT) {
            draft.set_header(GITHUB_EVENT, self.event.as_deref().unwrap_or("ping"))?;
        }
        for header in &self.header {
            let (name, value) = header.split_once(':').ok_or("write --header as NAME:VALUE")?;
            draft.set_header(name.trim(), value.trim())?;
        }
        for parameter in &self.query {
            let (name, value) = parameter.split_once('=').ok_or("write --query as NAME=VALUE")?;
            draft.add_parameter(name, value);
        }
        Ok(draft)
    }

    fn read_secret(&self, context: &Context<'_>, tenant: &str) -> Result<String, String> {
        let secret = match &self.secret {
            Some(secret) => Some(secret.clone()),
            None => self.sender(context, tenant)?.secrets.into_iter().next(),
        };
        WebhookSettings::read_secret(&secret.ok_or_else(|| self.lacks("secret", tenant))?)
    }

    fn read_base_url(&self, context: &Context<'_>, tenant: &str) -> Result<String, String> {
        let url = match &self.base_url {
            Some(url) => url.clone(),
            None => self.sender(context, tenant)?.base_url,
        };
        if url.is_empty() { Err(self.lacks("base_url", tenant)) } else { Ok(url) }
    }

    /// Returns the item of the settings, or an empty one.
    fn sender(&self, context: &Context<'_>, tenant: &str) -> Result<WebhookSettings, String> {
        let (method, schema) = (&self.method[..], context.schema());
        let mut senders = context.settings()?.gateway.webhooks.iter();
        let sender =
            senders.find(|it| it.method_in(schema) == Some(method) && it.tenant_in_url() == tenant);
        Ok(sender.cloned().unwrap_or_default())
    }

    fn lacks(&self, key: &str, tenant: &str) -> String {
        let flag = key.replace('_', "-");
        let method = &self.method;
        format!("gateway.webhooks has no {key} for {method} and tenant {tenant}; give --{flag}")
    }
}

fn read(path: &Path) -> Result<String, String> {
    onebox_input::text::read(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))
}
