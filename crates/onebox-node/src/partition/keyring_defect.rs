//! The ways in which the keyring of a node can fail its partition.

use std::sync::Once;

use onebox_replica::Status;
use onebox_service::person::Sealing;
use onebox_service::{Keyspace, Service};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum KeyringDefect {
    /// The node lacks the keyring that the partition has activated.
    Missing,
    /// The node has a keyring for persons, and the partition has activated none.
    Inactive,
    /// The last destruction of a key has failed.
    NotWritten,
}

impl KeyringDefect {
    pub(crate) fn find(status: &Status, rows: &dyn Keyspace) -> Option<KeyringDefect> {
        let sealing = Sealing::read(rows).ok()?;
        match rows.person_keys().filter(|keys| sealing.accepts(keys)) {
            None => sealing.is_protected(None).then_some(KeyringDefect::Missing),
            keys if sealing.generation == 0 && !sealing.is_protected(keys) => {
                Some(KeyringDefect::Inactive)
            }
            Some(_) => (status.keyring_failures > 0).then_some(KeyringDefect::NotWritten),
        }
    }
}

/// Returns the reason why a node without the activated keyring is not ready.
pub(crate) fn missing_keyring(rows: &dyn Keyspace) -> Option<String> {
    let sealing =
        Sealing::read(rows).ok().filter(|it| it.is_keyring_missing(rows.person_keys()))?;
    Some(format!(
        "this node lacks the keyring {:016x} for personal fields; copy it from another node, set \
         keyring and master_key, and restart (see docs/operate/persons.md)",
        sealing.keyring
    ))
}

/// Warns once in a process: at its start, or after the push that marks the first field.
pub(crate) fn warn_of_public_keys(service: &dyn Service, rows: &dyn Keyspace) {
    static WARNING: Once = Once::new();
    if !WARNING.is_completed()
        && service.personal_fields().is_some()
        && rows.person_keys().is_none()
        && Sealing::read(rows) == Ok(Sealing::default())
    {
        WARNING.call_once(|| tracing::warn!("the schema has personal fields, but the node has no keyring, so no erasure reaches \
                 its files and backups; run `keyring setup` before production (see docs/operate/persons.md)"));
    }
}
