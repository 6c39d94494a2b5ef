//! Schedules the steps with which a leader fills added indexes, and reports their progress.
//!
//! No result depends on this state. The fill position is replicated: see
//! [`onebox_service::added_index`].

use onebox_service::TenantId;
use onebox_service::added_index::AddedIndex;
use onebox_service::buggify::buggify;

use crate::protocol::notice::Notice;

/// Ticks between two reports of progress: five seconds by default.
const REPORT_TICKS: u64 = 100;

/// The schedule and the progress of the fill on this replica.
#[derive(Debug, Default)]
pub(crate) struct IndexFill {
    /// No step runs until this tick has passed.
    paused_at: u64,
    /// The tick at which the next report is due.
    report_at: u64,
    /// The rows that were indexed since the last report.
    rows: usize,
}

impl IndexFill {
    pub(crate) fn is_due(&self, ticks: u64) -> bool {
        ticks > self.paused_at
    }

    /// Pauses until the next tick, so that not every turn searches for an incomplete index.
    pub(crate) fn pause(&mut self, ticks: u64) {
        self.paused_at = ticks;
    }

    /// Counts the rows of a step. Returns a report if one is due.
    pub(crate) fn count_step(
        &mut self,
        ticks: u64,
        index: &AddedIndex,
        rows: usize,
        next_tenant: Option<TenantId>,
    ) -> Option<Notice> {
        if buggify("the fill of an index is slow", 1) {
            self.pause(ticks);
        }
        self.rows += rows;
        if next_tenant.is_some() && ticks < self.report_at {
            return None;
        }
        self.report_at = ticks + REPORT_TICKS;
        let rows = std::mem::take(&mut self.rows);
        Some(Notice::IndexFill { index: index.to_string(), rows, next_tenant })
    }
}
