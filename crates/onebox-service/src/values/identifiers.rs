//! Newtypes for identifiers and times, so that the compiler finds swapped arguments.

use std::fmt;

/// The id of a tenant, unique in its partition and never reused. Every stored key starts with the
/// id of the tenant that owns the row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(pub u64);

impl TenantId {
    /// The owner of onebox's own rows: tenants, sessions and stored responses.
    pub const PLATFORM: TenantId = TenantId(0);
    /// The tenant named `default`, which always exists.
    pub const DEFAULT: TenantId = TenantId(1);
}

/// The maximum length of a tenant name. The log line of each request contains the name.
const TENANT_CHARS_MAX: usize = 64;

/// Checks that a tenant name has 1 to 64 characters of `a-z 0-9 - _`.
///
/// # Errors
/// A sentence with the accepted names.
pub fn check_tenant_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| {
        byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'_'
    };
    if name.is_empty() || name.len() > TENANT_CHARS_MAX || !name.bytes().all(is_allowed) {
        return Err(format!(
            "a tenant name must have 1 to {TENANT_CHARS_MAX} characters of a-z, 0-9, - and _"
        ));
    }
    Ok(())
}

/// The position of a method in [`Schema::methods`](crate::Schema). The position of a method can
/// differ between builds, so the log stores the names of methods instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MethodId(pub u16);

/// The id of an event in the schema. The log stores event ids, so the id of an event never changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventId(pub u32);

/// Log time: the time that the leader assigns to a log entry, in microseconds since
/// 1970-01-01T00:00:00Z. Log time never goes back within a timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Time(pub u64);

impl Time {
    /// Returns this time plus `micros` microseconds, or the maximum time on overflow.
    #[must_use]
    pub fn plus_micros(self, micros: u64) -> Time {
        Time(self.0.saturating_add(micros))
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tenant {}", self.0)
    }
}

/// The smallest id of an event of the platform. Schemas use smaller ids.
pub const PLATFORM_EVENT_ID_MIN: u32 = 1 << 27;
