//! Adds a locker.

use onebox::prelude::*;

use crate::{AddLocker, AddLockerRequest, AddLockerResponse, Locker, LockerAdded};

impl Feature for AddLocker {
    fn run(tx: &mut Tx<'_>, _: AddLockerRequest) -> Outcome<AddLockerResponse> {
        let locker = tx.new_id();
        tx.record(LockerAdded { locker });
        Ok(AddLockerResponse { locker })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a locker gets the next id")
                .given([LockerAdded { locker: 1 }])
                .when(AddLockerRequest {})
                .returns(AddLockerResponse { locker: 2 })
                .records([LockerAdded { locker: 2 }]),
        ]
    }
}

impl Apply for LockerAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Locker {
            id: self.locker,
            free_from: Some(rows.now().into()),
            parcel: "".into(),
        });
    }
}
