//! Selects and verifies the cut before which an archive can give up its original entries.

use onebox_replica::archive::Cut;
use onebox_replica::archive::stream::CompactedStream;
use onebox_replica::rebuild::archived_state::Moment;

use super::{Compaction, CompactionError};

impl Compaction<'_> {
    /// Returns the cut before the newest stream up to a moment. Verifies this stream, its
    /// checkpoint and all later entries first. Returns the present cut if no further entries can be
    /// given up.
    ///
    /// # Errors
    /// The verification failed, another timeline needs the entries, or a fault occurred.
    pub fn plan_cut(&mut self, until: Moment) -> Result<Option<Cut>, CompactionError> {
        let archive = &mut self.archive;
        let manifest = archive.own_stream(|name| Ok(until.includes(name.index, name.time)))?;
        let Some(manifest) = manifest else { return Ok(archive.cut.clone()) };
        let index = manifest.checkpoint().index;
        let (chunk, _) = archive.chunk(index)?.ok_or_else(|| archive.missing_chunk(index))?;
        let cut = Cut {
            last: chunk.first().0 - 1,
            hash: chunk.before.hash.0.to_le_bytes().to_vec(),
            checkpoint: index.0,
            stream: manifest.number,
        };
        if cut.last < archive.descriptor.first || archive.cut.as_ref() == Some(&cut) {
            return Ok(archive.cut.clone());
        }
        archive.check_children(&cut)?;
        archive.check_not_pruned(&cut)?;
        let end = archive.end()?.index;
        archive.check_chunks(index, end)?;
        let stream = CompactedStream::of(archive, &self.scratch.keys(), manifest)?;
        self.verify_again(&stream).map(|()| Some(cut))
    }
}
