//! Sends the command of a capability to the partition that serves a tenant.

use onebox_client::home_partition;
use onebox_replica::PartitionCommand;
use onebox_service::{Schema, WRONG_PARTITION};

use crate::admin::Address;
use crate::admin::client::{AdminClient, CHANGE_QUERIES_MAX, STATUS_INTERVAL, block_on};
use crate::peers::wire::{ReplyMessage, RequestBody};
use crate::settings::Settings;

/// Sends a command to the leader of the tenant's partition. Returns the response.
///
/// # Errors
/// The leader refused the command, or no leader answered.
///
/// # Panics
/// The command concerns the whole partition. [`command`](super::command) sends those.
pub fn command_tenant(
    schema: &Schema,
    settings: &Settings,
    address: &Address,
    tenant: &str,
    command: PartitionCommand,
) -> Result<Vec<u8>, String> {
    let body = RequestBody::from(command);
    block_on(async {
        let client = AdminClient { settings, schema, partition: 0 };
        let mut partition = home_partition(tenant, client.status(address).await?.homes);
        for _ in 0..CHANGE_QUERIES_MAX {
            let client = AdminClient { partition, ..client };
            match client.ask_leader(address, &body).await? {
                ReplyMessage::Done(done) => return Ok(done.response.to_vec()),
                ReplyMessage::Refused(refusal) => {
                    // The tenant has moved.
                    let other = refusal.detail[..].try_into().map(u32::from_be_bytes);
                    match other.ok().filter(|other| *other != partition) {
                        Some(other) if refusal.kind == WRONG_PARTITION => partition = other,
                        _ => return Err(refusal.message),
                    }
                }
                other => return Err(format!("the leader sent an unexpected reply: {other:?}")),
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        Err("the tenant is moving to another partition; retry".to_owned())
    })
}
