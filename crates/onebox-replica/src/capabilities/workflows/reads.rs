//! Reads runs and journals in bounded pages. A list of parked runs reads no other run.

use std::ops::ControlFlow;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::{Entry, OpenRun, Run, RunState};
use onebox_service::keyspace::{end_of_prefix, pack_onto};
use onebox_service::personal::{Opener, PersonalFields};
use onebox_service::{Code, Fault, Keyspace, Refusal, TenantId};
use prost::Message;

use crate::capabilities::moves::Residence;
use crate::capabilities::seam::{CommandError, refuse};
use crate::is_removed;
use crate::log::rows;
use crate::tenants::directory;

/// The runs or tenants that one page examines. Other requests wait meanwhile.
pub(super) const EXAMINED_MAX: usize = 500;
/// The stored bytes after which a page ends. Its last run may exceed them.
pub(super) const EXAMINED_BYTES_MAX: usize = 256 << 10;

/// Selects runs of a tenant.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct RunFilter {
    /// A [`RunState`], or `None` for all runs.
    #[prost(enumeration = "RunState", optional, tag = "1")]
    pub state: Option<i32>,
    /// The list has only lower ids. 0 begins at the newest run.
    #[prost(uint64, tag = "2")]
    pub before: u64,
}

/// Runs without their responses, the newest first.
#[derive(Clone, PartialEq, Message)]
pub struct RunList {
    /// The runs. A page before the last one can be empty.
    #[prost(message, repeated, tag = "1")]
    pub runs: Vec<Run>,
    /// The [`RunFilter::before`] of the next page.
    #[prost(uint64, optional, tag = "2")]
    pub next: Option<u64>,
}

/// A run with its entries. Files of `workflows save` contain this message.
#[derive(Clone, PartialEq, Message)]
pub struct Journal {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The run.
    #[prost(message, required, tag = "2")]
    pub run: Run,
    /// All entries.
    #[prost(message, repeated, tag = "3")]
    pub entries: Vec<Entry>,
}

/// A position among the unfinished runs of a partition. The default is the beginning.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct JournalCursor {
    /// The tenants up to this id are complete.
    #[prost(uint64, tag = "1")]
    last_tenant: u64,
    /// The id at which the runs of the next tenant continue.
    #[prost(uint64, tag = "2")]
    run: u64,
    /// Like `with_timers`.
    #[prost(bool, tag = "5")]
    with_messages: bool,
    /// The page omits the runs whose last entry is older than this log time.
    #[prost(uint64, tag = "6")]
    pub changed_since: u64,
    /// Only release 0.4.0 sets it, for a check that a page no longer serves.
    #[prost(bool, tag = "7")]
    with_timers: bool,
}

/// Unfinished runs of a partition, by tenant and id.
#[derive(Clone, PartialEq, Message)]
pub struct JournalPage {
    /// The runs.
    #[prost(message, repeated, tag = "1")]
    pub journals: Vec<Journal>,
    /// The position after them. At the end, it equals the requested position.
    #[prost(message, required, tag = "2")]
    pub next: JournalCursor,
    /// No later entry of a journal is older than this log time.
    #[prost(uint64, tag = "4")]
    pub time: u64,
}

/// Returns the refusal for a missing run.
#[must_use]
pub fn no_such_run(id: u64) -> Refusal {
    let message = format!("the tenant has no run {id}; it may have expired");
    Refusal::platform(Code::NotFound, message)
}

impl RunFilter {
    /// The states, with their names.
    pub const STATES: [(&str, RunState); 5] = [
        ("running", RunState::Running),
        ("compensating", RunState::Compensating),
        ("parked", RunState::Parked),
        ("completed", RunState::Completed),
        ("failed", RunState::Failed),
    ];

    /// Returns the first page of the state with this name, or of all runs for an empty name.
    #[must_use]
    pub fn named(name: &str) -> Option<RunFilter> {
        let state = RunFilter::STATES.iter().find(|it| it.0 == name).map(|it| it.1.into());
        (state.is_some() || name.is_empty()).then_some(RunFilter { state, before: 0 })
    }

    /// Returns at most `max` runs.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn list(
        self,
        space: &dyn Keyspace,
        tenant: TenantId,
        max: usize,
    ) -> Result<RunList, Fault> {
        let (ids, mut has_more) = self.candidates(space, tenant)?;
        let (mut runs, mut last, mut bytes) = (Vec::new(), None, 0);
        for id in ids {
            if runs.len() == max || bytes >= EXAMINED_BYTES_MAX {
                has_more = true;
                break;
            }
            let run = Run::get(space, tenant, &id)?.expect("an index entry has its run");
            (last, bytes) = (Some(id), bytes + run.encoded_len());
            if self.state.is_none_or(|state| state == run.state) {
                runs.push(run.map(|_| Vec::new()));
            }
        }
        Ok(RunList { runs, next: last.filter(|_| has_more) })
    }

    /// Returns the next ids that can have the state, and whether there may be more.
    fn candidates(self, space: &dyn Keyspace, tenant: TenantId) -> Result<(Vec<u64>, bool), Fault> {
        let head = match self.state.map(|_| self.state()) {
            Some(RunState::Parked) => rows::key(tenant, OpenRun::INDEX, &true),
            Some(RunState::Running | RunState::Compensating) => {
                rows::key(tenant, OpenRun::INDEX, &false)
            }
            Some(RunState::Completed | RunState::Failed) | None => {
                rows::key(tenant, Run::INDEX, &())
            }
        };
        let mut end = head.clone();
        match self.before {
            0 => end = end_of_prefix(end),
            before => pack_onto(&before, &mut end),
        }
        let (mut ids, mut bytes, mut is_full) = (Vec::new(), 0, false);
        space.scan_backward(&head, &end, &mut |key, row| {
            ids.push(rows::unpack(&key[head.len()..]));
            bytes += row.len();
            is_full = ids.len() == EXAMINED_MAX || bytes >= EXAMINED_BYTES_MAX;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok((ids, is_full))
    }
}

impl Journal {
    /// Reads a run and its entries, with their personal values in clear text.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(
        space: &dyn Keyspace,
        opener: &Opener<'_>,
        tenant: TenantId,
        id: u64,
    ) -> Result<Option<Journal>, Fault> {
        let Some(run) = Run::get(space, tenant, &id)? else { return Ok(None) };
        let journal = run.journal(space, tenant)?;
        let (run, entries) = opener.open_run(run, journal)?;
        Ok(Some(Journal { tenant: directory::tenant_name(space, tenant)?, run, entries }))
    }
}

impl JournalCursor {
    pub(super) fn page(
        self,
        space: &dyn Keyspace,
        fields: Option<&'static PersonalFields>,
    ) -> Result<JournalPage, CommandError> {
        if self.with_messages || self.with_timers {
            return refuse(Code::FailedPrecondition, "push this change to an upgraded node");
        }
        let (mut page, mut bytes) = (JournalPage { next: self, ..JournalPage::default() }, 0);
        let mut examined = 0;
        for tenant in directory::ids(space)?.after(TenantId(self.last_tenant)).take(EXAMINED_MAX) {
            if !is_resident(space, tenant)? {
                page.next = self.after(tenant);
                continue;
            }
            for id in unfinished(space, tenant, page.next.run)? {
                if self.selects(space, tenant, id)? {
                    // A check runs the code on these journals.
                    let opener = Opener::with_fields(fields, space, tenant).for_service();
                    let journal = Journal::read(space, &opener, tenant, id)?;
                    let journal = journal.expect("an index entry has its run");
                    bytes += journal.encoded_len();
                    page.journals.push(journal);
                }
                (page.next.run, examined) = (id + 1, examined + 1);
                if examined == EXAMINED_MAX || bytes >= EXAMINED_BYTES_MAX {
                    return Ok(page);
                }
            }
            page.next = self.after(tenant);
        }
        Ok(page)
    }

    fn selects(self, space: &dyn Keyspace, tenant: TenantId, id: u64) -> Result<bool, Fault> {
        if self.changed_since == 0 {
            return Ok(true);
        }
        let run = Run::get(space, tenant, &id)?.expect("an index entry has its run");
        let last = Entry::get(space, tenant, &(id, run.next.saturating_sub(1)))?;
        Ok(last.is_none_or(|it| it.time >= self.changed_since))
    }

    fn after(self, tenant: TenantId) -> JournalCursor {
        JournalCursor { last_tenant: tenant.0, run: 0, ..self }
    }
}

pub(super) fn is_resident(space: &dyn Keyspace, tenant: TenantId) -> Result<bool, CommandError> {
    let residence = Residence::of(space, tenant)?;
    if is_removed(space, tenant)? || residence.next.is_some() {
        return Ok(false);
    }
    if residence.is_suspended {
        return refuse(Code::Unavailable, "a tenant is moving; repeat the command after the move");
    }
    Ok(true)
}

/// Returns the next unfinished runs. They are sorted by id alone, because a run can be parked or
/// retried between two pages.
fn unfinished(space: &dyn Keyspace, tenant: TenantId, from: u64) -> Result<Vec<u64>, Fault> {
    let mut ids = Vec::new();
    for is_parked in [false, true] {
        let range = (&(is_parked, from), &(is_parked, u64::MAX));
        ids.extend(OpenRun::range(space, tenant, range, EXAMINED_MAX)?.iter().map(|it| it.id));
    }
    ids.sort_unstable();
    ids.truncate(EXAMINED_MAX);
    Ok(ids)
}
