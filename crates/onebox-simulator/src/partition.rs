//! One partition of the simulated cluster: its members, and the checker of its invariants.

use onebox_replica::Membership;
use onebox_service::execute::{self, Context};
use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::{Budget, Failure, Reader, TenantId};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::state::View;

use crate::checker::Checker;
use crate::invariants::archive_has_committed_entries::ArchivedEntries;
use crate::invariants::{Violation, bytes_are_counted, index_entries_have_rows};
use crate::simulation::Simulation;
use crate::tenants::Tenant;

/// The tenants that the check of a state during a run selects, on average.
const SAMPLED_TENANTS: u64 = 4;

pub(crate) struct Partition {
    /// The latest membership, and the index of its entry.
    pub(crate) members: (LogIndex, Membership),
    pub(crate) checker: Checker,
    pub(crate) archived: ArchivedEntries,
    /// The entry that the archive, the mirror and the second site must reach after the last fault.
    pub(crate) goal: LogIndex,
    /// True once a write is acknowledged that began after the last fault.
    pub(crate) has_recovered: bool,
    /// The next entry that the subscriber reads.
    pub(crate) next_read: LogIndex,
    /// The highest position of any response that a client received.
    pub(crate) last_response: LogIndex,
}

impl Partition {
    /// `has_default` is true for the partition of the tenant `default`.
    pub(crate) fn new(
        number: usize,
        has_default: bool,
        members: Membership,
        keys: Keys,
    ) -> Partition {
        let mut checker = Checker::default();
        (checker.partition, checker.keys) = (number, keys);
        checker.ids.extend(has_default.then_some((TenantId::DEFAULT, 0)));
        checker.positions.set_membership(members.clone());
        checker.memberships.add(LogIndex(0), &members);
        Partition {
            members: (LogIndex(0), members),
            checker,
            archived: ArchivedEntries::default(),
            goal: LogIndex(0),
            has_recovered: false,
            next_read: LogIndex(1),
            last_response: LogIndex(0),
        }
    }
}

impl Simulation {
    /// Checks some tenants of a published state, or all of them.
    pub(crate) fn check_state(
        &mut self,
        partition: usize,
        view: &View,
        is_complete: bool,
    ) -> Result<(), Violation> {
        let checker = &self.partitions[partition].checker;
        let one_in = if is_complete { 1 } else { 1 + checker.ids.len() as u64 / SAMPLED_TENANTS };
        let is_late = !is_complete && checker.is_after_leap(view.position().time);
        let is_final = is_complete && !self.is_unfinished;
        let is_migrating = !PartitionProgress::read(view).is_ok_and(|it| it.stage() == Stage::Idle);
        for (id, tenant) in checker.ids.iter().map(|(id, tenant)| (*id, &self.tenants.all[*tenant]))
        {
            if tenant.is_doomed || !self.random.one_in(one_in) {
                continue;
            }
            let found = onebox_replica::tenant(view, &tenant.name);
            if found != Ok(Some(id)) {
                if is_final && tenant.history.served == Some((partition, id)) && found.is_ok() {
                    return Err(("tenants stay", format!("{} has the id {found:?}", tenant.name)));
                }
                continue;
            }
            bytes_are_counted::check(view, id)?;
            match is_migrating {
                true => self.tally.skip("the check of a state's indexes", "a migration runs"),
                false => index_entries_have_rows::check(self.service.schema(), view, id)?,
            }
            match is_late {
                true => {
                    self.tally.skip("the workload's check of a state", "log time has just leapt")
                }
                false => check_tenant(view, (id, tenant), self.plan.limits.query_budget)?,
            }
        }
        Ok(())
    }
}

fn check_tenant(
    view: &View,
    (id, tenant): (TenantId, &Tenant),
    budget: Budget,
) -> Result<(), Violation> {
    let budget =
        Budget { rows_read_max: u32::MAX, scan_steps_max: u32::MAX, bytes_max: u32::MAX, ..budget };
    let (now, caller) = (view.position().time, &onebox_service::ANONYMOUS);
    let context = Context { tenant: id, now, seed: 0, budget, caller };
    let check = |reader: &Reader<'_>| tenant.workload.check_state(reader);
    let checked = match execute::with_reader(&*tenant.workload.service(), view, &context, check) {
        Ok(checked) => checked,
        Err(Failure::Fault(_)) => Ok(()),
        Err(Failure::Bug(message)) => Err(message),
        Err(Failure::Refused(refusal)) => Err(refusal.message),
    };
    checked.map_err(|message| ("the workload's checks", format!("{}: {message}", tenant.name)))
}
