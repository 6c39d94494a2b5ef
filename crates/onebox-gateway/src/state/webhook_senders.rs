//! The senders of incoming webhooks, with their keys.
//!
//! Invariant: each secret belongs to one sender. No scheme signs the URL, so a request with a shared
//! secret could be replayed to another tenant or method.

use std::collections::BTreeMap;

use onebox_service::Service;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use ring::hmac;

use crate::bounds::limits::GatewaySettings;
use crate::bounds::webhook_settings::WebhookSettings;
use crate::request::signatures;

/// The senders of a service, by the name of the method and the tenant in the URL.
#[derive(Default)]
pub(crate) struct WebhookSenders(BTreeMap<(&'static str, String), Sender>);

pub(crate) struct Sender {
    pub(crate) keys: Vec<hmac::Key>,
    pub(crate) settings: WebhookSettings,
    pub(crate) request: MessageDescriptor,
}

/// Replaces `file:PATH` and `env:NAME` in `gateway.webhooks` by the secrets, and checks that setting
/// against the service.
///
/// # Errors
/// The invalid item, without its secrets.
pub fn load_webhooks(settings: &mut GatewaySettings, service: &dyn Service) -> Result<(), String> {
    let mut owners = BTreeMap::new();
    for (position, sender) in settings.webhooks.iter_mut().enumerate() {
        let secrets = sender.secrets.iter().map(|it| WebhookSettings::read_secret(it));
        sender.secrets = secrets.collect::<Result<_, _>>().map_err(|cause| sender.error(&cause))?;
        for secret in &sender.secrets {
            let secret = signatures::without_label(secret).to_owned();
            if *owners.entry(secret).or_insert(position) != position {
                return Err(sender.error(
                    "an earlier item has the same secret, so its requests would be valid here, too; \
                     use another secret, or one item with tenant_field",
                ));
            }
        }
    }
    // A later push may add the method of an item.
    let errors = WebhookSenders::new(settings, service).1;
    errors.into_iter().next().filter(|_| service.pushed().is_none()).map_or(Ok(()), Err)
}

impl WebhookSenders {
    /// Returns the senders whose items fit the service, and logs the others.
    pub(crate) fn valid(settings: &GatewaySettings, service: &dyn Service) -> Self {
        let (senders, errors) = WebhookSenders::new(settings, service);
        errors.iter().for_each(|error| tracing::warn!("{error}"));
        senders
    }

    /// Takes the secrets literally. Also returns the errors of the invalid items.
    fn new(settings: &GatewaySettings, service: &dyn Service) -> (Self, Vec<String>) {
        let mut errors = Vec::new();
        let (schema, mut senders) = (service.schema(), WebhookSenders::default());
        if settings.webhooks.is_empty() {
            return (senders, errors);
        }
        let pool = DescriptorPool::decode(schema.descriptors).expect("the build has encoded them");
        for sender in &settings.webhooks {
            if let Some(method) = sender.method_in(schema) {
                errors.extend(
                    senders.add((service, &pool), method, sender).err().map(|it| sender.error(&it)),
                );
            }
        }
        (senders, errors)
    }

    fn add(
        &mut self,
        (service, pool): (&dyn Service, &DescriptorPool),
        method: &str,
        settings: &WebhookSettings,
    ) -> Result<(), String> {
        let schema = service.schema();
        let found =
            schema.method(method).and_then(|id| Some((schema.info(id), service.webhook(id)?)));
        let (info, webhook) = found.ok_or_else(|| {
            let name = schema.name;
            format!("{name} has no such webhook; for another service, write SERVICE.METHOD")
        })?;
        let keys = settings.secrets.iter().map(|secret| signatures::key(webhook.scheme, secret));
        let sender = Sender {
            keys: keys.collect::<Result<_, _>>()?,
            settings: WebhookSettings { secrets: Vec::new(), ..settings.clone() },
            request: pool
                .get_message_by_name(info.request)
                .ok_or("a push has removed the method")?,
        };
        match self.0.insert((info.name, settings.tenant_in_url().to_owned()), sender) {
            Some(_) => Err("two items have this URL; list all secrets in one item".to_owned()),
            None => Ok(()),
        }
    }

    pub(crate) fn find(&self, method: &'static str, tenant_in_url: &str) -> Option<&Sender> {
        self.0.get(&(method, tenant_in_url.to_owned()))
    }
}
