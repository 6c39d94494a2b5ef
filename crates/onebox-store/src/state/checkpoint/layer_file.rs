//! The layout of the checkpoint: immutable layers and a manifest, in one file.
//!
//! ```text
//! [header] --> [manifest] --> [data blocks | ends of series | index block | pages of the filter]
//!                         --> [data blocks | ends of series | index block | pages of the filter]
//! ```
//!
//! A commit writes its layers and a manifest into free sectors, syncs them, and then changes the
//! header. Invariant: no write touches a sector to which a copy of the header leads.

use std::ops::Range;
use std::sync::Arc;

use onebox_service::Fault;
use xxhash_rust::xxh3::xxh3_64;

use super::block::{Block, Layout, open_block, seal};
use super::encoding::{
    CHECKPOINT_FILE, CHECKSUM_BYTES, block_name, corruption, decode_record, describe,
};
use super::free_space::{Extent, FreeSpace, padded};
use super::layer::{BlockList, Layer, LayerIndex, Place};
use super::manifest::{self, HEADER_BYTES, Header};
use super::regions::Directory;
use super::series;
use super::twin_header::TwinHeader;
use crate::keys::{Context, Keys, SECTION_OVERHEAD_BYTES};
use crate::state::filter::{FilterKey, filter_words};
use crate::state::row_buffer::{Row, decode_number, encode_number, encode_row};
use crate::state::{CheckpointMetadata, NodeId};

/// The words in a page of a filter. A lookup without a cached index reads one page of each layer.
const PAGE_WORDS: usize = 64;

/// The ends of the series are sealed like a page at this position.
const ENDS_PAGE: usize = u32::MAX as usize;

/// Smaller gaps keep their space on the disk.
const RELEASED_GAP_BYTES_MIN: u64 = 64 << 10;

/// The content of a file that was opened.
pub(super) struct Opened {
    pub(super) storage: Arc<LayerFile>,
    pub(super) directory: Arc<Directory>,
    pub(super) node: NodeId,
    pub(super) metadata: CheckpointMetadata,
}

/// The file as of one commit. Each read is verified, and its fault names the key `near`.
#[derive(Clone)]
pub(crate) struct LayerFile {
    file: Arc<TwinHeader>,
    space: FreeSpace,
    header: Header,
    /// `None` before the first commit.
    manifest: Option<Arc<Extent>>,
    directory: Arc<Directory>,
    /// The file keeps so many free bytes for the next commits, or half as many as its rows have.
    spare_bytes: u64,
}

impl LayerFile {
    /// Uses an empty file. It is a checkpoint after the first commit.
    pub(crate) fn new(file: TwinHeader, spare_bytes: u64) -> Result<LayerFile, Fault> {
        Ok(LayerFile {
            space: FreeSpace::new(file.len()?),
            file: Arc::new(file),
            header: Header::default(),
            manifest: None,
            directory: Arc::default(),
            spare_bytes,
        })
    }

    /// Returns `None` for a file in another layout.
    pub(super) fn header_of(file: &TwinHeader) -> Result<Option<Header>, Fault> {
        let mut bytes = [0; HEADER_BYTES];
        file.read_at(0, &mut bytes)?;
        Ok(Header::decode(&bytes))
    }

    pub(super) fn open(
        file: TwinHeader,
        header: Header,
        keys: &Keys,
        spare_bytes: u64,
    ) -> Result<Opened, Fault> {
        keys.check_id(header.keyring, CHECKPOINT_FILE)?;
        let mut storage = LayerFile { header, ..LayerFile::new(file, spare_bytes)? };
        storage.manifest = storage.space.claim(header.offset, header.bytes as usize).map(Arc::new);
        let content = open_block(keys, Context::Manifest(header.number), storage.read_manifest()?);
        let content = content.ok_or_else(damaged_manifest)?;
        let (record, directory) = manifest::split(&content);
        let (node, metadata) = decode_record(record)?;
        let directory = manifest::decode_directory(directory, &storage.space);
        storage.directory = Arc::new(directory.ok_or_else(damaged_manifest)?);
        storage.require_length(storage.space.end())?;
        Ok(Opened {
            directory: storage.directory.clone(),
            storage: Arc::new(storage),
            node,
            metadata,
        })
    }

    fn read_manifest(&self) -> Result<Block, Fault> {
        let extent = self.manifest.as_ref().ok_or_else(damaged_manifest)?;
        let stored = self.read(extent, 0..extent.bytes)?;
        if xxh3_64(&stored) == self.header.hash { Ok(stored) } else { Err(damaged_manifest()) }
    }

    fn read(&self, extent: &Extent, part: Range<usize>) -> Result<Block, Fault> {
        let mut bytes = vec![0; part.len()];
        if let Err(fault) = self.file.read_at(extent.offset + part.start as u64, &mut bytes) {
            self.require_length(extent.offset + part.end as u64)?;
            return Err(fault);
        }
        Ok(bytes.into())
    }

    fn require_length(&self, needed: u64) -> Result<(), Fault> {
        match needed.saturating_sub(self.file.len()?) {
            0 => Ok(()),
            missing => Err(corruption("read", format!("{missing} bytes are missing at its end"))),
        }
    }

    /// Returns the words in some pages of a filter.
    fn read_filter(
        &self,
        keys: &Keys,
        layer: &Layer,
        pages: Range<usize>,
        near: &[u8],
    ) -> Result<Vec<u64>, Fault> {
        let Place { extent, index } = &*layer.place;
        let overhead = if keys.is_enabled() { SECTION_OVERHEAD_BYTES } else { 0 };
        let page_bytes = PAGE_WORDS * size_of::<u64>() + overhead + CHECKSUM_BYTES;
        let start = |page: usize| (index.end + page * page_bytes).min(extent.bytes);
        let first = start(pages.start);
        let stored = self.read(extent, first..start(pages.end))?;
        let mut words = Vec::with_capacity(pages.len() * PAGE_WORDS);
        for page in pages {
            let stored = stored.slice(start(page) - first..start(page + 1) - first);
            let content = open_block(keys, page_context(layer, page), stored).ok_or_else(|| {
                corruption("read", format!("checksum mismatch in a filter near {}", describe(near)))
            })?;
            words.extend(content.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)));
        }
        Ok(words)
    }

    /// Writes bytes into free sectors. Without the padding, the kernel would read the last sector.
    fn write(&self, bytes: &mut Vec<u8>) -> Result<Extent, Fault> {
        let extent = self.space.allocate(bytes.len());
        bytes.resize(padded(bytes.len()) as usize, 0);
        self.file.write_at(extent.offset, bytes)?;
        Ok(extent)
    }

    pub(super) fn index(
        &self,
        keys: &Keys,
        layer: &Layer,
        near: &[u8],
    ) -> Result<LayerIndex, Fault> {
        let pages = filter_words(layer.rows as usize).div_ceil(PAGE_WORDS);
        Ok(LayerIndex {
            list: self.list(keys, layer, near)?,
            filter: self.read_filter(keys, layer, 0..pages, near)?.into(),
        })
    }

    /// Reads the index without its filter.
    pub(super) fn list(
        &self,
        keys: &Keys,
        layer: &Layer,
        near: &[u8],
    ) -> Result<Arc<BlockList>, Fault> {
        let Place { extent, index } = &*layer.place;
        let block = open_numbered(keys, layer.blocks.end, self.read(extent, index.clone())?, near)?;
        let mut rest = &block[..];
        let ends = layer.blocks.clone().map(|_| decode_number(&mut rest) as usize).collect();
        Ok(BlockList::new(rest, ends))
    }

    /// Tests the stored filter.
    pub(super) fn may_contain(
        &self,
        keys: &Keys,
        layer: &Layer,
        key: &[u8],
    ) -> Result<bool, Fault> {
        let filter_key = FilterKey::of(key);
        let word = filter_key.word(filter_words(layer.rows as usize));
        let page = word / PAGE_WORDS;
        let words = self.read_filter(keys, layer, page..page + 1, key)?;
        Ok(filter_key.is_in_word(words[word % PAGE_WORDS]))
    }

    pub(super) fn blocks(
        &self,
        keys: &Keys,
        (layer, list): (&Layer, &BlockList),
        numbers: Range<u64>,
        near: &[u8],
    ) -> Result<Vec<Block>, Fault> {
        let position = |number: u64| (number - layer.blocks.start) as usize;
        let all = list.bytes_of(position(numbers.start)..position(numbers.end));
        let stored = self.read(&layer.place.extent, all.clone())?;
        let open = |number| {
            let Range { start, end } = list.bytes_of(position(number)..position(number + 1));
            open_numbered(keys, number, stored.slice(start - all.start..end - all.start), near)
        };
        numbers.map(open).collect()
    }

    /// Reads the ends of the [`series`] of a layer, if it stores them.
    pub(super) fn ends(
        &self,
        keys: &Keys,
        layer: &Layer,
        near: &[u8],
    ) -> Result<Option<Block>, Fault> {
        let Place { extent, index } = &*layer.place;
        let start = *self.list(keys, layer, near)?.ends().last().expect("a layer has a block");
        if start == index.start {
            return Ok(None);
        }
        let stored = self.read(extent, start..index.start)?;
        open_block(keys, page_context(layer, ENDS_PAGE), stored).map(Some).ok_or_else(|| {
            corruption("read", format!("checksum mismatch in the bounds near {}", describe(near)))
        })
    }

    /// Reads the stored directory again.
    pub(crate) fn verify_directory(&self) -> Result<(), Fault> {
        self.read_manifest().map(drop)
    }

    /// Returns true if the file has more free space than it should keep.
    pub(crate) fn has_space_to_release(&self, is_disk_low: bool) -> bool {
        let kept = if is_disk_low { 0 } else { self.spare_bytes.max(self.directory.bytes / 2) };
        // Each commit frees a manifest, which must not cause another commit.
        self.space.unreleased_bytes() > kept + 2 * self.header.bytes + RELEASED_GAP_BYTES_MIN
    }

    /// Returns all free space to the file system. No commit may be in progress.
    pub(crate) fn release_space(&self) -> Result<(), Fault> {
        self.file.complete_copies()?;
        let gaps = self.space.release().into_iter();
        gaps.filter(|gap| gap.end - gap.start >= RELEASED_GAP_BYTES_MIN)
            .for_each(|gap| self.file.discard(gap));
        self.file.set_len(self.space.end())
    }

    /// Must precede the first layer of a commit. This value must be the result of the last commit.
    pub(super) fn prepare_commit(&self) -> Result<(), Fault> {
        self.file.complete_copies()
    }

    /// Stores a layer, which takes effect with the next commit. `stored` has the sealed data blocks
    /// of `rows`, and is changed.
    pub(super) fn add(
        &self,
        keys: &Keys,
        (layer, rows): (Layer<()>, &[Row<'_>]),
        index: &LayerIndex,
        stored: &mut Vec<u8>,
    ) -> Result<Layer, Fault> {
        if let Some(ends) = series::ends_to_store(rows) {
            let start = stored.len();
            ends.into_iter().for_each(|row| encode_row(row, stored));
            seal(keys, page_context(&layer, ENDS_PAGE), Layout::Rows, stored, start);
        }
        let start = stored.len();
        index.list.ends().iter().for_each(|end| encode_number(*end as u64, stored));
        let layout = Layout::KeysAfter(stored.len() - start);
        stored.extend_from_slice(index.list.encoded_keys());
        seal(keys, Context::Block(layer.blocks.end), layout, stored, start);
        let index_block = start..stored.len();
        for (page, words) in index.filter.chunks(PAGE_WORDS).enumerate() {
            let start = stored.len();
            words.iter().for_each(|word| stored.extend_from_slice(&word.to_le_bytes()));
            let layout = Layout::KeysAfter(size_of_val(words));
            seal(keys, page_context(&layer, page), layout, stored, start);
        }
        Ok(layer.with_place(Place { extent: self.write(stored)?, index: index_block }))
    }

    /// Replaces the directory and the record, atomically and durably.
    pub(crate) fn commit(
        &self,
        keys: &Keys,
        directory: &Arc<Directory>,
        record: &[u8],
    ) -> Result<Arc<LayerFile>, Fault> {
        let number = self.header.number + 1;
        let (layout, mut stored) = manifest::encode(record, directory);
        seal(keys, Context::Manifest(number), layout, &mut stored, 0);
        let hash = xxh3_64(&stored);
        let extent = self.write(&mut stored)?;
        self.file.sync()?;
        let header = Header {
            keyring: keys.id(),
            number,
            offset: extent.offset,
            bytes: extent.bytes as u64,
            hash,
        };
        self.file.write_at(0, &header.encode())?;
        self.file.sync()?;
        self.file.complete_copies()?;
        Ok(Arc::new(LayerFile {
            header,
            manifest: Some(Arc::new(extent)),
            directory: directory.clone(),
            ..self.clone()
        }))
    }
}

fn open_numbered(keys: &Keys, number: u64, stored: Block, near: &[u8]) -> Result<Block, Fault> {
    open_block(keys, Context::Block(number), stored).ok_or_else(|| {
        corruption("read", format!("checksum mismatch in {}", block_name(number, near)))
    })
}

fn page_context<P>(layer: &Layer<P>, page: usize) -> Context {
    Context::Filter(xxh3_64([layer.blocks.end, page as u64].map(u64::to_le_bytes).as_flattened()))
}

fn damaged_manifest() -> Fault {
    corruption("read", "checksum mismatch in the manifest".to_owned())
}
