//! Finds out from the leader whether an earlier request took effect.

use std::sync::Arc;

use onebox_gateway::RequestOutcome;
use onebox_service::attempt::{Reply, RequestId, RequestStatus};
use onebox_service::{Code, Refusal};
use tokio::time::Instant;

use crate::partition::handle::{PartitionHandle, refusal_of};
use crate::partitions::leader_commands::STATUS_RETRY_INTERVAL;

/// Queries the status of a request until a leader replies.
pub(super) async fn request_outcome(
    handle: Arc<PartitionHandle>,
    id: RequestId,
    tenant: String,
    until: Instant,
) -> Result<RequestOutcome, Refusal> {
    loop {
        let query = handle.query_request_status(id, &tenant);
        let reply = match tokio::time::timeout_at(until, query).await {
            Ok(Ok(Ok(status))) => return Ok(outcome_of(&handle, status)),
            Ok(Ok(Err(reply))) => reply,
            Ok(Err(_)) => Reply::Retry("this node has stopped"),
            Err(_) => {
                let message = "no response before the deadline";
                return Err(Refusal::platform(Code::DeadlineExceeded, message));
            }
        };
        let can_retry = matches!(reply, Reply::NotLeader(_) | Reply::Retry(_) | Reply::Unknown(_));
        if !can_retry || Instant::now() + STATUS_RETRY_INTERVAL >= until {
            return Err(refusal_of(reply));
        }
        tokio::time::sleep(STATUS_RETRY_INTERVAL).await;
    }
}

fn outcome_of(handle: &PartitionHandle, status: RequestStatus) -> RequestOutcome {
    match status {
        RequestStatus::TookEffect { method, response } => RequestOutcome::TookEffect {
            method: handle.service().schema().method(&method),
            response,
        },
        RequestStatus::NoEffect => RequestOutcome::NoEffect,
        RequestStatus::Pending => RequestOutcome::Pending,
        RequestStatus::Forgotten => RequestOutcome::Forgotten,
    }
}
