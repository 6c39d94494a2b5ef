//! Creates a cluster on a node that belongs to none.

use onebox_service::attempt::Reply;

use crate::admin::Operator;
use crate::admin::client::{CHANGE_QUERIES_MAX, STATUS_INTERVAL, block_on};
use crate::admin::status::ClusterStatus;
use crate::peers::AdminResponse;
use crate::peers::wire::{CreateClusterMessage, RequestBody};

/// The options of [`create_cluster`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NewCluster {
    /// The number of partitions. 0 selects the node's setting `partitions`.
    pub partitions: u32,
    /// Creates the cluster even if peers are unreachable. The operator must know that these peers
    /// belong to no cluster.
    pub force: bool,
}

/// Creates a cluster on the node at a peer address. Returns the status once the node serves
/// requests. The peers of the node join the cluster by themselves.
///
/// # Errors
/// The node or one of its peers belongs to a cluster, or is unreachable.
pub fn create_cluster(
    operator: &Operator<'_>,
    NewCluster { partitions, force }: NewCluster,
) -> Result<ClusterStatus, String> {
    let address = &operator.at;
    if address.has_url() {
        return Err("a node without a cluster has no API keys and no admin API; name its peer \
                    address, like 10.0.0.1:7400, with --at"
            .to_owned());
    }
    let client = operator.client();
    let body = RequestBody::CreateCluster(CreateClusterMessage { partitions, force });
    block_on(async {
        let AdminResponse { response, .. } = client.request(address, body).await?;
        match response.reply.map(|reply| reply.decode(operator.schema)) {
            Some(Ok(Reply::Done { .. })) => {}
            Some(Ok(Reply::Refused(refusal))) => return Err(refusal.message),
            other => return Err(format!("{address} sent an unexpected reply: {other:?}")),
        }
        let mut last_error = String::new();
        for _ in 0..CHANGE_QUERIES_MAX {
            match client.status(address).await {
                Ok(status) => return Ok(status),
                // The node is still opening its partitions.
                Err(error) => last_error = error.into(),
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        Err(format!("the cluster exists, but the node does not serve it: {last_error}"))
    })
}
