//! Works with the nodes of earlier releases, which lack operations.

pub(super) mod relay;

use onebox_service::{Code, Format, Refusal};

use super::client::complete;
use super::{OperationError, Operator};

/// Recognizes leaders of release 0.2.0. They reply to an unknown command like a busy leader, so its
/// sender would retry in vain.
pub(super) fn require_upgraded_leaders(operator: &Operator<'_>) -> Result<(), OperationError> {
    complete(async {
        let status = operator.client().status(&operator.at).await?;
        if status.format >= Format::V5 {
            return Ok(());
        }
        for partition in 0..status.partitions {
            let leader = operator.client_of(partition).leader(&operator.at).await?;
            if leader.is_some_and(|leader| leader.status.format_max < Format::V5) {
                let message = format!("the leader of partition {partition} runs an older release");
                return Err(OperationError::Refused(Refusal::platform(
                    Code::Unimplemented,
                    message,
                )));
            }
        }
        Ok(())
    })
}
