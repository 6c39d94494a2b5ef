//! The keys that committed entries have written or deleted, for live queries.

/// Keys in the order of their writes. A key can occur several times.
#[derive(Debug, Default)]
pub struct ChangedKeys {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl ChangedKeys {
    /// Adds a key.
    pub fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    /// Iterates over the keys.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts.zip(&self.ends).map(|(start, end)| &self.bytes[*start..*end])
    }

    /// Returns the size in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<ChangedKeys>() + self.bytes.len() + size_of_val(&self.ends[..])
    }
}
