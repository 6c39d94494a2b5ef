//! A refused request never takes effect, even if an earlier attempt of it arrives late.

use std::collections::BTreeSet;

use onebox_replica::entry::Record;
use onebox_service::attempt::RequestId;

use super::requests_take_effect_once::CommittedRequests;
use crate::report::verdict::Violation;

const INVARIANT: &str = "refusals change nothing";

/// The session and sequence numbers of the requests whose clients were told that they have no
/// effect.
#[derive(Debug, Default)]
pub(crate) struct RefusedRequests(BTreeSet<(u64, u64)>);

impl RefusedRequests {
    /// Checks a refusal that a client received.
    pub(crate) fn add(
        &mut self,
        id: RequestId,
        committed: &CommittedRequests,
    ) -> Result<(), Violation> {
        self.0.insert((id.session.0, id.sequence.0));
        match committed.find(id) {
            None => Ok(()),
            Some(_) => {
                Err((INVARIANT, format!("request {id} was refused after it had taken effect")))
            }
        }
    }

    /// Checks a request that took effect.
    pub(crate) fn check_committed(&self, record: &Record<'_>) -> Result<(), Violation> {
        let (session, sequence) = (record.session, record.sequence);
        if self.0.contains(&(session, sequence)) {
            let message =
                format!("request {sequence} of session {session} took effect after it was refused");
            return Err((INVARIANT, message));
        }
        Ok(())
    }
}
