//! Confirms an order after its money has moved.

use onebox::prelude::*;

use super::given;
use crate::{
    ConfirmOrder, ConfirmOrderRequest, Handled, NotPending, OrderConfirmed, OrderRejected, State,
    capacity, inventory, ledger, order,
};

impl Feature for ConfirmOrder {
    fn run(tx: &mut Tx<'_>, request: ConfirmOrderRequest) -> Outcome<Handled> {
        let ConfirmOrderRequest { order, response, refusal } = request;
        let row = order::pending(tx, order)?;
        match response {
            Some(_) => tx.record(OrderConfirmed { order }),
            None => order::reject(tx, &row, refusal),
        }
        Ok(Handled {})
    }

    fn specs() -> Vec<Spec> {
        let response = Some(ledger::PostTransferResponse {});
        let refusal = || ledger::NothingHeld::KIND.to_owned();
        let accepted = ConfirmOrderRequest { order: 1, response, refusal: String::new() };
        let refused = ConfirmOrderRequest { order: 1, response: None, refusal: refusal() };
        vec![
            spec("a paid order is confirmed")
                .given(given::reserved())
                .when(accepted.clone())
                .returns(Handled {})
                .records([OrderConfirmed { order: 1 }]),
            spec("an order whose hold has expired releases its confirmed slot")
                .given(given::reserved())
                .when(refused.clone())
                .returns(Handled {})
                .records([OrderRejected { order: 1, refusal: refusal() }])
                .sends(To::SameTenant, inventory::CancelRequest { reservation: 7 })
                .sends(To::SameTenant, capacity::ReleaseRequest { reservation: 8 })
                .sends(To::SameTenant, ledger::VoidTransferRequest { id: "order-1".into() }),
            spec("a confirmed order stays confirmed")
                .given(given::reserved())
                .given([OrderConfirmed { order: 1 }])
                .when(refused)
                .refused(NotPending { order: 1 }),
            spec("a customer cannot confirm an order")
                .given(given::reserved())
                .as_caller("customer")
                .when(accepted)
                .refused(Refusal::platform(Code::PermissionDenied, "")),
        ]
    }
}

impl Apply for OrderConfirmed {
    fn apply(self, rows: &mut Rows<'_>) {
        order::update(rows, self.order, |order| order.set_state(State::Confirmed));
    }
}
