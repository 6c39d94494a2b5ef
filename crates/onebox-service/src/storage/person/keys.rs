//! The keys of persons that all states and views of one process share.
//!
//! Invariant: a destruction takes effect in all clones at once, and leaves no secret in the cache.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use super::token::MARK;
use super::tree::{KeyAddress, PersonTree, Secret, child};

/// The cache has the secrets of subtrees with this height, so neighbouring ids share an entry.
const CACHED_HEIGHT: u32 = 4;
const CACHE_SLOTS: usize = 1 << 16;

/// The keys of persons in an open keyring. Clones share them.
#[derive(Clone)]
pub struct PersonKeys(Arc<Shared>);

struct Shared {
    id: u64,
    encrypts_all: bool,
    address_key: [u8; 32],
    current: RwLock<Current>,
}

struct Current {
    tree: Arc<PersonTree>,
    /// The number and the secret of a subtree in each slot. Empty until its first use.
    cache: Mutex<Vec<Option<(u64, Secret)>>>,
}

impl PersonKeys {
    /// Shares the tree of the keyring with this id.
    #[must_use]
    pub fn new(id: u64, tree: Arc<PersonTree>, encrypts_all: bool) -> PersonKeys {
        let address_key = tree.address_key;
        let current = RwLock::new(Current { tree, cache: Mutex::default() });
        PersonKeys(Arc::new(Shared { id, encrypts_all, address_key, current }))
    }

    /// Returns the id of the keyring.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// Returns true if the keyring also encrypts all other data. Each node then has this keyring.
    #[must_use]
    pub fn encrypts_all(&self) -> bool {
        self.0.encrypts_all
    }

    /// Returns the address of a person in the tenant with this name.
    ///
    /// The numbers below 2^32 of a tenant and a kind have consecutive addresses. Their paths in the
    /// tree overlap, so their erasures add few secrets.
    #[must_use]
    pub fn address(&self, tenant: &str, person: &str) -> KeyAddress {
        let (kind, id) = person.split_at(person.find(MARK).map_or(0, |at| at + MARK.len()));
        let number = id.parse::<u32>().ok().filter(|_| !id.starts_with(['0', '+']));
        let text = if number.is_some() { kind } else { person };
        // UTF-8 has no byte 0xff.
        let input = [tenant.as_bytes(), &[0xff], text.as_bytes()].concat();
        let hash = blake3::keyed_hash(&self.0.address_key, &input);
        let first = u64::from_le_bytes(hash.as_bytes().as_chunks().0[0]);
        KeyAddress(first.wrapping_add(number.unwrap_or(0).into()))
    }

    /// Returns true if a key is destroyed.
    #[must_use]
    pub fn is_destroyed(&self, address: KeyAddress) -> bool {
        self.current().tree.is_destroyed(address)
    }

    /// Continues with a later state of the same tree. That state must be durable.
    pub fn replace(&self, tree: Arc<PersonTree>) {
        let mut current = self.0.current.write().unwrap_or_else(PoisonError::into_inner);
        *current = Current { tree, cache: Mutex::default() };
    }

    /// Returns `None` if the key is destroyed.
    pub(super) fn secret(&self, KeyAddress(leaf): KeyAddress) -> Option<Secret> {
        let current = self.current();
        let cache = || current.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let number = leaf >> CACHED_HEIGHT;
        let slot = number as usize % CACHE_SLOTS;
        let cached = cache().get(slot).copied().flatten().filter(|(of, _)| *of == number);
        let cached = cached.map(|(_, secret)| (CACHED_HEIGHT, secret));
        let (height, mut secret) = cached.or_else(|| current.tree.subtree(leaf))?;
        for level in (0..height).rev() {
            secret = child(secret, leaf, level);
            if level == CACHED_HEIGHT {
                let mut cache = cache();
                cache.resize(CACHE_SLOTS, None);
                cache[slot] = Some((number, secret));
            }
        }
        Some(secret)
    }

    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.0.current.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for PersonKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PersonKeys({:016x})", self.id())
    }
}
