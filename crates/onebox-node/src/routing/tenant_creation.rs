//! Creates a tenant in the emptiest partition, or in the partition that the caller selects.

use std::sync::Arc;

use onebox_gateway::Answer;
use onebox_service::attempt::Command;
use onebox_service::{Code, Refusal};
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partition::residences;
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
    let partition = match wanted {
        Some(partition) => partition,
        None => partitions.emptiest(home.partition).await,
    };
    if partition != home.partition {
        let handle = match partitions.for_tenants(partition, until).await {
            Ok(handle) => handle,
            Err(refusal) => return refused_locally(home, refusal),
        };
        let receiver = home.call(Command::PlaceTenant { name: name.clone(), partition }, left());
        let placed = answer(Arc::clone(home), (name.clone(), caller.clone()), receiver).await;
        match placed.outcome {
            Ok(_) => {
                let mut created = create(handle).await;
                if let Err(refusal) = &mut created.outcome
                    && matches!(refusal.code, Code::DeadlineExceeded | Code::Unavailable)
                {
                    refusal.message += &format!(
                        " in partition {partition}, to which the name stays assigned; retry"
                    );
                }
                return created;
            }
            // The home partition may have recorded the placement, but the tenant was not created. The
            // id of the response therefore states that nothing took effect. A retry finds the
            // placement.
            Err(refusal) if matches!(refusal.code, Code::Unknown | Code::DeadlineExceeded) => {
                let message =
                    format!("the tenant {name:?} was not created; retry the same request");
                return refused_locally(home, Refusal::platform(refusal.code, message));
            }
            Err(_) if wanted.is_some() => return placed,
            // The name is taken or placed, or the home has no room for a further placement.
            Err(_) => {}
        }
    }
    let answer = create(home).await;
    // An earlier request may have placed the tenant in another partition.
    let Some(placed) = answer.outcome.as_ref().err().and_then(Refusal::tenant_partition) else {
        return answer;
    };
    let refusal = match (wanted, partitions.for_tenants(placed, until).await.ok()) {
        (None, Some(handle)) => return create(handle).await,
        (None, None) => residences::lagging(),
        (Some(_), _) => {
            let message = format!(
                "the tenant {name:?} belongs to partition {placed}; repeat the request with \
                 \"partition\": {placed}"
            );
            Refusal::platform(Code::FailedPrecondition, message)
        }
    };
    Answer { outcome: Err(refusal), ..answer }
}
