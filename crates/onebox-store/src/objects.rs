//! The [`ObjectStore`] trait, and the envelope that compresses and checksums each object.
//!
//! onebox never changes an object, and only the commands of compaction delete objects. FORMAT.md
//! specifies the envelope.

use std::fmt::Debug;

use onebox_service::{Fault, FaultKind, Format};

const MAGIC: &[u8; 8] = b"oneboxar";
/// The version of an object in format 3.
const VERSION_IN_V3: u32 = 2;
/// LZ4 compresses by less than this factor. A larger content length is invalid.
const COMPRESSION_MAX: usize = 256;

/// Immutable objects with names like `timelines/0a1b2c3d-0`. All calls block, so only background
/// jobs and commands use a store.
pub trait ObjectStore: Send + Sync + Debug {
    /// Returns an object, or `None` if it does not exist.
    ///
    /// # Errors
    /// Returns the store's fault.
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault>;

    /// Creates an object atomically and durably. Returns false if the name exists already.
    ///
    /// # Errors
    /// Returns the store's fault. The object may exist nevertheless, or appear later.
    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault>;

    /// Returns the first `count` names in a folder that sort after `after`, in ascending order.
    /// These names and `after` do not contain the folder.
    ///
    /// # Errors
    /// Returns the store's fault.
    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault>;

    /// Deletes an object. Does nothing if it does not exist.
    ///
    /// # Errors
    /// Returns the store's fault. The object may be deleted nevertheless.
    fn delete(&self, name: &str) -> Result<(), Fault> {
        Err(Fault::new(FaultKind::Archive, "delete", name, "the store does not support deletions"))
    }
}

/// Wraps the content of an object. The checksum covers the name, so a misplaced object is invalid.
/// `format` is the oldest format whose builds can use the content.
pub fn encode(name: &str, content: &[u8], format: Format) -> Vec<u8> {
    let compressed = lz4_flex::block::compress_prepend_size(content);
    let checksum = checksum(name, &compressed);
    let version = format.to_file_version(VERSION_IN_V3);
    [&MAGIC[..], &version.to_le_bytes(), &checksum, &compressed].concat()
}

/// Verifies an object and returns its content.
///
/// # Errors
/// Returns corruption, or an unsupported version.
pub fn decode(name: &str, bytes: &[u8]) -> Result<Vec<u8>, Fault> {
    let corrupt = || corruption(name, "checksum mismatch");
    let bytes = bytes.strip_prefix(MAGIC).ok_or_else(corrupt)?;
    let (version, bytes) = bytes.split_first_chunk().ok_or_else(corrupt)?;
    Format::from_file_version(u32::from_le_bytes(*version), VERSION_IN_V3)
        .map_err(|detail| Fault::new(FaultKind::Version, "read", name, detail))?;
    let (stored, compressed) = bytes.split_first_chunk().ok_or_else(corrupt)?;
    let (length, block) = lz4_flex::block::uncompressed_size(compressed).map_err(|_| corrupt())?;
    if *stored != checksum(name, compressed) || length > block.len() * COMPRESSION_MAX {
        return Err(corrupt());
    }
    lz4_flex::block::decompress(block, length).map_err(|_| corrupt())
}

/// Returns the fault for an object that is damaged or missing.
pub fn corruption(name: &str, what: &str) -> Fault {
    let detail = format!("{what} (see docs/reference/disasters.md#a-damaged-archive)");
    Fault::new(FaultKind::Corruption, "read the archived object", name, detail)
}

fn checksum(name: &str, compressed: &[u8]) -> [u8; 16] {
    let seed = xxhash_rust::xxh3::xxh3_64(name.as_bytes());
    xxhash_rust::xxh3::xxh3_128_with_seed(compressed, seed).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_truncated_or_renamed_object_is_rejected() {
        let bytes = encode("a", &[7; 1_000], Format::V3);
        assert_eq!(decode("a", &bytes), Ok(vec![7; 1_000]));
        assert!(decode("b", &bytes).is_err());
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(decode("a", &changed).is_err() && decode("a", &bytes[..at]).is_err());
        }
    }
}
