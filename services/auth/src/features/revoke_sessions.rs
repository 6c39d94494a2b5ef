//! Ends all sessions of a user. Their timers remove the rows later.

use onebox::LoginEnded;
use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for RevokeSessions {
    fn run(tx: &mut Tx<'_>, request: RevokeSessionsRequest) -> Outcome<RevokeSessionsResponse> {
        let RevokeSessionsRequest { name } = request;
        let Some(user) = tx.users().get(&name) else {
            return refuse(UnknownUser { name });
        };
        tx.record(SessionsRevoked { name });
        tx.end_logins(user.id);
        Ok(RevokeSessionsResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("one event revokes all sessions")
                .given(given::session())
                .when(RevokeSessionsRequest { name: "ann".into() })
                .returns(RevokeSessionsResponse {})
                .records([SessionsRevoked { name: "ann".into() }])
                .records([LoginEnded::new(1)]),
        ]
    }
}

impl Apply for SessionsRevoked {
    fn apply(self, rows: &mut Rows<'_>) {
        let user = rows.users().get(&self.name).expect("the feature found the user");
        rows.put(&User { epoch: user.epoch + 1, ..user });
    }
}
