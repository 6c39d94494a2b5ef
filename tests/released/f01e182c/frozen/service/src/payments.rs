//! An outside call with a reply, and an incoming webhook.

use onebox::prelude::*;

use crate::counters::counted;
use crate::google_protobuf::Empty;
use crate::*;

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, PayRequest { amount, card }: PayRequest) -> Outcome<Empty> {
        tx.call_endpoint(&CreateCharge { amount, card }, &ChargeRepliedRequest::default());
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        let pay = || PayRequest { amount: 500, card: "visa".into() };
        let charge = || CreateCharge { amount: 500, card: "visa".into() };
        vec![
            spec("a payment can follow a refused one")
                .given_requests([pay()])
                .given_refusal(charge(), "http.402")
                .when(pay())
                .returns(Empty {})
                .calls(charge())
                .then_response(charge(), Charge { id: "ch_1".into() })
                .records([counted("charged")]),
        ]
    }
}

impl Feature for ChargeReplied {
    fn run(tx: &mut Tx<'_>, request: ChargeRepliedRequest) -> Outcome<Empty> {
        tx.record(counted(if request.response.is_some() { "charged" } else { "declined" }));
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for ReceiveNotice {
    fn run(tx: &mut Tx<'_>, request: ReceiveNoticeRequest) -> Outcome<Empty> {
        tx.record(counted(&request.r#type));
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
