//! Receives the reply to the reservation of the delivery slot.

use onebox::prelude::*;

use super::given;
use crate::{
    Handled, OrderRejected, RecordSlot, RecordSlotRequest, ReservationRefused, SlotReserved,
    capacity, inventory, ledger, order,
};

impl Feature for RecordSlot {
    fn run(tx: &mut Tx<'_>, request: RecordSlotRequest) -> Outcome<Handled> {
        let RecordSlotRequest { order, response, refusal } = request;
        let event = response.map(|slot| SlotReserved { order, reservation: slot.reservation });
        order::record_reply(tx, order, event.ok_or(refusal))
    }

    fn specs() -> Vec<Spec> {
        let response = Some(capacity::ReserveResponse { reservation: 8, until: None });
        let refusal = || capacity::NotEnoughCapacity::KIND.to_owned();
        let accepted = RecordSlotRequest { order: 1, response, refusal: String::new() };
        let refused = RecordSlotRequest { order: 1, response: None, refusal: refusal() };
        vec![
            spec("an order without a slot waits for the other replies")
                .given([given::placed()])
                .when(refused)
                .returns(Handled {})
                .records([ReservationRefused { order: 1, refusal: refusal() }]),
            spec("a slot that is reserved after a refusal is released")
                .given(events![given::placed(), given::STOCK])
                .given([ReservationRefused {
                    order: 1,
                    refusal: ledger::NotEnoughMoney::KIND.into(),
                }])
                .when(accepted)
                .returns(Handled {})
                .records([given::SLOT])
                .records([OrderRejected { order: 1, refusal: ledger::NotEnoughMoney::KIND.into() }])
                .sends(To::SameTenant, inventory::CancelRequest { reservation: 7 })
                .sends(To::SameTenant, capacity::ReleaseRequest { reservation: 8 }),
        ]
    }
}

impl Apply for SlotReserved {
    fn apply(self, rows: &mut Rows<'_>) {
        order::update(rows, self.order, |order| {
            order.replies += 1;
            order.slot_reservation = self.reservation;
        });
    }
}
