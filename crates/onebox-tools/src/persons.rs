//! Erases a person, waits for the confirmations of all nodes, and signs them as a receipt. Also
//! activates a keyring in a cluster without encryption.

use std::time::{Duration, Instant};

use onebox_admin::{
    ActivateKeyring, ConfirmPersonErasure, DestroyedKey, ErasePerson, ErasedPerson, GetPerson,
    KeyringId, PersonErasure, PersonId, PersonKeys,
};
use onebox_node::Keyring;
use onebox_node::admin::{OperationError, Operator};
use onebox_node::machine::clocks::Clocks;
use onebox_service::Timestamp;

use super::erasure::{await_confirmations, sign, waiting_for};

/// A person in the tenant of an operator.
#[derive(Clone, Copy)]
pub struct Person<'p> {
    /// The cluster and the tenant.
    pub operator: &'p Operator<'p>,
    /// The id, as text.
    pub id: &'p str,
    /// The kind, which is optional while the schema has only one.
    pub kind: Option<&'p str>,
}

impl Person<'_> {
    /// Returns the status in the rows of the tenant, and in the keyring of each node.
    ///
    /// # Errors
    /// The tenant does not exist, the schema has no such kind or id, or a partition has no leader.
    pub fn status(self) -> Result<PersonKeys, OperationError> {
        self.operator.try_call(GetPerson, self.named())
    }

    /// Hides the values of the person, in a cluster without a keyring.
    ///
    /// # Errors
    /// The tenant does not exist, or the cluster has a keyring.
    pub fn erase_rows(self) -> Result<(), OperationError> {
        self.begin(None).map(drop)
    }

    /// Erases the person, and returns the receipt. `progress` receives the reason of each wait.
    /// `search` runs after the erasure, and returns the lines about the values that files hold.
    ///
    /// # Errors
    /// The tenant does not exist, the keyring differs, or a node has not confirmed in time.
    pub fn erase(
        self,
        timeout: Duration,
        progress: &mut dyn FnMut(&str),
        search: &mut dyn FnMut() -> String,
    ) -> Result<String, OperationError> {
        let Operator { schema, settings, tenant, .. } = *self.operator;
        let tree = Keyring::open(schema, settings).map_err(OperationError::rejected)?.tree();
        let tree = tree.ok_or(OperationError::rejected(
            "the receipt needs the cluster's keyring; set keyring and master_key, or ONEBOX_DATA \
             after `keyring setup`. A cluster without a keyring keeps the data in its files; add \
             --rows-only to hide it nevertheless (see docs/operate/persons.md)",
        ))?;
        let cluster = self.operator.status(0).map_err(OperationError::Unavailable)?.cluster;
        let erased = self.begin(Some(tree.id()))?;
        let until = Instant::now() + timeout;
        let key = DestroyedKey { key: erased.key, keyring: format!("{:016x}", tree.id()) };
        let confirm = || self.operator.try_call(ConfirmPersonErasure, key.clone());
        let first = confirm().or_else(waiting_for)?;
        let confirmed = await_confirmations(first, until, progress, confirm)?;
        let kind = erased.kind.map(|kind| format!("kind: {kind}\n")).unwrap_or_default();
        let mut text = format!(
            "receipt of erasure\nperson: {:?}\n{kind}tenant: {tenant}\nservice: {}\n\
             cluster: {cluster}\nerased at {}, key destroyed\n{confirmed}",
            self.id, schema.service, erased.erased_at,
        );
        text += "not covered: the id, and values from fields that are not marked as personal\n";
        if erased.has_personal_fields {
            text += "not searched: results of transactions from before their mark\n";
            text += &search();
        } else {
            text +=
                "NOT COVERED: all present fields, because the schema marks no field as personal\n";
        }
        if let Some(time) = erased.keyring_active_since {
            text += &format!("keyring active since {time}\n");
        }
        text += &format!("complete: {}\n", Timestamp::from(Clocks::start().read().wall));
        Ok(sign(&tree, text))
    }

    fn begin(self, keyring: Option<u64>) -> Result<ErasedPerson, OperationError> {
        let (PersonId { person, kind }, rows_only) = (self.named(), keyring.is_none());
        let keyring = keyring.map(|id| format!("{id:016x}")).unwrap_or_default();
        self.operator.try_call(ErasePerson, PersonErasure { person, kind, keyring, rows_only })
    }

    fn named(self) -> PersonId {
        PersonId { person: self.id.to_owned(), kind: self.kind.map(str::to_owned) }
    }
}

/// Lets the keyring of the settings seal all new personal values.
///
/// # Errors
/// A node is stopped, or runs without this keyring.
pub fn activate_keyring(operator: &Operator<'_>) -> Result<(), OperationError> {
    let tree =
        Keyring::open(operator.schema, operator.settings).map_err(OperationError::rejected)?.tree();
    let keyring = tree
        .ok_or(OperationError::rejected("there is no keyring; set keyring and master_key"))?
        .id();
    operator.try_call(ActivateKeyring, KeyringId { keyring: format!("{keyring:016x}") }).map(drop)
}
