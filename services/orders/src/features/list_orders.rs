//! Returns the orders in one state.

use onebox::prelude::*;

use super::given;
use crate::{
    ListOrders, ListOrdersRequest, ListOrdersResponse, OrderConfirmed, OrderPlaced, State, Tables,
};

/// Orders in a response.
const ORDERS_MAX: usize = 500;

impl Query for ListOrders {
    fn run(reader: &Reader<'_>, request: ListOrdersRequest) -> Outcome<ListOrdersResponse> {
        let ListOrdersRequest { state, after } = request;
        let orders = reader.orders().by_state_id_range(state, after.saturating_add(1)..);
        Ok(ListOrdersResponse { orders: orders.take(ORDERS_MAX).collect() })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a page has the next orders in one state")
                .given((1..=3).map(|order| OrderPlaced { order, ..given::placed() }))
                .given([OrderConfirmed { order: 2 }])
                .when(ListOrdersRequest { state: State::Pending.into(), after: 1 })
                .returns(ListOrdersResponse { orders: vec![given::row(3, State::Pending)] }),
        ]
    }
}
