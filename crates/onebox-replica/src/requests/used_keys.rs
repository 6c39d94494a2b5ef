//! Remembers that an idempotency key has taken effect, long after its response has expired.
//!
//! A hash of the key selects one of the tenant's buckets. A bucket is one row with the newest marks,
//! and a mark has a further part of the hash and the day of the use. A new mark pushes out the
//! oldest one, so nothing needs to expire, and a tenant never has more than 64 MiB of marks.

use onebox_service::attempt::ImportRow;
use onebox_service::row_numbers::USED_KEYS;
use onebox_service::{Fault, Format, Keyspace, KeyspaceMut, TenantId, Time, format};

use crate::limits::{USED_KEY_DAYS, USED_KEYS_MAX};
use crate::log::rows;

const MARKS_PER_BUCKET: usize = 32;
const BUCKETS: u64 = USED_KEYS_MAX / MARKS_PER_BUCKET as u64;
const HASH_BYTES: usize = 6;
const DAY_MICROS: u64 = 24 * 3_600 * 1_000_000;

/// A part of the hash of a key, and the day of its use since 1970.
type Mark = [u8; HASH_BYTES + 2];

/// Returns true if a request has taken effect under a key.
pub(super) fn has(
    space: &dyn Keyspace,
    tenant: TenantId,
    key: &str,
    now: Time,
) -> Result<bool, Fault> {
    let (bucket, own) = place(key, now);
    let row = space.get(&rows::key(tenant, USED_KEYS, &bucket))?.unwrap_or_default();
    let day = |mark: &Mark| u64::from(u16::from_be_bytes([mark[HASH_BYTES], mark[HASH_BYTES + 1]]));
    let is_recent = |mark: &Mark| day(&own) <= day(mark) + USED_KEY_DAYS;
    Ok(row
        .as_chunks()
        .0
        .iter()
        .any(|it: &Mark| it[..HASH_BYTES] == own[..HASH_BYTES] && is_recent(it)))
}

/// Adds a key. A row of an import has a mark of its own.
pub(super) fn add(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    key: &str,
    now: Time,
) -> Result<(), Fault> {
    if ImportRow::decode(key).is_some() || format::active(space)? < Format::V7 {
        return Ok(());
    }
    let (bucket, mark) = place(key, now);
    let key = rows::key(tenant, USED_KEYS, &bucket);
    let older = space.get(&key)?.unwrap_or_default();
    let kept = older.len().min((MARKS_PER_BUCKET - 1) * size_of::<Mark>());
    space.put(&key, &[&mark, &older[..kept]].concat())
}

fn place(key: &str, now: Time) -> (u64, Mark) {
    // The header allows a key with and without quotes.
    let mut hash = blake3::Hasher::new();
    for part in key.split('"') {
        hash.update(part.as_bytes());
    }
    let hash = hash.finalize();
    let &[bucket, mut mark, ..] = hash.as_bytes().as_chunks().0 else { unreachable!("32 bytes") };
    mark[HASH_BYTES..].copy_from_slice(&((now.0 / DAY_MICROS) as u16).to_be_bytes());
    (u64::from_le_bytes(bucket) % BUCKETS, mark)
}
