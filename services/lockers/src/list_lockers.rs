//! Returns all lockers, or one page of them.

use onebox::prelude::*;

use crate::{
    Deposited, ListLockers, ListLockersRequest, ListLockersResponse, ListedLocker, Locker,
    LockerAdded, ReserveRequest, Tables,
};

/// Replaces the id of another user's parcel. An empty id would mean a free locker.
const HIDDEN: &str = "(hidden)";

impl Query for ListLockers {
    fn run(reader: &Reader<'_>, request: ListLockersRequest) -> Outcome<ListLockersResponse> {
        let all = reader.lockers().all();
        let (rows, next_page_token) = if request.page_size == 0 && request.page_token.is_empty() {
            (all.collect(), None)
        } else {
            let page = all.page(request.page_size, &request.page_token)?;
            (page.rows, Some(page.next_page_token.into()))
        };
        let now = Some(reader.now().into());
        let lockers = rows.into_iter().map(|Locker { id: locker, free_from, parcel }| {
            let parcel = if free_from > now { parcel } else { "".into() };
            let is_hidden = reader.parcels().get(&parcel).is_some_and(|row| {
                row.recipient != reader.caller().name && !reader.caller().has_role("courier")
            });
            ListedLocker { locker, parcel: if is_hidden { HIDDEN.into() } else { parcel } }
        });
        Ok(ListLockersResponse { lockers: lockers.collect(), next_page_token })
    }

    fn specs() -> Vec<Spec> {
        let noon = Timestamp::of("2026-01-01T12:00:00Z");
        let until = Some(noon + Duration::from_days(7));
        let seen_by = |name: &'static str, user, parcel: &str| {
            spec(name)
                .given([LockerAdded { locker: 1 }])
                .given_requests([ReserveRequest { parcel: "P1".into(), recipient: "ann".into() }])
                .as_user(user)
                .when(ListLockersRequest::default())
                .returns(ListLockersResponse {
                    lockers: vec![ListedLocker { locker: 1, parcel: parcel.into() }],
                    next_page_token: None,
                })
        };
        vec![
            spec("a locker is listed with its parcel")
                .at(noon)
                .given(events![
                    LockerAdded { locker: 1 },
                    LockerAdded { locker: 2 },
                    Deposited { locker: 2, parcel: "P1".into(), until },
                ])
                .when(ListLockersRequest::default())
                .returns(ListLockersResponse {
                    lockers: vec![
                        ListedLocker { locker: 1, parcel: "".into() },
                        ListedLocker { locker: 2, parcel: "P1".into() },
                    ],
                    next_page_token: None,
                }),
            seen_by("the recipient sees the id of a parcel", "ann", "P1"),
            seen_by("a courier sees the id of a parcel", "carl [courier]", "P1"),
            seen_by("another user sees only that the locker is in use", "bob", HIDDEN),
            spec("the last page of lockers has an empty token")
                .given([LockerAdded { locker: 1 }])
                .when(ListLockersRequest { page_size: 1, ..Default::default() })
                .returns(ListLockersResponse {
                    lockers: vec![ListedLocker { locker: 1, parcel: "".into() }],
                    next_page_token: Some("".into()),
                }),
        ]
    }
}
