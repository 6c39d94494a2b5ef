//! The operations that consist of one request to one node. Each is written once: the node at a URL
//! sends that request for its route, and a verb sends it to any other address.

use onebox_admin::{
    Chunk, CopyKeyring, DrainNode, DrainedNode, Empty, FencePartition, NodeName, Operation,
    PartitionFence, RecoverReplica, RecoveryStep,
};
use onebox_replica::{PartitionCommand, TimelineId};

use super::client::AdminClient;
use super::text_values::{base64, id, message};
use super::url_client::UrlClient;
use super::{Address, ClusterStatus, Command, OperationError};
use crate::access::client_ids::timeline_of;
use crate::directory::identity::parse_cluster_name;
use crate::peers::AdminResponse;
use crate::peers::legacy::{AdminCommand, AdminCommandKind};
use crate::peers::wire::RequestBody;

/// An operation with one request.
pub trait Ask: Operation {
    /// Returns the partition and the request.
    ///
    /// # Errors
    /// A field is invalid.
    fn encode(request: &Self::Request) -> Result<(u32, RequestBody), OperationError>;

    /// Checks that the request is meant for the node with this status.
    ///
    /// # Errors
    /// It is meant for another node or cluster.
    fn check(_: &Self::Request, _: &ClusterStatus) -> Result<(), OperationError> {
        Ok(())
    }

    /// Converts the response of the node.
    fn decode(response: &[u8]) -> Self::Response;
}

impl AdminClient<'_> {
    /// Executes an operation on the node at an address. The field `node` may be empty.
    ///
    /// # Errors
    /// The node has refused, or has not responded.
    pub async fn ask<O: Ask>(
        self,
        at: &Address,
        operation: O,
        request: &O::Request,
    ) -> Result<O::Response, OperationError> {
        if let Some(client) = UrlClient::of(at)
            && let Some(response) =
                client.call(operation, "", request).await.map_err(|it| it.at(at))?
        {
            return Ok(response);
        }
        let (partition, body) = O::encode(request)?;
        let client = AdminClient { partition, ..self };
        let status = client.status(at).await?;
        O::check(request, &status)?;
        let AdminResponse { response, .. } =
            client.request(&at.pinned_to(status.node), body).await?;
        Ok(O::decode(&self.response_of(response.reply)?))
    }
}

impl Ask for CopyKeyring {
    fn encode(_: &NodeName) -> Result<(u32, RequestBody), OperationError> {
        Ok((0, RequestBody::Keyring(())))
    }

    fn decode(file: &[u8]) -> Chunk {
        Chunk { content: Some(base64(file)) }
    }
}

impl Ask for DrainNode {
    fn encode(drained: &DrainedNode) -> Result<(u32, RequestBody), OperationError> {
        Ok((0, Command::Drain(id("node", &drained.node)?).request()))
    }

    fn check(drained: &DrainedNode, status: &ClusterStatus) -> Result<(), OperationError> {
        if id::<u64>("node", &drained.node)? == status.node {
            return Ok(());
        }
        Err(OperationError::rejected(format!(
            "node {} no longer runs at {}; node {:x} runs there",
            drained.node,
            status.peer_address(),
            status.node
        )))
    }

    fn decode(_: &[u8]) -> Empty {
        Empty {}
    }
}

impl Ask for FencePartition {
    fn encode(fence: &PartitionFence) -> Result<(u32, RequestBody), OperationError> {
        let command = AdminCommand {
            kind: AdminCommandKind::Fence as i32,
            node: id("site", &fence.site)?,
            timeline: id("timeline", &fence.timeline)?,
            ..AdminCommand::default()
        };
        Ok((fence.partition, RequestBody::AdminCommand(command)))
    }

    fn check(fence: &PartitionFence, status: &ClusterStatus) -> Result<(), OperationError> {
        let timeline = TimelineId(id("timeline", &fence.timeline)?);
        if parse_cluster_name(&status.cluster).map(timeline_of) == Some(timeline) {
            return Ok(());
        }
        let cluster = &status.cluster;
        Err(OperationError::rejected(format!(
            "the cluster {cluster} does not have the timeline {timeline}"
        )))
    }

    fn decode(_: &[u8]) -> Empty {
        Empty {}
    }
}

impl Ask for RecoverReplica {
    fn encode(step: &RecoveryStep) -> Result<(u32, RequestBody), OperationError> {
        Ok((step.partition, PartitionCommand::Recovery(message("step", &step.step)?).into()))
    }

    fn decode(inspection: &[u8]) -> Chunk {
        Chunk { content: Some(base64(inspection)) }
    }
}
