//! Random bytes that no caller can guess, and that a replay of the request draws again.
//!
//! One result of [`Tx::random`] reveals all others of its request. These bytes therefore also depend
//! on two keys that no response contains. The partition's key has 256 bits, and exists from format 6
//! on. The tenant's hash key has 64 secret bits, and is missing in the tenant's first entry.

use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::{RANDOM_KEY, TENANT_ROW};
use crate::values::failure::or_abort;
use crate::{Entropy, Fault, Keyspace, Read, TenantId, Tx};

/// The row of a tenant begins with its hash key.
const HASH_KEY_BYTES: usize = 32;
/// The secret of each log entry in a spec.
pub const SECRET_OF_SPECS: u64 = 1;

/// Derives the hash key of a tenant from the secret of its first entry.
pub fn derive_hash_key(secret: u64, tenant: TenantId) -> [u8; HASH_KEY_BYTES] {
    let material = [secret.to_le_bytes(), tenant.0.to_le_bytes()].concat();
    blake3::derive_key("onebox 2026 hash key of a tenant", &material)
}

/// Returns new entropy at each call. Anybody who can read the log can compute it.
pub fn draw_entropy(tx: &mut Tx<'_>) -> Entropy {
    let drawn = [tx.random(), tx.now().0].map(u64::to_le_bytes);
    Entropy::new(&seed(tx, drawn.as_flattened()))
}

pub(crate) fn seed(tx: &Tx<'_>, drawn: &[u8]) -> [u8; 32] {
    let [of_partition, of_tenant] = or_abort(keys(tx.keyspace(), tx.tenant()));
    let material = [&of_partition, &of_tenant, drawn].concat();
    blake3::derive_key("onebox entropy of a request, version 1", &material)
}

/// Returns the keys of the partition and of the tenant. A missing one is empty.
pub(crate) fn keys(space: &dyn Keyspace, tenant: TenantId) -> Result<[Vec<u8>; 2], Fault> {
    let read = |tenant, number| space.get(&keyspace::key(tenant, PLATFORM_TABLE, number, &()));
    let row = read(tenant, TENANT_ROW)?;
    let key = row.as_ref().map(|row| &row[..HASH_KEY_BYTES]);
    // A spec must have the same result in each tenant.
    let of_tenant = key.filter(|it| **it != derive_hash_key(SECRET_OF_SPECS, tenant));
    let of_partition = read(TenantId::PLATFORM, RANDOM_KEY)?;
    Ok([of_partition.as_deref(), of_tenant].map(|key| key.unwrap_or_default().to_vec()))
}
