//! The life of a session.
//!
//! Invariant: each session has one timer, at the end of its access token or else at its own end.
//! Queries see log time, so without the first timer a token would stay valid on an idle cluster.

use onebox::prelude::*;

use crate::*;

/// Returns a session that has not expired and is not revoked.
pub(crate) fn active(tables: &impl Read, id: &str) -> Option<Session> {
    let session = tables.sessions().get(id)?;
    let user = tables.users().get(&session.name)?;
    let is_current = (user.id, user.epoch) == (session.user, session.epoch);
    (is_current && session.expires_at > Some(tables.now().into())).then_some(session)
}

/// Records a grant. Returns tokens for the step `finish` to sign.
pub(crate) fn issue(tx: &mut Tx<'_>, grant: Grant, session_end: Timestamp) -> Tokens {
    let until =
        session_end.min(tx.now() + Duration::from_secs(policy::get(tx).access_seconds.into()));
    let (session, generation) = (grant.session.clone(), grant.generation);
    tx.record(TokensIssued { grant: Some(grant), access_expires_at: Some(until) });
    tx.schedule(until, &ExpireSessionRequest { session: session.clone() });
    Tokens { session, generation, access_expires_at: Some(until), ..Tokens::default() }
}

/// Ends a session, if it exists.
pub(crate) fn end(tx: &mut Tx<'_>, ended: SessionEnded) {
    if tx.sessions().get(&ended.session).is_some() {
        tx.cancel(&ExpireSessionRequest { session: ended.session.clone() });
        tx.record(ended);
    }
}

impl Apply for TokensIssued {
    fn apply(self, rows: &mut Rows<'_>) {
        let TokensIssued { grant, access_expires_at } = self;
        let Grant { session, generation, access_hash } = grant.unwrap_or_default();
        let session = rows.sessions().get(&session).expect("tokens belong to a session");
        rows.put(&Session { generation, access_hash, access_expires_at, ..session });
    }
}

impl Apply for SessionEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<Session>(&self.session);
    }
}
