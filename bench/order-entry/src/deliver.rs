//! Delivers the oldest open order of each district.

use onebox::prelude::*;

use crate::{
    Customer, Deliver, DeliverRequest, DeliverResponse, Line, OpenOrder, Order, OrderDelivered,
    Tables,
};

impl Feature for Deliver {
    fn run(tx: &mut Tx<'_>, request: DeliverRequest) -> Outcome<DeliverResponse> {
        let DeliverRequest { warehouse, carrier } = request;
        let mut orders = Vec::new();
        for district in 1..=10 {
            let oldest = tx.open_orders().by_warehouse_district(warehouse, district).next();
            if let Some(OpenOrder { id: order_id, .. }) = oldest {
                tx.record(OrderDelivered { warehouse, district, order_id, carrier });
            }
            orders.push(oldest.map_or(0, |it| it.id));
        }
        Ok(DeliverResponse { orders })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a district without an open order has the order 0")
                .when(DeliverRequest { warehouse: 1, carrier: 1 })
                .returns(DeliverResponse { orders: vec![0; 10] }),
        ]
    }
}

impl Apply for OrderDelivered {
    fn apply(self, rows: &mut Rows<'_>) {
        let OrderDelivered { warehouse, district, order_id, carrier } = self;
        let key = (warehouse, district, order_id);
        rows.delete::<OpenOrder>(&key);
        let order = rows.orders().get(key).expect("an open order exists");
        rows.put(&Order { carrier, ..order });
        let (delivered, mut sum) = (Some(rows.now().into()), 0);
        for line in Vec::from_iter(
            rows.lines().by_warehouse_district_order_id(warehouse, district, order_id),
        ) {
            sum += i64::from(line.amount);
            rows.put(&Line { delivered, ..line });
        }
        rows.update_row(&(warehouse, district, order.customer), |buyer: &mut Customer| {
            buyer.balance += sum;
            buyer.deliveries += 1;
        });
    }
}
