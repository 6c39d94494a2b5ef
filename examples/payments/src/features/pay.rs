//! Begins a payment, and calls the provider.

use onebox::prelude::*;

use crate::{
    ChargeRepliedRequest, CreateCharge, Pay, PayRequest, PayResponse, Payment, PaymentBegun,
};

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, PayRequest { amount, card }: PayRequest) -> Outcome<PayResponse> {
        let payment = tx.new_id();
        tx.record(PaymentBegun { payment, amount });
        let charge = CreateCharge { amount, card, reference: payment.to_string() };
        tx.call_endpoint(&charge, &ChargeRepliedRequest { payment, ..Default::default() });
        Ok(PayResponse { payment })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a payment charges the card")
                .when(PayRequest { amount: 500, card: "visa".into() })
                .returns(PayResponse { payment: 1 })
                .records([PaymentBegun { payment: 1, amount: 500 }])
                .calls(CreateCharge { amount: 500, card: "visa".into(), reference: "1".into() }),
        ]
    }
}

impl Apply for PaymentBegun {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Payment { id: self.payment, amount: self.amount, ..Payment::default() });
    }
}
