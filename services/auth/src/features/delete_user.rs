//! Deletes a user.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for DeleteUser {
    fn run(tx: &mut Tx<'_>, request: DeleteUserRequest) -> Outcome<DeleteUserResponse> {
        let DeleteUserRequest { name } = request;
        if tx.users().get(&name).is_none() {
            return refuse(UnknownUser { name });
        }
        tx.record(UserDeleted { name });
        Ok(DeleteUserResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a user can be deleted")
                .given(given::session())
                .when(DeleteUserRequest { name: "ann".into() })
                .returns(DeleteUserResponse {})
                .records([UserDeleted { name: "ann".into() }]),
        ]
    }
}

impl Apply for UserDeleted {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<User>(&self.name);
    }
}
