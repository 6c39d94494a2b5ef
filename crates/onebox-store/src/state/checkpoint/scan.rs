//! Scans the checkpoint: merges the layers of one region after the other.

pub(crate) mod backward;

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use onebox_service::Fault;

use super::layer::{BlockList, Layer};
use super::regions::Region;
use super::{Block, CheckpointReader};
use crate::state::row_buffer::{Row, are_equal, decode_row, is_less};
use crate::state::sort::sink_first;

/// A scan of `from <= key < to` in progress.
pub(crate) struct CheckpointScan<'a> {
    checkpoint: &'a CheckpointReader,
    from: &'a [u8],
    to: Option<&'a [u8]>,
    /// The regions after the current one.
    regions: &'a [Arc<Region>],
    /// The layers of the current region that have further rows, by [rank](Cursor::rank).
    cursors: Vec<Cursor<'a>>,
}

/// A row in a block.
#[derive(Clone)]
pub(crate) struct CheckpointRow {
    block: Rc<Block>,
    offset: usize,
}

/// A position in a layer.
struct Cursor<'a> {
    layer: &'a Layer,
    list: Arc<BlockList>,
    /// 0 for the newest layer.
    age: usize,
    /// `None` at the end of the layer.
    row: Option<CheckpointRow>,
    /// The blocks after the current one.
    blocks: Range<u64>,
}

impl<'a> CheckpointScan<'a> {
    pub(crate) fn new(
        checkpoint: &'a CheckpointReader,
        from: &'a [u8],
        to: Option<&'a [u8]>,
    ) -> CheckpointScan<'a> {
        let directory = checkpoint.directory();
        let regions = &directory.regions[directory.position(from)..];
        CheckpointScan { checkpoint, from, to, regions, cursors: Vec::new() }
    }

    pub(crate) fn next(&mut self) -> Result<Option<CheckpointRow>, Fault> {
        loop {
            let row = self.next_slot()?;
            if row.as_ref().is_none_or(|row| row.slot().is_some()) {
                return Ok(row);
            }
        }
    }

    /// Like [`Self::next`], and also returns tombstones.
    pub(crate) fn next_slot(&mut self) -> Result<Option<CheckpointRow>, Fault> {
        loop {
            let Some(first) = self.cursors.first().map(|cursor| cursor.current().clone()) else {
                match self.regions.split_off_first() {
                    Some(region) if !self.is_past_end(&region.first_key) => self.enter(region)?,
                    Some(_) | None => return Ok(None),
                }
                continue;
            };
            let key = first.key();
            if self.is_past_end(key) {
                return Ok(None);
            }
            while let Some(cursor) =
                self.cursors.first_mut().filter(|it| are_equal(it.rank().0, key))
            {
                cursor.skip_while(self.checkpoint, key, |other| are_equal(other, key))?;
                match cursor.row {
                    Some(_) => sink_first(&mut self.cursors, Cursor::rank),
                    None => _ = self.cursors.remove(0),
                }
            }
            return Ok(Some(first));
        }
    }

    fn is_past_end(&self, key: &[u8]) -> bool {
        self.to.is_some_and(|to| !is_less(key, to))
    }

    fn enter(&mut self, region: &'a Arc<Region>) -> Result<(), Fault> {
        self.cursors.clear();
        let from = self.from.max(&region.first_key);
        for (layer, index) in region.layers.iter().zip(&*self.checkpoint.index(region)?).rev() {
            let mut cursor = Cursor {
                row: None,
                layer,
                age: self.cursors.len(),
                list: index.list.clone(),
                blocks: layer.blocks_from(&index.list, from),
            };
            cursor.skip_while(self.checkpoint, from, |key| is_less(key, from))?;
            self.cursors.extend(cursor.row.is_some().then_some(cursor));
        }
        self.cursors.sort_unstable_by(|left, right| left.rank().cmp(&right.rank()));
        Ok(())
    }
}

impl Cursor<'_> {
    #[inline]
    fn rank(&self) -> (&[u8], usize) {
        (self.current().key(), self.age)
    }

    #[inline]
    fn current(&self) -> &CheckpointRow {
        self.row.as_ref().expect("a cursor is removed at its end, and a scan ends at a fault")
    }

    /// Moves to the first row whose key is not skipped. A fault names the key `near`.
    fn skip_while(
        &mut self,
        checkpoint: &CheckpointReader,
        near: &[u8],
        is_skipped: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Fault> {
        loop {
            if let Some(CheckpointRow { block, offset }) = &mut self.row {
                let content = &block[..];
                let mut rest = &content[*offset..];
                while !rest.is_empty() {
                    *offset = content.len() - rest.len();
                    if !is_skipped(decode_row(&mut rest).0) {
                        return Ok(());
                    }
                }
            }
            self.row = None;
            let Some(number) = self.blocks.next() else { return Ok(()) };
            let block = Rc::new(checkpoint.block((self.layer, &self.list), number, near)?);
            self.row = Some(CheckpointRow { block, offset: 0 });
        }
    }
}

impl CheckpointRow {
    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        self.decode().0
    }

    #[inline]
    pub(crate) fn value(&self) -> &[u8] {
        self.decode().1.expect("a scan returns no tombstones")
    }

    /// Returns `None` for a tombstone.
    #[inline]
    pub(crate) fn slot(&self) -> Option<&[u8]> {
        self.decode().1
    }

    #[inline]
    fn decode(&self) -> Row<'_> {
        decode_row(&mut &self.block[self.offset..])
    }
}
