//! Removes a session that has expired or was revoked.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for ExpireSession {
    fn run(tx: &mut Tx<'_>, request: ExpireSessionRequest) -> Outcome<ExpireSessionResponse> {
        match session::active(tx, &request.session) {
            Some(found) if found.access_expires_at > Some(tx.now().into()) => {}
            Some(found) => tx.schedule(found.expires_at.unwrap_or_default(), &request),
            None => {
                session::end(tx, SessionEnded { session: request.session, is_token_reused: false })
            }
        }
        Ok(ExpireSessionResponse {})
    }

    fn specs() -> Vec<Spec> {
        let after = |text, seconds| {
            spec(text)
                .given(given::session())
                .after(Duration::from_secs(seconds))
                .when(given::expire())
                .returns(ExpireSessionResponse {})
        };
        vec![
            after("a session does not end early", 1),
            after("a session outlives its access token", 3)
                .schedules(given::time(10), given::expire()),
            after("an expired session is removed", 10).records([given::ended()]),
        ]
    }
}
