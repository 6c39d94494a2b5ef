//! Erases a tenant in all partitions, and collects the confirmations of all members.
//!
//! Invariant: the lines of a receipt exist only if each member of each partition has confirmed that it
//! has destroyed the keys. Each step can be repeated.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use onebox_admin::{Confirmations, EraseTenant, TenantErasure};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::erasure::peers::ForgetErased;
use onebox_replica::capabilities::erasure::{ErasureCommand, ErasureStatus};
use onebox_replica::capabilities::placement::roster::RosterChange;
use onebox_service::{Code, Time, Timestamp};
use onebox_store::keys::Keys;

use super::{Execute, Operator, Route};
use crate::admin::client::{AdminClient, STATUS_INTERVAL, complete, decode};
use crate::admin::error::refuse;
use crate::admin::text_values::id;
use crate::admin::{Address, ClusterStatus, KnownNode, OperationError};
use crate::peers::wire::{ReplyMessage, RequestBody};

pub(super) const ROUTES: &[Route] = &[Route::of(EraseTenant)];

/// The time after which a call returns what it waits for.
const WAIT_TIME_MAX: Duration = Duration::from_secs(2);

impl Execute for EraseTenant {
    fn execute(
        operator: &Operator<'_>,
        it: TenantErasure,
    ) -> Result<Confirmations, OperationError> {
        let (erasure, first) =
            (Erasure { tenant: &it.tenant, at: &operator.at }, operator.client());
        complete(async {
            let partitions = first.status(erasure.at).await?.partitions;
            let clients = Vec::from_iter((0..partitions).map(|it| operator.client_of(it)));
            erasure.check(&clients, id("keyring", &it.keyring)?, it.rows_only).await?;
            let work = if it.rows_only { "erase a tenant" } else { "destroy a key" };
            first.refuse_in_copy(erasure.at, work).await?;
            for client in &clients {
                let begun = client.response_of_leader(erasure.at, &erasure.request(true)).await;
                begun.map_err(|it| if client.partition > 0 { it.after_effect() } else { it })?;
            }
            Ok(confirmations(erasure.finish(&clients).await))
        })
    }
}

/// Converts the lines of a receipt, or the reason why there are none yet.
pub(super) fn confirmations(text: Result<String, String>) -> Confirmations {
    let lines = text.iter().flat_map(|text| text.lines().map(str::to_owned)).collect();
    Confirmations { lines, waits_for: text.err() }
}

#[derive(Clone, Copy)]
struct Erasure<'e> {
    tenant: &'e str,
    at: &'e Address,
}

impl Erasure<'_> {
    /// Checks all partitions before the first change.
    async fn check(
        self,
        clients: &[AdminClient<'_>],
        keyring: u64,
        rows_only: bool,
    ) -> Result<(), OperationError> {
        let (name, mut exists) = (self.tenant, false);
        for client in clients {
            let reply = client.ask_leader(self.at, &self.request(false)).await;
            let status = status_of(*client, Some(reply.map_err(OperationError::of_read)?))?;
            let same = Keys::compare_ids(status.keyring, keyring, "the node");
            same.map_err(|fault| OperationError::rejected(fault.to_string()))?;
            if status.is_moving {
                let message = format!("tenant {name:?} is moving; wait for the move, or cancel it");
                return Err(OperationError::rejected(message));
            }
            exists |= !status.ids.is_empty();
        }
        match (exists, keyring != 0, rows_only) {
            (false, ..) => refuse(
                Code::NotFound,
                format!("there is no tenant {name:?}; `tenant list` prints all"),
            ),
            (true, false, false) => Err(OperationError::rejected(format!(
                "the cluster has no encryption, so its log, archive and backups would keep the data \
                 of {name:?}; add --rows-only to delete the tenant nevertheless"
            ))),
            (true, true, true) => {
                Err(OperationError::rejected("--rows-only is for clusters without encryption"))
            }
            (true, true, false) | (true, false, true) => Ok(()),
        }
    }

    /// Waits briefly for all members, and then ends the erasure. Returns the lines of the receipt.
    async fn finish(self, clients: &[AdminClient<'_>]) -> Result<String, String> {
        let (mut text, partitions) = (String::new(), clients.len() as u32);
        let until = Instant::now() + WAIT_TIME_MAX;
        for &client in clients {
            text += &loop {
                match self.confirm(client).await {
                    Err(_) if Instant::now() < until => tokio::time::sleep(STATUS_INTERVAL).await,
                    result => {
                        break result
                            .map_err(|why| format!("partition {}: {why}", client.partition))?;
                    }
                }
            };
        }
        clients[0].confirm_partitions(self.at, partitions).await?;
        for &client in clients {
            self.forget(client, partitions).await?;
        }
        Ok(text)
    }

    /// Removes the outboxes and inboxes that the tenants of a partition have for the erased one.
    async fn forget(self, client: AdminClient<'_>, partitions: u32) -> Result<(), OperationError> {
        let mut command = ForgetErased { tenant: self.tenant.to_owned(), partitions, first: 0 };
        loop {
            let request = PartitionCommand::ForgetErased(command.clone()).into();
            command.first = decode(&client.response_of_leader(self.at, &request).await?)?;
            if command.first == 0 {
                return Ok(());
            }
        }
    }

    /// Returns the lines of the receipt, if all members have confirmed.
    async fn confirm(self, client: AdminClient<'_>) -> Result<String, String> {
        let (holder, cluster) = client.holder(self.at).await?;
        let (mut lines, mut status) = (String::new(), ErasureStatus::default());
        for node in cluster.voters.iter().chain(&cluster.learners) {
            let known = cluster.known_node(*node);
            let known = known.ok_or_else(|| format!("node {node:x} has no address"))?;
            let address = &known.address;
            let at = &match *node == cluster.node {
                true => holder.clone(),
                false => self.at.of_member(known),
            };
            let reply = client.request(at, self.request(false)).await;
            let reply = reply.ok().filter(|reply| reply.hello.node == *node);
            let reply = reply.ok_or_else(|| format!("node {node:x} at {at} does not respond"))?;
            status = status_of(client, reply.response.reply)?;
            if !status.is_complete || status.began_at == 0 {
                return Err(format!("node {node:x} still has rows or keys of the tenant"));
            }
            lines += &format!("  confirmed by node {node:x} at {address}\n");
        }
        if !status.ids.is_empty() {
            lines += &self.confirm_others(client, &cluster, &status).await?;
        }
        // The first status may be older than the erasure.
        let now = client.status(&holder).await?;
        let is_stable = now.is_member(now.node) && !now.is_changing;
        if !is_stable || (now.voters, now.learners) != (cluster.voters, cluster.learners) {
            return Err(format!("the members are changing, or {} is not a member", self.at));
        }
        let (partition, began) = (client.partition, Timestamp::from(Time(status.began_at)));
        let uncovered = match status.is_restored {
            true => "  not covered: a creation or arrival of the tenant that a restore discarded\n",
            false => "",
        };
        lines += uncovered;
        Ok(match &status.ids[..] {
            [] => format!("partition {partition}: never had the tenant\n{uncovered}"),
            ids => format!(
                "partition {partition}: blocked at {began}, rows deleted, keys {ids:?} destroyed\n{lines}"
            ),
        })
    }

    /// Like [`Self::confirm`], for the nodes that hold only other partitions. Their keyrings have the keys,
    /// too, and they may not have deleted a former replica yet.
    async fn confirm_others(
        self,
        client: AdminClient<'_>,
        cluster: &ClusterStatus,
        erased: &ErasureStatus,
    ) -> Result<String, String> {
        let (mut lines, mut nodes) = (String::new(), BTreeSet::new());
        for partition in 0..cluster.partitions {
            let (_, status) = AdminClient { partition, ..client }.holder(self.at).await?;
            nodes.extend(status.voters.into_iter().chain(status.learners));
        }
        let belongs =
            |it: &&KnownNode| nodes.contains(&it.node) || (cluster.is_placed && it.is_connected);
        for known in cluster.known.iter().filter(belongs).filter(|it| !cluster.is_member(it.node)) {
            let KnownNode { node, address, .. } = known;
            let reply = client.request(&self.at.of_member(known), self.request(false)).await;
            let reply = reply.ok().filter(|reply| reply.hello.node == *node);
            let reply =
                reply.ok_or_else(|| format!("node {node:x} at {address} does not respond"))?;
            let status = status_of(client, reply.response.reply)?;
            let has_keys =
                status.keyring != 0 && erased.ids.iter().any(|id| !status.ids.contains(id));
            if has_keys || !status.is_complete {
                return Err(format!("node {node:x} still has rows or keys of the tenant"));
            }
            lines += &format!("  confirmed by node {node:x} at {address}\n");
        }
        if cluster.is_placed && erased.keyring != 0 {
            let confirmed =
                BTreeSet::from_iter(cluster.known.iter().filter(belongs).map(|it| it.node));
            lines += &list_unconfirmed(client, self.at, &confirmed).await?;
        }
        Ok(lines)
    }

    fn request(self, begins: bool) -> RequestBody {
        RequestBody::Erasure(ErasureCommand { tenant: self.tenant.to_owned(), begins })
    }
}

/// Returns the lines for stopped nodes without a replica. The erasure does not wait for them,
/// because a lost node may never return.
pub(super) async fn list_unconfirmed(
    client: AdminClient<'_>,
    at: &Address,
    confirmed: &BTreeSet<u64>,
) -> Result<String, String> {
    let roster = client.roster(at, RosterChange::default()).await?;
    let mut lines = String::new();
    for (node, address) in &roster.nodes {
        if !confirmed.contains(node) {
            lines += &format!(
                "  NOT CONFIRMED: node {node:x} at {address} is stopped, and may have the keys\n"
            );
        }
    }
    Ok(lines)
}

fn status_of(
    client: AdminClient<'_>,
    reply: Option<ReplyMessage>,
) -> Result<ErasureStatus, OperationError> {
    decode(&client.response_of(reply)?)
}
