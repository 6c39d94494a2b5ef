//! Refuses a Rust build that would double or orphan the stored timers of its node.
//!
//! The file `timer-keys` has the keys of the previous build. Without it, each partition has those of
//! its last leader. Only a build with other keys reads the timers. A build that does not know a method
//! still starts, so that a deployment can be undone.

use std::collections::BTreeMap;
use std::path::Path;

use onebox_replica::capabilities::moves::Residence;
use onebox_replica::capabilities::timers::{RecordedKeys, StoredRequests};
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA, Record, RecordKind};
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
use crate::settings::Settings;
use crate::timer_keys::{Change, Conflict, TimerKey, TimerKeys};

const FILE: &str = "timer-keys";
/// The log entries that the check holds in memory.
const READ_BYTES_MAX: u64 = 4 << 20;

/// Compares a build with the previous one, and updates the file. Returns the keys for the log, if the
/// build has timers.
pub(super) fn check(
    settings: &Settings,
    service: &dyn Service,
    partitions: &mut [OpenPartition],
) -> Result<Option<RecordedKeys>, StartError> {
    let file = read_text(&settings.data.join(FILE))?;
    if service.pushed().is_some() {
        // A push has its own check, and would outdate the file.
        if file.is_some() {
            remove_file(&settings.data)?;
        }
        return Ok(None);
    }
    let build = TimerKeys::of(service.schema());
    let mut keys = build.all();
    keys.extend(compare(settings, &build, file.as_deref(), partitions)?);
    let lines = keys.iter().map(|it| {
        let mark = if it.is_declared { " timer" } else { "" };
        format!("{} {} {}{mark}\n", it.method, it.request, it.layout)
    });
    let text = String::from_iter(lines);
    // A node with a full disk must still start.
    if text != file.unwrap_or_default()
        && let Err(error) = write_text(&settings.data, FILE, &text)
    {
        tracing::warn!(error, "the next build will be compared with older keys of timers");
    }
    Ok(build.has_timers().then_some(RecordedKeys { text }))
}

/// Compares a build with the keys in a received snapshot, whose timers the file does not describe.
pub(super) fn check_snapshot(
    settings: &Settings,
    service: &dyn Service,
    partition: &mut OpenPartition,
) -> Result<(), StartError> {
    if service.pushed().is_some() {
        return Ok(());
    }
    let build = TimerKeys::of(service.schema());
    if let Err(error) = compare(settings, &build, None, std::slice::from_mut(partition)) {
        // The node restarts now, and the file would let it pass.
        remove_file(&settings.data)?;
        return Err(error);
    }
    Ok(())
}

fn remove_file(data: &Path) -> Result<(), StartError> {
    small_files::remove(data, FILE)
        .map_err(|error| format!("cannot remove {}: {error}", data.join(FILE).display()).into())
}

/// Refuses a build with a loss that lacks consent. Returns the keys of the methods that it lacks.
fn compare(
    settings: &Settings,
    build: &TimerKeys,
    file: Option<&str>,
    partitions: &mut [OpenPartition],
) -> Result<Vec<TimerKey>, StartError> {
    let (mut unknown, mut losses) = (BTreeMap::new(), BTreeMap::new());
    let mut add_loss = |place: &str, conflict: &Conflict| {
        losses.insert(format!("timers:{}", conflict.method), format!("in {place}, {conflict}"));
    };
    for replica in partitions.iter_mut().filter_map(OpenPartition::replica_mut) {
        let text = match file {
            Some(text) => text.to_owned(),
            None => last_recorded(replica)?.text,
        };
        let previous = Vec::from_iter(text.lines().filter_map(parse));
        let conflicts = build.conflicts(&previous).into_iter();
        let (missing, conflicts): (BTreeMap<_, _>, BTreeMap<_, _>) =
            conflicts.partition(|(_, it)| it.change == Change::Missing);
        let kept = previous.iter().filter(|it| missing.contains_key(&it.request)).cloned();
        unknown.extend(kept.map(|it| (it.request.clone(), it)));
        // Another node can lead with the previous build, and set such a timer after this check.
        let declared =
            previous.iter().filter(|it| it.is_declared && settings.data.join("cluster").exists());
        for conflict in declared.filter_map(|it| conflicts.get(&it.request)) {
            if matches!(conflict.change, Change::OtherKey(_)) {
                add_loss("a cluster whose other nodes can still set them", conflict);
            }
        }
        if !conflicts.is_empty() {
            let mut logged = LoggedTimers { conflicts: &conflicts, waiting: BTreeMap::new() };
            visit_log(replica, |record| _ = logged.follow(record))?;
            logged.waiting.into_values().for_each(|conflict| add_loss("the log", conflict));
            visit_stored(replica.view(), &conflicts, &mut add_loss)?;
        }
    }
    let (names, texts): (Vec<String>, Vec<String>) = losses.into_iter().unzip();
    let accepted = Vec::from_iter(onebox_input::list(&settings.accept_loss));
    if names.iter().all(|name| accepted.contains(&name.as_str())) {
        return Ok(unknown.into_values().collect());
    }
    Err(StartError::Other(format!(
        "this build does not fit the data: {}. Start the previous build meanwhile. To accept the \
         change, start once with ONEBOX_ACCEPT_LOSS={}",
        texts.join("; "),
        names.join(",")
    )))
}

fn parse(line: &str) -> Option<TimerKey> {
    let mut words = line.split(' ').map(str::to_owned);
    Some(TimerKey {
        method: words.next()?,
        request: words.next()?,
        layout: words.next()?,
        is_declared: words.next().is_some(),
    })
}

/// Returns the keys of the last leader, also if they are newer than the checkpoint.
fn last_recorded(replica: &mut Replica) -> Result<RecordedKeys, Fault> {
    let mut last = RecordedKeys::read(replica.view())?;
    visit_log(replica, |record| {
        if record.kind == RecordKind::SetTimerKeys
            && let Ok(private) = record.private()
            && let Ok(keys) = RecordedKeys::decode(private.request.into_stored())
        {
            last = keys;
        }
    })?;
    Ok(last)
}

/// Visits the conflicts of the stored timers, each with its place.
fn visit_stored(
    rows: &dyn Keyspace,
    conflicts: &BTreeMap<String, Conflict>,
    mut visit: impl FnMut(&str, &Conflict),
) -> Result<(), Fault> {
    for tenant in tenant_ids(rows)? {
        let has_left = is_removed(rows, tenant)? || Residence::of(rows, tenant)?.next.is_some();
        let mut next = (!has_left).then_some(TimerId(0));
        while let Some(from) = next {
            let stored = StoredRequests::read(rows, tenant, from)?;
            for conflict in stored.names.iter().filter_map(|name| conflicts.get(name)) {
                visit(&format!("tenant {}", tenant_name(rows, tenant)?), conflict);
            }
            next = stored.next;
        }
    }
    Ok(())
}

/// Visits the records that are newer than the checkpoint, as after a kill.
fn visit_log(replica: &mut Replica, mut visit: impl FnMut(&Record<'_>)) -> Result<(), Fault> {
    let mut reader = replica.entries();
    let view = replica.view();
    let mut next = view.position().index.next().max(reader.first());
    let end = reader.last().next();
    while next < end {
        for entry in reader.read(next, end, READ_BYTES_MAX)? {
            next = entry.index.next();
            // The replay reports an invalid entry.
            if entry.kind == KIND_DATA
                && !entry.data.is_empty()
                && let Ok(data) = decrypt_entry(view.keys(), &entry.data)
                && let Ok(decoded) = Entry::decode(&data)
            {
                decoded.records().map_while(Result::ok).for_each(|record| visit(&record));
            }
        }
    }
    Ok(())
}

/// The timers with a conflict that log entries have set, and have not removed.
struct LoggedTimers<'c> {
    conflicts: &'c BTreeMap<String, Conflict>,
    waiting: BTreeMap<(TenantId, TimerId), &'c Conflict>,
}

impl LoggedTimers<'_> {
    /// Returns `None` for an invalid record.
    fn follow(&mut self, record: &Record<'_>) -> Option<()> {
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
                let cancelled = TimerCancelled::decode(event.data.into_stored()).ok()?;
                self.waiting.remove(&id(&cancelled.request?));
            } else if event.id == TimerFired::ID
                && let Ok(TimerFired { request, planned: 0 }) =
                    TimerFired::decode(event.data.into_stored())
            {
                self.waiting.remove(&id(&request?));
            }
        }
        Some(())
    }
}
