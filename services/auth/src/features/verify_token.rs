//! Returns the user of an access token.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Query for VerifyToken {
    fn run(reader: &Reader<'_>, request: VerifyTokenRequest) -> Outcome<VerifyTokenResponse> {
        let Session { id, name, user, access_expires_at, .. } = token::parse(&request.access_token)
            .and_then(|(id, _)| session::active(reader, id))
            .filter(|session| token::has_hash(&request.access_token, &session.access_hash))
            .filter(|session| session.access_expires_at > Some(reader.now().into()))
            .ok_or(InvalidToken {})?;
        Ok(VerifyTokenResponse { user, name, session: id, expires_at: access_expires_at })
    }

    fn specs() -> Vec<Spec> {
        let Tokens { session, access_token, refresh_token, access_expires_at: expires_at, .. } =
            given::tokens(0);
        let verify = VerifyTokenRequest { access_token };
        let logged_in = |text| spec(text).given(given::session());
        let invalid = [
            logged_in("an access token expires").after(Duration::from_secs(3)),
            logged_in("a refresh ends the old access token").given([given::issued(1)]),
            logged_in("a token ends with its session").given([given::ended()]),
            logged_in("a revoked token is invalid").given([SessionsRevoked { name: "ann".into() }]),
            logged_in("a new user with the same name inherits no session")
                .given([UserDeleted { name: "ann".into() }])
                .given([UserCreated { user: 2, ..given::created() }]),
        ];
        let mut specs = vec![
            logged_in("an access token names its user")
                .when(verify.clone())
                .returns(VerifyTokenResponse { user: 1, name: "ann".into(), session, expires_at }),
            logged_in("a refresh token gives no access")
                .when(VerifyTokenRequest { access_token: refresh_token })
                .refused(InvalidToken {}),
        ];
        specs.extend(invalid.map(|given| given.when(verify.clone()).refused(InvalidToken {})));
        specs
    }
}
