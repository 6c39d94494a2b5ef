//! Debits an account, and sends the amount to another tenant.

use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::clearing::{self, Posting};
use crate::{
    Account, NotEnoughMoney, ReceiveTransferRequest, SendTransfer, SendTransferRequest,
    SendTransferResponse, SentState, SentTransfer, SettleTransferRequest, Tables, TransferArrived,
    TransferDiffers, TransferSent, money,
};

impl Feature for SendTransfer {
    fn run(tx: &mut Tx<'_>, request: SendTransferRequest) -> Outcome<SendTransferResponse> {
        if let Some(earlier) = tx.sent_transfers().get(&request.id) {
            let SentTransfer { id, from, tenant, to, amount, state, reason, .. } = earlier;
            if request != (SendTransferRequest { id, from, tenant, to, amount }) {
                return refuse(TransferDiffers { transfer: request.id });
            }
            return Ok(SendTransferResponse { state, reason });
        }
        let SendTransferRequest { id, from, tenant, to, amount } = request;
        clearing::require_ordinary(&from)?;
        let Account { currency, balance, held, may_be_negative, .. } = money::account(tx, &from)?;
        let available = balance - held;
        if available < amount && !may_be_negative {
            return refuse(NotEnoughMoney {
                transfer: id,
                account: from,
                available,
                wanted: amount,
            });
        }
        let sent = TransferSent { id, from, tenant, to, currency, amount };
        posting(&sent).check(tx)?;
        tx.record(sent.clone());
        let TransferSent { id, tenant, to, currency, .. } = sent;
        tx.send_with_reply(
            To::Tenant(&tenant),
            &ReceiveTransferRequest { id: id.clone(), to, currency, amount },
            &SettleTransferRequest { id, ..Default::default() },
        );
        Ok(SendTransferResponse { state: SentState::InFlight.into(), reason: Text::new() })
    }

    fn specs() -> Vec<Spec> {
        let send = |amount| {
            let TransferSent { id, from, tenant, to, .. } = given::sent();
            SendTransferRequest { id, from, tenant, to, amount }
        };
        let response =
            |state: SentState| SendTransferResponse { state: state.into(), reason: Text::new() };
        let TransferSent { id, to, currency, amount, .. } = given::sent();
        vec![
            spec("an amount for another tenant is debited at once")
                .given(given::accounts())
                .when(send(30))
                .returns(response(SentState::InFlight))
                .records([given::sent()])
                .sends_with_reply(
                    To::Tenant("acme"),
                    ReceiveTransferRequest { id, to, currency, amount },
                    SettleTransferRequest { id: "rent".into(), ..Default::default() },
                ),
            spec("a held amount cannot be sent")
                .given(given::accounts())
                .given([given::held()])
                .when(send(71))
                .refused(NotEnoughMoney {
                    transfer: "rent".into(),
                    account: "ann".into(),
                    available: 70,
                    wanted: 71,
                }),
            spec("sending a transfer again returns its state")
                .given(given::accounts())
                .given(events![given::sent(), TransferArrived { id: "rent".into() }])
                .when(send(30))
                .returns(response(SentState::Arrived)),
            spec("sending another amount needs another id")
                .given(given::accounts())
                .given([given::sent()])
                .when(send(31))
                .refused(TransferDiffers { transfer: "rent".into() }),
        ]
    }
}

impl Apply for TransferSent {
    fn apply(self, rows: &mut Rows<'_>) {
        posting(&self).apply(rows);
        let TransferSent { id, from, tenant, to, currency, amount } = self;
        let (state, reason) = (SentState::InFlight.into(), Text::new());
        rows.put(&SentTransfer { id, from, tenant, to, currency, amount, state, reason });
    }
}

fn posting(sent: &TransferSent) -> Posting<'_> {
    let TransferSent { id, from, currency, amount, .. } = sent;
    let to = clearing::in_flight(currency);
    Posting { transfer: id, from: from.clone(), to, currency, amount: *amount }
}
