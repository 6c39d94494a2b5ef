//! The rules of `buf.validate` in a Rust service, with a secret that never reaches the leader.

use onebox::prelude::*;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("accounts.v1");
}
use generated::{Account, Accounts, Register, RegisterRequest};

impl Prepare for Register {
    type Input = ();

    fn read(_: &Reader<'_>, _: RegisterRequest) {}

    fn prepare(request: &RegisterRequest, (): (), _: &mut Entropy, _: &Signer) -> Account {
        Account { is_admin: request.is_admin }
    }
}

impl Feature for Register {
    fn run(_: &mut Tx<'_>, request: RegisterRequest) -> Outcome<Account> {
        Ok(Account { is_admin: request.is_admin || request.draft.is_some_and(|it| it.is_admin) })
    }

    fn specs() -> Vec<Spec> {
        let request = |email: &str, password: &str| RegisterRequest {
            email: email.into(),
            password: password.into(),
            is_admin: true,
            draft: None,
        };
        vec![
            spec("no step sees an output field")
                .when(request("a@b.example", "long enough"))
                .returns(Account { is_admin: false }),
            spec("an address has a domain")
                .when(request("a", "long enough"))
                .refused(Code::InvalidArgument),
            spec("a password has 8 characters")
                .when(request("a@b.example", "short"))
                .refused(Code::InvalidArgument),
        ]
    }
}

#[test]
fn a_rust_service_enforces_its_rules() {
    onebox::check_specs(Accounts);
}
