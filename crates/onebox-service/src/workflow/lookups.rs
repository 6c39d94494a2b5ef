//! The results that code has read from data of the build, such as the time zone database.
//!
//! Invariant: a lookup keeps its first result, so a build with later data replays the same steps.
//! Lookups have no order, because the caches of libraries make a replay look up other values.

use std::collections::BTreeMap;

use prost::{DecodeError, Message};

/// Results by the hash of their lookup.
#[derive(Clone, PartialEq, Message)]
struct Results(#[prost(btree_map = "fixed64, string", tag = "1")] BTreeMap<u64, String>);

/// The stored results of a run or a bundle, and the new ones.
#[derive(Clone, Default)]
pub struct Lookups {
    stored: Results,
    new: Results,
}

impl Lookups {
    /// Adds bytes from [`Lookups::encode_new`].
    ///
    /// # Errors
    /// The bytes are invalid.
    pub fn add_stored(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        self.stored.merge(bytes)
    }

    /// Returns the earlier result of a lookup. Otherwise executes the lookup, and keeps its result
    /// unless there are `results_max` already.
    pub fn get(&mut self, lookup: &str, results_max: usize, execute: fn(&str) -> String) -> String {
        let hash = blake3::hash(lookup.as_bytes());
        let key = u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]));
        if let Some(result) = self.stored.0.get(&key).or_else(|| self.new.0.get(&key)) {
            return result.clone();
        }
        let result = execute(lookup);
        if self.stored.0.len() + self.new.0.len() < results_max {
            self.new.0.insert(key, result.clone());
        }
        result
    }

    /// Returns no bytes if no result is new.
    #[must_use]
    pub fn encode_new(&self) -> Vec<u8> {
        self.new.encode_to_vec()
    }
}
