//! Creates, lists and revokes API keys.

use onebox_admin::{
    ApiKeyId, ApiKeyList, CreateApiKey, Empty, ListApiKeys, NewApiKey, RevokeApiKey, Token,
};
use onebox_gateway::{KEY_PREFIX, check_tenant_name, name_of_new_key};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::api_keys::{API_KEYS_MAX, ApiKey};
use onebox_service::usage::{UsageQuery, UsageReport};
use onebox_service::{Code, Timestamp};

use super::{Execute, Operator, Route};
use crate::access::authentication::{create_api_key, seconds_since_1970};
use crate::admin::Address;
use crate::admin::client::{STATUS_INTERVAL, complete, decode};
use crate::admin::error::{OperationError, refuse};
use crate::peers::wire::{ReplyMessage, RequestBody};

pub(super) const ROUTES: &[Route] =
    &[Route::of(ListApiKeys), Route::of(CreateApiKey), Route::of(RevokeApiKey)];

const ALL_TENANTS: &str = "*";
/// With more rows, a revoked key leaves none, so that there is room for new keys.
const REVOKED_NAMES_MAX: usize = API_KEYS_MAX / 2;
const DAY_SECONDS: u64 = 24 * 3_600;
/// The queries for a committed key. A node that lags for longer gets the key later.
const KEY_QUERIES_MAX: usize = 40;

impl Execute for ListApiKeys {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<ApiKeyList, OperationError> {
        let valid = newest_keys(operator)?.into_iter().filter(|key| !key.is_revoked());
        Ok(ApiKeyList { keys: valid.map(describe).collect() })
    }
}

impl Execute for CreateApiKey {
    fn check(new: &NewApiKey) -> Result<(), String> {
        new.tenants.iter().filter(|it| *it != ALL_TENANTS).try_for_each(|it| check_tenant_name(it))
    }

    fn execute(operator: &Operator<'_>, mut new: NewApiKey) -> Result<Token, OperationError> {
        let is_admin = new.roles.iter().any(|role| role == "admin");
        if new.tenants.is_empty() && !is_admin && has_further_tenants(operator)? {
            return refuse(
                Code::InvalidArgument,
                "the cluster has several tenants; name those of the key with --tenant, or `*` for all"
                    .to_owned(),
            );
        }
        if new.tenants.iter().any(|tenant| tenant == ALL_TENANTS) {
            new.tenants.clear();
        }
        let expires_at =
            new.days.map_or(0, |days| seconds_since_1970() + u64::from(days) * DAY_SECONDS);
        let keys = newest_keys(operator)?;
        let is_taken = keys.iter().any(|key| key.name == new.name);
        let name =
            name_of_new_key(&new.name, is_taken, operator.schema, &operator.settings.gateway);
        let (key, token) = create_api_key(name, new.tenants, new.roles, expires_at)
            .or_else(|error| refuse(Code::InvalidArgument, error))?;
        if keys.len() >= API_KEYS_MAX {
            return refuse(
                Code::ResourceExhausted,
                format!("there are {API_KEYS_MAX} API keys already; revoke unused ones"),
            );
        }
        set(operator, key).map(|_| Token { token })
    }
}

impl Execute for RevokeApiKey {
    fn execute(
        operator: &Operator<'_>,
        ApiKeyId { id }: ApiKeyId,
    ) -> Result<Empty, OperationError> {
        let keys = newest_keys(operator)?;
        let Some(key) = keys.iter().find(|key| key.id == id && !key.is_revoked()) else {
            return refuse(
                Code::NotFound,
                format!("there is no API key {id}; `keys list` prints all"),
            );
        };
        let has_twin = keys
            .iter()
            .any(|it| it.id != id && (&it.name, &it.tenants) == (&key.name, &key.tenants));
        let keeps_name =
            !has_twin && !key.name.starts_with(KEY_PREFIX) && keys.len() < REVOKED_NAMES_MAX;
        set(
            operator,
            if keeps_name { key.clone().revoked() } else { ApiKey { id, ..ApiKey::default() } },
        )
    }
}

/// Returns true if the cluster has another tenant than `default`.
fn has_further_tenants(operator: &Operator<'_>) -> Result<bool, OperationError> {
    let query = UsageQuery { after: Some(String::new()), has_default_tenant: false };
    let body = PartitionCommand::Usage(query).into();
    for partition in 0..complete(operator.client().status(&operator.at))?.partitions {
        let response =
            complete(operator.client_of(partition).response_of_leader(&operator.at, &body));
        if decode::<UsageReport>(&response?)?.tenants.iter().any(|it| it.name != "default") {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Another node may lack the newest key, but can still list the others without a leader.
fn newest_keys(operator: &Operator<'_>) -> Result<Vec<ApiKey>, OperationError> {
    let leader = complete(operator.client().leader(&operator.at))?;
    keys_at(operator, leader.as_ref().map_or(&operator.at, |it| &it.address))
}

fn keys_at(operator: &Operator<'_>, at: &Address) -> Result<Vec<ApiKey>, OperationError> {
    let response = complete(operator.client().request(at, RequestBody::ApiKeys(())));
    match response.map_err(OperationError::of_read)?.response.reply {
        Some(ReplyMessage::ApiKeys(message)) => Ok(message.keys),
        other => Err(OperationError::Unavailable(format!(
            "the node at {at} did not return its API keys: {other:?}"
        ))),
    }
}

/// Writes a key, or removes one that has only an id.
fn set(operator: &Operator<'_>, key: ApiKey) -> Result<Empty, OperationError> {
    // To write the same key again changes nothing.
    let body = PartitionCommand::SetApiKey(key.clone()).into();
    complete(operator.client().response_of_leader(&operator.at, &body))?;
    // A node reads the keys at its next heartbeat, and the caller may use the token at once.
    let is_outdated = |keys: Vec<ApiKey>| {
        keys.iter().find(|it| it.id == key.id).map_or(&[][..], |it| &it.hash) != key.hash
    };
    for _ in 0..KEY_QUERIES_MAX {
        if !keys_at(operator, &operator.at).is_ok_and(is_outdated) {
            break;
        }
        std::thread::sleep(STATUS_INTERVAL);
    }
    Ok(Empty {})
}

fn describe(key: ApiKey) -> onebox_admin::ApiKey {
    // 0 means never.
    let [created_at, expires_at] = [key.created_at, key.expires_at].map(|seconds| {
        (seconds > 0).then(|| Timestamp { seconds: seconds.cast_signed(), nanos: 0 }.to_string())
    });
    let ApiKey { id, name, tenants, roles, .. } = key;
    onebox_admin::ApiKey { id, name, tenants, roles, created_at, expires_at }
}
