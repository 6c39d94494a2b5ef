//! The rows and the specs of `ListMyParcels`, which onebox implements from the schema.

use onebox::prelude::*;

use crate::{
    DepositRequest, ListMyParcelsRequest, ListMyParcelsResponse, LockerAdded, Parcel,
    PickUpRequest, ReserveRequest, Reserved, Tables,
};

/// Adds a parcel to the list of its recipient, in place of an earlier reservation.
pub(crate) fn add(rows: &mut Rows<'_>, reserved: &Reserved) {
    let Reserved { locker, parcel: id, until, recipient } = reserved.clone();
    if recipient.is_empty() {
        return remove(rows, &id);
    }
    let reserved_at = Some(rows.now().into());
    rows.put(&Parcel { id, recipient, reserved_at, locker, is_deposited: false, until });
}

/// Removes a parcel from its list. A parcel without a recipient is in no list.
pub(crate) fn remove(rows: &mut Rows<'_>, parcel: &str) {
    if let Some(Parcel { id, .. }) = rows.parcels().get(parcel) {
        rows.delete::<Parcel>(&id);
    }
}

/// A method without code has no `specs` of its own, so `Reserve` returns these.
pub(crate) fn specs() -> Vec<Spec> {
    let noon = |day: i64| Timestamp::of("2026-01-01T12:00:00Z") + Duration::from_days(day);
    let reserve = |parcel: &str, recipient: &str| ReserveRequest {
        parcel: parcel.into(),
        recipient: recipient.into(),
    };
    let with_parcels = |name: &'static str| {
        spec(name)
            .at(noon(0))
            .given([1, 2, 3].map(|locker| LockerAdded { locker }))
            .given_requests_by("carl [courier]", [reserve("P2", "ann"), reserve("P3", "bob")])
    };
    let of_ann = |id: &str, locker, day| Parcel {
        id: id.into(),
        recipient: "ann".into(),
        reserved_at: Some(noon(day)),
        locker,
        is_deposited: false,
        until: Some(noon(day + 1)),
    };
    let deposited = Parcel { is_deposited: true, until: Some(noon(7)), ..of_ann("P2", 1, 0) };
    vec![
        with_parcels("users see their own parcels, newest first")
            .given_requests_by("carl [courier]", [DepositRequest { parcel: "P2".into() }])
            .after(Duration::from_days(1))
            .given_requests_by("carl [courier]", [reserve("P1", "ann")])
            .as_user("ann")
            .when(ListMyParcelsRequest::default())
            .returns(ListMyParcelsResponse {
                parcels: vec![of_ann("P1", 3, 1), deposited],
                next_page_token: "".into(),
            }),
        with_parcels("a visitor without a token has no list")
            .as_user("")
            .when(ListMyParcelsRequest::default())
            .refused(Code::Unauthenticated),
        with_parcels("a parcel leaves the list when it is picked up")
            .given_requests_by("ann", [PickUpRequest { parcel: "P2".into() }])
            .as_user("ann")
            .when(ListMyParcelsRequest::default())
            .returns(ListMyParcelsResponse::default()),
        with_parcels("a new reservation replaces the recipient")
            .after(Duration::from_days(1))
            .given_requests([reserve("P2", "")])
            .as_user("ann")
            .when(ListMyParcelsRequest::default())
            .returns(ListMyParcelsResponse::default()),
    ]
}
