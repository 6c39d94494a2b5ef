//! The settings of one sender of incoming webhooks.
//!
//! Invariant: no error contains a secret.

use onebox_service::Schema;
use onebox_service::identifiers::check_tenant_name;

use crate::declare_settings;

declare_settings! {
    /// An item of the setting `gateway.webhooks`.
    pub struct WebhookSettings in "gateway.webhooks." {
        /// METHOD or SERVICE.METHOD
        method: String = String::new(),
        /// secrets, of which one must have signed a request; each is a text, file:PATH or env:NAME
        secrets: Vec<String> = Vec::new(),
        /// tenant that receives the webhooks; with tenant_field, those that lack the field
        tenant: String = String::new(),
        /// member of the body that names the tenant; a dot leads into a nested object
        tenant_field: String = String::new(),
    }
}

impl WebhookSettings {
    /// Returns the name of the method, unless it belongs to another service.
    pub fn method_in(&self, schema: &Schema) -> Option<&str> {
        let (service, method) = self.method.split_once('.').unwrap_or((schema.name, &self.method));
        (service == schema.name).then_some(method)
    }

    /// Returns the value of the query parameter `tenant` that selects this sender.
    pub fn tenant_in_url(&self) -> &str {
        if self.tenant.is_empty() || !self.tenant_field.is_empty() {
            "default"
        } else {
            &self.tenant
        }
    }

    /// Reads a secret that is given as a text, as `file:PATH` or as `env:NAME`.
    ///
    /// # Errors
    /// The file or the variable is missing.
    pub fn read_secret(given: &str) -> Result<String, String> {
        let secret = match given.split_once(':') {
            Some(("file", path)) => onebox_input::text::read(onebox_input::path::read(path)?)
                .map_err(|error| format!("cannot read the secret in {path}: {error}"))?,
            Some(("env", name)) => {
                std::env::var(name).map_err(|_| format!("set the variable {name} to the secret"))?
            }
            Some(_) | None => given.to_owned(),
        };
        match secret.trim() {
            secret if secret.contains('\n') => Err("a secret must be one line".to_owned()),
            secret => Ok(secret.to_owned()),
        }
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if self.method.is_empty() || self.secrets.is_empty() {
            return Err(self.error("each item needs `method` and `secrets`"));
        }
        if self.tenant.is_empty() {
            return Ok(());
        }
        check_tenant_name(&self.tenant).map_err(|cause| self.error(&cause))
    }

    pub(crate) fn error(&self, cause: &str) -> String {
        let (method, tenant) = (&self.method, self.tenant_in_url());
        format!("gateway.webhooks, method {method:?}, tenant {tenant:?}: {cause}")
    }
}
