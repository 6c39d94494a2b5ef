//! A workflow with a race, a compensation, and an outside call that has a personal field.

use onebox::prelude::*;
use onebox::workflow::{Either, Flow, FlowResult, Workflow};

use crate::counters::counted;
use crate::google_protobuf::Empty;
use crate::persons::ann;
use crate::*;

fn end(flow: &Flow<'_>, text: &str) -> FlowResult<Report> {
    flow.record(counted(text));
    Ok(Report { text: text.into() })
}

impl Workflow for Rent {
    async fn run(flow: &Flow<'_>, request: RentRequest) -> FlowResult<Report> {
        let RentRequest { customer, needs_confirmation } = request;
        let Profile { email, .. } = flow.transact("read", |tx| {
            Ok(Profile { id: customer, email: tx.customers().get(customer).unwrap_or_default().email })
        })?;
        flow.compensate(async move |flow| end(flow, "cancelled").map(drop));
        if needs_confirmation {
            let race = flow.first(flow.signal::<Confirmed>(), flow.sleep(Duration::from_days(30)));
            if let Either::Right(_) = race.await {
                return end(flow, "expired");
            }
        }
        match flow.call(&SendMail { customer, to: email, run: flow.id() }).await {
            Ok(_) => end(flow, "rented"),
            Err(_) => end(flow, "unreachable"),
        }
    }

    fn specs() -> Vec<Spec> {
        let begun = |name: &str| {
            spec(name)
                .given([ann()])
                .when(RentRequest { customer: 1, needs_confirmation: true })
                .returns(RentRun { run: 2, ..Default::default() })
        };
        vec![
            begun("a confirmed rental sends a mail")
                .then_request(ConfirmRequest { run: 2 })
                .records([Confirmed {}])
                .calls_and_gets(SendMail { customer: 1, to: ann().email, run: 2 }, Mail { id: "m".into() })
                .records([counted("rented")])
                .completes::<Rent>(Report { text: "rented".into() }),
            begun("a rental expires")
                .then_wait(Duration::from_days(31))
                .records([counted("expired")])
                .completes::<Rent>(Report { text: "expired".into() }),
        ]
    }
}

impl Feature for Confirm {
    fn run(tx: &mut Tx<'_>, request: ConfirmRequest) -> Outcome<Empty> {
        tx.signal_workflow(request.run, Confirmed {});
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Confirmed {
    fn apply(self, _: &mut Rows<'_>) {}
}
