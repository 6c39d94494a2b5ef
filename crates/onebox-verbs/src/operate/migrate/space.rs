//! Estimates the disk space of a fill, for its plan.

use std::borrow::Borrow;

use onebox_service::migration::fill::Fill;
use onebox_service::migration::outline::TableOutline;

use super::survey::{Size, Survey};
use crate::terminal::grouped;

/// The log, the history and the checkpoint each store a filled row.
const COPIES: u64 = 3;
/// The usual size of the entry of an index.
const ENTRY_BYTES: u64 = 64;

/// The bytes that a fill takes on a node with all partitions.
#[derive(Debug, Clone, Copy)]
pub(super) enum Space {
    About(u64),
    /// The tables are too large to count, so the size of all tenants stands in for them.
    AtMost(u64),
    Unknown,
}

impl Space {
    /// Returns `None` for a fill that reads no rows and no events.
    pub(super) fn of(
        fill: &Fill,
        running: &[impl Borrow<TableOutline>],
        survey: &mut Survey<'_>,
    ) -> Option<Space> {
        if !fill.replays && fill.tables.iter().all(|it| it.skips_rows) {
            return None;
        }
        // A replay writes all tables to scratch tables, and copies some of them from there.
        let replayed: u64 = if fill.replays { 2 } else { 0 };
        let mut bytes = Some(0_u64);
        for table in running {
            let table: &TableOutline = table.borrow();
            let (mut copies, mut indexes) = (replayed, 0_u64);
            for filled in fill.tables_from(table.id).filter(|it| !it.skips_rows) {
                copies += u64::from(filled.is_copy() || !filled.fields.is_empty());
                indexes += u64::from(!filled.is_copy());
            }
            if copies + indexes > 0 {
                let entries = indexes + copies * (table.keys.len() as u64 - 1);
                let of_table = |size: Size| copies * size.bytes + entries * size.rows * ENTRY_BYTES;
                bytes = bytes.and_then(|sum| Some(sum + survey.size(table).map(of_table)?));
            }
        }
        Some(match bytes {
            Some(bytes) => Space::About(COPIES * bytes),
            None => match survey.bytes_of_tenants() {
                Some(all) => Space::AtMost(COPIES * all * replayed.max(1)),
                None => Space::Unknown,
            },
        })
    }

    pub(super) fn bytes(self) -> Option<u64> {
        match self {
            Space::About(bytes) | Space::AtMost(bytes) => Some(bytes),
            Space::Unknown => None,
        }
    }

    pub(super) fn to_text(self) -> String {
        let mib = |bytes: u64| grouped(bytes.div_ceil(1 << 20).max(1));
        let amount = match self {
            Space::About(bytes) => format!("about {} MiB", mib(bytes)),
            Space::AtMost(bytes) => format!("up to {} MiB", mib(bytes)),
            Space::Unknown => format!("{COPIES} times the size of its tables"),
        };
        format!("the fill needs {amount} of disk space on each node")
    }
}
