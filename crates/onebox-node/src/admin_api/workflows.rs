//! Lists the runs of workflows, and shows one with its journal.

use onebox_admin::{Run, RunPage, RunQuery};
use onebox_replica::capabilities::workflows::{Journal, RunFilter, no_such_run};
use onebox_service::Outcome;

use super::limits::PAGE_ITEMS_MAX;
use super::{TenantRead, invalid, unreadable};

pub(super) fn show(read: &TenantRead, id: u64) -> Outcome<Run> {
    let journal =
        Journal::read(&read.view, &read.opener()?, read.tenant, id).map_err(unreadable)?;
    let Journal { run, entries, .. } = journal.ok_or_else(|| no_such_run(id))?;
    Ok((read.formats.run)(&run, &entries))
}

pub(super) fn list(read: &TenantRead, query: RunQuery) -> Outcome<RunPage> {
    let filter = RunFilter::named(&query.state).ok_or_else(|| {
        invalid("parameter state: use running, compensating, parked, completed or failed")
    })?;
    let filter = RunFilter { before: query.from, ..filter };
    let list = filter.list(&read.view, read.tenant, PAGE_ITEMS_MAX).map_err(unreadable)?;
    let runs = list.runs.iter().map(|run| (read.formats.run)(run, &[])).collect();
    Ok(RunPage { runs, next: list.next.map(|id| id.to_string()) })
}
