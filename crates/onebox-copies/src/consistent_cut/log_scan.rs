//! Reads the log of one partition as far as the other partitions have the causes of its entries.

use std::collections::{BTreeMap, VecDeque};

use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::{Entry, KIND_DATA, Record};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::rebuild::archived_state::Progress;
use onebox_service::{Fault, FaultKind, TenantId, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::state::StatePosition;

use super::causes::{Causes, Place};
use super::ties::{Change, Ties};
use super::{Cluster, End, GivenUp, PartitionCopy, Writes};

pub(super) struct LogScan<'c> {
    clusters: &'c [Cluster],
    place: Place,
    copy: &'c mut dyn PartitionCopy,
    keys: Keys,
    /// The last entry whose changes the ties have.
    last: LogIndex,
    /// The next entries.
    waiting: VecDeque<ScannedEntry>,
    is_at_end: bool,
    /// The entries up to this one need no cause. They precede an earlier restore, which may have
    /// lost their causes, and on which all later entries build.
    restored_at: LogIndex,
}

#[derive(Default)]
struct ScannedEntry {
    position: StatePosition,
    changes: Vec<Change>,
    /// The tenant and the method of each acknowledged write.
    writes: BTreeMap<(TenantId, String), u64>,
    accepts_misfits: bool,
}

impl<'c> LogScan<'c> {
    pub(super) fn new(
        clusters: &'c [Cluster],
        place: Place,
        copy: &'c mut dyn PartitionCopy,
        last: LogIndex,
    ) -> Self {
        let (keys, waiting, restored_at) = (copy.keys(), VecDeque::new(), LogIndex(0));
        LogScan { clusters, place, copy, keys, last, waiting, is_at_end: false, restored_at }
    }

    /// Applies all entries that have their causes. Returns true if there were any.
    pub(super) fn advance(
        &mut self,
        all: &mut [Ties],
        progress: &mut dyn FnMut(usize, u32, Progress),
    ) -> Result<bool, Fault> {
        let before = self.last;
        loop {
            if self.waiting.is_empty() && !self.is_at_end {
                self.waiting = self.read(self.last.next())?;
                self.is_at_end = self.waiting.is_empty();
            }
            let is_blocked = self.missing_cause(all).is_some();
            let Some(entry) = self.waiting.pop_front_if(|_| !is_blocked) else {
                return Ok(self.last > before);
            };
            all[self.place.position].is_doubtful =
                entry.position.index > self.copy.last_committed();
            all[self.place.position].extend(entry.changes);
            self.last = entry.position.index;
            all[self.place.position].last = self.last;
            if entry.position.time > Time(0) {
                progress(
                    self.place.cluster,
                    self.place.partition,
                    Progress::Entries(entry.position),
                );
            }
        }
    }

    fn missing_cause(&self, all: &[Ties]) -> Option<String> {
        let entry = self.waiting.front().filter(|it| it.position.index > self.restored_at)?;
        let (causes, before) = (Causes { clusters: self.clusters, all }, &all[self.place.position]);
        entry.changes.iter().find_map(|change| causes.missing(self.place, before, change))
    }

    /// Describes the entries that lack a cause. Returns `None` if a restore follows them, so that
    /// the scan can advance again.
    pub(super) fn end(&mut self, all: &[Ties]) -> Result<Option<End>, Fault> {
        let partition = self.place.name(self.clusters);
        let Some(reason) = self.missing_cause(all) else {
            return Ok(Some(End { partition, last: self.last, given_up: None }));
        };
        let mut given_up = GivenUp { last: self.last, reason, writes: BTreeMap::new() };
        let mut ties = all[self.place.position].clone();
        loop {
            let entries = self.read(given_up.last.next())?;
            if entries.is_empty() {
                return Ok(Some(End { partition, last: self.last, given_up: Some(given_up) }));
            }
            for ScannedEntry { position, changes, writes, accepts_misfits } in entries {
                if accepts_misfits {
                    self.restored_at = position.index;
                    return Ok(None);
                }
                ties.extend(changes);
                given_up.last = position.index;
                for ((tenant, method), count) in writes {
                    let name = if tenant == TenantId::PLATFORM { "" } else { ties.name(tenant) };
                    let none = Writes { count: 0, first: position.time, last: position.time };
                    let sum = given_up.writes.entry((name.to_owned(), method)).or_insert(none);
                    (sum.count, sum.last) = (sum.count + count, position.time);
                }
            }
        }
    }

    fn read(&mut self, from: LogIndex) -> Result<VecDeque<ScannedEntry>, Fault> {
        let entries = self.copy.entries(from)?;
        let scan = |entry: &LogEntry| {
            ScannedEntry::of(&self.keys, entry).map_err(|what| {
                let object = format!("entry {} of {}", entry.index, self.place.name(self.clusters));
                Fault::new(FaultKind::Corruption, "read", object, what)
            })
        };
        entries.iter().map(scan).collect()
    }
}

impl ScannedEntry {
    fn of(keys: &Keys, entry: &LogEntry) -> Result<ScannedEntry, String> {
        let position = StatePosition { index: entry.index, term: entry.term, time: Time(0) };
        let mut scanned = ScannedEntry { position, ..ScannedEntry::default() };
        if entry.kind != KIND_DATA || entry.data.is_empty() {
            return Ok(scanned);
        }
        let data = decrypt_entry(keys, &entry.data)?;
        let (entry, mut writes) = (Entry::decode(&data)?, BTreeMap::new());
        scanned.position.time = entry.header.time;
        for record in entry.records() {
            let record = record?;
            Change::of_record(&record, entry.header.time, &mut scanned.changes)?;
            scanned.accepts_misfits |= record.kind == RecordKind::BeginTimeline
                || (record.kind == RecordKind::Recover && record.private()?.request.is_empty());
            if let Some(method) = acknowledged_write(&record) {
                *writes.entry((record.tenant, method)).or_default() += 1;
            }
        }
        let owned =
            |((tenant, method), count): ((_, &str), _)| ((tenant, method.to_owned()), count);
        scanned.writes.extend(writes.into_iter().map(owned));
        Ok(scanned)
    }
}

/// Returns the name of a write that a client or an operator has requested. The cluster repeats the
/// other records by itself.
fn acknowledged_write<'r>(record: &Record<'r>) -> Option<&'r str> {
    if record.kind == RecordKind::Call {
        Some(record.method)
    } else {
        record.kind.properties().lost_as
    }
}

/// Returns the version of `apply` that the first requests of a log need, if it has any.
pub(super) fn first_version(copy: &mut dyn PartitionCopy) -> Result<Option<u32>, Fault> {
    let mut entries = copy.entries(LogIndex(1))?;
    while let Some(next) = entries.last().map(|last| last.index.next()) {
        let Some(first) = entries.iter().find(|it| it.kind == KIND_DATA && !it.data.is_empty())
        else {
            entries = copy.entries(next)?;
            continue;
        };
        let fault = |what| Fault::new(FaultKind::Corruption, "read", "the first entry", what);
        let data = decrypt_entry(&copy.keys(), &first.data).map_err(fault)?;
        let entry = Entry::decode(&data).map_err(fault)?;
        // A new partition activates its version in its first record.
        let record = entry.records().next().and_then(Result::ok);
        let activated = record.filter(|record| record.kind == RecordKind::ActivateVersion);
        let activated = activated
            .and_then(|record| record.private().ok()?.request.into_stored().try_into().ok());
        return Ok(Some(activated.map_or(entry.header.service_version, u32::from_be_bytes)));
    }
    Ok(None)
}
