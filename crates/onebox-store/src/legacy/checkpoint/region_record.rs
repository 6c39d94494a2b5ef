//! The record of one region in the redb table `regions`.

use xxhash_rust::xxh3::xxh3_64;

use crate::state::checkpoint::layer::Layer;
use crate::state::row_buffer::{decode_number, decode_row, encode_number};

pub(super) struct RegionRecord {
    pub(super) first_key: Vec<u8>,
    /// The tenant of the last row. It orders the regions whose first keys are unreadable.
    pub(super) last_tenant: u64,
    /// From the oldest to the newest. Never empty.
    pub(super) layers: Vec<Layer<()>>,
}

impl RegionRecord {
    pub(super) fn decode(mut encoded: &[u8]) -> RegionRecord {
        let (last_tenant, count) = (decode_number(&mut encoded), decode_number(&mut encoded));
        let layers = (0..count).map(|_| Layer::decode(&mut encoded)).collect();
        RegionRecord { first_key: decode_row(&mut encoded).0.to_vec(), last_tenant, layers }
    }

    /// Returns the bytes before the first key.
    fn encode_head(&self) -> Vec<u8> {
        let mut out = Vec::new();
        encode_number(self.last_tenant, &mut out);
        encode_number(self.layers.len() as u64, &mut out);
        self.layers.iter().for_each(|layer| layer.encode(&mut out));
        out
    }
}

/// Returns a hash that reveals a corrupt, missing or stale region.
pub(super) fn hash(regions: &[RegionRecord], next_block: u64) -> u64 {
    let hashes = regions.iter().map(|region| xxh3_64(&region.encode_head()));
    hashes.fold(next_block, u64::wrapping_add)
}

/// Returns true if this is the record of the region with this number. Such a record has a valid
/// checksum for the block of the same number, so a misdirected write could pass it off as rows.
pub(super) fn is_record_of(regions: &[RegionRecord], number: u64, content: &[u8]) -> bool {
    // Each version of the record has two numbers, and then the same oldest layer.
    let layers = content.splitn(3, |byte| byte & 0x80 == 0).nth(2).unwrap_or_default();
    let begins_with = |encode: &dyn Fn(&mut Vec<u8>)| {
        let mut encoded = Vec::new();
        encode(&mut encoded);
        layers.starts_with(&encoded)
    };
    layers.first().is_some_and(|byte| byte & 0x7f == number as u8 & 0x7f)
        && begins_with(&|out| encode_number(number, out))
        && regions
            .iter()
            .map(|region| &region.layers[0])
            .any(|oldest| oldest.blocks.start == number && begins_with(&|out| oldest.encode(out)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::row_buffer::encode_row;

    #[test]
    fn the_record_of_a_region_is_told_from_its_first_block() {
        // The key begins with the number of its block.
        let key = b"\x15\x16";
        let mut block = Vec::new();
        encode_row((key, Some(b"value")), &mut block);
        let layer = Layer { blocks: 0x15..0x16, bytes: 9, rows: 1, tombstones: 0, place: () };
        let region =
            |last_tenant, layers| RegionRecord { first_key: key.to_vec(), last_tenant, layers };
        let older = region(0, vec![layer.clone()]);
        let regions = [region(300, vec![layer; 2])];
        for region in [&older, &regions[0]] {
            assert!(is_record_of(&regions, 0x15, &region.encode_head()));
        }
        assert!(!is_record_of(&regions, 0x15, &block));
    }
}
