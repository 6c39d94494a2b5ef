//! Edition 2026 stores an absent time in a key or an index as 1970-01-01.

use prost_reflect::ServiceDescriptor;

use crate::SchemaError;
use crate::declaration::Declaration;
use crate::model::{Edition, Index, KeyField, KeyKind, tables};

impl Index {
    /// Returns the times that edition 2026 stores as 1970-01-01 if they are absent: the position
    /// among the encoded elements, and the field number. An index with an `optional` field has
    /// none, because no earlier release has stored such an index.
    pub fn former_times(&self) -> Vec<(usize, u32)> {
        let mut times = Vec::new();
        for (position, field) in self.fields.iter().enumerate() {
            if field.kind == KeyKind::Time && !self.has_optional_field() {
                // Each earlier time has two elements.
                times.push((position + times.len(), field.number));
            }
        }
        times
    }
}

/// Returns a warning for each such time of a valid schema.
pub(crate) fn warnings(service: &ServiceDescriptor) -> Vec<SchemaError> {
    let mut warnings = Vec::new();
    if Edition::of(service) >= Edition::E2027 {
        return warnings;
    }
    let messages = service.parent_pool().all_messages();
    let own = Vec::from_iter(messages.filter(|it| it.package_name() == service.package_name()));
    for table in tables::read(&own, u32::MAX, &mut Vec::new()) {
        let indexed = Vec::from_iter(table.indexes.iter().flat_map(Index::former_times));
        for field in table.row.fields() {
            let is_field = |it: &KeyField| it.number == field.number() && it.kind == KeyKind::Time;
            let (place, later) = if table.key.iter().any(is_field) {
                ("the key", "its row cannot be written")
            } else if indexed.iter().any(|(_, number)| *number == field.number()) {
                ("an index", "it is in no range and collides with nothing")
            } else {
                continue;
            };
            warnings.push(field.error(format!(
                "an absent `{}` counts as 1970-01-01 in {place} of table `{}`; in edition 2027, \
                 {later}; see docs/reference/editions.md",
                field.name(),
                table.name
            )));
        }
    }
    warnings
}
