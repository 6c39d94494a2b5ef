//! The ways in which the keyring of a node can fail its partition.

use onebox_replica::Status;
use onebox_service::Keyspace;
use onebox_service::person::Sealing;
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
