//! Finds the part of the log that a reader of one tenant's events need not search.
//!
//! Two rows bound the search, also for the events that the [index](super::event_index) lacks: the
//! last entry before the tenant was created, and the number of its last event.

use onebox_service::{Fault, KeyspaceMut, TenantId, row_numbers};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prost::Message;

use crate::log::rows;
use crate::tenants::tenant_rows::TenantRows;

/// The inputs in the record that creates a tenant.
#[derive(Clone, Copy, PartialEq, Message)]
struct CreationInputs {
    #[prost(uint64, tag = "4")]
    committed: u64,
}

/// Returns the inputs of a creation that follows the entry `committed`.
pub(crate) fn creation_inputs(LogIndex(committed): LogIndex) -> Vec<u8> {
    CreationInputs { committed }.encode_to_vec()
}

/// Stores the inputs of a creation, if it has any. Format 3 has none.
pub(crate) fn note_creation(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    inputs: &[u8],
) -> Result<(), Fault> {
    match CreationInputs::decode(inputs).unwrap_or_default().committed {
        0 => Ok(()),
        last => rows::put(
            space,
            TenantId::PLATFORM,
            row_numbers::CREATED_AFTER,
            &tenant.0,
            &last.to_be_bytes(),
        ),
    }
}

/// Returns an entry up to which a tenant has no event after its event `number`. The number 0 stands
/// for any position.
///
/// # Errors
/// The fault of reading a row.
pub fn empty_until(view: &View, tenant: TenantId, number: u64) -> Result<LogIndex, Fault> {
    let last_event = TenantRows::default().get(view, tenant)?.map_or(0, |row| row.last_event);
    // A tenant that has moved away has events, but no row that counts them.
    if last_event == number && !crate::is_removed(view, tenant)? {
        return Ok(view.position().index);
    }
    Ok(LogIndex(rows::read_number(view, row_numbers::CREATED_AFTER, &tenant.0)?.unwrap_or(0)))
}
