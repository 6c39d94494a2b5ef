//! A workflow with an outside call.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{CardCheck, CardCheckRun, CheckCard, CheckCardRequest, CreateCardCheck};

impl Workflow for CheckCard {
    async fn run(flow: &Flow<'_>, request: CheckCardRequest) -> FlowResult<CardCheck> {
        flow.call(&CreateCardCheck { card: request.card, test_amount: 1 }).await
    }

    fn specs() -> Vec<Spec> {
        let check = CardCheck { is_valid: true };
        vec![
            spec("the provider decides whether a card is valid")
                .when(CheckCardRequest { card: "visa".into() })
                .returns(CardCheckRun { run: 1, ..Default::default() })
                .calls_and_gets(CreateCardCheck { card: "visa".into(), test_amount: 1 }, check)
                .completes::<CheckCard>(check),
        ]
    }
}
