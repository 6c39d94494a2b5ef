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

pub(crate) fn hold_card_payment(order: u64, purchase: &Purchase) -> ledger::TransferRequest {
    ledger::TransferRequest { from: order::CARDS_ACCOUNT.into(), ..hold_money(order, purchase) }
}

/// A posted transfer is final, so only a transfer in the other direction undoes it.
pub(crate) fn return_card_payment(order: u64, amount: i64) -> ledger::TransferRequest {
    ledger::TransferRequest {
        id: format!("{}-return", order::code(order)),
        from: order::SHOP_ACCOUNT.into(),
        to: order::CARDS_ACCOUNT.into(),
        amount,
        ..Default::default()
    }
}

/// Returns the name of a payment at the provider. The id alone could reverse the charge of another
/// order, because tenants share the provider, and ids repeat after a restore.
pub(crate) fn reference(order: u64, random: u64) -> String {
    format!("{}-{random:016x}", order::code(order))
}

/// Returns the order that a reference in the provider's records belongs to.
pub fn order_of_reference(reference: &str) -> Option<u64> {
    reference.strip_prefix("order-")?.split('-').next()?.parse().ok()
}
