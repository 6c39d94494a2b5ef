//! Releases the stock of a closed reservation in steps.
//!
//! A release can cost more than its reservation did, because the location may have moved down the
//! tree, and more reports may cover it.

use std::collections::BTreeSet;

use onebox::prelude::*;

use crate::given::{fulfilled, reserve, reserved, warehouse};
use crate::{
    ContinueRelease, ContinueReleaseRequest, ContinueReleaseResponse, FulfillRequest,
    FulfillResponse, ItemsReleased, PendingRelease, ReleaseDeferred, ReserveResponse, ReservedItem,
    Tables, balance, reservation, steps,
};

/// This many items fit one request in any tree, so most reservations need no dry run.
const ITEMS_WITHOUT_DRY_RUN: usize = 3;

/// Records the event that closes a reservation. Leaves `items` to steps if that is necessary.
pub(super) fn close(
    tx: &mut Tx<'_>,
    reservation: u64,
    closed: impl Apply + Clone,
    items: Vec<ReservedItem>,
    step_size: Option<u32>,
) {
    let is_small = items.len() <= step_size.map_or(ITEMS_WITHOUT_DRY_RUN, |size| size as usize);
    if !is_small && steps::are_needed(tx, step_size, |tx| tx.record(closed.clone())) {
        tx.continue_with(&ContinueReleaseRequest { reservation, step_size });
        tx.record(ReleaseDeferred { reservation, items });
    }
    tx.record(closed);
}

impl Feature for ContinueRelease {
    fn run(tx: &mut Tx<'_>, request: ContinueReleaseRequest) -> Outcome<ContinueReleaseResponse> {
        let ContinueReleaseRequest { reservation, step_size } = request;
        if let Some(PendingRelease { items, .. }) = tx.pending_releases().get(reservation) {
            tx.run_within_budget(steps::products_max(step_size).min(items.len()), |tx, count| {
                tx.record(ItemsReleased { reservation, count: count as u32 });
                if count < items.len() {
                    tx.continue_with(&request);
                }
            });
        }
        Ok(ContinueReleaseResponse {})
    }

    fn specs() -> Vec<Spec> {
        let whole_shelf = || [warehouse(), vec![reserved(6, "R", 2, &[(4, 7), (5, 3)])]].concat();
        let item = |product, quantity| ReservedItem { product, quantity, location: 2 };
        let fulfill = || FulfillRequest { reservation: 6, picks: vec![], step_size: Some(1) };
        let next = ContinueReleaseRequest { reservation: 6, step_size: Some(1) };
        vec![
            spec("a large reservation closes at once, and steps release its stock")
                .given(whole_shelf())
                .when(fulfill())
                .returns(FulfillResponse {})
                .continues_with(next)
                .records([ReleaseDeferred { reservation: 6, items: vec![item(4, 7), item(5, 3)] }])
                .records([fulfilled(6, &[])]),
            spec("a step releases some items")
                .given(whole_shelf())
                .given_requests([fulfill()])
                .when(next)
                .returns(ContinueReleaseResponse {})
                .records([ItemsReleased { reservation: 6, count: 1 }])
                .continues_with(next),
            spec("all stock is available after the last step")
                .given(whole_shelf())
                .given_requests([fulfill()])
                .after_steps()
                .when(reserve("S", 2, &[("GPU", 7), ("CPU", 3)]))
                .returns(ReserveResponse { reservation: 7 })
                .records([reserved(7, "S", 2, &[(4, 7), (5, 3)])]),
            spec("a step releases nothing of an open reservation")
                .given(whole_shelf())
                .when(next)
                .returns(ContinueReleaseResponse {}),
        ]
    }
}

impl Apply for ReleaseDeferred {
    fn apply(self, rows: &mut Rows<'_>) {
        let ReleaseDeferred { reservation, items } = self;
        let deferred: BTreeSet<u64> = items.iter().map(|item| item.product).collect();
        let mut open = reservation::get_open(rows, reservation).expect("the reservation is open");
        open.items.retain(|item| !deferred.contains(&item.product));
        reservation::set_items(rows, reservation, open.items);
        rows.put(&PendingRelease { reservation, items });
    }
}

impl Apply for ItemsReleased {
    fn apply(self, rows: &mut Rows<'_>) {
        let ItemsReleased { reservation, count } = self;
        let pending = rows.pending_releases().get(reservation).expect("the items were deferred");
        let (released, rest) = pending.items.split_at(count as usize);
        balance::add_reserved(rows, released, -1);
        if rest.is_empty() {
            rows.delete::<PendingRelease>(&reservation);
        } else {
            rows.put(&PendingRelease { reservation, items: rest.to_vec() });
        }
    }
}
