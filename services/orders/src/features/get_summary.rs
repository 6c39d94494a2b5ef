//! Returns the totals of all orders, and the newest orders.

use onebox::prelude::*;

use super::given;
use crate::{
    GetSummary, GetSummaryRequest, GetSummaryResponse, OrderConfirmed, OrderPlaced, State, Tables,
    Total,
};

/// Orders in a response.
const NEWEST_MAX: usize = 10;

impl Query for GetSummary {
    fn run(reader: &Reader<'_>, _: GetSummaryRequest) -> Outcome<GetSummaryResponse> {
        let totals: Vec<Total> = reader.totals().all().filter(|total| total.orders > 0).collect();
        // Only orders have ids, so the number of orders is the newest id.
        let last: u64 = totals.iter().map(|total| total.orders.unsigned_abs()).sum();
        let newest = (1..=last).rev().take(NEWEST_MAX).filter_map(|id| reader.orders().get(id));
        Ok(GetSummaryResponse { totals, newest: newest.collect() })
    }

    fn specs() -> Vec<Spec> {
        let total = |state: State| Total {
            state: state.into(),
            refusal: String::new(),
            orders: 1,
            amount: 900,
        };
        vec![
            spec("each order counts in its current state")
                .given((1..=2).map(|order| OrderPlaced { order, ..given::placed() }))
                .given([OrderConfirmed { order: 1 }])
                .when(GetSummaryRequest {})
                .returns(GetSummaryResponse {
                    totals: vec![total(State::Pending), total(State::Confirmed)],
                    newest: vec![given::row(2, State::Pending), given::row(1, State::Confirmed)],
                }),
        ]
    }
}
