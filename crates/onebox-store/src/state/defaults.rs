//! Passes the rows of the state and of its views through the [`RowDefaults`] that they store.

use std::sync::{Arc, OnceLock};

use onebox_service::Fault;
use onebox_service::keyspace::{Bytes, EachRow};
use onebox_service::row_defaults::RowDefaults;

/// The decoded row, once it has been read. Most partitions have none.
#[derive(Debug, Default)]
pub(super) struct Defaults(OnceLock<Option<Arc<RowDefaults>>>);

impl Defaults {
    /// `read` returns a stored row.
    #[inline]
    pub(super) fn get(
        &self,
        read: impl FnOnce(&[u8]) -> Result<Option<Bytes>, Fault>,
    ) -> Result<Option<&RowDefaults>, Fault> {
        if let Some(known) = self.0.get() {
            return Ok(known.as_deref());
        }
        let stored = read(RowDefaults::key())?.map(|row| RowDefaults::of_row(&row)).transpose()?;
        Ok(self.0.get_or_init(|| stored.map(Arc::new)).as_deref())
    }

    /// Notes a write, or its undoing.
    #[inline]
    pub(super) fn note(&mut self, key: &[u8]) {
        if key == RowDefaults::key() {
            self.0.take();
        }
    }

    /// The row is never deleted, so the views of a state without it lack it, too.
    pub(super) fn of_view(&self) -> Defaults {
        match self.0.get() {
            Some(None) => Defaults(OnceLock::from(None)),
            Some(Some(_)) | None => Defaults::default(),
        }
    }
}

#[inline]
pub(super) fn complete(defaults: Option<&RowDefaults>, key: &[u8], row: Bytes) -> Bytes {
    defaults.and_then(|it| it.read(key, &row)).map_or(row, |whole| Bytes::from(&whole[..]))
}

/// Runs a scan of stored rows, and passes their complete forms to `each`.
#[inline]
pub(super) fn scan(
    defaults: Option<&RowDefaults>,
    each: &mut EachRow<'_>,
    scan: impl FnOnce(&mut EachRow<'_>) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Some(defaults) = defaults else { return scan(each) };
    scan(&mut |key, row| each(key, defaults.read(key, row).as_deref().unwrap_or(row)))
}
