//! Recognizes the repetitions of a request without keeping its id or its idempotency key.

use onebox_service::TenantId;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::log::entry::{Private, Record};

/// Hashes of the id of a request and of its idempotency key. A repetition shares one of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestHashes(pub(crate) [Option<u128>; 2]);

impl RequestHashes {
    pub(crate) fn of(record: &Record<'_>, private: &Private<'_>) -> RequestHashes {
        let key = Some((record.tenant, private.idempotency_key)).filter(|(_, key)| !key.is_empty());
        RequestHashes::new(record.session, record.sequence, key)
    }

    pub(crate) fn new(session: u64, sequence: u64, key: Option<(TenantId, &str)>) -> RequestHashes {
        let id = (session != 0).then(|| (u128::from(session) << 64) | u128::from(sequence));
        RequestHashes([id, key.map(|(tenant, key)| xxh3_128_with_seed(key.as_bytes(), tenant.0))])
    }
}
