//! Begins a payment, and calls the provider.

use onebox::prelude::*;

use crate::{
    Charge, ChargeRepliedRequest, Counted, CreateCharge, Pay, PayRequest, PayResponse, Payment,
    PaymentBegun, PaymentEnded,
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
        let charge = || CreateCharge { amount: 500, card: "visa".into(), reference: "1".into() };
        vec![
            spec("a payment charges the card")
                .when(PayRequest { amount: 500, card: "visa".into() })
                .returns(PayResponse { payment: 1 })
                .records([PaymentBegun { payment: 1, amount: 500 }])
                .calls(charge())
                .then_response(charge(), Charge { id: "ch_1".into() })
                .records([PaymentEnded { payment: 1, charge: "ch_1".into(), ..Default::default() }])
                .records([Counted { name: "payments".into() }]),
            spec("a payment can follow a refused one")
                .given_requests([PayRequest { amount: 500, card: "visa".into() }])
                .given_refusal(charge(), "http.402")
                .when(PayRequest { amount: 500, card: "visa".into() })
                .returns(PayResponse { payment: 2 })
                .records([PaymentBegun { payment: 2, amount: 500 }])
                .calls(CreateCharge { reference: "2".into(), ..charge() }),
        ]
    }
}

impl Apply for PaymentBegun {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Payment { id: self.payment, amount: self.amount, ..Payment::default() });
    }
}
