//! The index of a tenant's events: the ranges of log entries that contain them.
//!
//! The index consists of rows, so every replica, snapshot and backup has it, and it covers the log,
//! the history and the archive alike. A row is a *page* of ranges. Each entry with events changes
//! the open page, and a full page moves to the key of its last entry.
//!
//! Invariant: if a tenant has an open page, each of its events in this log is within a range. A
//! range may also contain entries without its events.

use std::ops::{ControlFlow, RangeInclusive};

use onebox_service::keyspace::{Direction, end_of_prefix};
use onebox_service::mutant::mutant;
use onebox_service::row_numbers::EVENT_RANGES;
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prost::encoding::{decode_varint, encode_varint};

use super::bounds::empty_until;
use crate::log::rows;

/// A range includes this number of consecutive entries without events, at most.
const GAP_ENTRIES_MAX: u64 = 3;
/// The size from which a page takes no further range.
const PAGE_BYTES: usize = 128;
/// The key of the open page.
const OPEN: u64 = u64::MAX;

/// Consecutive entries of a log.
pub type Entries = RangeInclusive<u64>;

/// Adds an entry with events of a tenant. `last_event` is the number of its last earlier event.
pub(crate) fn add(
    space: &mut dyn KeyspaceMut,
    (tenant, last_event): (TenantId, u64),
    LogIndex(entry): LogIndex,
) -> Result<(), Fault> {
    let key = rows::key(tenant, EVENT_RANGES, &OPEN);
    let Some(page) = space.get(&key)? else {
        // The events from before format 6 can be in any earlier entry.
        let first = if last_event == 0 { entry } else { 1 };
        return space.put(&key, &encode(std::iter::once(first..=entry)));
    };
    let mut ranges = Vec::from_iter(decode(&page));
    let last = ranges.last_mut().expect("a page has a range");
    if entry <= last.end() + 1 + GAP_ENTRIES_MAX {
        *last = *last.start()..=entry.max(*last.end());
        return space.put(&key, &encode(ranges));
    }
    if page.len() >= PAGE_BYTES {
        rows::put(space, tenant, EVENT_RANGES, last.end(), &page)?;
        ranges.clear();
    }
    if mutant("event index omits an entry") {
        return Ok(());
    }
    ranges.push(entry..=entry);
    space.put(&key, &encode(ranges))
}

/// Returns the first or the last part of these entries that can have events of a tenant. The view
/// must contain the entries.
///
/// # Errors
/// The fault of reading a row.
pub fn find_entries(
    view: &View,
    tenant: TenantId,
    entries: Entries,
    direction: Direction,
) -> Result<Option<Entries>, Fault> {
    let (first, last) = entries.into_inner();
    let first = first.max(empty_until(view, tenant, 0)?.next().0);
    let within = |range: Entries| {
        Some(first.max(*range.start())..=last.min(*range.end())).filter(|it| !it.is_empty())
    };
    let key = |entry: u64| rows::key(tenant, EVENT_RANGES, &entry);
    // A removal deletes the pages in several steps.
    if first > last || view.get(&key(OPEN))?.is_none() || crate::is_removed(view, tenant)? {
        return Ok(within(first..=last));
    }
    let end = end_of_prefix(rows::key(tenant, EVENT_RANGES, &()));
    let page_at = |direction: Direction, keys: (&[u8], &[u8])| {
        let mut ranges = Vec::new();
        direction.scan(view, keys, &mut |_, page| {
            ranges.extend(decode(page).filter_map(within));
            ControlFlow::Break(())
        })?;
        Ok::<_, Fault>(ranges)
    };
    Ok(match direction {
        Direction::Forward => page_at(direction, (&key(first), &end))?.into_iter().next(),
        Direction::Backward => match page_at(Direction::Forward, (&key(last), &end))?.pop() {
            None => page_at(direction, (&key(first), &key(last)))?.pop(),
            found => found,
        },
    })
}

fn encode(ranges: impl IntoIterator<Item = Entries>) -> Vec<u8> {
    let (mut page, mut previous) = (Vec::with_capacity(PAGE_BYTES + 16), 0);
    for (first, last) in ranges.into_iter().map(RangeInclusive::into_inner) {
        encode_varint(first - previous, &mut page);
        encode_varint(last - first, &mut page);
        previous = last;
    }
    page
}

fn decode(mut page: &[u8]) -> impl Iterator<Item = Entries> {
    let mut previous = 0;
    std::iter::from_fn(move || {
        let mut next = || (!page.is_empty()).then(|| decode_varint(&mut page).ok()).flatten();
        let first = previous + next()?;
        previous = first + next().expect("a range has two numbers");
        Some(first..=previous)
    })
}
