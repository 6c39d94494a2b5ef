//! Returns an order.

use onebox::prelude::*;

use super::given;
use crate::{GetOrder, GetOrderRequest, GetOrderResponse, State, Tables, UnknownOrder};

impl Query for GetOrder {
    fn run(reader: &Reader<'_>, request: GetOrderRequest) -> Outcome<GetOrderResponse> {
        let GetOrderRequest { order } = request;
        let order = reader.orders().get(order).ok_or(UnknownOrder { order })?;
        Ok(GetOrderResponse { order: Some(order) })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a new order is pending")
                .given([given::placed()])
                .when(GetOrderRequest { order: 1 })
                .returns(GetOrderResponse { order: Some(given::row(1, State::Pending)) }),
            spec("an unknown order has no state")
                .when(GetOrderRequest { order: 1 })
                .refused(UnknownOrder { order: 1 }),
        ]
    }
}
