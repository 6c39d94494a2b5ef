//! The linearizable operations of a run can be put in one order that explains every response. The
//! workload searches for that order, because the check depends on the service.

use onebox_replica::Consistency;

use crate::invariants::tenants::Tenants;
use crate::report::verdict::Violation;
use crate::workload::{CallResult, Operation};

/// Checks the operations of a whole run. Returns the number of histories that the workloads could
/// not decide.
pub(crate) fn check(tenants: &Tenants) -> Result<u64, Violation> {
    let mut histories = vec![Vec::new(); tenants.all.len()];
    for (number, operation) in tenants.operations.iter().enumerate() {
        if operation.consistency != Consistency::Linearizable || tenants.lost.contains(&number) {
            continue;
        }
        let Operation { tenant, key, result, .. } = operation;
        histories[*tenant].push(operation.clone());
        // A repetition after the expiry of its key is another operation.
        let uses = key.iter().flat_map(|key| tenants.all[*tenant].history.keys.of(key));
        let own = usize::from(!matches!(result, Some((_, CallResult::Refused(_)))));
        for _ in uses.filter(|it| it.response.is_some()).skip(own) {
            histories[*tenant].push(Operation { result: None, ..operation.clone() });
        }
    }
    let undecided = tenants.all.iter().zip(histories).map(|(tenant, history)| {
        let failed =
            |message| ("responses are linearizable", format!("{}: {message}", tenant.name));
        tenant.workload.check_history(&history).map_err(failed)
    });
    undecided.sum()
}
