//! Keeps the [`TokenMap`] of a state complete, and replaces it to drop the tokens of deleted rows.
//!
//! Invariant: a map receives the keys of all writes that were not committed at its creation. A view
//! keeps the map that it was published with.

use std::cell::OnceCell;
use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::token_map::{KEY_BYTES_MIN, Loader, TokenMap};

use super::State;

#[derive(Default)]
pub(super) struct TokenMaps {
    /// A state outside of a replica creates it for its first lookup.
    serving: OnceCell<Arc<TokenMap>>,
    next: Option<Arc<TokenMap>>,
}

impl TokenMaps {
    #[inline(always)]
    pub(super) fn note(&self, key: &[u8]) {
        if key.len() >= KEY_BYTES_MIN && !mutant("the token map misses writes") {
            self.serving.get().into_iter().chain(&self.next).for_each(|map| map.note(key));
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.serving.get().into_iter().chain(&self.next).map(|map| map.bytes()).sum()
    }

    pub(super) fn published(&self) -> Option<Arc<TokenMap>> {
        self.serving.get().cloned()
    }
}

impl State {
    /// Returns the map that lookups use.
    pub fn token_map(&self) -> &Arc<TokenMap> {
        self.token_maps.serving.get_or_init(|| self.new_token_map(Loader::Lookup))
    }

    /// Estimates the memory of the serving and the next map, in bytes.
    pub fn token_map_bytes(&self) -> usize {
        self.token_maps.bytes()
    }

    /// Creates the next map. A job must load it from views that have the entry which is applied now.
    pub fn begin_token_map(&mut self) -> Arc<TokenMap> {
        let next = self.new_token_map(Loader::Job);
        Arc::clone(self.token_maps.next.insert(next))
    }

    /// Lets lookups use the next map, and returns the former one.
    pub fn switch_token_map(&mut self) -> Option<Arc<TokenMap>> {
        let next = self.token_maps.next.take()?;
        std::mem::replace(&mut self.token_maps.serving, next.into()).into_inner()
    }

    fn new_token_map(&self, loader: Loader) -> Arc<TokenMap> {
        let map = TokenMap::new(self.options.hash_seed, loader);
        self.sealed_keys().chain(self.written_keys()).for_each(|key| map.note(key));
        Arc::new(map)
    }
}
