//! Credits an amount from another tenant.

use onebox::prelude::*;

use super::given;
use crate::clearing::{self, Posting};
use crate::{
    BalanceTooLarge, CurrenciesDiffer, NoCredit, ReceiveTransfer, ReceiveTransferRequest,
    ReceiveTransferResponse, ReceivedTransfer, Tables, TransferDiffers, TransferReceived,
    UnknownAccount, money,
};

impl Feature for ReceiveTransfer {
    fn run(tx: &mut Tx<'_>, request: ReceiveTransferRequest) -> Outcome<ReceiveTransferResponse> {
        let ReceiveTransferRequest { id, to, currency, amount } = request;
        let tenant = clearing::sender(tx)?;
        // A message executes once, but a sender that was restored from a backup can send it again.
        match tx.received_transfers().get((&tenant, &id)) {
            Some(earlier) if (&earlier.to, earlier.amount) == (&to, amount) => {
                return Ok(ReceiveTransferResponse {});
            }
            Some(_) => return refuse(TransferDiffers { transfer: id }),
            None => {}
        }
        // The limit comes first, so that other refusals reveal no accounts to strangers.
        let limit = tx.credit_limits().get((&tenant, &currency)).unwrap_or_default().limit;
        let owed = tx.accounts().get(&clearing::of_tenant(&tenant, &currency)).unwrap_or_default();
        if amount > limit.saturating_add(owed.balance) {
            return refuse(NoCredit { transfer: id });
        }
        clearing::require_ordinary(&to)?;
        let payee = money::account(tx, &to)?;
        if payee.currency != currency {
            return refuse(CurrenciesDiffer { transfer: id, from: currency, to: payee.currency });
        }
        let received = TransferReceived { id, tenant, to, currency, amount };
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
        let credit = || ["EUR", "USD"].map(|currency| given::credit(currency, i64::MAX));
        let received = |id: &str| TransferReceived {
            id: id.into(),
            tenant: "acme".into(),
            to: "bob".into(),
            currency: "EUR".into(),
            amount: 30,
        };
        vec![
            spec("an amount from another tenant is credited on arrival")
                .given(given::accounts())
                .given(credit())
                .sent_by("ledger", "acme")
                .when(receive("bob", "EUR", 30))
                .returns(ReceiveTransferResponse {})
                .records([received("gift")]),
            spec("a tenant without credit learns nothing about accounts")
                .sent_by("ledger", "acme")
                .when(receive("eve", "EUR", 1))
                .refused(NoCredit { transfer: "gift".into() }),
            spec("earlier amounts count towards the credit limit")
                .given(given::accounts())
                .given(events![given::credit("EUR", 59), received("earlier")])
                .sent_by("ledger", "acme")
                .when(receive("bob", "EUR", 30))
                .refused(NoCredit { transfer: "gift".into() }),
            spec("a restored sender cannot credit an amount twice")
                .given(given::accounts())
                .given([received("gift")])
                .sent_by("ledger", "acme")
                .when(receive("bob", "EUR", 30))
                .returns(ReceiveTransferResponse {}),
            spec("an unknown account receives nothing")
                .given(credit())
                .sent_by("ledger", "acme")
                .when(receive("eve", "EUR", 30))
                .refused(UnknownAccount { account: "eve".into() }),
            spec("an account receives only its currency")
                .given(given::accounts())
                .given(credit())
                .sent_by("ledger", "acme")
                .when(receive("bob", "USD", 30))
                .refused(CurrenciesDiffer {
                    transfer: "gift".into(),
                    from: "USD".into(),
                    to: "EUR".into(),
                }),
            spec("a received amount must fit into the balance")
                .given(given::accounts())
                .given(credit())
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
        let TransferReceived { id, tenant, to, amount, .. } = self;
        rows.put(&ReceivedTransfer { tenant, id, to, amount });
    }
}

fn posting(received: &TransferReceived) -> Posting<'_> {
    let TransferReceived { id, tenant, to, currency, amount } = received;
    let from = clearing::of_tenant(tenant, currency);
    Posting { transfer: id, from, to: to.clone(), currency, amount: *amount }
}
