//! Encrypts the data of each tenant under its own key, with AES-256-GCM-SIV.
//!
//! An encrypted value is a list of *sections*, each of one tenant. The destruction of a key makes
//! the sections of that tenant unreadable, and changes no stored byte. All checksums and the log
//! hash therefore stay valid.
//!
//! Encryption needs no entropy. The nonce is a [`Context`], and a repeated nonce reveals only whether
//! two sections are equal.

mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use aes_gcm_siv::aead::Aead;
use aes_gcm_siv::{Aes256GcmSiv, KeyInit};
use onebox_service::{Fault, FaultKind, PersonKeys, TenantId, keyspace};

pub use self::tree::{KeyTree, Secret};

/// The derived keys that stay in memory, for each partition.
const CACHED_KEYS_MAX: usize = 16_384;

/// The bytes that a section adds to its content: tenant, length and the tag of the cipher.
pub(crate) const SECTION_OVERHEAD_BYTES: usize = 24;

/// The keys of one partition at one time. A later destruction changes only its keys of persons.
/// The default stands for data without encryption.
#[derive(Clone, Default)]
pub struct Keys(Option<Arc<PartitionKeys>>, Option<PersonKeys>);

struct PartitionKeys {
    tree: KeyTree,
    id: u64,
    partition: u32,
    destroyed: BTreeSet<TenantId>,
    cached: Mutex<BTreeMap<TenantId, Option<Secret>>>,
}

/// The place of an encrypted value. A value cannot be decrypted in another place.
#[derive(Debug, Clone, Copy)]
pub enum Context {
    /// The log entry with this time.
    Entry(u64),
    /// The block of a checkpoint with this number.
    Block(u64),
    /// The region of a checkpoint with this number.
    Region(u64),
    /// Rows in a backup or an archive, as of this entry.
    Rows(u64),
    /// Samples from this entry on.
    Samples(u64),
    /// The compacted stream with this random number.
    Compacted(u64),
    /// The page of a filter with this number.
    Filter(u64),
    /// The manifest of a checkpoint with this number.
    Manifest(u64),
}

/// A decrypted section. The content is `None` if the key of the tenant is destroyed.
pub type Section = (TenantId, Option<Vec<u8>>);

impl Keys {
    /// Selects the keys of a partition.
    pub fn new(tree: &KeyTree, partition: u32) -> Keys {
        if !tree.encrypts_all() {
            return Keys::default();
        }
        let destroyed = tree.destroyed().filter(|(of, _)| *of == partition).map(|(_, id)| id);
        let keys = PartitionKeys {
            tree: tree.clone(),
            id: tree.id(),
            partition,
            destroyed: destroyed.collect(),
            cached: Mutex::default(),
        };
        Keys(Some(Arc::new(keys)), None)
    }

    /// Adds the keys of persons.
    #[must_use]
    pub fn with_persons(self, persons: PersonKeys) -> Keys {
        Keys(self.0, Some(persons))
    }

    /// Returns the keys of persons. A node can have them without encryption.
    pub fn persons(&self) -> Option<&PersonKeys> {
        self.1.as_ref()
    }

    /// Returns true if data is encrypted.
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the id of the keyring, or 0 without encryption.
    pub fn id(&self) -> u64 {
        self.0.as_ref().map_or(0, |keys| keys.id)
    }

    /// Checks that some data belongs to this keyring.
    ///
    /// # Errors
    /// The ids differ.
    pub fn check_id(&self, stored: u64, object: &str) -> Result<(), Fault> {
        Keys::compare_ids(stored, self.id(), object)
    }

    /// Like [`Self::check_id`], for the keyring with the id `own`.
    ///
    /// # Errors
    /// The ids differ.
    pub fn compare_ids(stored: u64, own: u64, object: &str) -> Result<(), Fault> {
        let detail = match (stored, own) {
            (stored, own) if stored == own => return Ok(()),
            (0, _) => "its cluster has no encryption; remove the setting keyring, or use a \
                       keyring from `keyring create --persons-only`"
                .to_owned(),
            (_, 0) => format!(
                "it needs the keyring {stored:016x} for all data; set keyring and master_key"
            ),
            (_, own) => format!("it needs the keyring {stored:016x}, not {own:016x}"),
        };
        Err(Fault::new(
            FaultKind::Keyring,
            "use",
            object,
            detail + " (see docs/operate/encryption.md)",
        ))
    }

    /// Returns true if the key of a tenant is destroyed.
    pub fn is_destroyed(&self, tenant: TenantId) -> bool {
        self.0.as_ref().is_some_and(|keys| keys.destroyed.contains(&tenant))
    }

    /// Returns the tenants whose keys are destroyed.
    pub fn destroyed(&self) -> impl Iterator<Item = TenantId> {
        self.0.iter().flat_map(|keys| &keys.destroyed).copied()
    }

    /// Appends a section to an encrypted value. Omits the content if the key is destroyed.
    ///
    /// # Panics
    /// If encryption is not enabled.
    pub fn encrypt(&self, context: Context, tenant: TenantId, content: &[u8], out: &mut Vec<u8>) {
        let key = self.0.as_ref().expect("the caller has checked is_enabled").key(tenant);
        let encrypted = key.map_or_else(Vec::new, |key| encrypt(&key, context.nonce(), content));
        let tenant = u32::try_from(tenant.0).expect("a partition has fewer than 2^32 tenants");
        out.extend_from_slice(
            [tenant, encrypted.len() as u32].map(u32::to_le_bytes).as_flattened(),
        );
        out.extend_from_slice(&encrypted);
    }

    /// Decrypts all sections. Returns `None` if the value is damaged, or needs another keyring.
    pub fn decrypt(&self, context: Context, mut value: &[u8]) -> Option<Vec<Section>> {
        let (keys, mut sections) = (self.0.as_ref()?, Vec::new());
        while !value.is_empty() {
            let mut number = || Some(u32::from_le_bytes(value.split_off(..4)?.try_into().ok()?));
            let (tenant, length) = (TenantId(number()?.into()), number()? as usize);
            let encrypted = value.split_off(..length)?;
            sections.push(match keys.key(tenant) {
                Some(key) => (tenant, Some(decrypt(&key, context.nonce(), encrypted)?)),
                None => (tenant, None),
            });
        }
        Some(sections)
    }
}

/// Encrypts and authenticates bytes under one key.
pub fn encrypt(key: &Secret, nonce: [u8; 12], content: &[u8]) -> Vec<u8> {
    Aes256GcmSiv::new(key.into()).encrypt(&nonce.into(), content).expect("values are below 64 GiB")
}

/// Reverses [`encrypt`]. Returns `None` for another key, another nonce or changed bytes.
pub fn decrypt(key: &Secret, nonce: [u8; 12], encrypted: &[u8]) -> Option<Vec<u8>> {
    Aes256GcmSiv::new(key.into()).decrypt(&nonce.into(), encrypted).ok()
}

/// Returns the tenant whose key encrypts a row.
pub fn owner_of(row_key: &[u8]) -> TenantId {
    keyspace::tenant_of(row_key).unwrap_or(TenantId::PLATFORM)
}

/// Returns the row key that stands for the unreadable row keys of a tenant. It sorts after them, and
/// before the rows of the next tenant.
pub fn placeholder(tenant: TenantId) -> Vec<u8> {
    let mut prefix = Vec::new();
    keyspace::pack_onto(&tenant.0, &mut prefix);
    keyspace::end_of_prefix(prefix)
}

impl PartitionKeys {
    fn key(&self, tenant: TenantId) -> Option<Secret> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() > CACHED_KEYS_MAX {
            cached.pop_last();
        }
        *cached.entry(tenant).or_insert_with(|| self.tree.key(self.partition, tenant))
    }
}

impl Context {
    fn parts(self) -> (u8, u64) {
        match self {
            Context::Entry(number) => (1, number),
            Context::Block(number) => (2, number),
            Context::Region(number) => (3, number),
            Context::Rows(number) => (4, number),
            Context::Samples(number) => (5, number),
            Context::Compacted(number) => (6, number),
            Context::Filter(number) => (7, number),
            Context::Manifest(number) => (8, number),
        }
    }

    pub(crate) fn number(self) -> u64 {
        self.parts().1
    }

    fn nonce(self) -> [u8; 12] {
        let (kind, number) = self.parts();
        let mut nonce = [kind; 12];
        nonce[4..].copy_from_slice(&number.to_le_bytes());
        nonce
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({:016x})", self.id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_needs_its_key_and_its_context() {
        let (mut tree, context, mut value) = (KeyTree::new([1; 32]), Context::Block(5), Vec::new());
        for tenant in [2, 3] {
            Keys::new(&tree, 0).encrypt(context, TenantId(tenant), b"content", &mut value);
        }
        tree.destroy(0, TenantId(2));
        let expected = vec![(TenantId(2), None), (TenantId(3), Some(b"content".to_vec()))];
        assert_eq!(Keys::new(&tree, 0).decrypt(context, &value), Some(expected));
        assert_eq!(Keys::new(&tree, 0).decrypt(Context::Block(6), &value), None);
        assert_eq!(Keys::new(&tree, 0).decrypt(context, &value[..value.len() - 1]), None);
        assert_eq!(Keys::new(&tree, 1).decrypt(context, &value), None);
    }

    #[test]
    fn the_cache_of_keys_is_bounded() {
        let keys = Keys::new(&KeyTree::new([1; 32]), 0).0.expect("encryption is enabled");
        assert!((0..CACHED_KEYS_MAX as u64 + 9).all(|id| keys.key(TenantId(id)).is_some()));
        assert_eq!(keys.cached.lock().expect("nothing panics").len(), CACHED_KEYS_MAX + 1);
    }
}
