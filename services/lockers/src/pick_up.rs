//! Records that the recipient has the parcel.

use onebox::prelude::*;

use crate::reserve::locker_of;
use crate::{
    Deposited, Locker, LockerAdded, NoReservation, PickUp, PickUpRequest, PickUpResponse, PickedUp,
    ReserveRequest, Tables, my_parcels,
};

impl Feature for PickUp {
    fn run(tx: &mut Tx<'_>, request: PickUpRequest) -> Outcome<PickUpResponse> {
        let PickUpRequest { parcel } = request;
        let Some(Locker { id: locker, .. }) = locker_of(tx, &parcel) else {
            return refuse(NoReservation { parcel });
        };
        let is_foreign =
            tx.parcels().get(&parcel).is_some_and(|row| row.recipient != tx.caller().name);
        if is_foreign && !tx.caller().has_role("courier") {
            return refuse(NoReservation { parcel });
        }
        tx.record(PickedUp { locker });
        Ok(PickUpResponse { locker })
    }

    fn specs() -> Vec<Spec> {
        let noon = Timestamp::of("2026-01-01T12:00:00Z");
        let until = Some(noon + Duration::from_days(7));
        let deposited = Deposited { locker: 1, parcel: "P1".into(), until };
        vec![
            spec("a locker is free when its parcel was picked up")
                .at(noon)
                .given(events![LockerAdded { locker: 1 }, deposited])
                .when(PickUpRequest { parcel: "P1".into() })
                .returns(PickUpResponse { locker: 1 })
                .records([PickedUp { locker: 1 }]),
            spec("a user cannot pick up the parcel of another user")
                .given([LockerAdded { locker: 1 }])
                .given_requests([ReserveRequest { parcel: "P1".into(), recipient: "ann".into() }])
                .as_user("bob")
                .when(PickUpRequest { parcel: "P1".into() })
                .refused(NoReservation { parcel: "P1".into() }),
            spec("an unknown parcel cannot be picked up")
                .given([LockerAdded { locker: 1 }])
                .when(PickUpRequest { parcel: "P1".into() })
                .refused(NoReservation { parcel: "P1".into() }),
        ]
    }
}

impl Apply for PickedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        if let Some(Locker { parcel, .. }) = rows.lockers().get(self.locker) {
            my_parcels::remove(rows, &parcel);
        }
        let free_from = Some(rows.now().into());
        rows.put(&Locker { id: self.locker, free_from, parcel: "".into() });
    }
}
