//! Encrypts and checksums the blocks of the checkpoint. Each consists of an optional head, and rows.
//!
//! Deleted rows stay in old layers and in free pages of the file. Each row is therefore under the key
//! of its tenant, also where an index or a region repeats its key. An unreadable section becomes one
//! tombstone, which keeps the rows sorted.

use std::ops::{Deref, Range};
use std::sync::{Arc, Mutex, PoisonError};

use onebox_service::{Fault, TenantId};

use super::encoding::{checksum_of, verified};
use crate::keys::{Context, Keys, owner_of, placeholder};
use crate::state::row_buffer::{Row, decode_row, encode_row};

/// The most blocks that a reader keeps, and the size of each.
const RECENT_BLOCKS_MAX: usize = 8_192;
const RECENT_BLOCK_BYTES_MAX: usize = 16 << 10;

/// A part of the bytes of one read. Clones share them.
#[derive(Clone)]
pub(crate) struct Block {
    bytes: Arc<Vec<u8>>,
    range: Range<usize>,
}

impl Block {
    pub(crate) fn slice(&self, Range { start, end }: Range<usize>) -> Block {
        Block { bytes: self.bytes.clone(), range: self.range.start + start..self.range.start + end }
    }
}

impl From<Vec<u8>> for Block {
    fn from(bytes: Vec<u8>) -> Block {
        Block { range: 0..bytes.len(), bytes: Arc::new(bytes) }
    }
}

impl Deref for Block {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[self.range.clone()]
    }
}

/// Returns the rows of consecutive data blocks.
pub(crate) fn rows_of(mut blocks: &[Block]) -> impl Iterator<Item = Row<'_>> {
    let mut rest: &[u8] = &[];
    std::iter::from_fn(move || {
        while rest.is_empty() {
            rest = blocks.split_off_first()?;
        }
        Some(decode_row(&mut rest))
    })
}

/// The blocks that were read last, each at the slot of its number.
pub(crate) struct RecentBlocks(Vec<Mutex<Option<(u64, Block)>>>);

impl RecentBlocks {
    pub(crate) fn new(bytes_max: usize) -> RecentBlocks {
        let slots = bytes_max.div_ceil(RECENT_BLOCK_BYTES_MAX).min(RECENT_BLOCKS_MAX);
        RecentBlocks((0..slots).map(|_| Mutex::default()).collect())
    }

    pub(crate) fn get_or_read(
        &self,
        number: u64,
        read: impl FnOnce() -> Result<Block, Fault>,
    ) -> Result<Block, Fault> {
        let Some(slot) = (number as usize).checked_rem(self.0.len()) else { return read() };
        let lock = || self.0[slot].lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, block)) = lock().as_ref().filter(|(cached, _)| *cached == number) {
            return Ok(block.clone());
        }
        let block = read()?;
        if block.len() <= RECENT_BLOCK_BYTES_MAX {
            *lock() = Some((number, block.clone()));
        }
        Ok(block)
    }
}

/// The layout of a block or a region.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Layout {
    /// Only rows. Adjacent rows of a tenant share a section.
    Rows,
    /// So many bytes, then keys. Each key has its own section, because its position has a meaning.
    KeysAfter(usize),
}

/// Turns the bytes of `out` from `start` on into a stored block.
pub(crate) fn seal(keys: &Keys, context: Context, layout: Layout, out: &mut Vec<u8>, start: usize) {
    if keys.is_enabled() {
        let block = out[start..].to_vec();
        out.truncate(start);
        encrypt(keys, context, layout, &block, out);
    }
    let checksum = checksum_of(context.number(), &out[start..]);
    out.extend_from_slice(&checksum);
}

/// Reverses [`seal`]. Returns `None` if the block is damaged.
pub(crate) fn open_block(keys: &Keys, context: Context, stored: Block) -> Option<Block> {
    let content = verified(context.number(), &stored)?;
    match keys.is_enabled() {
        true => decrypt(keys, context, content).map(Block::from),
        false => Some(stored.slice(0..content.len())),
    }
}

fn encrypt(keys: &Keys, context: Context, layout: Layout, block: &[u8], out: &mut Vec<u8>) {
    let mut rest = block;
    if let Layout::KeysAfter(head) = layout {
        keys.encrypt(context, TenantId::PLATFORM, &block[..head], out);
        rest = &block[head..];
    }
    while !rest.is_empty() {
        let (section, tenant) = (rest, owner_of(decode_row(&mut rest).0));
        while matches!(layout, Layout::Rows)
            && !rest.is_empty()
            && owner_of(decode_row(&mut &*rest).0) == tenant
        {
            decode_row(&mut rest);
        }
        keys.encrypt(context, tenant, &section[..section.len() - rest.len()], out);
    }
}

fn decrypt(keys: &Keys, context: Context, stored: &[u8]) -> Option<Vec<u8>> {
    let mut block = Vec::new();
    for (tenant, content) in keys.decrypt(context, stored)? {
        match content {
            Some(content) if block.is_empty() => block = content,
            Some(content) => block.extend_from_slice(&content),
            None => encode_row((&placeholder(tenant), None), &mut block),
        }
    }
    Some(block)
}
