//! The invariant "statuses are private": a node admits a query for the status of a request only
//! from the tenant and the caller of that request. Replicas respond to every admitted query.

use onebox_replica::request_ids::{RequestIds, RequestOwner};
use onebox_service::attempt::RequestId;

use crate::report::verdict::Violation;
use crate::workload::{CALLERS, TENANTS};

/// Issues the id of a request as a node does, and presents it as each caller of each tenant.
pub(crate) fn check(
    owner: RequestOwner<'_>,
    partition: u32,
    id: RequestId,
) -> Result<(), Violation> {
    let ids = RequestIds([7; 32]);
    let text = ids.write(owner, partition, id);
    for (tenant, caller) in TENANTS
        .into_iter()
        .chain([owner.tenant])
        .flat_map(|tenant| CALLERS.map(|caller| (tenant, caller)))
    {
        let is_owner = (tenant, caller) == (owner.tenant, owner.caller);
        let admitted = ids.read(RequestOwner { tenant, caller }, &text);
        if admitted != is_owner.then_some((partition, id)) {
            let message =
                format!("{caller:?} of {tenant} queries {text} of {owner:?}: {admitted:?}");
            return Err(("statuses are private", message));
        }
    }
    Ok(())
}
