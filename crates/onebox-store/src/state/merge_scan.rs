//! Merges sorted row sources and the checkpoint into one ordered scan. Newer rows hide older ones.

use std::iter::Peekable;
use std::ops::ControlFlow;

use onebox_service::Fault;

use super::checkpoint::CheckpointReader;
use super::checkpoint::scan::backward::BackwardScan;
use super::checkpoint::scan::{CheckpointRow, CheckpointScan};
use super::row_buffer::Row;

/// Receives a key with its value, or with `None` if its newest write is a deletion.
pub(crate) type EachSlot<'e> = dyn FnMut(&[u8], Option<&[u8]>) -> ControlFlow<()> + 'e;

/// The rows of one memtable or run in key order. A tombstone hides older rows with the same key.
pub(crate) struct RowSource<'a>(Peekable<Box<dyn Iterator<Item = Row<'a>> + 'a>>);

impl<'a> RowSource<'a> {
    pub(crate) fn new(rows: impl Iterator<Item = Row<'a>> + 'a) -> RowSource<'a> {
        let rows: Box<dyn Iterator<Item = Row<'a>> + 'a> = Box::new(rows);
        RowSource(rows.peekable())
    }

    /// Returns this source, or `None` if it has no rows.
    pub(crate) fn unless_empty(mut self) -> Option<RowSource<'a>> {
        self.key().is_some().then_some(self)
    }

    fn key(&mut self) -> Option<&'a [u8]> {
        self.0.peek().map(|(key, _)| *key)
    }
}

/// Calls `each` with the newest write of each key in `from <= key < to`. `sources` go from the newest to the
/// oldest.
pub(crate) fn scan(
    sources: Vec<RowSource<'_>>,
    checkpoint: &CheckpointReader,
    from: &[u8],
    to: &[u8],
    each: &mut EachSlot<'_>,
) -> Result<(), Fault> {
    let mut below = checkpoint.scan(from, Some(to));
    let mut row = below.next_slot()?;
    let mut sources = sources;
    while let Some(key) = sources.iter_mut().filter_map(RowSource::key).min() {
        if deliver_below(&mut below, &mut row, Some(key), each)?.is_break() {
            return Ok(());
        }
        if row.as_ref().is_some_and(|row| row.key() == key) {
            row = below.next_slot()?;
        }
        let mut visible = None;
        for source in &mut sources {
            if source.key() == Some(key) {
                let (_, slot) = source.0.next().expect("the source has a row with this key");
                visible.get_or_insert(slot);
            }
        }
        if each(key, visible.flatten()).is_break() {
            return Ok(());
        }
    }
    deliver_below(&mut below, &mut row, None, each).map(|_| ())
}

/// Like [`scan`], in descending order. The rows of each source must be in that order.
pub(crate) fn scan_backward(
    mut sources: Vec<RowSource<'_>>,
    checkpoint: &CheckpointReader,
    from: &[u8],
    to: &[u8],
    each: &mut EachSlot<'_>,
) -> Result<(), Fault> {
    let mut below = BackwardScan::new(checkpoint, from, to);
    let mut row = below.next_slot()?;
    loop {
        let above = sources.iter_mut().filter_map(RowSource::key).max();
        let Some(key) = above.max(row.as_ref().map(CheckpointRow::key)) else { return Ok(()) };
        let stored = row.as_ref().filter(|row| row.key() == key).map(CheckpointRow::slot);
        let mut visible = stored.flatten();
        for source in sources.iter_mut().rev() {
            if let Some((_, newer)) = source.0.next_if(|row| row.0 == key) {
                visible = newer;
            }
        }
        if each(key, visible).is_break() {
            return Ok(());
        }
        if stored.is_some() {
            row = below.next_slot()?;
        }
    }
}

/// Passes the checkpoint's rows before `end` to `each`. Afterwards, `row` contains the next row of
/// the checkpoint.
fn deliver_below(
    below: &mut CheckpointScan<'_>,
    row: &mut Option<CheckpointRow>,
    end: Option<&[u8]>,
    each: &mut EachSlot<'_>,
) -> Result<ControlFlow<()>, Fault> {
    while let Some(found) = row.as_ref().filter(|row| end.is_none_or(|end| row.key() < end)) {
        if each(found.key(), found.slot()).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        *row = below.next_slot()?;
    }
    Ok(ControlFlow::Continue(()))
}
