//! A layer: immutable sorted rows in the checkpoint, like an SST file of RocksDB. It consists of
//! data blocks with consecutive numbers, and an index.

use std::ops::Range;
use std::sync::Arc;

use onebox_service::Fault;
use xxhash_rust::xxh3::xxh3_64;

use super::block::{Block, Layout, rows_of, seal};
use super::free_space::Extent;
use super::layer_file::LayerFile;
use crate::keys::{Context, Keys};
use crate::state::filter::{FilterKey, empty_filter};
use crate::state::row_buffer::{
    Row, RowBuffer, decode_number, decode_rows, encode_number, encode_row, preload, row_bytes,
};

/// The size of a data block, unless its only row is larger.
pub(crate) const BLOCK_BYTES_MAX: usize = 4_000;

/// The same for rows that are rarely looked up. Their index is smaller.
pub(crate) const SCANNED_BLOCK_BYTES_MAX: usize = 16_200;

const LAYER_BYTES_TYPICAL: usize = 2 << 20;

/// All layers of a region are merged if it has fewer rows per tombstone. Scans must skip tombstones.
const ROWS_PER_TOMBSTONE_MIN: Range<u64> = 16..64;

/// The description of a layer. A `Layer<()>` has no place in the file yet.
#[derive(Clone, Default)]
pub(crate) struct Layer<P = Arc<Place>> {
    /// The numbers of the data blocks. The index block has the number `blocks.end`.
    pub(crate) blocks: Range<u64>,
    pub(crate) bytes: u64,
    /// The number of rows, including tombstones.
    pub(crate) rows: u64,
    pub(crate) tombstones: u64,
    pub(crate) place: P,
}

/// Tests the layers of a region, together with so many new tombstones.
pub(crate) fn has_many_tombstones(layers: &[Layer], new: u64) -> bool {
    let Some(oldest) = layers.first() else { return false };
    let tombstones = new + layers.iter().map(|layer| layer.tombstones).sum::<u64>();
    tombstones * threshold(oldest, ROWS_PER_TOMBSTONE_MIN)
        > layers.iter().map(|layer| layer.rows).sum()
}

/// Selects a value for a layer. With equal thresholds, one flush would rewrite all regions of a
/// table that changes evenly.
pub(crate) fn threshold(layer: &Layer, range: Range<u64>) -> u64 {
    range.start + xxh3_64(&layer.blocks.start.to_le_bytes()) % (range.end - range.start)
}

/// The bytes of a layer in the file: data blocks, ends of series, index block, pages of the filter.
pub(crate) struct Place {
    pub(crate) extent: Extent,
    /// The index block within the extent.
    pub(crate) index: Range<usize>,
}

/// The decoded index of a layer. Clones share the content.
#[derive(Clone)]
pub(crate) struct LayerIndex {
    pub(crate) filter: Arc<[u64]>,
    pub(crate) list: Arc<BlockList>,
}

/// The last key of each data block, and the end of its stored bytes.
pub(crate) struct BlockList {
    last_keys: RowBuffer,
    ends: Vec<usize>,
}

/// Encodes layers, and writes them to a file.
pub(crate) struct LayerWriter<'a> {
    /// The number of a committed block is never reused.
    pub(crate) next_number: u64,
    keys: &'a Keys,
    file: &'a LayerFile,
    stored: Vec<u8>,
}

impl<'a> LayerWriter<'a> {
    pub(crate) fn new(file: &'a LayerFile, keys: &'a Keys, next_number: u64) -> Self {
        LayerWriter { next_number, keys, file, stored: Vec::with_capacity(LAYER_BYTES_TYPICAL) }
    }

    /// Writes sorted rows as a new layer. There must be at least one row.
    pub(crate) fn write(
        &mut self,
        rows: &[Row<'_>],
        block_bytes: usize,
    ) -> Result<(Layer, LayerIndex), Fault> {
        let mut filter = empty_filter(rows.len());
        let first_block = self.next_number;
        let mut layer = Layer { rows: rows.len() as u64, ..Layer::<()>::default() };
        let (mut last_keys, mut ends) = (Vec::new(), Vec::new());
        let stored = &mut self.stored;
        stored.clear();
        let mut rest = rows;
        while !rest.is_empty() {
            let start = stored.len();
            let block;
            (block, rest) = rest.split_at(rows_of_block(rest, block_bytes));
            let last = block[block.len() - 1].0;
            preload(block);
            assert!(
                block.is_sorted_by(|left, right| left.0 < right.0),
                "the keys of a block ascend"
            );
            assert!(rest.first().is_none_or(|next| last < next.0), "the blocks of a layer ascend");
            block.iter().for_each(|(key, _)| FilterKey::of(key).add_to(&mut filter));
            block.iter().for_each(|row| encode_row(*row, stored));
            layer.tombstones += block.iter().filter(|(_, value)| value.is_none()).count() as u64;
            layer.bytes += (stored.len() - start) as u64;
            encode_row((last, None), &mut last_keys);
            seal(self.keys, Context::Block(self.next_number), Layout::Rows, stored, start);
            self.next_number += 1;
            ends.push(stored.len());
        }
        layer.blocks = first_block..self.next_number;
        self.next_number += 1;
        let index = LayerIndex { filter: filter.into(), list: BlockList::new(&last_keys, ends) };
        let layer = self.file.add(self.keys, (layer, rows), &index, stored)?;
        Ok((layer, index))
    }

    /// Writes a layer of another file. Its blocks keep their numbers.
    pub(crate) fn copy(
        &mut self,
        layer: Layer<()>,
        index: LayerIndex,
        blocks: &[Block],
    ) -> Result<Layer, Fault> {
        self.stored.clear();
        let mut ends = Vec::new();
        for (number, block) in layer.blocks.clone().zip(blocks) {
            let start = self.stored.len();
            self.stored.extend_from_slice(block);
            seal(self.keys, Context::Block(number), Layout::Rows, &mut self.stored, start);
            ends.push(self.stored.len());
        }
        let index = LayerIndex { list: BlockList::new(index.list.encoded_keys(), ends), ..index };
        let rows = Vec::from_iter(rows_of(blocks));
        self.file.add(self.keys, (layer, &rows), &index, &mut self.stored)
    }
}

/// Returns the number of rows in the next block.
fn rows_of_block(rows: &[Row<'_>], mut room: usize) -> usize {
    let fits =
        |row: &&Row<'_>| room.checked_sub(row_bytes(**row)).map(|left| room = left).is_some();
    rows.iter().take_while(fits).count().max(1)
}

impl<P> Layer<P> {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.blocks.start, self.blocks.end, self.bytes, self.rows, self.tombstones] {
            encode_number(number, out);
        }
    }
}

impl Layer<()> {
    pub(crate) fn decode(encoded: &mut &[u8]) -> Layer<()> {
        let [start, end, bytes, rows, tombstones] = std::array::from_fn(|_| decode_number(encoded));
        Layer { blocks: start..end, bytes, rows, tombstones, place: () }
    }

    pub(super) fn with_place(self, place: Place) -> Layer {
        let Layer { blocks, bytes, rows, tombstones, place: () } = self;
        Layer { blocks, bytes, rows, tombstones, place: Arc::new(place) }
    }
}

impl Layer {
    /// Returns the numbers of the data blocks with the keys from `key` on.
    pub(crate) fn blocks_from(&self, list: &BlockList, key: &[u8]) -> Range<u64> {
        self.blocks.start + list.last_keys.seek(key) as u64..self.blocks.end
    }
}

impl LayerIndex {
    /// Returns false if the layer has neither a value nor a tombstone for the key.
    pub(crate) fn may_contain(&self, key: FilterKey) -> bool {
        key.may_be_in(&self.filter)
    }

    /// Returns the memory of this index in bytes.
    pub(crate) fn memory(&self) -> usize {
        let BlockList { last_keys, ends } = &*self.list;
        size_of_val(&*self.filter)
            + size_of::<BlockList>()
            + last_keys.memory()
            + size_of_val(&ends[..])
    }
}

impl BlockList {
    pub(crate) fn new(encoded_keys: &[u8], ends: Vec<usize>) -> Arc<BlockList> {
        let last_keys = decode_rows(encoded_keys).collect::<RowBuffer>().compacted();
        Arc::new(BlockList { last_keys, ends })
    }

    pub(crate) fn encoded_keys(&self) -> &[u8] {
        self.last_keys.encoded()
    }

    pub(crate) fn ends(&self) -> &[usize] {
        &self.ends
    }

    /// Returns the stored bytes of some blocks, which are counted from the first of the layer.
    pub(crate) fn bytes_of(&self, positions: Range<usize>) -> Range<usize> {
        let start = |position: usize| position.checked_sub(1).map_or(0, |last| self.ends[last]);
        start(positions.start)..start(positions.end)
    }
}
