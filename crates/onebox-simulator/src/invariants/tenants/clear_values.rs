//! Opens the logged requests and responses of a tenant for its workload, as their feature saw them.

use std::collections::BTreeSet;

use onebox_service::keyspace::EachRow;
use onebox_service::person::{Persons, Sealing, erased_by_key};
use onebox_service::personal::{is_envelope, open_with_keys};
use onebox_service::{Bytes, Fault, Keyspace, TenantId};
use onebox_store::keys::Keys;

/// The persons that a tenant has erased so far, in any partition.
#[derive(Debug, Default)]
pub(crate) struct ClearValues {
    pub(crate) erased: BTreeSet<String>,
}

impl ClearValues {
    pub(crate) fn open(&self, keys: &Keys, tenant: &str, stored: &[u8]) -> Vec<u8> {
        if !is_envelope(stored) {
            return stored.to_vec();
        }
        let persons =
            Persons::named(TenantId::DEFAULT, tenant, &Sealing::default(), keys.persons());
        open_with_keys(&persons, self, stored).ok().flatten().expect("the checker has the keys")
    }
}

impl Keyspace for ClearValues {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let erased = erased_by_key(key).filter(|(_, person)| self.erased.contains(person));
        Ok(erased.map(|_| Bytes::from(0_u64.to_be_bytes())))
    }

    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        Ok(())
    }
}
