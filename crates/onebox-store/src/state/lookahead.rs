//! The keys that the running request is expected to use.
//!
//! A cached row costs three waits for the main memory, and a bound one. The writer loads those of
//! many keys into the processor's cache in short loops, in which the waits overlap.

/// The keys of each kind that are loaded together. Further ones might be evicted before their use.
pub(super) const LOADED_KEYS_MAX: usize = 32;

/// The lookup of one of the next so many rows loads them. A request may skip some expected rows.
const TRIGGER_ROWS: usize = 8;

/// Further keys of one kind and request are ignored.
const KEYS_MAX: usize = 32 << 10;

/// The hashes of the expected keys, in the order of their use.
#[derive(Debug, Default)]
pub(super) struct Lookahead {
    rows: Vec<u64>,
    prefixes: Vec<u64>,
    /// So many of each kind are loaded.
    loaded: usize,
    /// A filter of the keys whose lookup may be due, with one [`bit`] for each.
    triggers: u64,
}

impl Lookahead {
    /// Adds the key of a row, or a prefix that has a bound. The first key after a load replaces
    /// those of the previous request.
    #[inline]
    pub(super) fn add(&mut self, hash: u64, is_row: bool) {
        if std::mem::take(&mut self.loaded) > 0 {
            self.rows.clear();
            self.prefixes.clear();
        }
        self.triggers = u64::MAX;
        let hashes = if is_row { &mut self.rows } else { &mut self.prefixes };
        if hashes.len() < KEYS_MAX {
            hashes.push(hash);
        }
    }

    /// Returns false if [`Lookahead::take_due`] would return nothing.
    #[inline]
    pub(super) fn may_be_due(&self, hash: u64) -> bool {
        self.triggers & bit(hash) != 0
    }

    /// Returns the rows and the prefixes to load before the lookup of this key.
    #[inline]
    pub(super) fn take_due(&mut self, hash: u64) -> Option<(&[u64], &[u64])> {
        let from = self.loaded;
        let is_due = match from {
            0 => !(self.rows.is_empty() && self.prefixes.is_empty()),
            _ => part(&self.rows, from, TRIGGER_ROWS).contains(&hash),
        };
        is_due.then(|| {
            self.loaded += LOADED_KEYS_MAX;
            let next = part(&self.rows, self.loaded, TRIGGER_ROWS);
            self.triggers = next.iter().fold(0, |bits, hash| bits | bit(*hash));
            (part(&self.rows, from, LOADED_KEYS_MAX), part(&self.prefixes, from, LOADED_KEYS_MAX))
        })
    }
}

#[inline]
fn bit(hash: u64) -> u64 {
    1 << (hash % 64)
}

#[inline]
fn part(hashes: &[u64], from: usize, count: usize) -> &[u64] {
    &hashes[from.min(hashes.len())..(from + count).min(hashes.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_loaded_in_parts_just_before_their_use() {
        let mut lookahead = Lookahead::default();
        assert_eq!(lookahead.take_due(0), None);
        (0..70).for_each(|hash| lookahead.add(hash, true));
        lookahead.add(100, false);
        let first = Vec::from_iter(0..32);
        assert_eq!(lookahead.take_due(999), Some((&first[..], &[100][..])));
        assert_eq!(lookahead.take_due(31), None);
        assert_eq!(lookahead.take_due(35), Some((&Vec::from_iter(32..64)[..], &[][..])));
        lookahead.add(200, true);
        assert_eq!(lookahead.take_due(64), Some((&[200][..], &[][..])), "another request");
        assert_eq!(lookahead.take_due(200), None);
    }
}
