//! Personal fields, a lookup by one of them, and the erasure of a person.

use onebox::PersonErased;
use onebox::prelude::*;

use crate::google_protobuf::BoolValue;
use crate::{AddressTaken, Leave, LeaveRequest, Member, MemberId};
use crate::{SignUp, SignUpRequest, SignedUp, Tables};

impl Feature for SignUp {
    fn run(tx: &mut Tx<'_>, request: SignUpRequest) -> Outcome<Member> {
        let SignUpRequest { email, details, locker } = request;
        if tx.members().by_email(&email).is_some() {
            return refuse(AddressTaken {});
        }
        let id = tx.new_id();
        tx.record(SignedUp { id, email, details, locker, nickname: onebox::Text::new() });
        Ok(tx.members().get(id).unwrap_or_default())
    }

    fn specs() -> Vec<Spec> {
        let email = || "ann@club.example".into();
        let ann = |id| SignedUp { id, email: email(), ..Default::default() };
        vec![
            spec("a member signs up after the erasure of another one")
                .given([SignedUp { email: "bob@club.example".into(), ..ann(1) }])
                .given([PersonErased::new(1)])
                .when(SignUpRequest { email: email(), ..Default::default() })
                .returns(Member { id: 2, email: email(), ..Default::default() })
                .records([ann(2)]),
        ]
    }
}

impl Feature for Leave {
    fn run(tx: &mut Tx<'_>, request: LeaveRequest) -> Outcome<BoolValue> {
        let MemberId { id } = request.into();
        let value = !tx.is_person_erased(id);
        tx.erase_person(id);
        Ok(BoolValue { value })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a leaving member is erased")
                .when(LeaveRequest { id: 1 })
                .returns(BoolValue { value: true })
                .records([PersonErased::new(1)]),
        ]
    }
}

impl Apply for SignedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        let SignedUp { id, email, details, locker, .. } = self;
        rows.put(&Member { id, email, details, locker });
    }
}
