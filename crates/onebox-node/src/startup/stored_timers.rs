//! Refuses a Rust build that would double or orphan the stored timers of its node.
//!
//! The file `timer-keys` has the keys of the previous build. Only a build with other keys reads the
//! timers. A build that does not know a method still starts, so that a deployment can be undone.

use std::collections::BTreeMap;
use std::path::Path;

use onebox_replica::capabilities::moves::Residence;
use onebox_replica::capabilities::timers::StoredRequests;
use onebox_replica::tenants::directory::tenant_name;
use onebox_replica::{is_removed, tenant_ids};
use onebox_service::timer::TimerId;
use onebox_service::{Fault, Keyspace, Service};

use super::opening::OpenPartition;
use crate::directory::identity::{read_text, write_text};
use crate::directory::small_files;
use crate::exit::StartError;
use crate::timer_keys::{Change, Conflict, TimerKey, TimerKeys};

const FILE: &str = "timer-keys";

/// Compares a build with the file in a data directory, and updates the file.
pub(super) fn check(
    data: &Path,
    service: &dyn Service,
    partitions: &[OpenPartition],
) -> Result<(), StartError> {
    let path = data.join(FILE);
    let text = read_text(&path)?.unwrap_or_default();
    if service.pushed().is_some() {
        // A push has its own check, and would outdate the file.
        let removed = if text.is_empty() { Ok(()) } else { small_files::remove(data, FILE) };
        return removed.map_err(|it| format!("cannot remove {}: {it}", path.display()).into());
    }
    let previous = Vec::from_iter(text.lines().filter_map(parse));
    let build = TimerKeys::of(service.schema());
    let (missing, conflicts): (BTreeMap<_, _>, _) =
        build.conflicts(&previous).into_iter().partition(|(_, it)| it.change == Change::Missing);
    for rows in partitions.iter().filter_map(OpenPartition::rows).filter(|_| !conflicts.is_empty())
    {
        if let Some((tenant, conflict)) = first_stored(rows, &conflicts)? {
            return Err(StartError::Other(format!(
                "this build does not fit the tenant {tenant}: {conflict}. Start the previous build \
                 meanwhile. To accept the change, delete {}",
                path.display()
            )));
        }
    }
    let mut keys = build.all();
    keys.extend(previous.into_iter().filter(|it| missing.contains_key(&it.request)));
    let lines = keys.iter().map(|it| format!("{} {} {}\n", it.method, it.request, it.layout));
    let next = String::from_iter(lines);
    // A node with a full disk must still start.
    if next != text
        && let Err(error) = write_text(data, FILE, &next)
    {
        tracing::warn!(error, "the next build will be compared with older keys of timers");
    }
    Ok(())
}

fn parse(line: &str) -> Option<TimerKey> {
    let mut words = line.split(' ').map(str::to_owned);
    Some(TimerKey { method: words.next()?, request: words.next()?, layout: words.next()? })
}

/// Returns the name of a tenant that has a timer with a conflict.
fn first_stored<'c>(
    rows: &dyn Keyspace,
    conflicts: &'c BTreeMap<String, Conflict>,
) -> Result<Option<(String, &'c Conflict)>, Fault> {
    for tenant in tenant_ids(rows)? {
        let has_left = is_removed(rows, tenant)? || Residence::of(rows, tenant)?.next.is_some();
        let mut next = (!has_left).then_some(TimerId(0));
        while let Some(from) = next {
            let stored = StoredRequests::read(rows, tenant, from)?;
            if let Some(conflict) = stored.names.iter().find_map(|name| conflicts.get(name)) {
                return Ok(Some((tenant_name(rows, tenant)?, conflict)));
            }
            next = stored.next;
        }
    }
    Ok(None)
}
