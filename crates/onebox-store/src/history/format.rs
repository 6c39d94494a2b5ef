//! Encodes and decodes the headers and blocks of history files, as FORMAT.md specifies them.
//!
//! Pure functions. Decoding verifies the checksums.

use onebox_service::{Fault, FaultKind};

use super::LogHash;
use crate::log::LogEntry;
use crate::names::{LogIndex, Term};

/// The version of the format that this build writes and reads.
pub(super) const FORMAT_VERSION: u32 = 1;
pub(super) const HEADER_BYTES: usize = 96;
pub(super) const BLOCK_HEADER_BYTES: usize = 40;

/// The program version recorded in new files.
const WRITER: &str = env!("CARGO_PKG_VERSION");
const MAGIC: &[u8; 8] = b"oneboxhi";
const HEADER_CRC_AT: usize = 12;
const WRITER_AT: usize = 64;
const ENTRY_HEADER_BYTES: usize = 13;
/// LZ4 compresses by less than this factor. A larger content length is invalid.
const COMPRESSION_MAX: usize = 256;

/// Consecutive committed entries, with the log hash before the first and after the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryRange {
    /// The first entry.
    pub first: LogIndex,
    /// The last entry, or the one before `first` if the range is empty.
    pub last: LogIndex,
    /// The log hash before the first entry.
    pub hash_before: LogHash,
    /// The log hash after the last entry.
    pub hash_after: LogHash,
}

impl HistoryRange {
    /// Returns an empty range.
    pub(crate) fn empty_after(index: LogIndex, hash: LogHash) -> HistoryRange {
        HistoryRange { first: index.next(), last: index, hash_before: hash, hash_after: hash }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.last < self.first
    }
}

pub(super) fn encode_header(range: &HistoryRange) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES);
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    bytes.extend_from_slice(&[0; 4]);
    bytes.extend_from_slice(&range.first.0.to_le_bytes());
    bytes.extend_from_slice(&range.last.0.to_le_bytes());
    bytes.extend_from_slice(&range.hash_before.0.to_le_bytes());
    bytes.extend_from_slice(&range.hash_after.0.to_le_bytes());
    bytes.extend_from_slice(WRITER.as_bytes());
    assert!(bytes.len() <= HEADER_BYTES, "the program version {WRITER} exceeds 32 bytes");
    bytes.resize(HEADER_BYTES, 0);
    let checksum = crc_fast::crc32_iscsi(&bytes);
    bytes[HEADER_CRC_AT..HEADER_CRC_AT + 4].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

pub(super) fn decode_header(bytes: &[u8], path: &str) -> Result<HistoryRange, Fault> {
    assert_eq!(bytes.len(), HEADER_BYTES, "a header has a fixed length");
    let mut checked = bytes.to_vec();
    checked[HEADER_CRC_AT..HEADER_CRC_AT + 4].fill(0);
    let checksum = crc_fast::crc32_iscsi(&checked);
    if bytes[..8] != *MAGIC || get_u32(bytes, HEADER_CRC_AT) != checksum {
        return Err(corruption(path, 0, "checksum mismatch in the header"));
    }
    let version = get_u32(bytes, 8);
    if version != FORMAT_VERSION {
        let writer = bytes[WRITER_AT..].split(|&byte| byte == 0).next().unwrap_or_default();
        let detail = format!(
            "unsupported history format {version}; install onebox {}, which wrote this file, or a \
             newer version",
            String::from_utf8_lossy(writer)
        );
        return Err(Fault::new(FaultKind::Version, "read", path, detail));
    }
    Ok(HistoryRange {
        first: LogIndex(get_u64(bytes, 16)),
        last: LogIndex(get_u64(bytes, 24)),
        hash_before: LogHash(get_u128(bytes, 32)),
        hash_after: LogHash(get_u128(bytes, 48)),
    })
}

/// The entries of a block, before they are encoded.
#[derive(Debug)]
pub(super) struct BlockBuilder {
    first: LogIndex,
    hash_before: LogHash,
    hash_after: LogHash,
    entries: u32,
    content: Vec<u8>,
}

impl BlockBuilder {
    /// Begins the block that follows the entry with this log hash.
    pub(super) fn new(first: LogIndex, hash: LogHash) -> BlockBuilder {
        let (hash_before, hash_after) = (hash, hash);
        BlockBuilder { first, hash_before, hash_after, entries: 0, content: Vec::new() }
    }

    pub(super) fn push(&mut self, entry: &LogEntry) {
        assert_eq!(entry.index, self.next(), "the entries of the history are consecutive");
        self.content.extend_from_slice(&entry.term.0.to_le_bytes());
        self.content.push(entry.kind);
        self.content.extend_from_slice(&length(entry.data.len()).to_le_bytes());
        self.content.extend_from_slice(&entry.data);
        self.entries += 1;
        self.hash_after = self.hash_after.after(entry.index, entry.term, entry.kind, &entry.data);
    }

    /// Returns the first entry, and the log hash before it.
    pub(super) fn start(&self) -> (LogIndex, LogHash) {
        (self.first, self.hash_before)
    }

    /// Returns the index of the next entry.
    pub(super) fn next(&self) -> LogIndex {
        LogIndex(self.first.0 + u64::from(self.entries))
    }

    pub(super) fn hash_after(&self) -> LogHash {
        self.hash_after
    }

    /// Returns the bytes of the entries.
    pub(super) fn content_bytes(&self) -> u64 {
        self.content.len() as u64
    }

    /// Returns the encoded block.
    pub(super) fn encode(&self) -> Vec<u8> {
        let compressed = lz4_flex::block::compress(&self.content);
        let mut bytes = Vec::with_capacity(BLOCK_HEADER_BYTES + compressed.len());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&length(compressed.len()).to_le_bytes());
        bytes.extend_from_slice(&length(self.content.len()).to_le_bytes());
        bytes.extend_from_slice(&self.entries.to_le_bytes());
        bytes.extend_from_slice(&self.first.0.to_le_bytes());
        bytes.extend_from_slice(&self.hash_before.0.to_le_bytes());
        bytes.extend_from_slice(&compressed);
        let checksum = crc_fast::crc32_iscsi(&bytes[4..]);
        bytes[..4].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }
}

/// The header of a block.
#[derive(Debug, Clone, Copy)]
pub(super) struct BlockHeader {
    /// The length of the block, including this header.
    pub(super) block_bytes: usize,
    content_bytes: usize,
    entries: u32,
    pub(super) first: LogIndex,
    pub(super) hash_before: LogHash,
}

impl BlockHeader {
    /// Decodes a header without verifying its checksum, which covers the whole block.
    pub(super) fn decode_unverified(bytes: &[u8]) -> BlockHeader {
        BlockHeader {
            block_bytes: BLOCK_HEADER_BYTES + get_u32(bytes, 4) as usize,
            content_bytes: get_u32(bytes, 8) as usize,
            entries: get_u32(bytes, 12),
            first: LogIndex(get_u64(bytes, 16)),
            hash_before: LogHash(get_u128(bytes, 24)),
        }
    }

    pub(super) fn last(&self) -> LogIndex {
        LogIndex((self.first.0 + u64::from(self.entries)).saturating_sub(1))
    }
}

/// Verifies the checksum of a block.
pub(super) fn check_block(bytes: &[u8]) -> Result<(), &'static str> {
    let is_intact = bytes.len() >= BLOCK_HEADER_BYTES
        && get_u32(bytes, 0) == crc_fast::crc32_iscsi(&bytes[4..]);
    if is_intact { Ok(()) } else { Err("checksum mismatch in a block") }
}

/// Decodes a block. Returns its header and its entries, or what is wrong with it.
pub(super) fn decode_block(bytes: &[u8]) -> Result<(BlockHeader, Vec<LogEntry>), &'static str> {
    const MALFORMED: &str = "malformed block";
    check_block(bytes)?;
    let header = BlockHeader::decode_unverified(bytes);
    let compressed = &bytes[BLOCK_HEADER_BYTES..];
    if header.block_bytes != bytes.len()
        || header.content_bytes > compressed.len() * COMPRESSION_MAX
        || header.entries == 0
        || header.first == LogIndex(0)
    {
        return Err(MALFORMED);
    }
    let content =
        lz4_flex::block::decompress(compressed, header.content_bytes).map_err(|_| MALFORMED)?;
    let (mut rest, mut entries) = (&content[..], Vec::new());
    for position in 0..u64::from(header.entries) {
        let (head, body) = rest.split_at_checked(ENTRY_HEADER_BYTES).ok_or(MALFORMED)?;
        let (data, next) = body.split_at_checked(get_u32(head, 9) as usize).ok_or(MALFORMED)?;
        entries.push(LogEntry {
            index: LogIndex(header.first.0 + position),
            term: Term(get_u64(head, 0)),
            kind: head[8],
            data: data.to_vec(),
        });
        rest = next;
    }
    let is_exact = rest.is_empty() && content.len() == header.content_bytes;
    if is_exact { Ok((header, entries)) } else { Err(MALFORMED) }
}

/// Returns a block with a correct checksum and a wrong entry, as if the sender's disk or memory had
/// changed the entry before the block was written. Simulations send it.
pub(super) fn with_wrong_entry(block: &[u8], mut entries: Vec<LogEntry>) -> Vec<u8> {
    if let Some(entry) = entries.last_mut() {
        entry.data.push(0);
    }
    let header = BlockHeader::decode_unverified(block);
    let mut wrong = BlockBuilder::new(header.first, header.hash_before);
    entries.iter().for_each(|entry| wrong.push(entry));
    wrong.encode()
}

/// Returns the fault for corrupt bytes of a history file.
pub(super) fn corruption(path: &str, offset: u64, what: &str) -> Fault {
    let detail = format!("{what} at offset {offset} (see docs/operate/scrubs.md)");
    Fault::new(FaultKind::Corruption, "read", path, detail)
}

fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a block is smaller than 4 GiB")
}

fn get_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}

fn get_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
}

fn get_u128(bytes: &[u8], at: usize) -> u128 {
    u128::from_le_bytes(bytes[at..at + 16].try_into().expect("16 bytes"))
}
