//! Fills added indexes in bounded steps on the leader, and reports their progress.
//!
//! No result depends on the schedule. The fill position is replicated: see
//! [`onebox_service::added_index`].

pub(super) mod duplicates;

use onebox_service::added_index::{self, AddedIndex, FillStep};
use onebox_service::buggify::buggify;
use onebox_service::{Fault, TenantId};
use prost::Message;

use super::seam::{Build, EntryContext, LeaderContext, Place, PlatformRecord, decode_message};
use crate::log::entry::RecordKind;
use crate::protocol::notice::Notice;

/// Ticks between two reports of progress: five seconds by default.
const REPORT_TICKS: u64 = 100;

/// Executes one step of the fill of an added index, if this turn can seal an entry. Commits thus
/// pace the fill, and requests run between its steps.
pub(super) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let ticks = leader.ticks();
    if !leader.entry().memory.index_fill.is_due(ticks) || !leader.can_take_background_step() {
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.entry();
    let Some((index, tenant)) = added_index::next_fill(writer.active_schema()?, &writer.state)?
    else {
        memory.index_fill.pause(ticks);
        return Ok(());
    };
    let step = index.step(writer.limits.index_fill_rows_max, writer.limits.index_fill_bytes_max);
    let mut entry = leader.begin_entry()?;
    let rows = entry.log(tenant, &Fill { index, step })?;
    // Lookups by personal fields would wait for the new tokens. They also report a fault.
    let _ = entry.writer.state.token_map().open_noted(&entry.writer.state, rows);
    let next_tenant = index.next_tenant(&entry.writer.state)?;
    if let Some(report) = entry.memory.index_fill.count_step(ticks, index, rows, next_tenant) {
        leader.notify(report);
    }
    Ok(())
}

/// Adds the next rows of a tenant to an index. Its output is their number.
pub(super) struct Fill {
    index: &'static AddedIndex,
    step: FillStep,
}

impl PlatformRecord for Fill {
    const KIND: RecordKind = RecordKind::FillIndex;
    type Output = usize;
    type Error = Fault;

    fn to_request(&self) -> Vec<u8> {
        self.step.encode_to_vec()
    }

    fn from_request(request: &[u8], build: Build<'_>) -> Result<Self, String> {
        let step = decode_message(request, "a step of an index fill")?;
        let index = added_index::find(build.schema, step);
        Ok(Fill { index: index.ok_or("it fills an index that this build lacks")?, step })
    }

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<usize, Fault> {
        self.index.fill(&mut entry.writer.state, place.tenant, self.step)
    }
}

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
    fn is_due(&self, ticks: u64) -> bool {
        ticks > self.paused_at
    }

    /// Pauses until the next tick, so that not every turn searches for an incomplete index.
    fn pause(&mut self, ticks: u64) {
        self.paused_at = ticks;
    }

    /// Counts the rows of a step. Returns a report if one is due.
    fn count_step(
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
