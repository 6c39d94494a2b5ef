//! The marks that pruning leaves in an archive. They lead readers to the
//! joined chunks, and hide the checkpoints that may be deleted.
//!
//! Invariant: marks are numbered without gaps, and are never deleted. One download therefore shows
//! whether a newer mark exists, even if listings lack new objects. A mark hides all objects that
//! earlier marks hide.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_store::LogIndex;
use prost::Message;

use super::Archive;
use super::objects::{self, Chunk, newest_first};

/// One step of pruning. The default value stands for an archive without a mark.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PruneMark {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// The last entry that this step or an earlier one has joined.
    #[prost(uint64, tag = "2")]
    pub joined: u64,
    /// The joined chunks of this step, in order.
    #[prost(message, repeated, tag = "3")]
    pub chunks: Vec<JoinedChunk>,
    /// All checkpoints from this entry on stay.
    #[prost(uint64, tag = "4")]
    pub checkpoints_from: u64,
    /// The older checkpoints that stay.
    #[prost(uint64, repeated, tag = "5")]
    pub older_checkpoints: Vec<u64>,
}

impl PruneMark {
    pub fn keeps_checkpoint(&self, LogIndex(index): LogIndex) -> bool {
        index >= self.checkpoints_from || self.older_checkpoints.contains(&index)
    }

    /// Returns a next mark that changes nothing.
    pub fn successor(&self) -> PruneMark {
        PruneMark { number: self.number + 1, chunks: Vec::new(), ..self.clone() }
    }

    fn chunk_with(&self, LogIndex(index): LogIndex) -> Option<JoinedChunk> {
        self.chunks.iter().copied().find(|chunk| (chunk.first..=chunk.last).contains(&index))
    }
}

/// The entries of a joined chunk.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct JoinedChunk {
    #[prost(uint64, tag = "1")]
    pub first: u64,
    #[prost(uint64, tag = "2")]
    pub last: u64,
}

impl JoinedChunk {
    /// The name determines the content, so competing commands can share an object.
    pub fn name(self) -> String {
        format!("joined/{:020}-{}", self.last, self.first)
    }
}

impl Archive {
    /// Returns the last entry of this timeline that is known to be in a joined chunk, or 0.
    pub fn joined(&self) -> LogIndex {
        LogIndex(self.mark.joined)
    }

    pub fn mark_name(&self, number: u64) -> String {
        self.descriptor.path(&format!("pruned/{}-{number}", newest_first(LogIndex(number))))
    }

    /// Reads the newest mark. Returns false if it was known already.
    pub fn read_mark(&mut self) -> Result<bool, Fault> {
        let known = self.mark.number;
        while let Some(mark) = objects::read(&*self.store, &self.mark_name(self.mark.number + 1))? {
            self.adopt_mark(mark);
            // The listing only saves downloads.
            let names = self.store.list(&self.descriptor.path("pruned"), "", 1)?;
            let listed = names.first().and_then(|name| name.split_once('-')?.1.parse().ok());
            if let Some(number) = listed.filter(|number| *number > self.mark.number) {
                self.adopt_mark(objects::require(&*self.store, &self.mark_name(number))?);
            }
        }
        Ok(self.mark.number > known)
    }

    pub fn adopt_mark(&mut self, mark: PruneMark) {
        (self.mark, self.cached) = (Arc::new(mark), None);
    }

    /// Downloads the joined chunk with an entry. Returns `None` if it is given up or missing.
    pub(super) fn read_joined(&mut self, index: LogIndex) -> Result<Option<Arc<Chunk>>, Fault> {
        if self.cached_mark.chunk_with(index).is_none() {
            self.cached_mark = self.first_mark_reaching(index)?;
        }
        let Some(joined) = self.cached_mark.chunk_with(index) else { return Ok(None) };
        let name = self.descriptor.path(&joined.name());
        let Some(chunk) = Chunk::read(&*self.store, &name, LogIndex(joined.first))? else {
            return Ok(None);
        };
        if let Some(previous) = self.cached.as_ref().filter(|it| it.end.index == chunk.before.index)
        {
            chunk.check_continues(previous.end, &name)?;
        }
        Ok(Some(Arc::new(chunk)))
    }

    /// Finds the step that has joined an entry, by a binary search.
    fn first_mark_reaching(&self, index: LogIndex) -> Result<Arc<PruneMark>, Fault> {
        let (mut lowest, mut found) = (1, Arc::clone(&self.mark));
        while lowest < found.number && found.chunk_with(index).is_none() {
            let middle = u64::midpoint(lowest, found.number);
            let mark: PruneMark = objects::require(&*self.store, &self.mark_name(middle))?;
            if mark.joined >= index.0 {
                found = Arc::new(mark);
            } else {
                lowest = middle + 1;
            }
        }
        Ok(found)
    }

    /// Reads an object of a checkpoint of this timeline. Distinguishes pruning from damage.
    pub fn read_of_checkpoint<M: Message + Default>(
        &self,
        checkpoint: LogIndex,
        name: &str,
    ) -> Result<M, Fault> {
        objects::require(&*self.store, name).map_err(|fault| {
            let mut current = self.clone();
            if current.read_mark().is_err() || current.mark.keeps_checkpoint(checkpoint) {
                return fault;
            }
            let detail = format!(
                "`archive prune` has deleted the checkpoint of entry {checkpoint}; the next \
                 attempt begins with an older one"
            );
            self.fault("read", detail)
        })
    }
}
