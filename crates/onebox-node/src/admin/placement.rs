//! Reads the plan of a cluster with the setting `replicas`, and lets its nodes leave and return.

use onebox_admin::{Departure, Empty, GetPlan, Plan};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::placement::roster::{Roster, RosterChange};

use crate::admin::client::{AdminClient, LEADER_RETRY_INTERVAL, decode};
use crate::admin::error::OperationError::{self, Unavailable, Unconfirmed};
use crate::admin::{Address, Command, Operator};
use crate::peers::placement_wire::SetLeaving;
use crate::peers::wire::RequestBody;

/// The number of consecutive plans with an obstacle after which a removal fails. An election is shorter.
const BLOCKED_PLANS_MAX: u32 = 20;

impl AdminClient<'_> {
    pub(super) async fn plan(self, at: &Address) -> Result<Plan, OperationError> {
        let response = self.response_of_leader(at, &RequestBody::Plan(())).await?;
        serde_json::from_slice(&response)
            .map_err(|error| Unavailable(format!("invalid plan: {error}")))
    }

    /// Returns the roster before a change.
    pub async fn roster(
        self,
        at: &Address,
        change: RosterChange,
    ) -> Result<Roster, OperationError> {
        let first = AdminClient { partition: 0, ..self };
        let request = RequestBody::from(PartitionCommand::Roster(change));
        decode(&first.response_of_leader(at, &request).await?)
    }

    pub(super) async fn set_leaving(
        self,
        at: &Address,
        request: SetLeaving,
    ) -> Result<(), OperationError> {
        let (status, node) = (self.status(at).await?, request.node);
        let known = status.known_node(node).ok_or_else(|| unknown(node))?;
        let response = self.request(&at.of_member(known), RequestBody::SetLeaving(request)).await?;
        self.response_of(response.response.reply).map(drop)
    }

    /// Lets a running node give its replicas away. Removes those of any other node at once.
    pub(super) async fn begin_departure(
        self,
        at: &Address,
        node: u64,
    ) -> Result<Departure, OperationError> {
        let (id, status) = (format!("{node:x}"), self.status(at).await?);
        if !status.is_connected(node) {
            let nodes = self.plan(at).await?.nodes;
            let removal = RosterChange { removed: vec![node], ..RosterChange::default() };
            if nodes.iter().all(|it| it.id != id) {
                let before = self.roster(at, removal).await?;
                let is_known = status.known_node(node).is_some();
                return if is_known || before.nodes.contains_key(&node) {
                    Ok(Departure::default())
                } else {
                    Err(unknown(node))
                };
            }
            self.execute_in_all(at, Command::Remove(node)).await?;
            self.roster(at, removal).await.map_err(OperationError::after_effect)?;
            return Ok(Departure::default());
        }
        self.set_leaving(at, SetLeaving { node, is_leaving: true }).await?;
        Ok(Departure { is_leaving: true })
    }
}

impl Operator<'_> {
    /// Waits until a leaving node has no replicas. `progress` receives their number.
    pub(super) fn await_departure(
        &self,
        node: u64,
        progress: &mut dyn FnMut(usize),
    ) -> Result<(), OperationError> {
        let (id, status) = (format!("{node:x}"), self.status(0).map_err(Unconfirmed)?);
        let mut blocked = 0;
        loop {
            let Plan { nodes, obstacles, .. } =
                self.try_call(GetPlan, Empty {}).map_err(OperationError::after_effect)?;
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
                return Err(Unconfirmed(format!(
                    "node {id} still holds the partitions {:?}: {reason}. The removal continues by \
                     itself; `cluster add {id}` cancels it",
                    own.partitions
                )));
            }
            progress(own.partitions.len());
            std::thread::sleep(LEADER_RETRY_INTERVAL);
        }
    }
}

fn unknown(node: u64) -> OperationError {
    OperationError::rejected(format!(
        "node {node:x} is not in the cluster; `cluster plan` lists the nodes"
    ))
}
