//! Deletes a user.

use onebox::LoginEnded;
use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for DeleteUser {
    fn run(tx: &mut Tx<'_>, request: DeleteUserRequest) -> Outcome<DeleteUserResponse> {
        let DeleteUserRequest { name } = request;
        let Some(user) = tx.users().get(&name) else {
            return refuse(UnknownUser { name });
        };
        tx.record(UserDeleted { name });
        tx.end_logins(user.id);
        Ok(DeleteUserResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a user can be deleted")
                .given(given::session())
                .when(DeleteUserRequest { name: "ann".into() })
                .returns(DeleteUserResponse {})
                .records([UserDeleted { name: "ann".into() }])
                .records([LoginEnded::new(1)]),
        ]
    }
}

impl Apply for UserDeleted {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<User>(&self.name);
    }
}
