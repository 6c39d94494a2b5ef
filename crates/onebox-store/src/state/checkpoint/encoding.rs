//! Encodes and decodes the checksums and the record of the checkpoint, as FORMAT.md specifies them.
//!
//! These functions do not access the disk. Decoding verifies all checksums.

use onebox_service::{Fault, FaultKind, Format};

use crate::state::digest::{Chain, StateDigest};
use crate::state::{CheckpointMetadata, NodeId, StatePosition};
use crate::{LogHash, LogIndex, Term};
use onebox_service::Time;

/// The checkpoint's file name.
pub const CHECKPOINT_FILE: &str = "checkpoint.redb";

/// The version of the record in format 3.
const VERSION_IN_V3: u32 = 2;

pub(crate) const CHECKSUM_BYTES: usize = 4;
const FIXED_BYTES: usize = 108;
const NO_MEMBERSHIP: u32 = u32::MAX;

/// Encodes the record that describes a checkpoint. Each transaction that changes rows updates it.
pub(crate) fn encode_record(node: NodeId, metadata: &CheckpointMetadata) -> Vec<u8> {
    let membership = metadata.membership.as_deref().unwrap_or_default();
    let membership_bytes = u32::try_from(membership.len()).expect("a membership fits 4 GiB");
    let mut out = Vec::with_capacity(FIXED_BYTES + membership.len());
    out.extend_from_slice(&[0; CHECKSUM_BYTES]);
    out.extend_from_slice(&metadata.format.to_file_version(VERSION_IN_V3).to_le_bytes());
    out.extend_from_slice(&node.0.to_le_bytes());
    out.extend_from_slice(&metadata.applied.index.0.to_le_bytes());
    out.extend_from_slice(&metadata.applied.term.0.to_le_bytes());
    out.extend_from_slice(&metadata.applied.time.0.to_le_bytes());
    out.extend_from_slice(&metadata.chain.0.to_le_bytes());
    out.extend_from_slice(&metadata.digest.0.to_le_bytes());
    out.extend_from_slice(&metadata.rows.to_le_bytes());
    out.extend_from_slice(&metadata.log_hash.0.to_le_bytes());
    let length = if metadata.membership.is_some() { membership_bytes } else { NO_MEMBERSHIP };
    out.extend_from_slice(&length.to_le_bytes());
    assert_eq!(out.len(), FIXED_BYTES, "the fixed part of the record");
    out.extend_from_slice(membership);
    let checksum = crc_fast::crc32_iscsi(&out[CHECKSUM_BYTES..]);
    out[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_le_bytes());
    out
}

/// Decodes and verifies the record. Returns the owner and the description of the checkpoint.
pub(crate) fn decode_record(bytes: &[u8]) -> Result<(NodeId, CheckpointMetadata), Fault> {
    let corrupt = |what: &str| Err(corruption("read", format!("{what} in the checkpoint record")));
    let Some((checksum, rest)) = bytes.split_at_checked(CHECKSUM_BYTES) else {
        return corrupt("missing checksum");
    };
    if checksum != crc_fast::crc32_iscsi(rest).to_le_bytes() {
        return corrupt("checksum mismatch");
    }
    let mut fields = Fields { rest };
    let Some(version) = fields.next().map(u32::from_le_bytes) else {
        return corrupt("wrong length");
    };
    let format = Format::from_file_version(version, VERSION_IN_V3)
        .map_err(|detail| Fault::new(FaultKind::Version, "open", CHECKPOINT_FILE, detail))?;
    fields.record(format).map_or_else(|| corrupt("wrong length"), Ok)
}

/// The bytes of a record that are not decoded yet.
struct Fields<'a> {
    rest: &'a [u8],
}

impl Fields<'_> {
    fn next<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*first)
    }

    fn record(&mut self, format: Format) -> Option<(NodeId, CheckpointMetadata)> {
        let node = NodeId(u128::from_le_bytes(self.next()?));
        let index = LogIndex(u64::from_le_bytes(self.next()?));
        let term = Term(u64::from_le_bytes(self.next()?));
        let time = Time(u64::from_le_bytes(self.next()?));
        let chain = Chain(u128::from_le_bytes(self.next()?));
        let digest = StateDigest(u128::from_le_bytes(self.next()?));
        let rows = u64::from_le_bytes(self.next()?);
        let log_hash = LogHash(u128::from_le_bytes(self.next()?));
        let membership = match u32::from_le_bytes(self.next()?) {
            NO_MEMBERSHIP => None,
            len if len as usize == self.rest.len() => Some(std::mem::take(&mut self.rest).to_vec()),
            _ => return None,
        };
        let applied = StatePosition { index, term, time };
        let metadata =
            CheckpointMetadata { applied, chain, digest, rows, membership, log_hash, format };
        self.rest.is_empty().then_some((node, metadata))
    }
}

/// Returns the content of a stored block or region, or `None` if its checksum is wrong.
pub(crate) fn verified(number: u64, stored: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = stored.split_last_chunk()?;
    (!content.is_empty() && *checksum == checksum_of(number, content)).then_some(content)
}

pub(crate) fn checksum_of(number: u64, content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    (crc_fast::crc32_iscsi(content) ^ number as u32).to_le_bytes()
}

/// Returns the fault for a checkpoint of another node. The message must not suggest removing the
/// file, because the file is intact.
pub(crate) fn foreign(owner: NodeId, node: NodeId) -> Fault {
    let detail = format!(
        "the checkpoint belongs to node {owner}, but this is node {node}; \
         give each node its own data directory"
    );
    Fault::new(FaultKind::WrongNode, "open", CHECKPOINT_FILE, detail)
}

/// Returns a corruption fault for the checkpoint, with advice for the operator.
pub(crate) fn corruption(operation: &'static str, detail: String) -> Fault {
    let advice = "move the file away and restart, and onebox rebuilds it from the log";
    Fault::new(FaultKind::Corruption, operation, CHECKPOINT_FILE, format!("{detail}; {advice}"))
}

/// Makes a fault final. Callers retry after [`FaultKind::DiskFull`], which is only safe if the
/// check before a flush has returned it.
pub(crate) fn without_retry(fault: Fault) -> Fault {
    if fault.kind != FaultKind::DiskFull {
        return fault;
    }
    let detail = format!(
        "the disk became full during a transaction ({}); free some space and restart",
        fault.detail
    );
    Fault { kind: FaultKind::Io, detail, ..fault }
}

pub(crate) fn block_name(number: u64, near: &[u8]) -> String {
    format!("block {number} with the rows near {}", describe(near))
}

/// Formats a key: tenant, table and index if the key starts with them, and the rest in hexadecimal.
pub(crate) fn describe(key: &[u8]) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut rest = key;
    let head: Option<Vec<u64>> = (0..3).map(|_| unpack_number(&mut rest)).collect();
    match head.as_deref() {
        Some([tenant, table, index]) => {
            format!("tenant {tenant}, table {table}, index {index}, key {}", hex(rest))
        }
        Some(_) | None => format!("key {}", hex(key)),
    }
}

/// Decodes one unsigned integer of the tuple encoding: a byte 0x14 + n, then n big-endian bytes.
fn unpack_number(rest: &mut &[u8]) -> Option<u64> {
    let (code, tail) = rest.split_first()?;
    let (number, tail) =
        tail.split_at_checked(usize::from(code.checked_sub(0x14).filter(|len| *len <= 8)?))?;
    *rest = tail;
    Some(number.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::keys::{Context, Keys};
    use crate::state::checkpoint::block::{Layout, seal};
    use crate::state::row_buffer::encode_row;
    use onebox_service::{TenantId, keyspace};

    #[test]
    fn keys_are_formatted_with_tenant_table_and_index() {
        let key = keyspace::key(TenantId(1), 300, 0, &(7u64,));
        assert_eq!(describe(&key), "tenant 1, table 300, index 0, key 1507");
        assert_eq!(describe(&[0xab, 0xcd]), "key abcd");
        assert_eq!(describe(&[]), "key ");
    }

    const GOLDEN: &str = include_str!("../../../tests/golden/checkpoint-v2.txt");

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn format_version_2_matches_the_golden_file() {
        let applied = StatePosition {
            index: LogIndex(0x0102_0304),
            term: Term(5),
            time: Time(1_700_000_000_000_000),
        };
        let (chain, digest) = (Chain(u128::MAX - 1), StateDigest(0x1122_3344));
        let node = NodeId(7 << 100);
        let log_hash = LogHash(0x5566_7788 << 64);
        let none =
            CheckpointMetadata { applied, chain, digest, rows: 9, log_hash, ..Default::default() };
        let some = CheckpointMetadata { membership: Some(vec![0xaa, 0xbb]), ..none.clone() };
        let records = [encode_record(node, &none), encode_record(node, &some)];
        let key = keyspace::key(TenantId(1), 300, 0, &("name",));
        let rows = [(&key[..], Some(&b"value"[..])), (b"removed", None)];
        let mut block = Vec::new();
        rows.into_iter().for_each(|row| encode_row(row, &mut block));
        seal(&Keys::default(), Context::Block(300), Layout::Rows, &mut block, 0);
        assert!(verified(300, &block).is_some() && verified(301, &block).is_none());

        let written = format!(
            "key {}\nblock {}\nrecord {}\nrecord {}\n",
            hex(&key),
            hex(&block),
            hex(&records[0]),
            hex(&records[1])
        );
        assert_eq!(written, GOLDEN);
        assert_eq!(
            records.map(|record| decode_record(&record)),
            [Ok((node, none)), Ok((node, some))]
        );
    }

    #[test]
    fn records_decode_and_every_flipped_bit_is_detected() {
        for membership in [None, Some(vec![]), Some(vec![1, 2, 3])] {
            let applied = StatePosition { index: LogIndex(7), term: Term(2), time: Time(99) };
            let metadata = CheckpointMetadata {
                applied,
                rows: 3,
                membership,
                ..CheckpointMetadata::default()
            };
            let bytes = encode_record(NodeId(5), &metadata);
            assert_eq!(decode_record(&bytes), Ok((NodeId(5), metadata)));
            for bit in 0..bytes.len() * 8 {
                let mut flipped = bytes.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(
                    decode_record(&flipped).unwrap_err().kind,
                    FaultKind::Corruption,
                    "bit {bit}"
                );
            }
            for len in 0..bytes.len() {
                assert!(decode_record(&bytes[..len]).is_err(), "truncated to {len} bytes");
            }
        }
    }

    #[test]
    fn an_unknown_format_version_is_a_version_fault() {
        let mut bytes = encode_record(NodeId(5), &CheckpointMetadata::default());
        bytes[4..8].copy_from_slice(&3u32.to_le_bytes());
        let checksum = crc_fast::crc32_iscsi(&bytes[4..]);
        bytes[..4].copy_from_slice(&checksum.to_le_bytes());
        assert_eq!(decode_record(&bytes).unwrap_err().kind, FaultKind::Version);
    }
}
