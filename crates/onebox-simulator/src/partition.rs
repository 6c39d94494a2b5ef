//! One partition of the simulated cluster: its members, the operations of its clients, and the
//! checker of its invariants.
//!
//! Partitions share machines (disk, clock, power, links) and nothing else.

use std::collections::BTreeSet;

use onebox_replica::Membership;
use onebox_service::execute::{self, Context};
use onebox_service::{Budget, Failure, Reader, TenantId};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::state::View;

use crate::checker::Checker;
use crate::invariants::archive_has_committed_entries::ArchivedEntries;
use crate::invariants::messages_execute_once::ForeignReceipts;
use crate::invariants::{Violation, bytes_are_counted};
use crate::workload::{Operation, TENANTS, Workload};

pub(crate) struct Partition {
    /// The latest membership, and the index of its entry.
    pub(crate) members: (LogIndex, Membership),
    /// The workload of each tenant.
    pub(crate) workloads: Vec<Box<dyn Workload>>,
    /// True once the second tenant exists.
    pub(crate) has_second_tenant: bool,
    /// The number of idempotency keys that each tenant has used. Tenants use the same keys.
    pub(crate) keys_used: [u64; TENANTS.len()],
    pub(crate) operations: Vec<Operation>,
    /// Operations that were repeated before they had a result, by their position.
    pub(crate) given_up: BTreeSet<usize>,
    pub(crate) checker: Checker,
    pub(crate) archived: ArchivedEntries,
    /// The entry that the archive must reach after the last fault.
    pub(crate) archive_goal: LogIndex,
    pub(crate) foreign_receipts: ForeignReceipts,
    /// True once a write is acknowledged that began after the last fault.
    pub(crate) has_recovered: bool,
    /// The next entry that the subscriber reads.
    pub(crate) next_read: LogIndex,
    /// The highest position of any response that a client received.
    pub(crate) last_response: LogIndex,
}

impl Partition {
    pub(crate) fn new(
        members: Membership,
        workloads: Vec<Box<dyn Workload>>,
        keys: Keys,
    ) -> Partition {
        let mut checker = Checker::default();
        checker.keys = keys;
        checker.positions.set_membership(members.clone());
        Partition {
            members: (LogIndex(0), members),
            workloads,
            has_second_tenant: false,
            keys_used: [0; TENANTS.len()],
            operations: Vec::new(),
            given_up: BTreeSet::new(),
            checker,
            archived: ArchivedEntries::default(),
            archive_goal: LogIndex(0),
            foreign_receipts: ForeignReceipts::new(),
            has_recovered: false,
            next_read: LogIndex(1),
            last_response: LogIndex(0),
        }
    }

    /// Runs the checks of all workloads on a published state.
    pub(crate) fn check_state(&self, view: &View, budget: Budget) -> Result<(), Violation> {
        let budget = Budget {
            rows_read_max: u32::MAX,
            scan_steps_max: u32::MAX,
            bytes_max: u32::MAX,
            ..budget
        };
        for (workload, tenant) in self.workloads.iter().zip(TenantId::DEFAULT.0..) {
            let context = Context {
                tenant: TenantId(tenant),
                now: view.position().time,
                seed: 0,
                budget,
                caller: &onebox_service::ANONYMOUS,
            };
            let check = |reader: &Reader<'_>| workload.check_state(reader);
            let checked = match execute::with_reader(&*workload.service(), view, &context, check) {
                Ok(checked) => checked,
                Err(Failure::Fault(_)) => Ok(()),
                Err(Failure::Bug(message)) => Err(message),
                Err(Failure::Refused(refusal)) => Err(refusal.message),
            };
            checked.map_err(|message| ("the workload's checks", message))?;
            bytes_are_counted::check(view, context.tenant)?;
        }
        Ok(())
    }
}
