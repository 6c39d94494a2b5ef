//! Two kinds of persons, their erasure, and logins.

use onebox::prelude::*;
use onebox::{Login, LoginEnded, LoginIssued, PersonErased};

use crate::google_protobuf::Empty;
use crate::*;

fn terms() -> Login<'static> {
    Login { roles: &["customer"], lifetime: Login::LIFETIME_MAX, ..Login::default() }
}

fn log_in(tx: &mut Tx<'_>, id: u64) -> Session {
    Session { id, token: tx.log_in(format!("customer:{id}"), terms()).into() }
}

/// The signature stands in for a slow hash. Only the cluster that has made it can verify it.
fn sign(password: &str, signer: &Signer) -> Password {
    Password { hash: format!("{:x?}", signer.sign(password.as_bytes())).into() }
}

pub fn ann() -> SignedUp {
    SignedUp { id: 1, email: "ann@rental.example".into(), hash: "the hash of a password".into() }
}

impl Prepare for SignUp {
    type Input = Empty;

    fn read(_: &Reader<'_>, _: SignUpRequest) -> Empty {
        Empty {}
    }

    fn prepare(request: &SignUpRequest, _: Empty, _: &mut Entropy, signer: &Signer) -> Password {
        sign(&request.password, signer)
    }
}

impl Feature for SignUp {
    fn run(tx: &mut Tx<'_>, SignUpRequest { email, prepared, .. }: SignUpRequest) -> Outcome<Session> {
        if tx.open_personal(&email).and_then(|it| tx.customers().by_email(&it)).is_some() {
            return refuse(AddressTaken {});
        }
        let id = tx.new_id();
        tx.record(SignedUp { id, email, hash: prepared.unwrap_or_default().hash });
        Ok(log_in(tx, id))
    }

    fn specs() -> Vec<Spec> {
        let prepared = || Some(Password { hash: ann().hash });
        let request = || SignUpRequest { email: ann().email, password: "right".into(), prepared: prepared() };
        vec![
            spec("a new customer is logged in")
                .when(request())
                .returns(Session { id: 1, token: "token".into() })
                .records([ann()])
                .records([LoginIssued::new("customer:1", terms())]),
            spec("the erasure of a clerk keeps the customer with the same id")
                .given([ann()])
                .given([PersonErased::of_kind("clerk", 1)])
                .when(request())
                .refused(AddressTaken {}),
        ]
    }
}

impl Prepare for LogIn {
    type Input = Empty;

    fn read(_: &Reader<'_>, _: LogInRequest) -> Empty {
        Empty {}
    }

    fn prepare(request: &LogInRequest, _: Empty, _: &mut Entropy, signer: &Signer) -> Password {
        sign(&request.password, signer)
    }
}

impl Feature for LogIn {
    fn run(tx: &mut Tx<'_>, LogInRequest { email, prepared, .. }: LogInRequest) -> Outcome<Session> {
        let hash = tx.open_personal(&prepared.unwrap_or_default().hash);
        match tx.open_personal(&email).and_then(|it| tx.customers().by_email(&it)) {
            Some(row) if tx.open_personal(&row.hash) == hash => Ok(log_in(tx, row.id)),
            _ => Err(Refusal::platform(Code::Unauthenticated, "wrong address or password")),
        }
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a wrong password is refused")
                .given([ann()])
                .when(LogInRequest { email: ann().email, password: "wrong".into(), prepared: None })
                .refused(Code::Unauthenticated),
        ]
    }
}

impl Feature for LogOut {
    fn run(tx: &mut Tx<'_>, _: LogOutRequest) -> Outcome<Empty> {
        tx.log_out();
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for GetMe {
    fn run(reader: &Reader<'_>, _: GetMeRequest) -> Outcome<Profile> {
        let id = reader.caller().name.trim_start_matches("customer:").parse::<u64>().unwrap_or(0);
        let row = reader.customers().get(id).ok_or(Refusal::platform(Code::NotFound, "log in"))?;
        Ok(Profile { id, email: row.email })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("the name of the caller selects the customer")
                .given([ann()])
                .as_user("customer:1 [customer]")
                .when(GetMeRequest {})
                .returns(Profile { id: 1, email: ann().email }),
        ]
    }
}

impl Feature for Leave {
    fn run(tx: &mut Tx<'_>, LeaveRequest { id }: LeaveRequest) -> Outcome<Empty> {
        if tx.is_person_of_kind_erased("customer", id) {
            return Err(Refusal::platform(Code::NotFound, "the customer has left"));
        }
        tx.end_logins(format!("customer:{id}"));
        tx.erase_person_of_kind("customer", id);
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a leaving customer is erased")
                .when(LeaveRequest { id: 1 })
                .returns(Empty {})
                .records(events![LoginEnded::new("customer:1"), PersonErased::of_kind("customer", 1)]),
        ]
    }
}

impl Feature for Hire {
    fn run(tx: &mut Tx<'_>, HireRequest { id, name, photo }: HireRequest) -> Outcome<Empty> {
        tx.record(Hired { id, name, photo });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for SignedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Customer { id: self.id, email: self.email, hash: self.hash });
    }
}

impl Apply for Hired {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Clerk { id: self.id, name: self.name, photo: self.photo });
    }
}
