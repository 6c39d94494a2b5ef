//! A workflow of three steps.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{Count, CountRequest, Counted, Counter, Tally, TallyRequest};

impl Workflow for Tally {
    async fn run(flow: &Flow<'_>, request: TallyRequest) -> FlowResult<Counter> {
        let (count, mut counter) = (CountRequest { name: request.account }, Counter::default());
        for _ in 0..3 {
            counter = match request.by_calls {
                true => flow.call(&count).await?,
                false => flow.transact("count", |tx| Count::run(tx, count.clone()))?,
            };
        }
        flow.record(Counted { name: "done".into() });
        Ok(counter)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
