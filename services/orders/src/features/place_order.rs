//! Creates an order, and sends its three reservations.

use onebox::prelude::*;

use super::given;
use crate::{
    Order, OrderPlaced, PlaceOrder, PlaceOrderRequest, PlaceOrderResponse, Purchase,
    RecordHoldRequest, RecordSlotRequest, RecordStockRequest, capacity, inventory, ledger, order,
};

/// The time for which the slot and the money are held without a confirmation.
const HOLD_MINUTES: i64 = 15;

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

fn reserve_stock(order: u64, purchase: &Purchase) -> inventory::ReserveRequest {
    let line = inventory::ReserveLine { sku: purchase.sku.clone(), quantity: purchase.quantity };
    inventory::ReserveRequest { code: order::code(order), lines: vec![line], ..Default::default() }
}

fn reserve_slot(purchase: &Purchase) -> capacity::ReserveRequest {
    let pool = capacity::PoolKey {
        area: purchase.area.clone(),
        slot: purchase.slot,
        resource: order::SLOT_RESOURCE.into(),
    };
    capacity::ReserveRequest {
        lines: vec![capacity::Line { pool: Some(pool), quantity: 1 }],
        hold: Some(Duration::from_mins(HOLD_MINUTES)),
    }
}

fn hold_money(order: u64, purchase: &Purchase) -> ledger::TransferRequest {
    ledger::TransferRequest {
        id: order::code(order),
        from: purchase.customer.clone(),
        to: order::SHOP_ACCOUNT.into(),
        amount: purchase.amount,
        hold: Some(Duration::from_mins(HOLD_MINUTES)),
        note: String::new(),
    }
}
