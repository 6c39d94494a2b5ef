//! Returns the newest order of a customer.

use onebox::prelude::*;

use crate::customers::{find_customer, not_found};
use crate::{
    Customer, Line, NotFound, Order, OrderStatus, OrderStatusRequest, OrderStatusResponse,
    ShownLine, Tables,
};

impl Query for OrderStatus {
    fn run(reader: &Reader<'_>, request: OrderStatusRequest) -> Outcome<OrderStatusResponse> {
        let OrderStatusRequest { warehouse, district, customer, last } = request;
        let Customer { id: customer, first, middle, last, balance, .. } =
            find_customer(reader, (warehouse, district), customer, &last)?;
        let orders = reader.orders().by_warehouse_district_customer(warehouse, district, customer);
        let Some(Order { id: order_id, entered, carrier, .. }) = orders.rev().next() else {
            return not_found("order");
        };
        let shown = |Line { item, supplier, quantity, amount, delivered, .. }| ShownLine {
            item,
            supplier,
            quantity,
            amount,
            delivered,
        };
        let lines = reader.lines().by_warehouse_district_order_id(warehouse, district, order_id);
        let lines = lines.map(shown).collect();
        Ok(OrderStatusResponse {
            customer,
            first,
            middle,
            last,
            balance,
            order_id,
            entered,
            carrier,
            lines,
        })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an unknown customer has no status")
                .when(OrderStatusRequest { district: 1, ..OrderStatusRequest::default() })
                .refused(NotFound { kind: "customer".into() }),
        ]
    }
}
