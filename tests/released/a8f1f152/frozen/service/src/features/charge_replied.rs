//! Ends a payment with the result of its call.

use onebox::prelude::*;

use crate::{
    Charge, ChargeReplied, ChargeRepliedRequest, ChargeRepliedResponse, Counted, Payment,
    PaymentBegun, PaymentEnded, Tables,
};

impl Feature for ChargeReplied {
    fn run(tx: &mut Tx<'_>, request: ChargeRepliedRequest) -> Outcome<ChargeRepliedResponse> {
        let ChargeRepliedRequest { payment, response, refusal, reason } = request;
        tx.record(PaymentEnded {
            payment,
            charge: response.unwrap_or_default().id,
            refusal,
            reason,
        });
        tx.record(Counted { name: "payments".into() });
        Ok(ChargeRepliedResponse {})
    }

    fn specs() -> Vec<Spec> {
        let response = Some(Charge { id: "ch_1".into() });
        vec![
            spec("a payment keeps the id of its charge")
                .given([PaymentBegun { payment: 1, amount: 500 }])
                .when(ChargeRepliedRequest { payment: 1, response, ..Default::default() })
                .returns(ChargeRepliedResponse {})
                .records(events![
                    PaymentEnded { payment: 1, charge: "ch_1".into(), ..Default::default() },
                    Counted { name: "payments".into() },
                ]),
        ]
    }
}

impl Apply for PaymentEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        let PaymentEnded { payment, charge, refusal, reason } = self;
        if let Some(row) = rows.payments().get(payment) {
            rows.put(&Payment { done: true, charge, refusal, reason, ..row });
        }
    }
}
