//! The committed log contains each request at most once, identified by session and sequence number.

use std::collections::BTreeMap;

use onebox_replica::entry::{Private, Record};
use onebox_service::attempt::{RequestId, SessionId};
use onebox_service::{Code, Refusal, TenantId};
use onebox_store::LogIndex;

use crate::invariants::requests::logged_response::LoggedResponse;
use crate::report::verdict::Violation;

const INVARIANT: &str = "requests take effect once";

/// The requests in the committed log, each with the index of its entry and the hash of its
/// response.
#[derive(Debug, Default)]
pub(crate) struct CommittedRequests {
    by_id: BTreeMap<(u64, u64), (LogIndex, LoggedResponse)>,
    /// The requests whose retained responses an erasure may delete, with their tenants.
    pub(crate) erasable: BTreeMap<(u64, u64), TenantId>,
}

/// Checks the refusal of a write. No other request of the tenant has its idempotency key, and
/// the tenant existed when the request began.
pub(crate) fn check_refusal(refusal: &Refusal) -> Result<(), Violation> {
    match refusal.code {
        Code::Aborted if refusal.kind.is_empty() => Err((
            INVARIANT,
            format!("a new request was treated as an old one: {}", refusal.message),
        )),
        Code::NotFound if refusal.kind.is_empty() => {
            Err(("tenants stay", format!("a write was refused: {}", refusal.message)))
        }
        _ => Ok(()),
    }
}

impl CommittedRequests {
    /// Checks and adds a request of a committed entry.
    pub(crate) fn add(
        &mut self,
        index: LogIndex,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        if record.session == 0 {
            // The request that opens a session belongs to no session.
            return Ok(());
        }
        let effect = (index, LoggedResponse::of(private.response.into_stored()));
        match self.by_id.insert((record.session, record.sequence), effect) {
            None => Ok(()),
            Some((first, _)) => {
                let message = format!(
                    "request {} of session {} took effect in entries {first} and {index}",
                    record.sequence, record.session
                );
                Err((INVARIANT, message))
            }
        }
    }

    /// Returns the requests of the newest sessions that took effect up to an entry: session and
    /// sequence, and the hash of the response.
    pub(crate) fn newest_until(
        &self,
        last: LogIndex,
    ) -> impl Iterator<Item = ((u64, u64), LoggedResponse)> + '_ {
        let until = self.by_id.iter().rev().filter(move |(_, (index, _))| *index <= last);
        until
            .filter(|(id, _)| !self.erasable.contains_key(id))
            .map(|(id, (_, response))| (*id, *response))
    }

    /// Returns true if a request of this session took effect.
    pub(crate) fn has_session(&self, session: SessionId) -> bool {
        self.by_id.range((session.0, 0)..=(session.0, u64::MAX)).next().is_some()
    }

    /// Returns the entry in which a request took effect, and the hash of its response.
    pub(crate) fn find(&self, id: RequestId) -> Option<(LogIndex, LoggedResponse)> {
        self.by_id.get(&(id.session.0, id.sequence.0)).copied()
    }
}
