//! Posts the transfer of an order after its slot is confirmed.

use onebox::prelude::*;

use super::given;
use crate::{
    ChargeOrder, ChargeOrderRequest, ConfirmOrderRequest, Handled, OrderRejected, capacity,
    inventory, ledger, order,
};

impl Feature for ChargeOrder {
    fn run(tx: &mut Tx<'_>, request: ChargeOrderRequest) -> Outcome<Handled> {
        let ChargeOrderRequest { order, response, refusal } = request;
        let row = order::pending(tx, order)?;
        match response {
            Some(_) => tx.send_with_reply(
                To::SameTenant,
                &ledger::PostTransferRequest { id: order::code(order), amount: None },
                &ConfirmOrderRequest { order, ..Default::default() },
            ),
            None => order::reject(tx, &row, refusal),
        }
        Ok(Handled {})
    }

    fn specs() -> Vec<Spec> {
        let response = Some(capacity::ConfirmResponse {});
        let refusal = || capacity::UnknownReservation::KIND.to_owned();
        let accepted = ChargeOrderRequest { order: 1, response, refusal: String::new() };
        let refused = ChargeOrderRequest { order: 1, response: None, refusal: refusal() };
        vec![
            spec("the money moves after the slot is confirmed")
                .given(given::reserved())
                .when(accepted)
                .returns(Handled {})
                .sends_with_reply(
                    To::SameTenant,
                    ledger::PostTransferRequest { id: "order-1".into(), amount: None },
                    ConfirmOrderRequest { order: 1, ..Default::default() },
                ),
            spec("an order whose slot has expired releases everything")
                .given(given::reserved())
                .when(refused)
                .returns(Handled {})
                .records([OrderRejected { order: 1, refusal: refusal() }])
                .sends(To::SameTenant, inventory::CancelRequest { reservation: 7 })
                .sends(To::SameTenant, capacity::ReleaseRequest { reservation: 8 })
                .sends(To::SameTenant, ledger::VoidTransferRequest { id: "order-1".into() }),
        ]
    }
}
