//! The interface between the checkpoint and the layout of its file. `layer_file` has the current
//! layout, and `legacy` that of formats 3 and 4.

use std::ops::Range;
use std::sync::Arc;

use onebox_service::{Fault, FaultKind};

use super::block::Block;
use super::encoding::describe;
use super::layer::{BlockList, Layer, LayerIndex};
use super::regions::Directory;
use crate::keys::Keys;
use crate::state::filter::FilterKey;
use crate::state::row_buffer::Row;
use crate::state::{CheckpointMetadata, NodeId};

/// The content of a file that was opened.
pub(crate) struct Opened {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) node: NodeId,
    pub(crate) metadata: CheckpointMetadata,
}

/// The layers as of one commit. Each read is verified, and its fault names the key `near`.
pub(crate) trait Storage: Send + Sync {
    /// Returns true if filters have no pages, and a reader blocks the reuse of all freed space.
    fn is_legacy(&self) -> bool;

    fn index(&self, keys: &Keys, layer: &Layer, near: &[u8]) -> Result<LayerIndex, Fault>;

    /// Reads the index without its filter.
    fn list(&self, keys: &Keys, layer: &Layer, near: &[u8]) -> Result<Arc<BlockList>, Fault> {
        Ok(self.index(keys, layer, near)?.list)
    }

    /// Tests the stored filter.
    fn may_contain(&self, keys: &Keys, layer: &Layer, key: &[u8]) -> Result<bool, Fault> {
        Ok(self.index(keys, layer, key)?.may_contain(FilterKey::of(key)))
    }

    fn blocks(
        &self,
        keys: &Keys,
        of: (&Layer, &BlockList),
        numbers: Range<u64>,
        near: &[u8],
    ) -> Result<Vec<Block>, Fault>;

    /// Reads the ends of the [series](super::series) of a layer, if it stores them.
    fn ends(&self, _keys: &Keys, _layer: &Layer, _near: &[u8]) -> Result<Option<Block>, Fault> {
        Ok(None)
    }

    /// Reads the stored directory again.
    fn verify_directory(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Returns true if the file has more free space than it should keep.
    fn has_space_to_release(&self, _is_disk_low: bool) -> bool {
        false
    }

    /// Returns all free space to the file system. No transaction may be running.
    fn release_space(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Begins the next commit. This value must be the result of the last one.
    fn begin(&self) -> Result<Box<dyn Transaction + '_>, Fault>;
}

/// Writes layers. They take effect together, with the commit.
pub(crate) trait Transaction {
    /// Appends the ends of a layer's series to its sealed data blocks, if the layout stores them.
    fn append_ends(&self, _keys: &Keys, _of: (&Layer, &[Row<'_>]), _stored: &mut Vec<u8>) {}

    /// Stores a layer. `stored` has its sealed data blocks, and may be changed.
    fn add(
        &mut self,
        keys: &Keys,
        layer: &mut Layer,
        index: &LayerIndex,
        stored: &mut Vec<u8>,
    ) -> Result<(), Fault>;

    /// Replaces the directory and the record, atomically and durably.
    fn commit(
        &mut self,
        keys: &Keys,
        directory: &Arc<Directory>,
        record: &[u8],
    ) -> Result<Arc<dyn Storage>, Fault>;
}

pub(crate) fn block_name(number: u64, near: &[u8]) -> String {
    format!("block {number} with the rows near {}", describe(near))
}

/// Makes a fault final. Callers retry after [`FaultKind::DiskFull`], which is only safe if the check
/// before a flush has returned it.
pub(crate) fn without_retry(fault: Fault) -> Fault {
    if fault.kind != FaultKind::DiskFull {
        return fault;
    }
    let detail = format!(
        "the disk became full during a transaction ({}); free some space and restart",
        fault.detail
    );
    Fault { kind: FaultKind::Io, detail, ..fault }
}
