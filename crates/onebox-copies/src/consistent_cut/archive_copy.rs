//! Presents an archive up to a moment to the search for a [consistent
//! cut](crate::consistent_cut).

use onebox_replica::archive::objects::time_of;
use onebox_replica::archive::{Archive, CheckpointName};
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_replica::rebuild::archived_state::{Moment, Progress, select_checkpoint};
use onebox_service::Fault;
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;

use super::{PartitionCopy, Ties};

/// The archive of one partition up to a moment.
pub struct ArchivedCopy {
    pub(crate) archive: Archive,
    keys: Keys,
    pub(crate) until: Moment,
    pub(crate) events_only: bool,
    /// The newest first. `None` is the empty state.
    states: Vec<Option<CheckpointName>>,
    /// The end of the archive when it was opened. The cluster may still upload.
    last: LogIndex,
}

impl ArchivedCopy {
    /// Returns true if the archive has a state up to a moment. Its first entry does not show that: the
    /// timeline of a restored backup can begin long before its first checkpoint.
    pub(crate) fn exists(archive: &Archive, until: Moment) -> Result<bool, Fault> {
        let is_included = |name: &CheckpointName| until.includes(name.index, name.time);
        Ok(archive.start().0 == LogIndex(0) || archive.checkpoints()?.iter().any(is_included))
    }

    /// Lists the checkpoints. With `events_only`, only the oldest state is used.
    ///
    /// # Errors
    /// The store failed, or the archive begins after `until`.
    pub fn open(
        mut archive: Archive,
        keys: Keys,
        until: Moment,
        events_only: bool,
    ) -> Result<ArchivedCopy, Fault> {
        let oldest = select_checkpoint(&archive, until, true)?;
        let mut checkpoints = if events_only { Vec::new() } else { archive.checkpoints()? };
        checkpoints.retain(|name| until.includes(name.index, name.time) && Some(*name) != oldest);
        let states = checkpoints.into_iter().map(Some).chain([oldest]).collect();
        let last = archive.end()?.index;
        Ok(ArchivedCopy { archive, keys, until, events_only, states, last })
    }

    /// Passes the rows of one of the states to `each`.
    pub(crate) fn read_rows(
        &self,
        state: LogIndex,
        each: &mut dyn FnMut(SnapshotChunk) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let name = self.states.iter().flatten().find(|name| name.index == state);
        let manifest = self.archive.manifest(*name.expect("the state is one of the list"))?;
        let mut parts = 0..manifest.parts.len();
        parts.try_for_each(|part| each(self.archive.rows(&self.keys, &manifest, part)?))
    }
}

impl PartitionCopy for ArchivedCopy {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        self.states.iter().map(|name| name.map_or(LogIndex(0), |name| name.index)).collect()
    }

    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        let (mut ties, mut rows) = (Ties::new(&self.keys), 0);
        self.read_rows(state, &mut |chunk| {
            ties.add_rows(&chunk);
            rows += chunk.rows.len() as u64;
            progress(Progress::Rows(rows, chunk.rows_total));
            Ok(())
        })?;
        Ok(ties)
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        let is_included = |entry: &LogEntry| {
            entry.index <= self.last
                && self.until.includes(entry.index, time_of(entry).unwrap_or_default())
        };
        Ok(self.archive.entries(from, usize::MAX)?.into_iter().take_while(is_included).collect())
    }
}
