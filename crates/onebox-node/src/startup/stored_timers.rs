//! Refuses a Rust build that would double or orphan the stored timers of its node.
//!
//! The file `timer-keys` has the keys of the previous build. Only a build with other keys reads the
//! timers. A build that does not know a method still starts, so that a deployment can be undone.

use std::collections::BTreeMap;
use std::path::Path;

use onebox_replica::capabilities::moves::Residence;
use onebox_replica::capabilities::timers::StoredRequests;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA};
use onebox_replica::tenants::directory::tenant_name;
use onebox_replica::{Replica, is_removed, tenant_ids};
use onebox_service::timer::{AnyRequest, TimerCancelled, TimerFired, TimerId, TimerSet};
use onebox_service::workflow::Wake;
use onebox_service::{Event, Fault, Keyspace, Service, TenantId};
use prost::Message;

use super::opening::OpenPartition;
use crate::directory::identity::{read_text, write_text};
use crate::directory::small_files;
use crate::exit::StartError;
use crate::timer_keys::{Change, Conflict, TimerKey, TimerKeys};

const FILE: &str = "timer-keys";
/// The log entries that the check holds in memory.
const READ_BYTES_MAX: u64 = 4 << 20;

/// Compares a build with the file in a data directory, and updates the file.
pub(super) fn check(
    data: &Path,
    service: &dyn Service,
    partitions: &mut [OpenPartition],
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
    let replicas = partitions.iter_mut().filter_map(OpenPartition::replica_mut);
    for replica in replicas.filter(|_| !conflicts.is_empty()) {
        let found = match first_stored(replica.view(), &conflicts)? {
            Some((tenant, conflict)) => Some(format!("the tenant {tenant}: {conflict}")),
            None => first_logged(replica, &conflicts)?.map(|it| format!("the log: {it}")),
        };
        if let Some(found) = found {
            return Err(StartError::Other(format!(
                "this build does not fit {found}. Start the previous build meanwhile. To accept \
                 the change, delete {}",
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

/// Returns the conflict of a timer that is newer than the checkpoint, as after a kill.
fn first_logged<'c>(
    replica: &mut Replica,
    conflicts: &'c BTreeMap<String, Conflict>,
) -> Result<Option<&'c Conflict>, Fault> {
    let mut reader = replica.entries();
    let view = replica.view();
    let mut next = view.position().index.next().max(reader.first());
    let end = reader.last().next();
    let mut timers = LoggedTimers { conflicts, waiting: BTreeMap::new() };
    while next < end {
        for entry in reader.read(next, end, READ_BYTES_MAX)? {
            next = entry.index.next();
            // The replay reports an invalid entry.
            if entry.kind == KIND_DATA
                && !entry.data.is_empty()
                && let Ok(data) = decrypt_entry(view.keys(), &entry.data)
            {
                timers.follow(&data);
            }
        }
    }
    Ok(timers.waiting.into_values().next())
}

/// The timers with a conflict that log entries have set, and have not removed.
struct LoggedTimers<'c> {
    conflicts: &'c BTreeMap<String, Conflict>,
    waiting: BTreeMap<(TenantId, TimerId), &'c Conflict>,
}

impl LoggedTimers<'_> {
    /// Returns `None` for an invalid entry.
    fn follow(&mut self, entry: &[u8]) -> Option<()> {
        let entry = Entry::decode(entry).ok()?;
        for record in entry.records().map_while(Result::ok).filter(|it| it.event_count > 0) {
            let id = |identity: &AnyRequest| (record.tenant, TimerId::of(identity));
            for event in record.private().ok()?.events() {
                if event.id == TimerSet::ID {
                    let identity = TimerSet::decode(event.data.into_stored()).ok()?.identity();
                    if let Some(conflict) = self.conflicts.get(identity.name())
                        && Wake::of(&identity.value).is_none()
                    {
                        self.waiting.insert(id(&identity), conflict);
                    }
                } else if event.id == TimerCancelled::ID {
                    self.waiting.remove(&id(&TimerCancelled::decode(event.data.into_stored())
                        .ok()?
                        .request?));
                } else if event.id == TimerFired::ID
                    && let Ok(TimerFired { request, planned: 0 }) =
                        TimerFired::decode(event.data.into_stored())
                {
                    self.waiting.remove(&id(&request?));
                }
            }
        }
        Some(())
    }
}
