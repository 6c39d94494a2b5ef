//! Scans the checkpoint in descending order. The rows of a block can only be decoded forward, so a
//! cursor first collects the rows of its block.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use onebox_service::Fault;

use super::{BlockList, CheckpointReader, CheckpointRow, Layer, Region, decode_row};

/// A descending scan of `from <= key < to` in progress.
pub(crate) struct BackwardScan<'a> {
    checkpoint: &'a CheckpointReader,
    from: &'a [u8],
    to: &'a [u8],
    /// The regions of the range before the current one.
    regions: &'a [Arc<Region>],
    /// The layers of the current region, from the oldest to the newest.
    cursors: Vec<Cursor<'a>>,
}

/// A position in a layer.
struct Cursor<'a> {
    layer: &'a Layer,
    list: Arc<BlockList>,

    /// The remaining rows of the current block, in ascending order.
    rows: Vec<CheckpointRow>,
    /// The blocks of the range before the current one.
    blocks: Range<u64>,
}

impl<'a> BackwardScan<'a> {
    pub(crate) fn new(checkpoint: &'a CheckpointReader, from: &'a [u8], to: &'a [u8]) -> Self {
        let directory = checkpoint.directory();
        let regions = directory.regions.get(directory.position(from)..=directory.position(to));
        BackwardScan { checkpoint, from, to, regions: regions.unwrap_or(&[]), cursors: Vec::new() }
    }

    /// Returns the next row or tombstone.
    pub(crate) fn next_slot(&mut self) -> Result<Option<CheckpointRow>, Fault> {
        loop {
            for cursor in &mut self.cursors {
                cursor.fill(self.checkpoint, self.from..self.to)?;
            }
            // Of equal keys, `max_by_key` returns the last, which is the newest.
            let rows = self.cursors.iter().filter_map(|cursor| cursor.rows.last());
            let Some(last) = rows.max_by_key(|row| row.key()).cloned() else {
                let Some(region) = self.regions.split_off_last() else { return Ok(None) };
                self.enter(region)?;
                continue;
            };
            let key = last.key();
            for cursor in &mut self.cursors {
                cursor.rows.pop_if(|row| row.key() == key);
            }
            return Ok(Some(last));
        }
    }

    fn enter(&mut self, region: &'a Arc<Region>) -> Result<(), Fault> {
        self.cursors.clear();
        for (layer, index) in region.layers.iter().zip(&*self.checkpoint.index(region)?) {
            let Range { start, end } = layer.blocks_from(&index.list, self.from);
            let end = end.min(layer.blocks_from(&index.list, self.to).start + 1);
            self.cursors.push(Cursor {
                rows: Vec::new(),
                layer,
                list: index.list.clone(),
                blocks: start..end,
            });
        }
        Ok(())
    }
}

impl Cursor<'_> {
    /// Reads blocks until the cursor has a row of the range, or the layer ends.
    fn fill(&mut self, checkpoint: &CheckpointReader, keys: Range<&[u8]>) -> Result<(), Fault> {
        while self.rows.is_empty()
            && let Some(number) = self.blocks.next_back()
        {
            let block = Rc::new(checkpoint.block((self.layer, &self.list), number, keys.end)?);
            let mut rest = &block[..];
            while !rest.is_empty() {
                let offset = block.len() - rest.len();
                if keys.contains(&decode_row(&mut rest).0) {
                    self.rows.push(CheckpointRow { block: Rc::clone(&block), offset });
                }
            }
        }
        Ok(())
    }
}
