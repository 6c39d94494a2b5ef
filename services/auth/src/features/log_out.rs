//! Ends one session.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for LogOut {
    fn run(tx: &mut Tx<'_>, request: LogOutRequest) -> Outcome<LogOutResponse> {
        session::end(tx, SessionEnded { session: request.session, is_token_reused: false });
        Ok(LogOutResponse {})
    }

    fn specs() -> Vec<Spec> {
        let log_out = || LogOutRequest { session: given::grant(0).session };
        vec![
            spec("a logout ends the session")
                .given(given::session())
                .when(log_out())
                .returns(LogOutResponse {})
                .records([given::ended()]),
            spec("a second logout changes nothing").when(log_out()).returns(LogOutResponse {}),
        ]
    }
}
