//! The keys and values of the request table's rows. FORMAT.md has the layouts. Numbers in values
//! are little endian.
//!
//! The store has verified the checksums of these bytes, so a row that does not decode is a bug and
//! panics.

use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::{Fault, Key, Keyspace, KeyspaceMut, Sealed, TenantId, Time};

use crate::log::row_hashes::HashKey;

/// Returns the key of a row.
pub fn key(tenant: TenantId, index: u32, fields: &impl Key) -> Vec<u8> {
    keyspace::key(tenant, PLATFORM_TABLE, index, fields)
}

/// Decodes the fields of a key.
pub fn unpack<'k, T: foundationdb_tuple::TupleUnpack<'k>>(packed: &'k [u8]) -> T {
    foundationdb_tuple::unpack(packed).expect("keys of the request table are valid")
}

pub fn put(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    index: u32,
    fields: &impl Key,
    value: &[u8],
) -> Result<(), Fault> {
    space.put(&key(tenant, index, fields), value)
}

pub(crate) fn delete(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    index: u32,
    fields: &impl Key,
) -> Result<(), Fault> {
    space.delete(&key(tenant, index, fields))
}

/// Reads a row of the platform's tenant whose value is a number: 8 bytes, big endian.
pub(crate) fn read_number(
    space: &dyn Keyspace,
    index: u32,
    fields: &impl Key,
) -> Result<Option<u64>, Fault> {
    let value = space.get(&key(TenantId::PLATFORM, index, fields))?;
    Ok(value.map(|value| u64::from_be_bytes(value[..].try_into().expect("numbers have 8 bytes"))))
}

/// Returns the fields and the value of all rows in an index of the platform's tenant.
pub fn all<T>(space: &dyn Keyspace, index: u32) -> Result<Vec<(T, Vec<u8>)>, Fault>
where
    T: for<'k> foundationdb_tuple::TupleUnpack<'k>,
{
    let (head, mut rows) = (key(TenantId::PLATFORM, index, &()), Vec::new());
    space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |key, value| {
        rows.push((unpack(&key[head.len()..]), value.to_vec()));
        std::ops::ControlFlow::Continue(())
    })?;
    Ok(rows)
}

/// The row of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TenantRow {
    /// The key of the tenant's row hashes.
    pub hash_key: HashKey,
    /// The number of the tenant's last event.
    pub last_event: u64,
    /// The number of stored idempotency keys.
    pub idempotency_keys: u64,
    /// No idempotency key expires before this time. [`TenantRow::NEVER`] if there are no keys.
    pub next_key_expiry: Time,
    /// The size of the rows that count towards the quota.
    pub bytes: u64,
}

impl TenantRow {
    pub(crate) const NEVER: Time = Time(u64::MAX);

    pub fn new(hash_key: HashKey) -> TenantRow {
        let next_key_expiry = TenantRow::NEVER;
        TenantRow { hash_key, last_event: 0, idempotency_keys: 0, next_key_expiry, bytes: 0 }
    }

    pub fn encode(&self) -> [u8; HashKey::BYTES + 32] {
        let mut out = [0; HashKey::BYTES + 32];
        let (hash_key, numbers) = out.split_at_mut(HashKey::BYTES);
        hash_key.copy_from_slice(self.hash_key.as_bytes());
        numbers[..8].copy_from_slice(&self.last_event.to_le_bytes());
        numbers[8..16].copy_from_slice(&self.idempotency_keys.to_le_bytes());
        numbers[16..24].copy_from_slice(&self.next_key_expiry.0.to_le_bytes());
        numbers[24..].copy_from_slice(&self.bytes.to_le_bytes());
        out
    }

    pub fn decode(value: &[u8]) -> TenantRow {
        let mut rest = value;
        let hash_key = take(&mut rest, HashKey::BYTES);
        TenantRow {
            hash_key: HashKey::decode(hash_key).expect("the bytes of a key were taken"),
            last_event: take_u64(&mut rest),
            idempotency_keys: take_u64(&mut rest),
            next_key_expiry: Time(take_u64(&mut rest)),
            bytes: take_u64(&mut rest),
        }
    }
}

/// The row of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionRow {
    /// The client has acknowledged the responses to all requests below this sequence number.
    pub(crate) acknowledged_below: u64,
    /// The session has no rows of responses below this sequence number. Scans start here to avoid
    /// the deleted rows below.
    ///
    /// Never above `acknowledged_below`: requests from that sequence number on can still add rows.
    pub(crate) responses_from: u64,
    /// The log time at which the session expires.
    pub(crate) expires: Time,
    /// The tenant of the session's first call; the platform if there was none yet. Its rows of
    /// responses are not listed under `OTHER_RESPONSES`.
    pub(crate) main_tenant: TenantId,
}

impl SessionRow {
    pub(crate) fn encode(&self) -> [u8; 32] {
        let mut out = [0; 32];
        out[..8].copy_from_slice(&self.acknowledged_below.to_le_bytes());
        out[8..16].copy_from_slice(&self.responses_from.to_le_bytes());
        out[16..24].copy_from_slice(&self.expires.0.to_le_bytes());
        out[24..].copy_from_slice(&self.main_tenant.0.to_le_bytes());
        out
    }

    pub(crate) fn decode(value: &[u8]) -> SessionRow {
        let mut rest = value;
        SessionRow {
            acknowledged_below: take_u64(&mut rest),
            responses_from: take_u64(&mut rest),
            expires: Time(take_u64(&mut rest)),
            main_tenant: TenantId(take_u64(&mut rest)),
        }
    }
}

/// The row of an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IdempotencyRow {
    pub(crate) fingerprint: u128,
    pub(crate) expires: Time,
    /// The request was refused, and `response` contains the refusal. An empty refusal means that
    /// the request took effect with an unconfirmed result.
    pub(crate) is_refused: bool,
    pub(crate) response: Sealed,
}

impl IdempotencyRow {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(25 + self.response.len());
        out.extend_from_slice(&self.fingerprint.to_le_bytes());
        out.extend_from_slice(&self.expires.0.to_le_bytes());
        out.push(u8::from(self.is_refused));
        out.extend_from_slice(self.response.as_stored());
        out
    }

    pub(crate) fn decode(value: &[u8]) -> IdempotencyRow {
        let mut rest = value;
        let fingerprint =
            u128::from_le_bytes(take(&mut rest, 16).try_into().expect("16 bytes were taken"));
        let expires = Time(take_u64(&mut rest));
        let is_refused = take(&mut rest, 1) == [1];
        IdempotencyRow {
            fingerprint,
            expires,
            is_refused,
            response: Sealed::from_stored(rest.to_vec()),
        }
    }
}

/// A response that is retained for a session. One row holds the responses of all requests that the
/// session sent to one tenant in one entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RetainedResponse {
    pub(crate) method: String,
    pub(crate) response: Sealed,
}

impl RetainedResponse {
    /// Appends a response to a row.
    pub(crate) fn append(row: &mut Vec<u8>, sequence: u64, method: &str, response: &[u8]) {
        row.extend_from_slice(&sequence.to_le_bytes());
        row.extend_from_slice(&(method.len() as u16).to_le_bytes());
        row.extend_from_slice(method.as_bytes());
        row.extend_from_slice(&(response.len() as u32).to_le_bytes());
        row.extend_from_slice(response);
    }

    /// Returns the response to request `sequence`, if the row contains it.
    pub(crate) fn find(row: &[u8], sequence: u64) -> Option<RetainedResponse> {
        let (_, method, response) = responses(row).find(|(number, _, _)| *number == sequence)?;
        let method = String::from_utf8_lossy(method).into_owned();
        Some(RetainedResponse { method, response: Sealed::from_stored(response.to_vec()) })
    }

    /// Returns the sequence numbers in a row, in execution order.
    pub(crate) fn sequences(row: &[u8]) -> impl Iterator<Item = u64> {
        responses(row).map(|(sequence, _, _)| sequence)
    }

    /// Returns the highest sequence number in a row; 0 if the row is empty.
    pub(crate) fn highest_sequence(row: &[u8]) -> u64 {
        RetainedResponse::sequences(row).max().unwrap_or(0)
    }
}

/// Returns sequence number, method and response of each response in a row.
fn responses(row: &[u8]) -> impl Iterator<Item = (u64, &[u8], &[u8])> {
    let mut rest = row;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let sequence = take_u64(&mut rest);
        let method_len =
            u16::from_le_bytes(take(&mut rest, 2).try_into().expect("2 bytes were taken"));
        let method = take(&mut rest, usize::from(method_len));
        let response_len =
            u32::from_le_bytes(take(&mut rest, 4).try_into().expect("4 bytes were taken"));
        Some((sequence, method, take(&mut rest, response_len as usize)))
    })
}

fn take<'r>(rest: &mut &'r [u8], length: usize) -> &'r [u8] {
    assert!(
        length <= rest.len(),
        "a row of the request table is truncated: it needs {length} more bytes and has {}",
        rest.len()
    );
    let (taken, left) = rest.split_at(length);
    *rest = left;
    taken
}

fn take_u64(rest: &mut &[u8]) -> u64 {
    u64::from_le_bytes(take(rest, 8).try_into().expect("8 bytes were taken"))
}
