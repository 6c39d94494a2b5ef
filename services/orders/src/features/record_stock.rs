//! Receives the reply to the reservation of the stock.

use onebox::prelude::*;

use super::given;
use crate::{
    Handled, OrderRejected, RecordStock, RecordStockRequest, ReservationRefused, StockReserved,
    capacity, inventory, ledger, order,
};

impl Feature for RecordStock {
    fn run(tx: &mut Tx<'_>, request: RecordStockRequest) -> Outcome<Handled> {
        let RecordStockRequest { order, response, refusal } = request;
        let event = response.map(|stock| StockReserved { order, reservation: stock.reservation });
        order::record_reply(tx, order, event.ok_or(refusal))
    }

    fn specs() -> Vec<Spec> {
        let response = Some(inventory::ReserveResponse { reservation: 7 });
        let refusal = || inventory::NotEnoughAvailable::KIND.to_owned();
        let accepted = RecordStockRequest { order: 1, response, refusal: String::new() };
        let refused = RecordStockRequest { order: 1, response: None, refusal: refusal() };
        vec![
            spec("an order with stock waits for the other replies")
                .given([given::placed()])
                .when(accepted)
                .returns(Handled {})
                .records([given::STOCK]),
            spec("an order without stock releases the slot and the money")
                .given(events![given::placed(), given::SLOT, given::MONEY])
                .when(refused)
                .returns(Handled {})
                .records([ReservationRefused { order: 1, refusal: refusal() }])
                .records([OrderRejected { order: 1, refusal: refusal() }])
                .sends(To::SameTenant, capacity::ReleaseRequest { reservation: 8 })
                .sends(To::SameTenant, ledger::VoidTransferRequest { id: "order-1".into() }),
        ]
    }
}

impl Apply for StockReserved {
    fn apply(self, rows: &mut Rows<'_>) {
        order::update(rows, self.order, |order| {
            order.replies += 1;
            order.stock_reservation = self.reservation;
        });
    }
}
