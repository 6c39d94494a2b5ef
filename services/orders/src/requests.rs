//! Builds the requests that an order sends to other systems.

use onebox::prelude::*;

use crate::{Purchase, capacity, inventory, ledger, order};

/// The time for which the slot and the money are held without a confirmation.
const HOLD_MINUTES: i64 = 15;

pub(crate) fn reserve_stock(order: u64, purchase: &Purchase) -> inventory::ReserveRequest {
    let line = inventory::ReserveLine { sku: purchase.sku.clone(), quantity: purchase.quantity };
    inventory::ReserveRequest { code: order::code(order), lines: vec![line], ..Default::default() }
}

pub(crate) fn reserve_slot(purchase: &Purchase) -> capacity::ReserveRequest {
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

pub(crate) fn hold_money(order: u64, purchase: &Purchase) -> ledger::TransferRequest {
    ledger::TransferRequest {
        id: order::code(order),
        from: purchase.customer.clone(),
        to: order::SHOP_ACCOUNT.into(),
        amount: purchase.amount,
        hold: Some(Duration::from_mins(HOLD_MINUTES)),
        note: String::new(),
    }
}
