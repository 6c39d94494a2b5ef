//! Reads the log times of the last restore, recovery or promotion, and of the last pause.
//!
//! Invariant: work of a tenant that began after this time exists in no lost entry. Earlier work may
//! have continued in the original cluster without a trace in this log.

use prost::Message;

use super::keyspace::{self, PLATFORM_TABLE};
use super::row_numbers::{INTERRUPTION, RESTORED_AT};
use crate::{Fault, Keyspace, TenantId, Time};

/// The time after a restore in which a sender can be expected to repeat a lost request.
pub const RESEND_MICROS: u64 = 24 * 3_600 * 1_000_000;

/// The row of a partition about its last loss and its last pause, from format 7 on.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Interruption {
    /// The log time of the last entry before the loss.
    #[prost(uint64, tag = "1")]
    pub lost_from: u64,
    /// No lost entry has given a higher id to any tenant.
    #[prost(uint64, tag = "2")]
    pub last_lost_id: u64,
    /// The log time at which the last pause of outgoing work began.
    #[prost(uint64, tag = "3")]
    pub paused_at: u64,
    /// The log time at which the last pause ended.
    #[prost(uint64, tag = "4")]
    pub resumed_at: u64,
}

impl Interruption {
    /// Reads the row. All fields are 0 without one.
    ///
    /// # Errors
    /// As for [`of`].
    ///
    /// # Panics
    /// The row is invalid.
    pub fn read(space: &dyn Keyspace) -> Result<Interruption, Fault> {
        let key = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, INTERRUPTION, &());
        let row = space.get(&key)?.unwrap_or_default();
        Ok(Interruption::decode(&row[..]).expect("rows of the platform are valid"))
    }
}

pub(crate) fn last_lost_id(space: &dyn Keyspace) -> Result<u64, Fault> {
    Ok(Interruption::read(space)?.last_lost_id)
}

/// Returns the time that applies to a tenant.
///
/// # Errors
/// A row cannot be read.
pub fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<Time>, Fault> {
    Ok(read(space, TenantId::PLATFORM)?.max(read(space, tenant)?))
}

/// Returns the time from which senders can repeat the requests that the last restore has lost. That
/// is its `resume`, and `now` until then.
///
/// # Errors
/// As for [`of`].
pub fn reopened_at(space: &dyn Keyspace, Time(restored_at): Time, now: Time) -> Result<u64, Fault> {
    let Interruption { paused_at, resumed_at, .. } = Interruption::read(space)?;
    Ok(match paused_at == restored_at {
        true if resumed_at >= restored_at => resumed_at,
        true => now.0,
        false => restored_at,
    })
}

/// Like [`of`], if the restore has happened since some work `began`.
///
/// # Errors
/// As for [`of`].
pub fn since(
    space: &dyn Keyspace,
    tenant: TenantId,
    began: Time,
    now: Time,
) -> Result<Option<Time>, Fault> {
    // A time in the future is older than a reset of log time.
    Ok(of(space, tenant)?.filter(|at| began <= *at || began > now))
}

/// Returns the time in the tenant's own row.
///
/// # Errors
/// As for [`of`].
///
/// # Panics
/// The row does not have 8 bytes.
pub fn read(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<Time>, Fault> {
    let row = space.get(&keyspace::key(tenant, PLATFORM_TABLE, RESTORED_AT, &()))?;
    let bytes = row.map(|row| row[..].try_into().expect("rows of the platform are valid"));
    Ok(bytes.map(u64::from_be_bytes).map(Time))
}
