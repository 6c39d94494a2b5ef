//! With the ack policy `Applied`, a client receives the response to a write only after a majority
//! of the voters has applied the entry.

use std::collections::{BTreeMap, VecDeque};

use onebox_replica::{Membership, PeerId};
use onebox_service::attempt::RequestId;
use onebox_store::LogIndex;

use crate::report::verdict::Violation;

const INVARIANT: &str = "applied by a majority before the response";

/// The number of recent memberships against which a response is checked. The leader may have sent
/// the response under an earlier membership than the current one.
const MEMBERSHIPS_KEPT: usize = 4;

/// The last entry that each replica has applied, or that its state contained when it started.
#[derive(Debug, Default)]
pub(crate) struct AppliedPositions {
    last: BTreeMap<PeerId, LogIndex>,
    memberships: VecDeque<Membership>,
}

impl AppliedPositions {
    pub(crate) fn add(&mut self, replica: PeerId, applied: LogIndex) {
        let last = self.last.entry(replica).or_default();
        *last = (*last).max(applied);
    }

    pub(crate) fn set_membership(&mut self, members: Membership) {
        self.memberships.push_back(members);
        if self.memberships.len() > MEMBERSHIPS_KEPT {
            self.memberships.pop_front();
        }
    }

    /// Checks the response to a request in an entry.
    pub(crate) fn check(&self, id: RequestId, index: LogIndex) -> Result<(), Violation> {
        let has_applied =
            |voter: &&u64| self.last.get(&PeerId(**voter)).is_some_and(|applied| *applied >= index);
        let majority = |voters: &[u64]| {
            voters.is_empty() || voters.iter().filter(has_applied).count() > voters.len() / 2
        };
        if self
            .memberships
            .iter()
            .any(|members| majority(&members.voters) && majority(&members.voters_outgoing))
        {
            return Ok(());
        }
        Err((
            INVARIANT,
            format!(
                "the client received the response to request {id}, but no majority has applied its \
                 entry {index}: {:?}",
                self.last
            ),
        ))
    }
}
