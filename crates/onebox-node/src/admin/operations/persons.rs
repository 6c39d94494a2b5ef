//! Erases a person, and collects the confirmations of all nodes. Also activates a keyring in a cluster
//! without encryption.
//!
//! Invariant: the lines of a receipt exist only if each member of each partition has confirmed that its
//! keyring lacks the key. Each step can be repeated.

use std::collections::{BTreeMap, BTreeSet};

use onebox_admin::{
    ActivateKeyring, ConfirmPersonErasure, Confirmations, DestroyedKey, Empty, ErasePerson,
    ErasedPerson, GetPerson, KeyringId, PersonErasure, PersonId, PersonKey, PersonKeys,
};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::persons::{KeyStatus, PersonAction, PersonCommand, PersonStatus};
use onebox_service::{Code, Time, Timestamp, person};

use super::tenant_erasure::{confirmations, list_unconfirmed};
use super::{Execute, Operator, Route};
use crate::admin::Address;
use crate::admin::OperationError::{self, Unavailable};
use crate::admin::client::{complete, decode};
use crate::admin::error::refuse;
use crate::admin::text_values::{base64, bytes, id};
use crate::partitions::node_report::name;

pub(super) const ROUTES: &[Route] = &[
    Route::of(ErasePerson),
    Route::of(ConfirmPersonErasure),
    Route::of(GetPerson),
    Route::of(ActivateKeyring),
];

impl Execute for ErasePerson {
    fn execute(operator: &Operator<'_>, it: PersonErasure) -> Result<ErasedPerson, OperationError> {
        let (client, keyring) = (operator.client(), id("keyring", &it.keyring)?);
        if it.rows_only == (keyring != 0) {
            return refuse(Code::InvalidArgument, "name either keyring or rowsOnly".to_owned());
        }
        // Partition 0 may be down while the tenant's partition serves.
        if !it.rows_only && complete(client.status(&operator.at))?.is_copy {
            complete(client.refuse_in_copy(&operator.at, "destroy a key"))?;
        }
        let named = Person { operator, id: &it.person, kind: it.kind.as_deref() };
        let status: PersonStatus = operator.command(named.command(PersonAction::Erase, keyring))?;
        let erased = named.as_in(&status);
        let has_kind = named.id != erased.id || named.kind.is_some();
        Ok(ErasedPerson {
            kind: has_kind.then(|| person::kind_and_id(erased.id).0.to_owned()),
            erased_at: text_of(status.erased_at.unwrap_or_default()),
            keyring_active_since: Some(status.activated_at).filter(|it| *it > 0).map(text_of),
            has_personal_fields: status.has_personal_fields,
            key: base64(erased.id.as_bytes()),
        })
    }
}

impl Execute for ConfirmPersonErasure {
    fn execute(operator: &Operator<'_>, it: DestroyedKey) -> Result<Confirmations, OperationError> {
        let (keyring, name) = (id("keyring", &it.keyring)?, bytes("key", &it.key)?);
        let erased = Person { operator, id: &String::from_utf8_lossy(&name), kind: None };
        complete(async { Ok(confirmations(erased.confirm(keyring).await)) })
    }
}

impl Execute for GetPerson {
    fn execute(operator: &Operator<'_>, it: PersonId) -> Result<PersonKeys, OperationError> {
        let named = Person { operator, id: &it.person, kind: it.kind.as_deref() };
        let status = named.read()?;
        let describe = |it: NodeKey| {
            let key = match it.status_in(status.keyring) {
                _ if status.keyring == 0 => "public",
                Ok(key) if key.is_destroyed => "destroyed",
                Ok(_) => "present",
                Err(_) => "unknown",
            };
            PersonKey { node: name(it.node), address: it.address, key: key.to_owned() }
        };
        let nodes = complete(named.as_in(&status).keys())?.into_iter().map(describe).collect();
        Ok(PersonKeys { erased_at: status.erased_at.map(text_of), nodes })
    }
}

impl Execute for ActivateKeyring {
    fn execute(operator: &Operator<'_>, it: KeyringId) -> Result<Empty, OperationError> {
        activate_keyring(operator, id("keyring", &it.keyring)?).map(|()| Empty {})
    }
}

fn text_of(time: u64) -> String {
    Timestamp::from(Time(time)).to_string()
}

/// A person in the tenant of an operator.
#[derive(Clone, Copy)]
struct Person<'p> {
    operator: &'p Operator<'p>,
    id: &'p str,
    kind: Option<&'p str>,
}

/// The key of a person on one node.
struct NodeKey {
    node: u64,
    address: String,
    /// `None` if the node does not respond.
    status: Option<KeyStatus>,
}

impl<'p> Person<'p> {
    fn read(self) -> Result<PersonStatus, OperationError> {
        self.operator.command(self.command(PersonAction::Read, 0))
    }

    /// Returns the person as the leader has identified it, because other nodes know no kinds.
    fn as_in<'s>(self, status: &'s PersonStatus) -> Person<'s>
    where
        'p: 's,
    {
        let id = if status.person.is_empty() { self.id } else { &status.person };
        Person { operator: self.operator, id, kind: None }
    }

    /// Returns the lines of the receipt, if all nodes have destroyed the key.
    async fn confirm(self, keyring: u64) -> Result<String, String> {
        let mut lines = String::new();
        let mut confirmed = BTreeSet::new();
        for key in self.keys().await? {
            if !key.status_in(keyring)?.is_destroyed {
                return Err(format!("{} still has the key", key.name()));
            }
            lines += &format!("  confirmed by {}\n", key.name());
            confirmed.insert(key.node);
        }
        if holders(self.operator).await?.keys().any(|node| !confirmed.contains(node)) {
            return Err("a node has joined meanwhile".to_owned());
        }
        let client = self.operator.client();
        if client.status(&self.operator.at).await?.is_placed {
            lines += &list_unconfirmed(client, &self.operator.at, &confirmed).await?;
        }
        Ok(lines)
    }

    async fn keys(self) -> Result<Vec<NodeKey>, OperationError> {
        let mut keys = Vec::new();
        for (node, (address, route)) in holders(self.operator).await? {
            let request = self.command(PersonAction::InspectKey, 0).into();
            let reply = self.operator.client().request(&route, request).await;
            let reply = reply.ok().filter(|reply| reply.hello.node == node);
            let response =
                reply.and_then(|it| self.operator.client().response_of(it.response.reply).ok());
            let status = response.and_then(|response| decode(&response).ok());
            keys.push(NodeKey { node, address, status });
        }
        Ok(keys)
    }

    fn command(self, action: PersonAction, keyring: u64) -> PartitionCommand {
        PartitionCommand::Person(PersonCommand {
            action: action as i32,
            tenant: self.operator.tenant.to_owned(),
            person: self.id.to_owned(),
            keyring,
            after: 0,
            kind: Some(self.kind.unwrap_or_default().to_owned()),
        })
    }
}

impl NodeKey {
    fn name(&self) -> String {
        format!("node {:x} at {}", self.node, self.address)
    }

    fn status_in(&self, keyring: u64) -> Result<&KeyStatus, String> {
        match &self.status {
            Some(status) if status.keyring == keyring => Ok(status),
            Some(_) => Err(format!("{} runs without the keyring {keyring:016x}", self.name())),
            None => Err(format!("{} does not respond", self.name())),
        }
    }
}

fn activate_keyring(operator: &Operator<'_>, keyring: u64) -> Result<(), OperationError> {
    let nobody = Person { operator, id: "", kind: None };
    complete(async {
        for key in nobody.keys().await? {
            key.status_in(keyring).map_err(|reason| {
                OperationError::rejected(format!(
                    "{reason}; restart it with a copy of the keyring, and repeat the command"
                ))
            })?;
        }
        let partitions = operator.client().status(&operator.at).await?.partitions;
        let request = nobody.command(PersonAction::ActivateKeyring, keyring).into();
        for partition in 0..partitions {
            let done =
                operator.client_of(partition).response_of_leader(&operator.at, &request).await;
            done.map_err(|error| if partition > 0 { error.after_effect() } else { error })?;
        }
        operator
            .client()
            .confirm_partitions(&operator.at, partitions)
            .await
            .map_err(OperationError::after_effect)
    })
}

/// Returns the members of all partitions and the running nodes without a replica, each with its peer
/// address and the route to it.
async fn holders(
    operator: &Operator<'_>,
) -> Result<BTreeMap<u64, (String, Address)>, OperationError> {
    let at = &operator.at;
    let mut holders = BTreeMap::new();
    let partitions = operator.client().status(at).await?.partitions;
    for partition in 0..partitions {
        // A follower may lack the newest member.
        let client = operator.client_of(partition);
        let leader = client.leader(at).await?;
        let leader =
            leader.ok_or_else(|| Unavailable(format!("partition {partition} has no leader")))?;
        let (leader, status) = client.holder(&leader.address).await?;
        let spare = status.known.iter().filter(|it| status.is_placed && it.is_connected);
        for &node in status.voters.iter().chain(&status.learners).chain(spare.map(|it| &it.node)) {
            let known = status.known_node(node);
            let known =
                known.ok_or_else(|| Unavailable(format!("node {node:x} has no address")))?;
            let route = if node == status.node { leader.clone() } else { at.of_member(known) };
            holders.entry(node).or_insert((known.address.clone(), route));
        }
    }
    operator.client().confirm_partitions(at, partitions).await?;
    Ok(holders)
}
