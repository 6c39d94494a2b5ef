//! Copies the rows of a running cluster to a data directory, as one moment of all partitions.

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;

use onebox_replica::copies::Progress;
use onebox_replica::copies::backup::{BackupFetch, OldEntries, Part};
use onebox_replica::copies::consistent_cut::{PartitionCopy, Ties};
use onebox_replica::copies::restore::RestoredPartition;
use onebox_service::{Fault, FaultKind, Service};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;

use super::fetch::{PartitionProgress, text};
use super::restore::NewData;
use super::session::Session;
use crate::admin::Address;
use crate::settings::Settings;
use crate::tools::consistent_cut::{CutPlan, Inconsistency, cluster_of, if_several};

/// The copied rows of a partition, and its later entries, which stay on the node.
struct LiveCopy<'s, 'a> {
    session: &'s RefCell<Session<'a>>,
    partition: u32,
    keys: Keys,
    restored: RestoredPartition,
    ties: Ties,
    rows: LogIndex,
    last: LogIndex,
}

/// Creates a data directory with the rows of all partitions, and without events. The rows contain
/// everything that was acknowledged before the call. No node can be started with this directory.
/// Returns the last entry of each partition.
///
/// # Errors
/// The node cannot be reached or has no state, or the directory is not empty or cannot be written.
pub fn copy_rows(
    service: &Arc<dyn Service>,
    settings: &Settings,
    at: &Address,
    data: &Path,
    progress: &mut dyn FnMut(PartitionProgress),
) -> Result<Vec<LogIndex>, String> {
    let session = &RefCell::new(Session::open(service.schema(), settings, at, "export")?);
    let confirmed = session.borrow().confirm()?;
    let count = session.borrow().count;
    let new = NewData::create(service.schema(), data, settings, count)?;
    let mut copies = Vec::new();
    for (partition, &rows) in (0..).zip(&confirmed) {
        let disk = new.disk(partition)?;
        let (keys, ties) = (disk.keys(), Ties::new(&disk.keys()));
        let restored = RestoredPartition::new(disk, new.log_options());
        copies.push(LiveCopy { session, partition, keys, restored, ties, rows, last: rows });
    }
    let mut fetch = BackupFetch::new(&confirmed, OldEntries::Omitted);
    while let Some((partition, Part::Rows(chunk))) = session.borrow_mut().next(&mut fetch)? {
        let copy = &mut copies[partition as usize];
        copy.ties.add_rows(&chunk);
        copy.rows = LogIndex(chunk.snapshot_index);
        copy.restored.add_rows(*chunk).map_err(text)?;
        progress(PartitionProgress::of(&fetch, partition, 0));
    }
    if copies.len() > 1 {
        let confirmed = session.borrow().confirm()?;
        copies.iter_mut().zip(confirmed).for_each(|(copy, last)| copy.last = last);
    }
    let clusters = vec![cluster_of(&**service, count)];
    let plan = CutPlan::find(
        clusters,
        Inconsistency::Reduced,
        if_several(&mut copies),
        &mut |_, _, _| {},
    )?;
    let mut ends = Vec::new();
    for copy in copies {
        let (partition, rows) = (copy.partition, copy.rows);
        let last = copy.finish(plan.last(ends.len()).unwrap_or(rows)).map_err(text)?;
        if last > rows {
            new.open(service, partition)?.finish()?;
        }
        ends.push(last);
    }
    new.finish().map(|()| ends)
}

impl LiveCopy<'_, '_> {
    fn finish(mut self, last: LogIndex) -> Result<LogIndex, Fault> {
        self.restored.skip_all_entries()?;
        self.last = last;
        let mut next = self.rows.next();
        while next <= last {
            let entries = self.entries(next)?;
            next.0 += entries.len() as u64;
            self.restored.add_entries(entries)?;
        }
        self.restored.finish()
    }
}

impl PartitionCopy for LiveCopy<'_, '_> {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        vec![self.rows]
    }

    fn ties(&mut self, _: LogIndex, _: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        Ok(self.ties.clone())
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        if from > self.last {
            return Ok(Vec::new());
        }
        let fault = |what| Fault::new(FaultKind::Io, "read", format!("entry {from}"), what);
        let chunk =
            self.session.borrow_mut().entries(self.partition, from, self.last).map_err(fault)?;
        if chunk.entries.first().is_none_or(|entry| entry.index != from.0) {
            return Err(fault("the node does not have it; use another node".to_owned()));
        }
        chunk.entries.into_iter().map(LogEntry::try_from).collect()
    }
}
