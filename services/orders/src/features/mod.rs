//! One file for each method.

mod cancel_checkout;
mod charge_order;
mod checkout;
mod checkout_specs;
mod confirm_order;
mod get_order;
mod get_summary;
mod list_orders;
mod mark_shipped;
mod place_order;
mod record_hold;
mod record_slot;
mod record_stock;

/// Values that many specs use.
pub(crate) mod given {
    use onebox::prelude::*;

    use crate::{MoneyHeld, Order, OrderPlaced, Purchase, SlotReserved, State, StockReserved};

    pub(super) const STOCK: StockReserved = StockReserved { order: 1, reservation: 7 };
    pub(super) const SLOT: SlotReserved = SlotReserved { order: 1, reservation: 8 };
    pub(super) const MONEY: MoneyHeld = MoneyHeld { order: 1 };

    pub(crate) fn purchase() -> Purchase {
        Purchase {
            customer: "ann".into(),
            amount: 900,
            sku: "GPU".into(),
            quantity: 2,
            area: "Berlin".into(),
            slot: Some(Timestamp::of("2026-11-30T08:00:00Z")),
        }
    }

    pub(super) fn placed() -> OrderPlaced {
        OrderPlaced { order: 1, purchase: Some(purchase()) }
    }

    /// Order 1 has all three reservations.
    pub(super) fn reserved() -> [onebox::EncodedEvent; 4] {
        events![placed(), STOCK, SLOT, MONEY]
    }

    pub(super) fn row(id: u64, state: State) -> Order {
        Order { id, purchase: Some(purchase()), state: state.into(), ..Order::default() }
    }
}
