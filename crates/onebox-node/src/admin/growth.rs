//! Adds partitions to a cluster, and confirms their number.

use onebox_admin::{CountPartitions, Empty};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::growth::{Growth, GrowthCommand};
use onebox_service::Code;

use crate::admin::client::{AdminClient, complete, decode};
use crate::admin::error::{OperationError, refuse};
use crate::admin::{Address, Operator};

/// Adds partitions until the cluster has `total`. Returns the number of partitions that accept
/// tenants; repeat the call until that is `total`.
///
/// # Errors
/// The cluster has more partitions, or the leader of the first one refused or did not respond.
pub(super) fn add_partitions(
    client: AdminClient<'_>,
    at: &Address,
    total: u32,
) -> Result<u32, OperationError> {
    complete(async {
        let status = client.status(at).await?;
        if total > status.partitions {
            client.refuse_in_copy(at, "add partitions").await?;
        }
        let growth = client.grow(at, GrowthCommand::add(status.homes, total)).await?;
        match growth.partitions().max(status.homes) {
            all if all > total => refuse(
                Code::FailedPrecondition,
                format!(
                    "the cluster has {all} partitions already, and none can be removed; name a total above {all}"
                ),
            ),
            _ => Ok(growth.open.max(status.homes).min(status.partitions)),
        }
    })
}

impl AdminClient<'_> {
    async fn grow(self, at: &Address, command: GrowthCommand) -> Result<Growth, OperationError> {
        let response =
            self.response_of_leader(at, &PartitionCommand::Growth(command).into()).await?;
        decode(&response)
    }

    /// Asks the first leader for the number of partitions.
    pub(super) async fn count_partitions(self, at: &Address) -> Result<u32, OperationError> {
        let first = AdminClient { partition: 0, ..self };
        let status = first.status(at).await?;
        let growth = first.grow(at, GrowthCommand::default()).await;
        Ok(growth.map_err(OperationError::of_read)?.partitions().max(status.homes))
    }

    /// Like [`Operator::confirm_partitions`], within an operation.
    pub(super) async fn confirm_partitions(
        self,
        at: &Address,
        known: u32,
    ) -> Result<(), OperationError> {
        check_count(self.count_partitions(at).await?, known)
    }
}

impl Operator<'_> {
    /// Fails if the cluster has more than the `known` partitions. The node that has reported that
    /// number may lag, or partitions were added since.
    ///
    /// # Errors
    /// It has more, or the first partition has no leader.
    pub fn confirm_partitions(&self, known: u32) -> Result<(), OperationError> {
        check_count(self.try_call(CountPartitions, Empty {})?.total, known)
    }
}

fn check_count(total: u32, known: u32) -> Result<(), OperationError> {
    if total > known {
        let message = "the cluster has added partitions meanwhile; repeat the command";
        return Err(OperationError::Unavailable(message.to_owned()));
    }
    Ok(())
}
