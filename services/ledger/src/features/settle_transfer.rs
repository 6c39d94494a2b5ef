//! Completes or refunds a transfer to another tenant when the reply arrives.
//!
//! If a balance would exceed 64 bits, the feature refuses the reply. The amount stays in flight.

use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::clearing::{self, Posting};
use crate::{
    NothingHeld, ReceiveTransferResponse, SentState, SentTransfer, SettleTransfer,
    SettleTransferRequest, SettleTransferResponse, Tables, TransferArrived, TransferRefunded,
};

impl Feature for SettleTransfer {
    fn run(tx: &mut Tx<'_>, request: SettleTransferRequest) -> Outcome<SettleTransferResponse> {
        let SettleTransferRequest { id, response, reason, .. } = request;
        clearing::sender(tx)?;
        let sent = tx.sent_transfers().get(&id).filter(|sent| sent.state() == SentState::InFlight);
        let Some(sent) = sent else { return refuse(NothingHeld { transfer: id }) };
        if response.is_some() {
            arrival(&sent).check(tx)?;
            tx.record(TransferArrived { id });
        } else {
            refund(&sent).check(tx)?;
            tx.record(TransferRefunded { id, reason });
        }
        Ok(SettleTransferResponse {})
    }

    fn specs() -> Vec<Spec> {
        let (id, reason) = (|| Text::from("rent"), || Text::from("account zoe does not exist"));
        let refused = SettleTransferRequest {
            id: id(),
            response: None,
            refusal: "ledger.v1.UnknownAccount".into(),
            reason: reason(),
        };
        let response = Some(ReceiveTransferResponse {});
        vec![
            spec("a credited amount is no longer in flight")
                .given(given::accounts())
                .given([given::sent()])
                .sent_by("ledger", "default")
                .when(SettleTransferRequest { id: id(), response, ..Default::default() })
                .returns(SettleTransferResponse {})
                .records([TransferArrived { id: id() }]),
            spec("a refused amount is refunded")
                .given(given::accounts())
                .given([given::sent()])
                .sent_by("ledger", "default")
                .when(refused.clone())
                .returns(SettleTransferResponse {})
                .records([TransferRefunded { id: id(), reason: reason() }]),
            spec("an amount that has arrived is not refunded")
                .given(given::accounts())
                .given(events![given::sent(), TransferArrived { id: id() }])
                .sent_by("ledger", "default")
                .when(refused)
                .refused(NothingHeld { transfer: id() }),
        ]
    }
}

impl Apply for TransferArrived {
    fn apply(self, rows: &mut Rows<'_>) {
        let sent = rows.sent_transfers().get(&self.id).expect("the transfer exists");
        arrival(&sent).apply(rows);
        rows.put(&SentTransfer { state: SentState::Arrived.into(), ..sent });
    }
}

impl Apply for TransferRefunded {
    fn apply(self, rows: &mut Rows<'_>) {
        let sent = rows.sent_transfers().get(&self.id).expect("the transfer exists");
        refund(&sent).apply(rows);
        rows.put(&SentTransfer { state: SentState::Refunded.into(), reason: self.reason, ..sent });
    }
}

fn arrival(sent: &SentTransfer) -> Posting<'_> {
    let SentTransfer { id, tenant, currency, amount, .. } = sent;
    let (from, to) = (clearing::in_flight(currency), clearing::of_tenant(tenant, currency));
    Posting { transfer: id, from, to, currency, amount: *amount }
}

fn refund(sent: &SentTransfer) -> Posting<'_> {
    Posting { to: sent.from.clone(), ..arrival(sent) }
}
