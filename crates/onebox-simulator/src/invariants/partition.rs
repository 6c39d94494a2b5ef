//! One partition of the simulated cluster: its members, and the checker of its invariants.

use onebox_replica::Membership;
use onebox_service::TenantId;
use onebox_store::LogIndex;
use onebox_store::keys::Keys;

use crate::invariants::checker::Checker;
use crate::invariants::log::archive_has_committed_entries::ArchivedEntries;
use crate::invariants::requests::wrong_results_fail::FailedRequests;

pub(crate) struct Partition {
    /// The latest membership, and the index of its entry.
    pub(crate) members: (LogIndex, Membership),
    pub(crate) checker: Checker,
    pub(crate) archived: ArchivedEntries,
    pub(crate) failed: FailedRequests,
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
            failed: FailedRequests::default(),
            goal: LogIndex(0),
            has_recovered: false,
            next_read: LogIndex(1),
            last_response: LogIndex(0),
        }
    }
}
