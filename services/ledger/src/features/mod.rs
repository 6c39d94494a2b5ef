//! One file for each method.

mod expire_transfer;
mod get_balances;
mod import_transfer;
mod list_transfers;
mod open_accounts;
mod post_transfer;
mod receive_transfer;
mod send_transfer;
mod set_credit_limit;
mod settle_transfer;
mod transfer;
mod transfer_batch;
mod void_transfer;

/// Values that many specs use.
mod given {
    use onebox::prelude::*;

    use crate::{AccountOpened, CreditLimitSet, Held, TransferRequest, TransferSent, Transferred};

    /// The time of most specs.
    pub(super) fn now() -> Timestamp {
        Timestamp::of("2026-03-02T12:00:00Z")
    }

    pub(super) fn opened(id: &str) -> AccountOpened {
        AccountOpened { id: id.into(), currency: "EUR".into(), may_be_negative: id == "bank" }
    }

    /// Ann has 100, which came from the bank. Bob has nothing.
    pub(super) fn accounts() -> [onebox::EncodedEvent; 4] {
        events![
            opened("bank"),
            opened("ann"),
            opened("bob"),
            transferred("salary", "bank", "ann", 100)
        ]
    }

    pub(super) fn transferred(id: &str, from: &str, to: &str, amount: i64) -> Transferred {
        Transferred {
            id: id.into(),
            from: from.into(),
            to: to.into(),
            amount,
            ..Default::default()
        }
    }

    pub(super) fn transfer(id: &str, from: &str, to: &str, amount: i64) -> TransferRequest {
        let (id, from, to) = (id.into(), from.into(), to.into());
        TransferRequest { id, from, to, amount, hold: None, note: "".into() }
    }

    /// The tenant `acme` may send this amount.
    pub(super) fn credit(currency: &str, limit: i64) -> CreditLimitSet {
        CreditLimitSet { tenant: "acme".into(), currency: currency.into(), limit }
    }

    /// Ann has sent 30 to Zoe, whose account belongs to the tenant `acme`.
    pub(super) fn sent() -> TransferSent {
        TransferSent {
            id: "rent".into(),
            from: "ann".into(),
            tenant: "acme".into(),
            to: "zoe".into(),
            currency: "EUR".into(),
            amount: 30,
        }
    }

    /// Holds 30 for Ann's order for a day.
    pub(super) fn hold() -> TransferRequest {
        TransferRequest {
            hold: Some(Duration::from_days(1)),
            ..transfer("order", "ann", "bob", 30)
        }
    }

    /// The event of [`hold`].
    pub(super) fn held() -> Held {
        let Transferred { id, from, to, amount, note, .. } = transferred("order", "ann", "bob", 30);
        Held { id, from, to, amount, note, until: Some(now() + Duration::from_days(1)) }
    }
}
