//! The counters of tenants and sessions.

use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, row_numbers};

use super::rows::{put, read_number};

/// The rows under [`row_numbers::COUNTER`].
#[derive(Debug, Clone, Copy)]
pub enum Counter {
    LastTenant = 0,
    LastSession = 1,
    OpenSessions = 2,
    PlacedTenants = 3,
}

pub(crate) fn read_counter(space: &dyn Keyspace, counter: Counter) -> Result<u64, Fault> {
    Ok(read_number(space, row_numbers::COUNTER, &(counter as u64))?.unwrap_or(0))
}

pub fn write_counter(
    space: &mut dyn KeyspaceMut,
    counter: Counter,
    number: u64,
) -> Result<(), Fault> {
    put(space, TenantId::PLATFORM, row_numbers::COUNTER, &(counter as u64), &number.to_be_bytes())
}
