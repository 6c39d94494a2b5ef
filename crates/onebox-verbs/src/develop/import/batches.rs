//! Turns the rows of a file into batches of calls.

use onebox_spreadsheets::Row;

use super::conversion::Conversion;
use super::history::Lines;
use crate::develop::row_calls::ImportName;

/// The rows in one batch.
pub(super) const BATCH_ROWS_MAX: usize = 4_096;
/// The size of rows and calls at which a batch ends.
const BATCH_BYTES: usize = 1024 * 1024;

pub(super) struct Batches<'s> {
    pub(super) conversion: Conversion<'s>,
    pub(super) import: ImportName,
    /// The rows that took effect in another reading.
    pub(super) reread: Lines,
}

pub(super) struct ConvertedRow {
    pub(super) row: Row,
    /// Empty without a call.
    pub(super) identity: String,
    /// The line for the stream.
    pub(super) call: Result<String, Unsent>,
    pub(super) has_secrets: bool,
    /// The row was rejected earlier, and has another identity now.
    pub(super) is_mended: bool,
}

#[derive(Clone)]
pub(super) enum Unsent {
    Rejected(String),
    /// The row took effect in another reading.
    Reread,
}

impl Batches<'_> {
    fn batch(&mut self) -> Result<Vec<ConvertedRow>, String> {
        let (mut batch, mut bytes) = (Vec::with_capacity(BATCH_ROWS_MAX), 0);
        while batch.len() < BATCH_ROWS_MAX
            && bytes < BATCH_BYTES
            && let Some(row) = self.conversion.table.next_row()?
        {
            let converted = self.convert(row)?;
            bytes += converted.row.bytes() + converted.call.as_ref().map_or(0, String::len);
            batch.push(converted);
        }
        Ok(batch)
    }

    fn convert(&mut self, row: Row) -> Result<ConvertedRow, String> {
        let content = self.conversion.content(&row);
        let has_secrets = content.as_ref().is_ok_and(|content| content.has_secrets);
        let identity = match content {
            _ if self.reread.contains(row.line) => Err(Unsent::Reread),
            Ok(content) => self.conversion.identify(&row, &content)?.map_err(Unsent::Rejected),
            Err(reason) => Err(Unsent::Rejected(reason)),
        };
        let call = identity.as_ref().map(|it| self.import.call(self.conversion.call(), it, ""));
        let call = call.map_err(Unsent::clone);
        let identity = identity.unwrap_or_default();
        let is_mended = self.conversion.table.is_mended(&row, &identity);
        Ok(ConvertedRow { row, identity, call, has_secrets, is_mended })
    }
}

impl Iterator for Batches<'_> {
    type Item = Result<Vec<ConvertedRow>, String>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.batch()).filter(|batch| !batch.as_ref().is_ok_and(Vec::is_empty))
    }
}
