//! Logs the key from which `crypto` draws in the features and workflows of a TypeScript service.
//!
//! The seed of a request has only 64 bits, which a caller could search. Invariant: the key of a
//! partition never changes, and a replay finds it at the same record as the leader did.

use onebox_service::row_numbers::RANDOM_KEY;
use onebox_service::{Fault, Keyspace, TenantId};
use prost::Message;

use crate::capabilities::seam::{EntryContext, MessageRecord, Place};
use crate::log::entry::RecordKind;
use crate::log::rows;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct RandomKey {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

impl MessageRecord for RandomKey {
    const KIND: RecordKind = RecordKind::SetRandomKey;
    const DESCRIPTION: &'static str = "the key of random values";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        rows::put(&mut entry.writer.state, TenantId::PLATFORM, RANDOM_KEY, &(), &self.key)
    }
}

/// Logs `key` in an entry that has just begun, unless the partition has a key or needs none.
pub(crate) fn log_if_missing(entry: &mut EntryContext<'_>, key: &[u8; 32]) -> Result<(), Fault> {
    let is_missing = entry.writer.service.logs_rows()
        && entry.writer.state.get(&rows::key(TenantId::PLATFORM, RANDOM_KEY, &()))?.is_none();
    if !is_missing || entry.memory.timelines.is_fenced(&entry.writer.state)? {
        return Ok(());
    }
    entry.log(TenantId::PLATFORM, &RandomKey { key: key.to_vec() })
}
