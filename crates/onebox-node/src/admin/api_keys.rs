//! Creates, lists and revokes API keys.

use std::time::Duration;

use onebox_gateway::check_tenant_name;
use onebox_replica::capabilities::api_keys::{API_KEYS_MAX, ApiKey};
use onebox_service::Schema;

use crate::access::authentication;
use crate::admin::Address;
use crate::admin::client::{AdminClient, block_on};
use crate::peers::wire::{ReplyMessage, RequestBody};
use crate::settings::Settings;

/// An API key to create.
#[derive(Debug, Clone, Default)]
pub struct NewApiKey {
    /// The name of the caller, which the log contains.
    pub name: String,
    /// The tenants that the caller may choose. Empty for all.
    pub tenants: Vec<String>,
    /// The roles of the caller.
    pub roles: Vec<String>,
    /// The time after which the key expires. `None` for never.
    pub lifetime: Option<Duration>,
}

/// Creates an API key. Returns the token, which cannot be read again.
///
/// # Errors
/// The leader did not create it.
pub fn create_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &Address,
    new: NewApiKey,
) -> Result<String, String> {
    let expires_at = new.lifetime.map_or(0, |lifetime| {
        authentication::seconds_since_1970().saturating_add(lifetime.as_secs())
    });
    new.tenants.iter().try_for_each(|tenant| check_tenant_name(tenant))?;
    let (key, token) =
        authentication::create_api_key(new.name, new.tenants, new.roles, expires_at)?;
    if api_keys(schema, settings, address)?.len() >= API_KEYS_MAX {
        return Err(format!("there are {API_KEYS_MAX} API keys already; revoke unused ones"));
    }
    set_api_key(schema, settings, address, &key)?;
    Ok(token)
}

/// Revokes the API key with this id. The nodes reject its token from their next heartbeat on.
///
/// # Errors
/// There is no such key, or the leader did not revoke it.
pub fn revoke_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &Address,
    id: &str,
) -> Result<(), String> {
    if !api_keys(schema, settings, address)?.iter().any(|key| key.id == id) {
        return Err(format!("there is no API key {id}; `keys list` prints all"));
    }
    let removed = ApiKey { id: id.to_owned(), ..ApiKey::default() };
    set_api_key(schema, settings, address, &removed)
}

/// Returns all API keys.
///
/// # Errors
/// The node did not answer.
pub fn api_keys(
    schema: &Schema,
    settings: &Settings,
    address: &Address,
) -> Result<Vec<ApiKey>, String> {
    let client = AdminClient { settings, schema, partition: 0 };
    let response = block_on(client.request(address, RequestBody::ApiKeys(())))?;
    match response.response.reply {
        Some(ReplyMessage::ApiKeys(message)) => Ok(message.keys),
        other => Err(format!("the node at {address} did not return its API keys: {other:?}")),
    }
}

fn set_api_key(
    schema: &Schema,
    settings: &Settings,
    address: &Address,
    key: &ApiKey,
) -> Result<(), String> {
    let client = AdminClient { settings, schema, partition: 0 };
    // To write the same key again changes nothing.
    let body = RequestBody::SetApiKey(key.clone());
    match block_on(client.ask_leader(address, &body))? {
        ReplyMessage::Refused(refusal) => Err(refusal.message),
        _ => Ok(()),
    }
}
