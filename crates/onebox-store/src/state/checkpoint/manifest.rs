//! Encodes the header and the manifest of a [layer file](super::layer_file), as FORMAT.md specifies
//! them. The bytes to decode have passed their checksum.

use super::block::Layout;
use super::free_space::FreeSpace;
use super::layer::{Layer, Place};
use super::regions::{Directory, Region};
use crate::state::row_buffer::{decode_number, decode_rows, encode_number, encode_row};

const MAGIC: [u8; 8] = *b"oneboxly";
pub(super) const HEADER_BYTES: usize = 48;

/// The beginning of the file. All fields but the first describe the manifest.
#[derive(Clone, Copy, Default)]
pub(super) struct Header {
    pub(super) keyring: u64,
    /// Counts the commits.
    pub(super) number: u64,
    pub(super) offset: u64,
    pub(super) bytes: u64,
    pub(super) hash: u64,
}

impl Header {
    pub(super) fn encode(self) -> Vec<u8> {
        let fields = [self.keyring, self.number, self.offset, self.bytes, self.hash];
        [&MAGIC, fields.map(u64::to_le_bytes).as_flattened()].concat()
    }

    /// Returns `None` for a file in another layout.
    pub(super) fn decode(bytes: &[u8; HEADER_BYTES]) -> Option<Header> {
        let (fields, _) = bytes.strip_prefix(&MAGIC)?.as_chunks();
        let [keyring, number, offset, bytes, hash] =
            std::array::from_fn(|at| u64::from_le_bytes(fields[at]));
        Some(Header { keyring, number, offset, bytes, hash })
    }
}

pub(super) fn encode(record: &[u8], directory: &Directory) -> (Layout, Vec<u8>) {
    let mut out = Vec::new();
    encode_number(record.len() as u64, &mut out);
    out.extend_from_slice(record);
    encode_number(directory.next_block, &mut out);
    encode_number(directory.regions.len() as u64, &mut out);
    for region in &directory.regions {
        encode_number(region.layers.len() as u64, &mut out);
        for layer in &region.layers {
            let Place { extent, index } = &*layer.place;
            layer.encode(&mut out);
            encode_number(extent.offset, &mut out);
            for number in [index.start, index.end, extent.bytes] {
                encode_number(number as u64, &mut out);
            }
        }
    }
    let layout = Layout::KeysAfter(out.len());
    directory.regions.iter().for_each(|region| encode_row((&region.first_key, None), &mut out));
    (layout, out)
}

/// Splits a manifest into the record and the directory.
pub(super) fn split(mut manifest: &[u8]) -> (&[u8], &[u8]) {
    let record_bytes = decode_number(&mut manifest) as usize;
    manifest.split_at(record_bytes)
}

/// Decodes the directory, and claims the extents of its layers. Returns `None` if two overlap.
pub(super) fn decode_directory(mut encoded: &[u8], space: &FreeSpace) -> Option<Directory> {
    let next_block = decode_number(&mut encoded);
    let mut all = Vec::new();
    for _ in 0..decode_number(&mut encoded) {
        let layers = (0..decode_number(&mut encoded)).map(|_| decode_layer(&mut encoded, space));
        all.push(layers.collect::<Option<Vec<_>>>()?);
    }
    let regions = decode_rows(encoded).zip(all).map(|((key, _), layers)| Region::new(key, layers));
    Some(Directory::new(regions.collect(), next_block))
}

fn decode_layer(encoded: &mut &[u8], space: &FreeSpace) -> Option<Layer> {
    let layer = Layer::decode(encoded);
    let offset = decode_number(encoded);
    let [start, end, bytes] = std::array::from_fn(|_| decode_number(encoded) as usize);
    let place = Place { extent: space.claim(offset, bytes)?, index: start..end };
    Some(layer.with_place(place))
}
