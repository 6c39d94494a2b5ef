//! The settings of a tenant.

use onebox::prelude::*;

use crate::*;

/// The cost of a hash is the minimum in OWASP's Password Storage Cheat Sheet.
const DEFAULT: Policy = Policy {
    hash_memory_kib: 19_456,
    hash_passes: 2,
    failures_max: 5,
    lockout_seconds: 900,
    access_seconds: 900,
    session_seconds: 30 * 86_400,
};

/// The policy of specs and simulations.
pub(crate) const CHEAP: Policy = Policy {
    hash_memory_kib: 8,
    hash_passes: 1,
    failures_max: 2,
    lockout_seconds: 2,
    access_seconds: 3,
    session_seconds: 10,
};

pub(crate) fn get(tables: &impl Read) -> Policy {
    tables.policies().get(0).and_then(|row| row.policy).unwrap_or(DEFAULT)
}
