//! Follows the event `Fulfilled` of the inventory.

use onebox::prelude::*;

use super::given;
use crate::{
    Handled, MarkShipped, NotConfirmed, OrderConfirmed, OrderShipped, State, Tables, inventory,
    order,
};

impl Feature for MarkShipped {
    fn run(tx: &mut Tx<'_>, event: inventory::Fulfilled) -> Outcome<Handled> {
        let Some(order) = tx.orders().by_stock_reservation(event.reservation).next() else {
            return Ok(Handled {});
        };
        if order.state() != State::Confirmed {
            return refuse(NotConfirmed { order: order.id });
        }
        tx.record(OrderShipped { order: order.id });
        Ok(Handled {})
    }

    fn specs() -> Vec<Spec> {
        let fulfilled = |reservation| inventory::Fulfilled { reservation, items: Vec::new() };
        vec![
            spec("an order is shipped when its stock leaves the warehouse")
                .given(given::reserved())
                .given([OrderConfirmed { order: 1 }])
                .sent_by("inventory", "default")
                .when(fulfilled(7))
                .returns(Handled {})
                .records([OrderShipped { order: 1 }]),
            spec("reservations without an order change nothing")
                .given(given::reserved())
                .when(fulfilled(9))
                .returns(Handled {}),
            spec("an unpaid order is not marked as shipped")
                .given(given::reserved())
                .when(fulfilled(7))
                .refused(NotConfirmed { order: 1 }),
        ]
    }
}

impl Apply for OrderShipped {
    fn apply(self, rows: &mut Rows<'_>) {
        order::update(rows, self.order, |order| order.set_state(State::Shipped));
    }
}
