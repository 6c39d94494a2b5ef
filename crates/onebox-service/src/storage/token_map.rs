//! Finds the tokens of a personal value, for lookups in indexes that contain only tokens.
//!
//! A stored hash of a value would confirm a guess after an erasure, so this map exists only in
//! memory. A lookup checks each token in its own view, so the map needs no undo and no versions.
//!
//! Invariant: the map has every token of an index entry that was written or deleted since its
//! creation. A scan of any later view therefore finds all others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

use super::key_fields::elements;
use super::keyspace::{self, EachRow, PLATFORM_TABLE};
use super::row_numbers::TENANT_NAME;
use crate::person::{self, Opened, Persons};
use crate::{Bytes, Fault, Keyspace, TenantId};

/// The index entries that a lookup of a replica reads, and the tokens that it opens, instead of
/// waiting for the background job.
pub const INLINE_TOKENS_MAX: usize = 512;
/// A shorter key cannot contain a token.
pub const KEY_BYTES_MIN: usize = 48;

type Token = Box<[u8]>;

/// The tokens in the indexes of one state, and possibly others.
pub struct TokenMap {
    seed: u64,
    loader: Loader,
    content: Mutex<Content>,
}

/// The part of a process that reads and opens the stored tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loader {
    /// A background job. A lookup does only a little of that work.
    Job,
    /// The first lookup, however long that takes.
    Lookup,
}

/// The result of [`Keyspace::token_source`].
pub struct TokenSource<'s> {
    /// The map.
    pub map: &'s TokenMap,
    /// The stored rows, below all adapters.
    pub rows: &'s dyn Keyspace,
    /// The key prefixes of the stored indexes from which the requested index is computed.
    pub heads: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Content {
    tenants: BTreeMap<TenantId, Tokens>,
    /// The tokens that are not opened yet, by their hash. No inner map is empty.
    unopened: BTreeMap<TenantId, BTreeMap<u128, Token>>,
    /// The key at which the scan of each index continues.
    positions: BTreeMap<Vec<u8>, Vec<u8>>,
    is_scanned: bool,
    count: usize,
}

#[derive(Default)]
struct Tokens {
    /// The hashes of the opened tokens.
    opened: BTreeSet<u128>,
    /// Each token after the hash of its value.
    by_value: BTreeSet<(u64, Token)>,
}

impl TokenMap {
    /// Creates a map that has scanned nothing.
    #[must_use]
    pub fn new(seed: u64, loader: Loader) -> TokenMap {
        TokenMap { seed, loader, content: Mutex::default() }
    }

    /// Adds the tokens of a key, if it belongs to an index.
    pub fn note(&self, key: &[u8]) {
        let is_entry = |key: &keyspace::KeyParts<'_>| key.table != PLATFORM_TABLE && key.index > 0;
        let Some(key) = keyspace::split(key).filter(is_entry) else { return };
        for token in elements(key.fields).filter_map(token_of) {
            let hash = xxh3_128_with_seed(token, self.seed);
            let mut content = self.lock();
            if content.tenants.get(&key.tenant).is_none_or(|it| !it.opened.contains(&hash)) {
                content.unopened.entry(key.tenant).or_default().insert(hash, token.into());
            }
        }
    }

    /// Notes up to `max` further entries of an index. Returns their number, which is below `max`
    /// at the end of the index.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn scan(&self, rows: &dyn Keyspace, head: &[u8], max: usize) -> Result<usize, Fault> {
        let from = self.lock().positions.get(head).map_or_else(|| head.to_vec(), Vec::clone);
        let end = keyspace::end_of_prefix(head.to_vec());
        let (mut count, mut next) = (0, None);
        rows.scan(&from, &end, &mut |key, _| {
            if count == max {
                next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            count += 1;
            self.note(key);
            ControlFlow::Continue(())
        })?;
        let mut content = self.lock();
        let position = content.positions.entry(head.to_vec()).or_default();
        *position = next.unwrap_or(end).max(std::mem::take(position));
        Ok(count)
    }

    /// Records that all indexes with personal fields are scanned.
    pub fn finish_scan(&self) {
        let mut content = self.lock();
        content.is_scanned = true;
        content.positions.clear();
    }

    /// Returns true after [`TokenMap::finish_scan`].
    pub fn is_scanned(&self) -> bool {
        self.lock().is_scanned
    }

    /// Opens up to `max` noted tokens of the tenants that `rows` has. Returns their number.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn open_noted(&self, rows: &dyn Keyspace, max: usize) -> Result<usize, Fault> {
        let tenants = Vec::from_iter(self.lock().unopened.keys().copied());
        let mut left = max;
        for tenant in tenants {
            // A token opens only with the name of its tenant, which may not be committed yet.
            let name = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, TENANT_NAME, &tenant.0);
            if left > 0 && (tenant == TenantId::DEFAULT || rows.get(&name)?.is_some()) {
                left -= self.open(&Persons::of(rows, tenant)?, tenant, left)?;
            }
        }
        Ok(max - left)
    }

    /// Returns the number of opened tokens.
    pub fn opened(&self) -> usize {
        self.lock().count
    }

    /// Returns true if any token waits for [`TokenMap::open_noted`].
    pub fn has_unopened(&self) -> bool {
        !self.lock().unopened.is_empty()
    }

    /// Returns the number of such tokens of a tenant.
    pub fn unopened(&self, tenant: TenantId) -> usize {
        self.lock().unopened.get(&tenant).map_or(0, BTreeMap::len)
    }

    /// Adds a token with its value. `None` is for a token that no lookup can find.
    pub(crate) fn add(&self, tenant: TenantId, token: &[u8], value: Option<&[u8]>) {
        let hash = xxh3_128_with_seed(token, self.seed);
        let content = &mut *self.lock();
        let tokens = content.tenants.entry(tenant).or_default();
        content.count += usize::from(tokens.opened.insert(hash));
        tokens.by_value.extend(value.map(|it| (xxh3_64_with_seed(it, self.seed), token.into())));
        if let Some(unopened) = content.unopened.get_mut(&tenant) {
            unopened.remove(&hash);
            if unopened.is_empty() {
                content.unopened.remove(&tenant);
            }
        }
    }

    /// Returns up to `max` tokens that may have this value.
    pub(crate) fn candidates(&self, tenant: TenantId, value: &[u8], max: usize) -> Vec<Token> {
        let hash = xxh3_64_with_seed(value, self.seed);
        let content = self.lock();
        let Some(tokens) = content.tenants.get(&tenant) else { return Vec::new() };
        let equal = tokens.by_value.range((hash, Token::default())..).take_while(|it| it.0 == hash);
        equal.take(max).map(|(_, token)| token.clone()).collect()
    }

    /// The tokens stay in `unopened` meanwhile, so that no lookup on another thread misses them.
    fn open(&self, persons: &Persons, tenant: TenantId, max: usize) -> Result<usize, Fault> {
        let first = |tokens: &BTreeMap<u128, Token>| tokens.values().take(max).cloned().collect();
        let tokens: Vec<Token> = self.lock().unopened.get(&tenant).map(first).unwrap_or_default();
        for token in &tokens {
            match persons.open(&WithoutErasures, token)? {
                Opened::Value(value) => self.add(tenant, token, Some(&value)),
                Opened::Erased | Opened::NotSealed | Opened::Foreign => {
                    self.add(tenant, token, None);
                }
            }
        }
        Ok(tokens.len())
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TokenSource<'_> {
    /// Completes the map for a lookup. Returns false if the background job must do that.
    pub(crate) fn load(&self, persons: &Persons, tenant: TenantId) -> Result<bool, Fault> {
        let max = match self.map.loader {
            Loader::Job => INLINE_TOKENS_MAX,
            Loader::Lookup => usize::MAX,
        };
        for head in self.heads.iter().filter(|_| !self.map.is_scanned()) {
            if self.map.unopened(tenant) >= max || self.map.scan(self.rows, head, max)? == max {
                return Ok(false);
            }
        }
        // The writer can note further tokens after the first check.
        Ok(self.map.unopened(tenant) < max && self.map.open(persons, tenant, max)? < max)
    }
}

impl fmt::Debug for TokenMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a map of {} tokens", self.opened())
    }
}

/// Returns the token in an encoded text or byte string. A token has no byte that needs an escape.
pub(crate) fn token_of(element: &[u8]) -> Option<&[u8]> {
    let [0x01 | 0x02, content @ .., 0] = element else { return None };
    person::is_sealed(content).then_some(content)
}

/// Hides the rows of erasures, because an erasure that is not committed can be undone.
struct WithoutErasures;

impl Keyspace for WithoutErasures {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(None)
    }

    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        Ok(())
    }
}
