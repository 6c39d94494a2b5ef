//! Receives the reply to the hold of the money.

use onebox::prelude::*;

use super::given;
use crate::{
    ChargeOrderRequest, Handled, MoneyHeld, OrderRejected, RecordHold, RecordHoldRequest,
    ReservationRefused, capacity, inventory, ledger, order,
};

impl Feature for RecordHold {
    fn run(tx: &mut Tx<'_>, request: RecordHoldRequest) -> Outcome<Handled> {
        let RecordHoldRequest { order, response, refusal } = request;
        let event = response.map(|_| MoneyHeld { order });
        order::record_reply(tx, order, event.ok_or(refusal))
    }

    fn specs() -> Vec<Spec> {
        let response = Some(ledger::TransferResponse::default());
        let refusal = || ledger::NotEnoughMoney::KIND.to_owned();
        let accepted = RecordHoldRequest { order: 1, response, refusal: String::new() };
        let refused = RecordHoldRequest { order: 1, response: None, refusal: refusal() };
        vec![
            spec("the last of three reservations confirms the slot")
                .given(events![given::placed(), given::STOCK, given::SLOT])
                .when(accepted)
                .returns(Handled {})
                .records([given::MONEY])
                .sends_with_reply(
                    To::SameTenant,
                    capacity::ConfirmRequest { reservation: 8 },
                    ChargeOrderRequest { order: 1, ..Default::default() },
                ),
            spec("an order without money releases the stock and the slot")
                .given(events![given::placed(), given::STOCK, given::SLOT])
                .when(refused)
                .returns(Handled {})
                .records([ReservationRefused { order: 1, refusal: refusal() }])
                .records([OrderRejected { order: 1, refusal: refusal() }])
                .sends(To::SameTenant, inventory::CancelRequest { reservation: 7 })
                .sends(To::SameTenant, capacity::ReleaseRequest { reservation: 8 }),
        ]
    }
}

impl Apply for MoneyHeld {
    fn apply(self, rows: &mut Rows<'_>) {
        order::update(rows, self.order, |order| {
            order.replies += 1;
            order.has_hold = true;
        });
    }
}
