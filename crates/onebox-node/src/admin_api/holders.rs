//! Takes an operation to the node on which it runs, and collects the problems of the partitions that
//! this node does not hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_admin::{Declaration, Plan, Problem, RunsOn};
use onebox_gateway::AdminRequest;
use onebox_service::Outcome;
use onebox_service::attempt::Reply;
use tokio::task::JoinSet;

use super::limits::REPORT_TIME_MAX;
use super::{AdminApi, problems, relay};
use crate::machine::mutex::lock;
use crate::partitions::node_report::name;
use crate::partitions::tenant_search::remote_partition;
use crate::peers::wire::RequestBody;

impl AdminApi {
    /// Executes an operation on another node. Returns `None` if this node executes it.
    pub(super) async fn forward(
        &self,
        operation: &Declaration,
        request: &AdminRequest,
    ) -> Outcome<Option<Vec<u8>>> {
        use RunsOn::*;
        // A request that names this node has been forwarded already.
        let named = match operation.runs_on {
            NamedNode | TenantReplica | AllPartitions => relay::named_node(request)?,
            ThisNode | AnyNode | NamedReplica | TenantLeader | FirstLeader | AllLeaders => {
                return Ok(None);
            }
        };
        if named.is_some_and(|node| node != self.peers.local_node()) {
            return self.relay.pass_on(operation, request.clone()).await.map(Some);
        }
        let (is_placed, is_forwarded) = (self.partitions.first().is_placed(), named.is_some());
        if is_placed && operation.runs_on == AllPartitions && !is_forwarded {
            self.relay.broadcast(request);
        }
        if !is_placed || operation.runs_on != TenantReplica {
            return Ok(None);
        }
        let Some(handle) = remote_partition(&self.partitions, &request.tenant).await else {
            return Ok(None);
        };
        let leader =
            handle.overview().leader.filter(|_| !is_forwarded).ok_or_else(|| handle.no_holder())?;
        let mut request = request.clone();
        request.parameters.insert("node".to_owned(), name(leader));
        self.relay.pass_on(operation, request).await.map(Some)
    }

    /// Returns the problems with the deliveries, timers and runs of some local partitions.
    pub(super) fn stuck_work(&self, partitions: &[u32]) -> Vec<Problem> {
        let handles = self.partitions.all().filter(|it| match partitions {
            [] => !it.is_remote(),
            named => named.contains(&it.partition),
        });
        let stuck = Vec::from_iter(handles.map(|it| lock(&it.stuck).clone()));
        problems::of_census(
            &stuck,
            crate::program::name_of(&**self.partitions.service()),
            &self.address(),
        )
    }

    /// Returns those problems of all partitions.
    pub(super) async fn all_stuck_work(&self, request: &AdminRequest) -> Vec<Problem> {
        let (mut local, mut by_leader) = (Vec::new(), BTreeMap::<u64, Vec<String>>::new());
        for handle in self.partitions.all() {
            if !handle.is_remote() {
                local.push(handle.partition);
            } else if let Some(leader) = handle.overview().leader {
                by_leader.entry(leader).or_default().push(handle.partition.to_string());
            }
        }
        let fetches = JoinSet::from_iter(by_leader.into_iter().map(|(leader, partitions)| {
            let parameters = [("node", name(leader)), ("partitions", partitions.join(","))];
            let parameters = parameters.map(|(name, value)| (name.to_owned(), value)).into();
            let request = AdminRequest { name: "stuck".to_owned(), parameters, ..request.clone() };
            let relay = Arc::clone(&self.relay);
            async move { (leader, relay.forward_within(request, REPORT_TIME_MAX).await) }
        }));
        let mut problems = self.stuck_work(&local);
        // A node without a response has a problem of its own in the list.
        for response in BTreeMap::from_iter(fetches.join_all().await).into_values().flatten() {
            problems.extend(serde_json::from_slice::<Vec<Problem>>(&response).unwrap_or_default());
        }
        problems
    }

    /// Returns `None` without the setting `replicas`, or if the planner does not respond.
    pub(super) async fn plan(&self) -> Option<Plan> {
        let own = lock(&self.partitions.placement.get()?.plan).clone();
        if own.is_some() {
            return own;
        }
        let first = self.partitions.first();
        let reply = first.request(first.overview().leader?, RequestBody::Plan(()));
        match tokio::time::timeout(REPORT_TIME_MAX, reply).await {
            Ok(Reply::Done { response, .. }) => serde_json::from_slice(&response).ok(),
            Ok(_) | Err(_) => None,
        }
    }
}
