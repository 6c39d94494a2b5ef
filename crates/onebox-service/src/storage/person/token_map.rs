//! Finds the tokens of a personal value, for lookups in indexes that contain only tokens.
//!
//! A stored hash of a value would confirm a guess after an erasure, so this map exists only in
//! memory. A lookup checks each token in its own view, so the map needs no undo and no versions.
//!
//! Invariant: the map has every token of an index entry that was written or deleted since its
//! creation. A scan of any later view therefore finds all others.

mod opened;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use self::opened::OpenedTokens;
use crate::person::{self, Opened, Persons};
use crate::storage::key_fields::elements;
use crate::storage::keyspace::{self, EachRow, PLATFORM_TABLE};
use crate::storage::row_numbers::TENANT_NAME;
use crate::{Bytes, Fault, Keyspace, TenantId};

/// The index entries that a lookup of a replica reads, and the tokens that it opens, instead of
/// waiting for the background job.
pub const INLINE_TOKENS_MAX: usize = 512;
/// A shorter key cannot contain a token.
pub const KEY_BYTES_MIN: usize = 48;

/// The memory of a token that is not opened yet, for a short value.
const UNOPENED_BYTES: usize = 128;

type Token = Box<[u8]>;

/// The tokens in the indexes of one state, and possibly others.
pub struct TokenMap {
    loader: Loader,
    content: Mutex<Content>,
    /// The writer reads the size without the lock.
    bytes: AtomicUsize,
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

struct Content {
    opened: OpenedTokens,
    /// The tokens that are not opened yet. No set is empty.
    unopened: BTreeMap<TenantId, BTreeSet<Token>>,
    unopened_count: usize,
    /// The key at which the scan of each index continues.
    positions: BTreeMap<Vec<u8>, Vec<u8>>,
    is_scanned: bool,
}

impl TokenMap {
    /// Creates a map that has scanned nothing.
    #[must_use]
    pub fn new(seed: u64, loader: Loader) -> TokenMap {
        let content = Content {
            opened: OpenedTokens::new(seed),
            unopened: BTreeMap::new(),
            unopened_count: 0,
            positions: BTreeMap::new(),
            is_scanned: false,
        };
        TokenMap { loader, content: Mutex::new(content), bytes: AtomicUsize::new(0) }
    }

    /// Adds the tokens of a key, if it belongs to an index.
    pub fn note(&self, key: &[u8]) {
        let is_entry = |key: &keyspace::KeyParts<'_>| key.table != PLATFORM_TABLE && key.index > 0;
        let Some(key) = keyspace::split(key).filter(is_entry) else { return };
        for token in elements(key.fields).filter_map(token_of) {
            let content = &mut *self.lock();
            if !content.opened.contains(key.tenant, token) {
                let is_new = content.unopened.entry(key.tenant).or_default().insert(token.into());
                content.unopened_count += usize::from(is_new);
                self.measure(content);
            }
        }
    }

    /// Opens the tokens in up to `max` further entries of an index. Returns the number of entries,
    /// which is below `max` at the end of the index.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn scan(&self, rows: &dyn Keyspace, head: &[u8], max: usize) -> Result<usize, Fault> {
        let tenant = keyspace::split(head).expect("an index has a head").tenant;
        let Some(persons) = persons_of(rows, tenant)? else {
            return self.note_entries(rows, head, max);
        };
        // In the order of the index, neighbouring persons share most of the work for their keys.
        self.visit_entries(rows, head, max, &mut |key| {
            let texts = elements(&key[head.len()..]).filter_map(text_of);
            let mut tokens = texts.filter(|text| text.starts_with(person::MARK.as_bytes()));
            tokens.try_for_each(|token| self.open_token(&persons, tenant, token))
        })
    }

    /// Like [`TokenMap::scan`], but leaves the tokens unopened.
    fn note_entries(&self, rows: &dyn Keyspace, head: &[u8], max: usize) -> Result<usize, Fault> {
        self.visit_entries(rows, head, max, &mut |key| {
            self.note(key);
            Ok(())
        })
    }

    fn visit_entries(
        &self,
        rows: &dyn Keyspace,
        head: &[u8],
        max: usize,
        each: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<usize, Fault> {
        let from = self.lock().positions.get(head).map_or_else(|| head.to_vec(), Vec::clone);
        let end = keyspace::end_of_prefix(head.to_vec());
        let (mut count, mut next) = (0, None);
        let mut visited = Ok(());
        rows.scan(&from, &end, &mut |key, _| {
            if count == max {
                next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            count += 1;
            visited = each(key);
            if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        visited?;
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
            if left > 0
                && let Some(persons) = persons_of(rows, tenant)?
            {
                left -= self.open(&persons, tenant, left)?;
            }
        }
        Ok(max - left)
    }

    /// Returns the number of opened tokens.
    pub fn opened(&self) -> usize {
        self.lock().opened.len()
    }

    /// Estimates the memory of the map, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns true if any token waits for [`TokenMap::open_noted`].
    pub fn has_unopened(&self) -> bool {
        !self.lock().unopened.is_empty()
    }

    /// Returns the number of such tokens of a tenant.
    pub fn unopened(&self, tenant: TenantId) -> usize {
        self.lock().unopened.get(&tenant).map_or(0, BTreeSet::len)
    }

    /// Adds a token with its value. `None` is for a token that no lookup can find.
    pub(crate) fn add(&self, tenant: TenantId, token: &[u8], value: Option<&[u8]>) {
        let content = &mut *self.lock();
        content.opened.insert(tenant, token, value);
        if let Some(unopened) = content.unopened.get_mut(&tenant) {
            content.unopened_count -= usize::from(unopened.remove(token));
            if unopened.is_empty() {
                content.unopened.remove(&tenant);
            }
        }
        self.measure(content);
    }

    /// Returns the beginnings of up to `max` tokens that may have this value. The tokens with one
    /// such *stem* belong to one person.
    pub(crate) fn stems(&self, tenant: TenantId, value: &[u8], max: usize) -> Vec<Box<[u8]>> {
        self.lock().opened.stems(tenant, value).take(max).collect()
    }

    /// The tokens stay in `unopened` meanwhile, so that no lookup on another thread misses them.
    fn open(&self, persons: &Persons, tenant: TenantId, max: usize) -> Result<usize, Fault> {
        let first = |tokens: &BTreeSet<Token>| tokens.iter().take(max).cloned().collect();
        let tokens: Vec<Token> = self.lock().unopened.get(&tenant).map(first).unwrap_or_default();
        tokens.iter().try_for_each(|token| self.open_token(persons, tenant, token))?;
        Ok(tokens.len())
    }

    fn open_token(&self, persons: &Persons, tenant: TenantId, token: &[u8]) -> Result<(), Fault> {
        match persons.open(&WithoutErasures, token)? {
            Opened::Value(value) => self.add(tenant, token, Some(&value)),
            Opened::Erased | Opened::NotSealed | Opened::Foreign => self.add(tenant, token, None),
        }
        Ok(())
    }

    fn measure(&self, content: &Content) {
        let bytes = content.opened.bytes() + content.unopened_count * UNOPENED_BYTES;
        self.bytes.store(bytes, Ordering::Relaxed);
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
            if self.map.unopened(tenant) >= max
                || self.map.note_entries(self.rows, head, max)? == max
            {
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

/// Returns `None` while the name of the tenant is not committed, because its tokens need the name.
fn persons_of(rows: &dyn Keyspace, tenant: TenantId) -> Result<Option<Persons>, Fault> {
    let name = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, TENANT_NAME, &tenant.0);
    let has_name = tenant == TenantId::DEFAULT || rows.get(&name)?.is_some();
    has_name.then(|| Persons::of(rows, tenant)).transpose()
}

/// Returns the token in an encoded text or byte string. A token has no byte that needs an escape.
pub(crate) fn token_of(element: &[u8]) -> Option<&[u8]> {
    text_of(element).filter(|text| person::is_sealed(text))
}

/// Returns an encoded text or byte string with its escapes.
fn text_of(element: &[u8]) -> Option<&[u8]> {
    let [0x01 | 0x02, content @ .., 0] = element else { return None };
    Some(content)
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
