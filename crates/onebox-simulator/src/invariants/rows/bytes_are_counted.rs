//! The counted bytes of each tenant equal the size of its tables, timers and scripts.

use std::ops::ControlFlow;

use onebox_replica::quotas;
use onebox_service::{Fault, Keyspace, TenantId, keyspace};

use super::TenantRows;
use crate::report::verdict::Violation;

/// The table and index at which each range of counted rows begins and ends; see FORMAT.md.
const RANGES: [[(u32, u32); 2]; 2] = [[(0, 5), (0, 7)], [(1, 0), (u32::MAX, 0)]];

pub(super) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    let (state, tenant) = (rows.view, rows.id);
    match (quotas::stored_bytes(state, tenant), scan(state, tenant)) {
        (Ok(counted), Ok(scanned)) if counted != scanned => {
            let message = format!("{tenant} has {scanned} bytes, and its row states {counted}");
            Err(("stored bytes are counted exactly", message))
        }
        // An injected fault of the disk prevents the comparison.
        _ => Ok(()),
    }
}

fn scan(state: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
    let mut bytes = 0;
    for range in RANGES {
        let [from, to] = range.map(|(table, index)| keyspace::key(tenant, table, index, &()));
        state.scan(&from, &to, &mut |key, value| {
            bytes += (key.len() + value.len()) as u64;
            ControlFlow::Continue(())
        })?;
    }
    Ok(bytes)
}
