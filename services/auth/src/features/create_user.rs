//! Creates a user.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Prepare for CreateUser {
    type Input = Policy;

    fn read(reader: &Reader<'_>, _: CreateUserRequest) -> Policy {
        policy::get(reader)
    }

    fn prepare(
        request: &CreateUserRequest,
        policy: Policy,
        entropy: &mut Entropy,
        _: &Signer,
    ) -> PasswordHash {
        PasswordHash::new(&request.password, policy, entropy)
    }
}

impl Feature for CreateUser {
    fn run(tx: &mut Tx<'_>, request: CreateUserRequest) -> Outcome<CreateUserResponse> {
        let CreateUserRequest { name, prepared: password, .. } = request;
        if tx.users().get(&name).is_some() {
            return refuse(NameTaken { name });
        }
        let user = tx.new_id();
        tx.record(UserCreated { user, name, password });
        Ok(CreateUserResponse { user })
    }

    fn specs() -> Vec<Spec> {
        let create = |password: &str| CreateUserRequest {
            name: "ann".into(),
            password: password.into(),
            prepared: None,
        };
        vec![
            spec("a new user has a hash of the password")
                .given([given::policy()])
                .when(create(given::PASSWORD))
                .returns(CreateUserResponse { user: 1 })
                .records([given::created()]),
            spec("a name belongs to one user")
                .given(given::user())
                .when(create(given::PASSWORD))
                .refused(NameTaken { name: "ann".into() }),
            spec("a password has 8 characters")
                .when(create("1234567"))
                .refused(Code::InvalidArgument),
            spec("a caller without a role cannot test names")
                .as_caller("shop")
                .when(create(given::PASSWORD))
                .refused(Code::PermissionDenied),
        ]
    }
}

impl Apply for UserCreated {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<FailureCount>(&self.name);
        rows.put(&User { name: self.name, id: self.user, password: self.password, epoch: 0 });
    }
}
