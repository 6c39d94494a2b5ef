//! A workflow that sleeps.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{Count, CountRequest, Counter, Remind, RemindRequest};

impl Workflow for Remind {
    async fn run(flow: &Flow<'_>, request: RemindRequest) -> FlowResult<Counter> {
        flow.sleep(request.after.unwrap_or_default()).await;
        flow.transact("count", |tx| Count::run(tx, CountRequest { name: "reminded".into() }))
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
