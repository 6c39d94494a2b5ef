//! Replaces the tokens of a session.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Prepare for Refresh {
    type Input = ();

    fn read(_: &Reader<'_>, _: RefreshRequest) {}

    /// The grant for an invalid token has no session.
    fn prepare(request: &RefreshRequest, (): (), _: &mut Entropy, signer: &Signer) -> Grant {
        Grant::after(&request.refresh_token, signer).unwrap_or_default()
    }

    fn finish(response: &mut RefreshResponse, grant: Grant, signer: &Signer) {
        response.tokens = response.tokens.take().and_then(|tokens| grant.sign(tokens, signer));
    }
}

impl Feature for Refresh {
    fn run(tx: &mut Tx<'_>, request: RefreshRequest) -> Outcome<RefreshResponse> {
        let grant = request.prepared.unwrap_or_default();
        let found = session::active(tx, &grant.session).ok_or(InvalidToken {})?;
        if grant.generation != found.generation + 1 {
            session::end(tx, SessionEnded { session: found.id, is_token_reused: true });
            return Ok(RefreshResponse { tokens: None });
        }
        let tokens = session::issue(tx, grant, found.expires_at.unwrap_or_default());
        Ok(RefreshResponse { tokens: Some(tokens) })
    }

    fn specs() -> Vec<Spec> {
        let refresh = |refresh_token| RefreshRequest { refresh_token, prepared: None };
        let first = || refresh(given::tokens(0).refresh_token);
        vec![
            spec("a refresh token returns the next tokens")
                .given(given::session())
                .when(first())
                .returns(RefreshResponse { tokens: Some(given::tokens(1)) })
                .records([given::issued(1)])
                .schedules(given::time(3), given::expire()),
            spec("a second use of a refresh token ends the session")
                .given(given::session())
                .given([given::issued(1)])
                .when(first())
                .returns(RefreshResponse { tokens: None })
                .records([SessionEnded { is_token_reused: true, ..given::ended() }]),
            spec("the MAC of an access token does not refresh")
                .given(given::session())
                .when(refresh(given::tokens(0).access_token.replace("access", "refresh")))
                .refused(InvalidToken {}),
            spec("an expired session cannot be refreshed")
                .given(given::session())
                .after(Duration::from_secs(10))
                .when(first())
                .refused(InvalidToken {}),
        ]
    }
}
