//! A workflow that waits for a signal, and has a compensation that can fail.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{
    AccountIsFrozen, Count, CountRequest, Counter, Payout, PayoutApproved, PayoutRequest, Tables,
};

impl Workflow for Payout {
    async fn run(flow: &Flow<'_>, request: PayoutRequest) -> FlowResult<Counter> {
        let account = request.account;
        flow.transact("hold the payout", |tx| book(tx, &account, "held"))?;
        flow.compensate(async move |flow| {
            flow.transact("release the payout", |tx| book(tx, &account, "released")).map(drop)
        });
        flow.within(Duration::from_days(2), flow.signal::<PayoutApproved>()).await?;
        flow.call(&CountRequest { name: "paid-out".into() }).await
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

fn book(tx: &mut Tx<'_>, account: &str, counter: &str) -> Outcome<Counter> {
    if tx.freezes().get(account).is_some_and(|freeze| freeze.is_frozen) {
        return refuse(AccountIsFrozen { account: account.into() });
    }
    Count::run(tx, CountRequest { name: counter.into() })
}
