//! The quotas and the usage of tenants, and the admin commands about them. The gateway, the node
//! and the replica share these types. Features never see them.

use prost::Message;

use crate::storage::keyspace::PLATFORM_TABLE;
use crate::storage::{row_numbers, row_treatment};

/// Tenants in one [`UsageReport`].
pub const REPORTED_TENANTS_MAX: usize = 100;

/// The limits of a tenant. A limit of 0 means unlimited. A missing limit inherits the default.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Quota {
    /// Reads and writes per second.
    #[prost(uint64, optional, tag = "1")]
    pub requests_per_second: Option<u64>,
    /// Bytes of the keys and values of [counted rows](is_counted).
    #[prost(uint64, optional, tag = "2")]
    pub bytes: Option<u64>,
    /// Retained idempotency keys.
    #[prost(uint64, optional, tag = "3")]
    pub keys: Option<u64>,
    /// Named subscriptions.
    #[prost(uint64, optional, tag = "4")]
    pub subscriptions: Option<u64>,
    /// Messages that wait in all outboxes.
    #[prost(uint64, optional, tag = "5")]
    pub messages: Option<u64>,
}

impl Quota {
    /// The quota of a new cluster.
    pub const UNLIMITED: Quota = Quota {
        requests_per_second: Some(0),
        bytes: Some(0),
        keys: Some(0),
        subscriptions: Some(0),
        messages: Some(0),
    };

    /// Takes the missing limits from another quota.
    #[must_use]
    pub fn or(self, other: Quota) -> Quota {
        Quota {
            requests_per_second: self.requests_per_second.or(other.requests_per_second),
            bytes: self.bytes.or(other.bytes),
            keys: self.keys.or(other.keys),
            subscriptions: self.subscriptions.or(other.subscriptions),
            messages: self.messages.or(other.messages),
        }
    }
}

/// Changes a quota. The response is the [`Quota`] in effect.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct QuotaChange {
    /// The name of the tenant. `None` changes the default of all tenants.
    #[prost(string, optional, tag = "1")]
    pub tenant: Option<String>,
    /// The new limits. The other limits stay.
    #[prost(message, required, tag = "2")]
    pub quota: Quota,
    /// Removes all earlier limits first.
    #[prost(bool, tag = "3")]
    pub reset: bool,
}

/// Queries the [`UsageReport`] of a partition.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct UsageQuery {
    /// Selects the tenants whose names follow this one. `None` selects the busiest tenants.
    #[prost(string, optional, tag = "1")]
    pub after: Option<String>,
    /// True in the home partition of the tenant `default`.
    #[prost(bool, tag = "2")]
    pub has_default_tenant: bool,
}

/// The usage of at most [`REPORTED_TENANTS_MAX`] tenants.
#[derive(Clone, PartialEq, Message)]
pub struct UsageReport {
    /// The tenants, in the order of the query.
    #[prost(message, repeated, tag = "1")]
    pub tenants: Vec<TenantUsage>,
}

/// The usage of a tenant at the leader of its partition.
#[derive(Clone, PartialEq, Message)]
pub struct TenantUsage {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The partition of the tenant. The node sets it.
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    /// Reads and writes in the last second, including those that a quota rejected.
    #[prost(uint64, tag = "3")]
    pub requests_per_second: u64,
    /// The tenant's part of the partition's work in the last second, from 0 to 1.
    #[prost(double, tag = "4")]
    pub busy_share: f64,
    /// Writes that wait for execution.
    #[prost(uint64, tag = "5")]
    pub queued: u64,
    /// Calls that a quota or the full queue of writes has rejected since the tenant last slept.
    #[prost(uint64, tag = "6")]
    pub rejected: u64,
    /// See [`Quota::bytes`].
    #[prost(uint64, tag = "7")]
    pub bytes: u64,
    /// See [`Quota::keys`].
    #[prost(uint64, tag = "8")]
    pub keys: u64,
    /// See [`Quota::subscriptions`].
    #[prost(uint64, tag = "9")]
    pub subscriptions: u64,
    /// The quota in effect.
    #[prost(message, required, tag = "10")]
    pub quota: Quota,
}

/// Returns true if a row counts towards [`Quota::bytes`]: the rows and index entries of a service's
/// tables, and the rows of the platform whose [treatment](row_numbers::treatment) declares it.
#[must_use]
#[inline]
pub fn is_counted(key: &[u8]) -> bool {
    // An integer is encoded as 0x14 plus the number of its bytes, and these bytes.
    const PLATFORM: u8 = 0x14 + PLATFORM_TABLE as u8;
    let counts = |number| {
        row_numbers::treatment(number).is_some_and(|it| it.quota == row_treatment::Quota::Counted)
    };
    let Some((tenant @ 0x15..=0x1c, rest)) = key.split_first() else { return false };
    match rest.get(usize::from(tenant - 0x14)..).unwrap_or_default() {
        [PLATFORM, 0x14, ..] => counts(0),
        [PLATFORM, 0x15, low, ..] => counts(u32::from(*low)),
        [PLATFORM, 0x16, high, low, ..] => counts(u16::from_be_bytes([*high, *low]).into()),
        [PLATFORM, ..] | [] => false,
        [_, ..] => true,
    }
}
