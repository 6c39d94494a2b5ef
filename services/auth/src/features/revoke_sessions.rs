//! Ends all sessions of a user. Their timers remove the rows later.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for RevokeSessions {
    fn run(tx: &mut Tx<'_>, request: RevokeSessionsRequest) -> Outcome<RevokeSessionsResponse> {
        let RevokeSessionsRequest { name } = request;
        if tx.users().get(&name).is_none() {
            return refuse(UnknownUser { name });
        }
        tx.record(SessionsRevoked { name });
        Ok(RevokeSessionsResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("one event revokes all sessions")
                .given(given::session())
                .when(RevokeSessionsRequest { name: "ann".into() })
                .returns(RevokeSessionsResponse {})
                .records([SessionsRevoked { name: "ann".into() }]),
        ]
    }
}

impl Apply for SessionsRevoked {
    fn apply(self, rows: &mut Rows<'_>) {
        let user = rows.users().get(&self.name).expect("the feature found the user");
        rows.put(&User { epoch: user.epoch + 1, ..user });
    }
}
