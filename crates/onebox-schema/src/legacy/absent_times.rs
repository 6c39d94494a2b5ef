//! Edition 2026 stores an absent time in a key or an index as 1970-01-01.

use crate::lock::Lock;
use crate::model::{Index, KeyKind, Model};

impl Model {
    /// Sets [`Model::absent_times_since_version`]. No version of edition 2026 has absent times.
    pub(crate) fn read_absent_times(&mut self, lock: &Lock) {
        self.absent_times_since_version = match self.predates_edition() {
            true => u32::MAX,
            false => lock.absent_times_since_version.unwrap_or(1),
        };
    }
}

impl Index {
    /// Returns the times that edition 2026 stores as 1970-01-01 if they are absent: the position
    /// among the encoded elements, and the field number. An index with an `optional` field or
    /// an amount has none, because no earlier release has stored such an index.
    pub fn former_times(&self) -> Vec<(usize, u32)> {
        let is_newer = self.fields.iter().any(|it| it.is_optional || it.kind.is_amount());
        let mut times = Vec::new();
        for (position, field) in self.fields.iter().enumerate() {
            if field.kind == KeyKind::Time && !is_newer {
                // Each earlier time has two elements.
                times.push((position + times.len(), field.number));
            }
        }
        times
    }
}
