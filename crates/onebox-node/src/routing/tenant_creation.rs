//! Creates a tenant in its home partition, or in the partition that the caller selects.

use std::sync::Arc;

use onebox_gateway::Answer;
use onebox_service::attempt::Command;
use onebox_service::{Code, Refusal};
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::routing::calls::{answer, refused_locally};

/// Creates a tenant. If the tenant should be in another partition than its home partition, the home
/// partition first records this placement. A retry after a failure then finds the placement.
pub(super) async fn create_tenant(
    partitions: Arc<Partitions>,
    caller: String,
    name: String,
    wanted: Option<u32>,
    until: Instant,
) -> Answer {
    let left = || until.saturating_duration_since(Instant::now());
    let home = partitions.home_of(&name);
    let create = |handle: &Arc<PartitionHandle>| {
        let receiver = handle.call(Command::CreateTenant { name: name.clone() }, left());
        answer(Arc::clone(handle), (name.clone(), caller.clone()), receiver)
    };
    let Some(partition) = wanted.filter(|wanted| *wanted != home.partition) else {
        let answer = create(home).await;
        return match partitions.record_placement(&name, &answer) {
            // An earlier request placed the tenant in another partition.
            Some(handle) if wanted.is_none() => create(&handle).await,
            Some(handle) => {
                let message = format!(
                    "the tenant {name:?} belongs to partition {partition}; repeat the request \
                     with \"partition\": {partition}",
                    partition = handle.partition
                );
                let refusal = Refusal::platform(Code::FailedPrecondition, message);
                Answer { outcome: Err(refusal), ..answer }
            }
            None => answer,
        };
    };
    let Some(handle) = partitions.get(partition) else {
        let message = format!(
            "there is no partition {partition}; the partitions are 0 to {}",
            home.partitions - 1
        );
        return refused_locally(home, Refusal::platform(Code::InvalidArgument, message));
    };
    let receiver = home.call(Command::PlaceTenant { name: name.clone(), partition }, left());
    let placed = answer(Arc::clone(home), (name.clone(), caller.clone()), receiver).await;
    match placed.outcome {
        Ok(_) => create(handle).await,
        // The home partition may have recorded the placement, but the tenant was not created. The
        // id of the response therefore states that nothing took effect. A retry finds the
        // placement.
        Err(refusal) if matches!(refusal.code, Code::Unknown | Code::DeadlineExceeded) => {
            let message =
                format!("the tenant {name:?} was not created; retry with the same partition");
            refused_locally(home, Refusal::platform(refusal.code, message))
        }
        Err(_) => placed,
    }
}
