//! Credits an amount from another tenant. A message executes once, so no id is stored.

use onebox::prelude::*;

use super::given;
use crate::clearing::{self, Posting};
use crate::{
    BalanceTooLarge, CurrenciesDiffer, ReceiveTransfer, ReceiveTransferRequest,
    ReceiveTransferResponse, TransferReceived, UnknownAccount, money,
};

impl Feature for ReceiveTransfer {
    fn run(tx: &mut Tx<'_>, request: ReceiveTransferRequest) -> Outcome<ReceiveTransferResponse> {
        let ReceiveTransferRequest { id, to, currency, amount } = request;
        // Without authentication, clients have all roles.
        let Some(sender) = tx.caller().service() else {
            let reason = "ReceiveTransfer accepts only messages; call SendTransfer";
            return Err(Refusal::platform(Code::PermissionDenied, reason));
        };
        clearing::require_ordinary(&to)?;
        let payee = money::account(tx, &to)?;
        if payee.currency != currency {
            return refuse(CurrenciesDiffer { transfer: id, from: currency, to: payee.currency });
        }
        let received = TransferReceived { id, tenant: sender.tenant, to, currency, amount };
        posting(&received).check(tx)?;
        tx.record(received);
        Ok(ReceiveTransferResponse {})
    }

    fn specs() -> Vec<Spec> {
        let receive = |to: &str, currency: &str, amount| ReceiveTransferRequest {
            id: "gift".into(),
            to: to.into(),
            currency: currency.into(),
            amount,
        };
        vec![
            spec("an amount from another tenant is credited on arrival")
                .given(given::accounts())
                .sent_by("ledger", "acme")
                .when(receive("bob", "EUR", 30))
                .returns(ReceiveTransferResponse {})
                .records([TransferReceived {
                    id: "gift".into(),
                    tenant: "acme".into(),
                    to: "bob".into(),
                    currency: "EUR".into(),
                    amount: 30,
                }]),
            spec("an unknown account receives nothing")
                .sent_by("ledger", "acme")
                .when(receive("eve", "EUR", 30))
                .refused(UnknownAccount { account: "eve".into() }),
            spec("an account receives only its currency")
                .given(given::accounts())
                .sent_by("ledger", "acme")
                .when(receive("bob", "USD", 30))
                .refused(CurrenciesDiffer {
                    transfer: "gift".into(),
                    from: "USD".into(),
                    to: "EUR".into(),
                }),
            spec("a received amount must fit into the balance")
                .given(given::accounts())
                .sent_by("ledger", "acme")
                .when(receive("ann", "EUR", i64::MAX))
                .refused(BalanceTooLarge { transfer: "gift".into() }),
            spec("a client cannot credit an account")
                .given(given::accounts())
                .when(receive("bob", "EUR", 30))
                .refused(Refusal::platform(Code::PermissionDenied, "")),
        ]
    }
}

impl Apply for TransferReceived {
    fn apply(self, rows: &mut Rows<'_>) {
        posting(&self).apply(rows);
    }
}

fn posting(received: &TransferReceived) -> Posting<'_> {
    let TransferReceived { id, tenant, to, currency, amount } = received;
    let from = clearing::of_tenant(tenant, currency);
    Posting { transfer: id, from, to: to.clone(), currency, amount: *amount }
}
