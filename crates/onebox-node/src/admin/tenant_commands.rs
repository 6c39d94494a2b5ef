//! Sends the command of a capability to the partition that serves a tenant.

use onebox_client::home_partition;
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::timers::{TimerAction, TimerCommand};
use onebox_service::WRONG_PARTITION;
use prost::Message;

use crate::admin::Operator;
use crate::admin::client::{CHANGE_QUERIES_MAX, STATUS_INTERVAL, complete, decode};
use crate::admin::error::OperationError;
use crate::peers::wire::{ReplyMessage, RequestBody};

impl Operator<'_> {
    /// Sends a command to the leader of the tenant's partition. Returns the response.
    ///
    /// # Errors
    /// The leader refused the command, or no leader answered.
    ///
    /// # Panics
    /// The command concerns the whole partition. [`Self::command_all`] sends those.
    pub fn command<R: Message + Default>(
        &self,
        command: PartitionCommand,
    ) -> Result<R, OperationError> {
        decode(&complete(send(self, command.into()))?)
    }

    /// Like [`Self::command`], for the leader of a partition.
    pub(super) fn command_in<R: Message + Default>(
        &self,
        partition: u32,
        command: PartitionCommand,
    ) -> Result<R, OperationError> {
        let client = self.client_of(partition);
        let reply = complete(client.ask_leader(&self.at, &command.into()))?;
        decode(&client.response_of(Some(reply))?)
    }
}

pub(super) async fn send(
    operator: &Operator<'_>,
    body: RequestBody,
) -> Result<Vec<u8>, OperationError> {
    let Operator { at: ref address, tenant, .. } = *operator;
    let status = operator.client().status(address).await?;
    let mut partition = home_partition(tenant, status.homes);
    // Every partition would accept the default tenant, which never leaves its home.
    let may_detour = status.is_placed && tenant != "default";
    for _ in 0..CHANGE_QUERIES_MAX {
        let expected = operator.client_of(partition);
        if may_detour && expected.leader(address).await?.is_none() {
            partition = search(operator, status.partitions).await.unwrap_or(partition);
        }
        let client = operator.client_of(partition);
        match client.ask_leader(address, &body).await? {
            ReplyMessage::Done(done) => return Ok(done.response.to_vec()),
            ReplyMessage::Refused(refusal) => {
                // The tenant has moved.
                let other = refusal.detail[..].try_into().map(u32::from_be_bytes);
                match other.ok().filter(|other| *other != partition) {
                    Some(other) if refusal.kind == WRONG_PARTITION => partition = other,
                    _ => return Err(OperationError::Refused(refusal.refusal(client.schema))),
                }
            }
            other => return client.response_of(Some(other)),
        }
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
    Err(OperationError::Unavailable("the tenant is moving to another partition; retry".to_owned()))
}

/// Returns the partition of a tenant, among the first `count`, if that partition has a leader.
async fn search(operator: &Operator<'_>, count: u32) -> Option<u32> {
    // This read succeeds only in the partition of the tenant, and every release has it.
    let probe = RequestBody::from(PartitionCommand::Timers(TimerCommand {
        tenant: operator.tenant.to_owned(),
        action: TimerAction::List as i32,
        ..TimerCommand::default()
    }));
    for partition in 0..count {
        let client = operator.client_of(partition);
        if let Ok(Some(leader)) = client.leader(&operator.at).await
            && let Ok(found) = client.request(&leader.address, probe.clone()).await
            && matches!(found.response.reply, Some(ReplyMessage::Done(_)))
        {
            return Some(partition);
        }
    }
    None
}
