//! Reads the plan of a cluster with the setting `replicas`, and lets its nodes leave and return.

use onebox_admin::Plan;
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::placement::roster::{Roster, RosterChange};
use onebox_service::Format;
use prost::Message;

use crate::admin::client::{AdminClient, LEADER_RETRY_INTERVAL, block_on};
use crate::admin::error::OperationError;
use crate::admin::{Address, Command, Operator};
use crate::peers::placement_wire::SetLeaving;
use crate::peers::wire::{ReplyMessage, RequestBody};

/// The number of consecutive plans with an obstacle after which a removal fails. An election is shorter.
const BLOCKED_PLANS_MAX: u32 = 20;

/// Like [`Command::Remove`] in a cluster with the setting `replicas`. `progress` receives the number of
/// replicas that the node still holds.
///
/// # Errors
/// The node is unknown, or its replicas cannot move.
pub fn remove_placed(
    operator: &Operator<'_>,
    node: u64,
    progress: &mut dyn FnMut(usize),
) -> Result<(), String> {
    block_on(operator.client().remove_placed(&operator.at, node, progress))
}

impl AdminClient<'_> {
    pub(super) async fn plan(self, at: &Address) -> Result<Plan, OperationError> {
        let response = self.response_of_leader(at, &RequestBody::Plan(())).await?;
        serde_json::from_slice(&response).map_err(|error| format!("invalid plan: {error}").into())
    }

    /// Returns the roster before a change, or `None` if the format of the cluster has no roster.
    pub async fn roster(
        self,
        at: &Address,
        change: RosterChange,
    ) -> Result<Option<Roster>, String> {
        let first = AdminClient { partition: 0, ..self };
        if first.status(at).await?.format < Format::V5 {
            return Ok(None);
        }
        let request = RequestBody::from(PartitionCommand::Roster(change));
        let response = response_of(Some(first.ask_leader(at, &request).await?))?;
        Roster::decode(&response[..]).map(Some).map_err(|error| format!("invalid roster: {error}"))
    }

    pub(super) async fn set_leaving(self, at: &Address, request: SetLeaving) -> Result<(), String> {
        let (status, node) = (self.status(at).await?, request.node);
        let known = status.known_node(node).ok_or_else(|| unknown(node))?;
        let response = self.request(&at.of_member(known), RequestBody::SetLeaving(request)).await?;
        response_of(response.response.reply).map(drop)
    }

    /// Waits until a running node has given its replicas away. Removes those of any other node at once.
    pub(super) async fn remove_placed(
        self,
        at: &Address,
        node: u64,
        progress: &mut dyn FnMut(usize),
    ) -> Result<(), String> {
        let (id, status) = (format!("{node:x}"), self.status(at).await?);
        if !status.is_connected(node) {
            let nodes = self.plan(at).await?.nodes;
            let removal = RosterChange { removed: vec![node], ..RosterChange::default() };
            let Some(own) = nodes.iter().find(|it| it.id == id) else {
                let before = self.roster(at, removal).await?.unwrap_or_default();
                let is_known = status.known_node(node).is_some();
                return if is_known || before.nodes.contains_key(&node) {
                    Ok(())
                } else {
                    Err(unknown(node))
                };
            };
            // A removed node deletes its replicas when it returns.
            for &partition in own.partitions.iter().filter(|_| own.condition != "lost") {
                let (_, held) = AdminClient { partition, ..self }.holder(at).await?;
                if held.events_missing > 0 || held.node == node {
                    return Err(format!(
                        "node {id} may have the only copy of old events of partition {partition}; \
                         start it, or wait until `cluster plan` shows it as lost"
                    ));
                }
            }
            self.execute_in_all(at, Command::Remove(node)).await?;
            return self.roster(at, removal).await.map(drop);
        }
        self.set_leaving(at, SetLeaving { node, is_leaving: true }).await?;
        let mut blocked = 0;
        loop {
            let Plan { nodes, obstacles, .. } = self.plan(at).await?;
            let Some(own) = nodes.iter().find(|it| it.id == id) else { return Ok(()) };
            // A partition without a leader may have members that the plan lacks.
            let is_whole =
                nodes.iter().map(|it| it.leads.len()).sum::<usize>() == status.partitions as usize;
            if own.condition == "leaving" && own.partitions.is_empty() && is_whole {
                return Ok(());
            }
            blocked =
                if own.condition == "leaving" && obstacles.is_empty() { 0 } else { blocked + 1 };
            if blocked > BLOCKED_PLANS_MAX {
                let reason =
                    obstacles.first().cloned().unwrap_or(format!("it is {}", own.condition));
                return Err(format!(
                    "node {id} still holds the partitions {:?}: {reason}. The removal continues by \
                     itself; `cluster add {id}` cancels it",
                    own.partitions
                ));
            }
            progress(own.partitions.len());
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
    }
}

fn unknown(node: u64) -> String {
    format!("node {node:x} is not in the cluster; `cluster plan` lists the nodes")
}

pub(super) fn response_of(reply: Option<ReplyMessage>) -> Result<Vec<u8>, String> {
    match reply {
        Some(ReplyMessage::Done(done)) => Ok(done.response),
        Some(ReplyMessage::Refused(refusal)) => Err(refusal.message),
        other => Err(format!("a node sent an unexpected reply: {other:?}")),
    }
}

pub fn decode_response<M: Message + Default>(reply: Option<ReplyMessage>) -> Result<M, String> {
    M::decode(&response_of(reply)?[..]).map_err(|error| error.to_string())
}
