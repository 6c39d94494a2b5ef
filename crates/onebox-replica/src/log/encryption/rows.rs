//! Encrypts the rows of a [`SnapshotChunk`] for a backup or an archive.
//!
//! A summary with their number and digest accompanies the rows of each tenant. After an erasure, the
//! summary replaces the rows, so the digest of the whole snapshot still verifies.

use bytes::Bytes;
use onebox_service::{Fault, FaultKind, TenantId};
use onebox_store::keys::{Context, Keys, owner_of, placeholder};
use onebox_store::state::summarize_rows;
use prost::Message;

use crate::protocol::peer::{SnapshotChunk, SnapshotRow};

#[derive(Clone, PartialEq, Message)]
struct Rows {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<SnapshotRow>,
}

/// Moves `after_key` and the rows into the field `encrypted`, if encryption is enabled.
///
/// # Errors
/// The chunk belongs to another keyring.
pub fn encrypt_rows(keys: &Keys, chunk: SnapshotChunk) -> Result<SnapshotChunk, Fault> {
    keys.check_id(chunk.keyring, "the snapshot")?;
    if !keys.is_enabled() {
        return Ok(chunk);
    }
    let (context, mut out) = (Context::Rows(chunk.snapshot_index), Vec::new());
    keys.encrypt(context, owner_of(&chunk.after_key), &chunk.after_key, &mut out);
    for rows in chunk.rows.chunk_by(|left, right| owner_of(&left.key) == owner_of(&right.key)) {
        let summary = summarize_rows(rows.iter().map(|row| (&row.key[..], &row.value[..])));
        keys.encrypt(context, TenantId::PLATFORM, &summary, &mut out);
        let content = Rows { rows: rows.to_vec() }.encode_to_vec();
        keys.encrypt(context, owner_of(&rows[0].key), &content, &mut out);
    }
    Ok(SnapshotChunk { after_key: Bytes::new(), rows: Vec::new(), encrypted: out.into(), ..chunk })
}

/// Reverses [`encrypt_rows`].
///
/// # Errors
/// The chunk is damaged, or belongs to another keyring.
pub fn decrypt_rows(keys: &Keys, chunk: SnapshotChunk) -> Result<SnapshotChunk, Fault> {
    keys.check_id(chunk.keyring, "the snapshot")?;
    if !keys.is_enabled() {
        return Ok(chunk);
    }
    decrypt(keys, chunk).ok_or_else(|| {
        let detail = "its rows are damaged, or need a newer copy of the keyring";
        Fault::new(FaultKind::Corruption, "decrypt", "the snapshot", detail)
    })
}

fn decrypt(keys: &Keys, mut chunk: SnapshotChunk) -> Option<SnapshotChunk> {
    let encrypted = std::mem::take(&mut chunk.encrypted);
    let mut sections = keys.decrypt(Context::Rows(chunk.snapshot_index), &encrypted)?.into_iter();
    let (tenant, after_key) = sections.next()?;
    chunk.after_key = after_key.unwrap_or_else(|| placeholder(tenant)).into();
    while let Some((_, summary)) = sections.next() {
        chunk.rows.extend(match sections.next()? {
            (_, Some(content)) => Rows::decode(Bytes::from(content)).ok()?.rows,
            (tenant, None) => {
                vec![SnapshotRow { key: placeholder(tenant).into(), value: summary?.into() }]
            }
        });
    }
    Some(chunk)
}
