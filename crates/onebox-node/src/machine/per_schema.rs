//! A value that is computed from a schema, and again after a push has replaced that schema.

use std::sync::Mutex;

use onebox_service::Schema;

use super::mutex::lock;

/// The value for the last schema.
pub struct PerSchema<T>(Mutex<Option<(&'static Schema, T)>>);

impl<T> Default for PerSchema<T> {
    fn default() -> Self {
        PerSchema(Mutex::new(None))
    }
}

impl<T: Clone> PerSchema<T> {
    /// Returns the value for a schema.
    pub fn get(&self, schema: &'static Schema, compute: impl FnOnce(&'static Schema) -> T) -> T {
        let mut last = lock(&self.0);
        last.take_if(|(old, _)| !std::ptr::eq(*old, schema));
        last.get_or_insert_with(|| (schema, compute(schema))).1.clone()
    }
}
