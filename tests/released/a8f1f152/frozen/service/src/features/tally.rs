//! A workflow of three steps.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{Count, CountRequest, Counted, Counter, CounterRun, Tally, TallyRequest};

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
        let count = || CountRequest { name: "a".into() };
        let counter = |value| Counter { name: "a".into(), value };
        vec![
            spec("equal calls have their own results")
                .when(TallyRequest { account: "a".into(), by_calls: true })
                .returns(CounterRun { run: 1, ..Default::default() })
                .calls_and_gets(count(), counter(1))
                .calls_and_gets(count(), counter(2))
                .calls_and_gets(count(), counter(3))
                .records([Counted { name: "done".into() }])
                .completes::<Tally>(counter(3)),
        ]
    }
}
