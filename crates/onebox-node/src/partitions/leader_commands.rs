//! Repeats a command until the leader of a partition executes or refuses it.

use std::time::Duration;

use onebox_replica::PartitionCommand;
use onebox_service::attempt::Reply;
use onebox_service::{Code, Refusal};
use prost::Message;
use tokio::time::Instant;

use crate::partition::handle::{PartitionHandle, refusal_of};

/// The interval between two queries for a request status while the partition has no leader.
pub(crate) const STATUS_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Repeats a command until a leader executes or refuses it.
pub(crate) async fn send<R: Message + Default>(
    handle: &PartitionHandle,
    command: PartitionCommand,
    until: Instant,
) -> Result<R, Refusal> {
    while Instant::now() < until {
        match tokio::time::timeout_at(until, handle.command_leader(command.clone())).await {
            Ok(Ok(Reply::Done { response, .. })) => {
                let response = R::decode(&response[..]);
                return response
                    .map_err(|error| Refusal::platform(Code::Internal, error.to_string()));
            }
            Ok(Ok(reply @ (Reply::Refused(_) | Reply::Overloaded))) => {
                return Err(refusal_of(reply));
            }
            Ok(_) | Err(_) => tokio::time::sleep(STATUS_RETRY_INTERVAL).await,
        }
    }
    let message =
        format!("no leader of partition {} responded in time; a retry is safe", handle.partition);
    Err(Refusal::platform(Code::DeadlineExceeded, message))
}
