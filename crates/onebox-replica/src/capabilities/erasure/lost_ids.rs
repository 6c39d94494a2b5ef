//! Keeps new tenants from getting the ids of tenants in lost entries.
//!
//! The key of a tenant follows from its id, and old backups and the archive may still have the lost
//! entries. With a shared id, the erasure of one tenant would make the other one unreadable.

use onebox_service::{Fault, TenantId, row_numbers};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::capabilities::seam::{EntryContext, MessageRecord, Place};
use crate::log::entry::RecordKind;
use crate::log::rows;
use crate::tenants::directory;
use crate::tenants::ids::SkippedIds;

/// Skips the ids that lost entries may have used, in the open entry. Call it before the partition
/// creates or receives another tenant. Does nothing without encryption.
pub(crate) fn skip_lost_ids(entry: &mut EntryContext<'_>) -> Result<(), Fault> {
    if !entry.writer.state.keys().is_enabled() {
        return Ok(());
    }
    let random = xxh3_64_with_seed(&entry.writer.open.time.0.to_le_bytes(), entry.writer.open.seed);
    let mut skipped = SkippedIds::read(&entry.writer.state)?;
    skipped.add_after(directory::last_tenant(&entry.writer.state)?, random);
    entry.log(TenantId::PLATFORM, &skipped)
}

impl MessageRecord for SkippedIds {
    const KIND: RecordKind = RecordKind::SkipTenantIds;
    const DESCRIPTION: &'static str = "a list of skipped ids";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let row = self.encode_to_vec();
        rows::put(&mut entry.writer.state, TenantId::PLATFORM, row_numbers::SKIPPED_IDS, &(), &row)
    }
}
