//! The steps that several methods share. An order keeps all three reservations or releases them.
//!
//! ```text
//! PlaceOrder                            reserves stock and slot, holds the money
//! RecordStock, RecordSlot, RecordHold   the last of the three replies confirms the slot
//! ChargeOrder                           posts the transfer
//! ConfirmOrder                          confirms the order
//! ```
//!
//! The holds of the slot and the money can expire, so both confirmations can fail. A confirmed slot
//! can be released, but a posted transfer is final. The transfer is therefore the last step.

use onebox::prelude::*;

use crate::{
    ChargeOrderRequest, Handled, NotPending, Order, OrderRejected, ReservationRefused, State,
    Tables, Total, capacity, inventory, ledger,
};

/// The account in the ledger that receives the money of all orders.
pub const SHOP_ACCOUNT: &str = "shop";
/// The account in the ledger that pays for the orders of `Checkout`. It must allow a negative
/// balance, which is the amount that the payment provider owes to the shop.
pub const CARDS_ACCOUNT: &str = "cards";
/// The resource in the service `capacity` of which each order takes one unit.
pub const SLOT_RESOURCE: &str = "van";
/// Stock, slot and money.
pub(crate) const RESERVATIONS: u32 = 3;

/// Returns the id of an order in the ledger, which is also its code in the inventory.
pub(crate) fn code(order: u64) -> String {
    format!("order-{order}")
}

/// Returns an order that is neither confirmed nor rejected.
pub(crate) fn pending(tables: &impl Tables, order: u64) -> Outcome<Order> {
    match tables.orders().get(order) {
        Some(row) if row.state() == State::Pending => Ok(row),
        Some(_) | None => refuse(NotPending { order }),
    }
}

/// Records the reply to a reservation. The last reply confirms the slot or rejects the order.
pub(crate) fn record_reply(
    tx: &mut Tx<'_>,
    order: u64,
    reply: Result<impl Apply, String>,
) -> Outcome<Handled> {
    pending(tx, order)?;
    match reply {
        Ok(reserved) => tx.record(reserved),
        Err(refusal) => tx.record(ReservationRefused { order, refusal }),
    }
    let row = pending(tx, order)?;
    // A release needs the id of its reservation, so a rejection also waits for all replies.
    if row.replies < RESERVATIONS {
        return Ok(Handled {});
    }
    if row.refusal.is_empty() {
        tx.send_with_reply(
            To::SameTenant,
            &capacity::ConfirmRequest { reservation: row.slot_reservation },
            &ChargeOrderRequest { order, ..Default::default() },
        );
    } else {
        reject(tx, &row, row.refusal.clone());
    }
    Ok(Handled {})
}

/// Rejects an order and releases its reservations. The other services refuse to release an expired
/// hold. Such a refusal is harmless, so these messages need no reply.
pub(crate) fn reject(tx: &mut Tx<'_>, order: &Order, refusal: String) {
    tx.record(OrderRejected { order: order.id, refusal });
    if let reservation @ 1.. = order.stock_reservation {
        tx.send(To::SameTenant, &inventory::CancelRequest { reservation });
    }
    if let reservation @ 1.. = order.slot_reservation {
        tx.send(To::SameTenant, &capacity::ReleaseRequest { reservation });
    }
    if order.has_hold {
        tx.send(To::SameTenant, &ledger::VoidTransferRequest { id: code(order.id) });
    }
}

impl Apply for ReservationRefused {
    fn apply(self, rows: &mut Rows<'_>) {
        update(rows, self.order, |order| {
            order.replies += 1;
            if order.refusal.is_empty() {
                order.refusal = self.refusal;
            }
        });
    }
}

impl Apply for OrderRejected {
    fn apply(self, rows: &mut Rows<'_>) {
        update(rows, self.order, |order| {
            order.set_state(State::Rejected);
            order.refusal = self.refusal;
        });
    }
}

/// Writes an order, and adds it to its total.
pub(crate) fn insert(rows: &mut Rows<'_>, order: &Order) {
    add_to_total(rows, order, 1);
    rows.put(order);
}

/// Changes an order, and moves it to its new total.
pub(crate) fn update(rows: &mut Rows<'_>, id: u64, change: impl FnOnce(&mut Order)) {
    let mut order = rows.orders().get(id).expect("the order exists");
    add_to_total(rows, &order, -1);
    change(&mut order);
    insert(rows, &order);
}

fn add_to_total(rows: &mut Rows<'_>, order: &Order, factor: i64) {
    let total = rows.totals().get((order.state, &order.refusal)).unwrap_or_default();
    let amount = order.purchase.as_ref().map_or(0, |purchase| purchase.amount);
    rows.put(&Total {
        state: order.state,
        refusal: order.refusal.clone(),
        orders: total.orders + factor,
        amount: total.amount + factor * amount,
    });
}
