//! Indexes on the items of a list. A row has one entry for each distinct item.
//!
//! Code without the Rust type of a row passes one byte string for each index. For an index on a
//! list, that string has the encoded fields of all entries, each after its length.

use prost::encoding::{decode_varint, encode_varint};

use crate::IndexInfo;

/// Appends the encoded fields of one entry to those of the other items.
#[doc(hidden)]
pub fn add_item_entry(fields: &[u8], entries: &mut Vec<u8>) {
    encode_varint(fields.len() as u64, entries);
    entries.extend_from_slice(fields);
}

/// Calls `each` with the encoded fields of each entry of a row in an index.
pub(crate) fn each_entry(index: Option<&IndexInfo>, mut all: &[u8], mut each: impl FnMut(&[u8])) {
    if index.is_none_or(|index| index.list.is_none()) {
        return each(all);
    }
    while !all.is_empty() {
        let length = decode_varint(&mut all).expect("each entry follows its length");
        each(all.split_off(..length as usize).expect("each entry is whole"));
    }
}
