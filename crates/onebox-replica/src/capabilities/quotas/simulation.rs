//! Quotas in the simulator: a tenant has tight limits, and its counted bytes equal the size of its
//! tables, timers, scripts and runs.

use std::ops::ControlFlow;

use onebox_service::usage::{Quota, QuotaChange};
use onebox_service::{Fault, Keyspace, TenantId, keyspace};

use crate::capabilities::PartitionCommand;
use crate::capabilities::simulated::{Draw, Simulated};
use crate::tenants::quotas;

pub(crate) const SIMULATED: Simulated =
    Simulated { name: "quotas", command, invariant: "stored bytes are counted exactly", check };

/// The table and index at which each range of counted rows begins and ends; see FORMAT.md.
const RANGES: [[(u32, u32); 2]; 4] =
    [[(0, 5), (0, 7)], [(0, 60), (0, 62)], [(0, 104), (0, 105)], [(1, 0), (u32::MAX, 0)]];

/// Returns a tight quota, or none.
fn command(tenant: &str, draw: Draw<'_>) -> PartitionCommand {
    let mut limit = |max| (draw(3) == 0).then(|| draw(max));
    let quota = Quota {
        requests_per_second: limit(20),
        bytes: limit(2_000),
        keys: limit(20),
        subscriptions: None,
        messages: limit(8),
    };
    PartitionCommand::ChangeQuota(QuotaChange {
        tenant: Some(tenant.to_owned()),
        quota,
        reset: true,
    })
}

fn check(rows: &dyn Keyspace, tenant: TenantId) -> Result<Option<String>, Fault> {
    let (counted, scanned) = (quotas::stored_bytes(rows, tenant)?, scan(rows, tenant)?);
    Ok((counted != scanned)
        .then(|| format!("{tenant} has {scanned} bytes, and its row states {counted}")))
}

fn scan(rows: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
    let mut bytes = 0;
    for range in RANGES {
        let [from, to] = range.map(|(table, index)| keyspace::key(tenant, table, index, &()));
        rows.scan(&from, &to, &mut |key, value| {
            bytes += (key.len() + value.len()) as u64;
            ControlFlow::Continue(())
        })?;
    }
    Ok(bytes)
}
