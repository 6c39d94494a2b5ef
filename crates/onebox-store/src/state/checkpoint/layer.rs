//! A layer: immutable sorted rows in the checkpoint, like an SST file of RocksDB. It consists of
//! data blocks with consecutive numbers, and one index block after them.

use std::ops::Range;
use std::sync::Arc;

use super::encrypted_block::Layout;
use crate::state::filter::{FilterKey, empty_filter};
use crate::state::row_buffer::{
    PRELOADED_ROWS, Row, RowBuffer, decode_number, decode_rows, encode_number, encode_row, preload,
    row_bytes,
};

/// The size of a data block, unless its only row is larger. A block fills one page of redb.
pub(crate) const BLOCK_BYTES_MAX: usize = 4_000;

/// The same for rows that are rarely looked up. redb has most of its cost per block.
pub(crate) const SCANNED_BLOCK_BYTES_MAX: usize = 16_200;

/// The description of a layer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layer {
    /// The numbers of the data blocks. The index block has the number `blocks.end`.
    pub(crate) blocks: Range<u64>,
    pub(crate) bytes: u64,
    /// The number of rows, including tombstones.
    pub(crate) rows: u64,
    pub(crate) tombstones: u64,
}

/// The decoded index block of a layer. Clones share the content.
#[derive(Debug, Clone)]
pub(crate) struct LayerIndex {
    filter: Arc<[u64]>,
    /// The last key of each data block.
    last_keys: Arc<RowBuffer>,
}

/// Blocks that wait to be written. The number of a committed block is never reused.
pub(crate) struct NewBlocks {
    pub(crate) next_number: u64,
    pub(crate) blocks: Vec<(u64, Layout, Vec<u8>)>,
}

impl NewBlocks {
    fn push(&mut self, layout: Layout, block: Vec<u8>) {
        self.blocks.push((self.next_number, layout, block));
        self.next_number += 1;
    }
}

impl Layer {
    /// Encodes sorted rows into new blocks. There must be at least one row.
    pub(crate) fn build(
        rows: &[Row<'_>],
        block_bytes: usize,
        out: &mut NewBlocks,
    ) -> (Layer, LayerIndex) {
        let new_block = || Vec::with_capacity(block_bytes.next_power_of_two());
        let mut filter = empty_filter(rows.len());
        let first_block = out.next_number;
        let (mut layer, mut last_keys) = (Layer::default(), RowBuffer::default());
        let mut block = new_block();
        for (number, &(key, value)) in rows.iter().enumerate() {
            if number % PRELOADED_ROWS == 0 {
                preload(&rows[number..rows.len().min(number + PRELOADED_ROWS)]);
            }
            assert!(number == 0 || rows[number - 1].0 < key, "the keys of a layer ascend");
            FilterKey::of(key).add_to(&mut filter);
            layer.tombstones += u64::from(value.is_none());
            encode_row((key, value), &mut block);
            let next = rows.get(number + 1);
            if next.is_none_or(|next| block.len() + row_bytes(*next) > block_bytes) {
                last_keys.push((key, None));
                layer.bytes += block.len() as u64;
                out.push(Layout::Rows, std::mem::replace(&mut block, new_block()));
            }
        }
        (layer.blocks, layer.rows) = (first_block..out.next_number, rows.len() as u64);
        let index =
            LayerIndex { filter: filter.into(), last_keys: Arc::new(last_keys.compacted()) };
        index.encode(&mut block);
        out.push(Layout::KeysAfter(block.len() - index.last_keys.encoded().len()), block);
        (layer, index)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.blocks.start, self.blocks.end, self.bytes, self.rows, self.tombstones] {
            encode_number(number, out);
        }
    }

    pub(crate) fn decode(encoded: &mut &[u8]) -> Layer {
        let [start, end, bytes, rows, tombstones] = std::array::from_fn(|_| decode_number(encoded));
        Layer { blocks: start..end, bytes, rows, tombstones }
    }

    /// Returns the numbers of the data blocks with the keys from `key` on.
    pub(crate) fn blocks_from(&self, index: &LayerIndex, key: &[u8]) -> Range<u64> {
        self.blocks.start + index.last_keys.seek(key) as u64..self.blocks.end
    }
}

impl LayerIndex {
    /// Returns false if the layer has neither a value nor a tombstone for the key.
    pub(crate) fn may_contain(&self, key: FilterKey) -> bool {
        key.may_be_in(&self.filter)
    }

    /// Returns the memory of this index in bytes.
    pub(crate) fn memory(&self) -> usize {
        size_of_val(&*self.filter) + size_of::<RowBuffer>() + self.last_keys.memory()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        encode_number(self.filter.len() as u64, out);
        out.extend(self.filter.iter().flat_map(|word| word.to_le_bytes()));
        out.extend_from_slice(self.last_keys.encoded());
    }

    pub(crate) fn decode(mut block: &[u8]) -> LayerIndex {
        let words = decode_number(&mut block) as usize;
        let (filter, last_keys) = block.split_at(words * size_of::<u64>());
        LayerIndex {
            filter: filter.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect(),
            last_keys: Arc::new(decode_rows(last_keys).collect::<RowBuffer>().compacted()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_bounded_and_the_filter_rejects_most_missing_keys() {
        let keys: Vec<[u8; 4]> = (0..20_000u32).map(u32::to_be_bytes).collect();
        let (present, missing) = keys.split_at(10_000);
        let rows: Vec<Row<'_>> = present.iter().map(|key| (&key[..], None)).collect();
        let mut out = NewBlocks { next_number: 7, blocks: Vec::new() };
        Layer::build(&rows, BLOCK_BYTES_MAX, &mut out);
        let index = LayerIndex::decode(&out.blocks.pop().unwrap().2);
        assert!(out.blocks.iter().all(|(.., block)| block.len() <= BLOCK_BYTES_MAX));
        assert!(present.iter().all(|key| index.may_contain(FilterKey::of(key))));
        let passed = missing.iter().filter(|key| index.may_contain(FilterKey::of(*key))).count();
        assert!(passed < 150, "{passed}");
    }
}
