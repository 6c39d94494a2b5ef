//! Creates an order, and sends its three reservations.

use onebox::prelude::*;

use super::given;
use crate::requests::{hold_money, reserve_slot, reserve_stock};
use crate::{
    Order, OrderPlaced, PlaceOrder, PlaceOrderRequest, PlaceOrderResponse, Purchase,
    RecordHoldRequest, RecordSlotRequest, RecordStockRequest, order,
};

impl Feature for PlaceOrder {
    fn run(tx: &mut Tx<'_>, request: PlaceOrderRequest) -> Outcome<PlaceOrderResponse> {
        let order = tx.new_id();
        tx.record(OrderPlaced { order, purchase: request.purchase.clone() });
        let purchase = request.purchase.unwrap_or_default();
        let reply = RecordStockRequest { order, ..Default::default() };
        tx.send_with_reply(To::SameTenant, &reserve_stock(order, &purchase), &reply);
        let reply = RecordSlotRequest { order, ..Default::default() };
        tx.send_with_reply(To::SameTenant, &reserve_slot(&purchase), &reply);
        let reply = RecordHoldRequest { order, ..Default::default() };
        tx.send_with_reply(To::SameTenant, &hold_money(order, &purchase), &reply);
        Ok(PlaceOrderResponse { order })
    }

    fn specs() -> Vec<Spec> {
        let (order, purchase) = (1, given::purchase());
        vec![
            spec("an order reserves stock and a slot, and holds the money")
                .when(PlaceOrderRequest { purchase: Some(purchase.clone()) })
                .returns(PlaceOrderResponse { order })
                .records([given::placed()])
                .sends_with_reply(
                    To::SameTenant,
                    reserve_stock(order, &purchase),
                    RecordStockRequest { order, ..Default::default() },
                )
                .sends_with_reply(
                    To::SameTenant,
                    reserve_slot(&purchase),
                    RecordSlotRequest { order, ..Default::default() },
                )
                .sends_with_reply(
                    To::SameTenant,
                    hold_money(order, &purchase),
                    RecordHoldRequest { order, ..Default::default() },
                ),
            spec("an order has a quantity")
                .when(PlaceOrderRequest { purchase: Some(Purchase { quantity: 0, ..purchase }) })
                .refused(Refusal::platform(Code::InvalidArgument, "")),
        ]
    }
}

impl Apply for OrderPlaced {
    fn apply(self, rows: &mut Rows<'_>) {
        order::insert(rows, &Order { id: self.order, purchase: self.purchase, ..Order::default() });
    }
}
