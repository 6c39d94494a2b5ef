//! The method Reserve of the inventory: rejects large orders, and passes all other orders to the
//! implementation in the service.
#![no_std]

mod onebox;
mod schema;

use schema::*;

/// The most units in all lines of one order.
const UNITS_MAX: i64 = 100;

export!(Reserve, reserve);

fn reserve(request: ReserveRequest) -> ReserveResponse {
    let units = request.lines.iter().map(|line| line.quantity.max(0)).fold(0, i64::saturating_add);
    if units > UNITS_MAX {
        let text = format!("the order has {units} units; the limit is {UNITS_MAX}");
        reject(Code::FailedPrecondition, &text);
    }
    builtin()
}
