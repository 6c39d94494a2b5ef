//! A workflow that reads a list from the provider, and deletes its items.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{
    DeleteHold, Deletion, Hold, Holds, ListHolds, ReleaseHolds, ReleaseHoldsRequest, ReleaseRun,
};

impl Workflow for ReleaseHolds {
    async fn run(flow: &Flow<'_>, request: ReleaseHoldsRequest) -> FlowResult<Holds> {
        let open = flow.call(&ListHolds { card: request.card, status: "open".into() }).await?;
        for hold in &open.holds {
            flow.call(&DeleteHold { id: hold.id.clone() }).await?;
        }
        Ok(open)
    }

    fn specs() -> Vec<Spec> {
        let open = || Holds { holds: vec![Hold { id: "h_1".into(), notes: Vec::new() }] };
        vec![
            spec("each open hold is deleted")
                .when(ReleaseHoldsRequest { card: "visa".into() })
                .returns(ReleaseRun { run: 1, ..Default::default() })
                .calls_and_gets(ListHolds { card: "visa".into(), status: "open".into() }, open())
                .calls_and_gets(DeleteHold { id: "h_1".into() }, Deletion {})
                .completes::<ReleaseHolds>(open()),
        ]
    }
}
