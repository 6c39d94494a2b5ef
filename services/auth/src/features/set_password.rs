//! Replaces a password.

use onebox::LoginEnded;
use onebox::prelude::*;

use super::given;
use crate::*;

impl Prepare for SetPassword {
    type Input = Policy;

    fn read(reader: &Reader<'_>, _: SetPasswordRequest) -> Policy {
        policy::get(reader)
    }

    fn prepare(
        request: &SetPasswordRequest,
        policy: Policy,
        entropy: &mut Entropy,
        _: &Signer,
    ) -> PasswordHash {
        PasswordHash::new(&request.password, policy, entropy)
    }
}

impl Feature for SetPassword {
    fn run(tx: &mut Tx<'_>, request: SetPasswordRequest) -> Outcome<SetPasswordResponse> {
        let SetPasswordRequest { name, prepared: password, .. } = request;
        let Some(user) = tx.users().get(&name) else {
            return refuse(UnknownUser { name });
        };
        tx.record(PasswordSet { name: name.clone(), password });
        tx.record(SessionsRevoked { name });
        tx.end_logins(user.id);
        Ok(SetPasswordResponse {})
    }

    fn specs() -> Vec<Spec> {
        let set = |name: &str| SetPasswordRequest {
            name: name.into(),
            password: "new password".into(),
            prepared: None,
        };
        vec![
            spec("a new password ends all sessions")
                .given(given::user())
                .when(set("ann"))
                .returns(SetPasswordResponse {})
                .records([PasswordSet {
                    name: "ann".into(),
                    password: given::hash("new password"),
                }])
                .records([SessionsRevoked { name: "ann".into() }])
                .records([LoginEnded::new(1)]),
            spec("a password needs a user")
                .given(given::user())
                .when(set("bob"))
                .refused(UnknownUser { name: "bob".into() }),
        ]
    }
}

impl Apply for PasswordSet {
    fn apply(self, rows: &mut Rows<'_>) {
        let user = rows.users().get(&self.name).expect("the feature found the user");
        rows.put(&User { password: self.password, ..user });
        rows.delete::<FailureCount>(&self.name);
    }
}
