//! The record of one region in the redb table `regions`.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::state::checkpoint::block::Layout;
use crate::state::checkpoint::layer::Layer;
use crate::state::checkpoint::regions::{Directory, Region};
use crate::state::row_buffer::{decode_number, decode_row, encode_number, encode_row};

/// Returns the number under which the checkpoint stores a region.
pub(super) fn number(region: &Region) -> u64 {
    region.layers[0].blocks.start
}

pub(super) fn encode(region: &Region) -> (Layout, Vec<u8>) {
    let mut out = encode_head(region);
    let layout = Layout::KeysAfter(out.len());
    encode_row((&region.first_key, None), &mut out);
    (layout, out)
}

fn encode_head(region: &Region) -> Vec<u8> {
    let mut out = Vec::new();
    encode_number(region.last_tenant, &mut out);
    encode_number(region.layers.len() as u64, &mut out);
    region.layers.iter().for_each(|layer| layer.encode(&mut out));
    out
}

pub(super) fn decode(mut encoded: &[u8]) -> Arc<Region> {
    let (last_tenant, count) = (decode_number(&mut encoded), decode_number(&mut encoded));
    let layers = (0..count).map(|_| Layer::decode(&mut encoded)).collect();
    Region::new(decode_row(&mut encoded).0, last_tenant, layers)
}

/// Returns a hash that reveals a corrupt, missing or stale region.
pub(super) fn hash(directory: &Directory) -> u64 {
    let hashes = directory.regions.iter().map(|region| xxh3_64(&encode_head(region)));
    hashes.fold(directory.next_block, u64::wrapping_add)
}

/// Returns true if this is the record of the region with this number. Such a record has a valid
/// checksum for the block of the same number, so a misdirected write could pass it off as rows.
pub(super) fn is_record_of(directory: &Directory, number: u64, content: &[u8]) -> bool {
    // Each version of the record has two numbers, and then the same oldest layer.
    let layers = content.splitn(3, |byte| byte & 0x80 == 0).nth(2).unwrap_or_default();
    let begins_with = |encode: &dyn Fn(&mut Vec<u8>)| {
        let mut encoded = Vec::new();
        encode(&mut encoded);
        layers.starts_with(&encoded)
    };
    layers.first().is_some_and(|byte| byte & 0x7f == number as u8 & 0x7f)
        && begins_with(&|out| encode_number(number, out))
        && directory.regions.iter().any(|region| {
            self::number(region) == number && begins_with(&|out| region.layers[0].encode(out))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_a_region_is_told_from_its_first_block() {
        // The key begins with the number of its block.
        let key = b"\x15\x16";
        let mut block = Vec::new();
        encode_row((key, Some(b"value")), &mut block);
        let layer = Layer { blocks: 0x15..0x16, bytes: 9, rows: 1, ..Layer::default() };
        let older = Region::new(key, 0, vec![layer.clone()]);
        let directory = Directory::new(vec![Region::new(key, 300, vec![layer; 2])], 0x17);
        for region in [&older, &directory.regions[0]] {
            assert!(is_record_of(&directory, 0x15, &encode(region).1));
        }
        assert!(!is_record_of(&directory, 0x15, &block));
    }
}
