//! Counts the webhooks of a bank, which follows Standard Webhooks.

use onebox::prelude::*;

use crate::{Counted, PayoutNotice, ReceivePayout, Received};

impl Feature for ReceivePayout {
    fn run(tx: &mut Tx<'_>, notice: PayoutNotice) -> Outcome<Received> {
        tx.record(Counted { name: notice.r#type });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a notice about a payout is counted")
                .when(PayoutNotice { r#type: "payout.paid".into() })
                .returns(Received {})
                .records([Counted { name: "payout.paid".into() }]),
        ]
    }
}
