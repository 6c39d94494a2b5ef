//! A workflow that sleeps.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{Count, CountRequest, Counted, Counter, CounterRun, Remind, RemindRequest};

impl Workflow for Remind {
    async fn run(flow: &Flow<'_>, request: RemindRequest) -> FlowResult<Counter> {
        flow.sleep(request.after.unwrap_or_default()).await;
        flow.transact("count", |tx| Count::run(tx, CountRequest { name: "reminded".into() }))
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a reminder counts after its sleep")
                .when(RemindRequest { after: Some(Duration::from_days(30)) })
                .returns(CounterRun { run: 1, ..Default::default() })
                .then_wait(Duration::from_days(30))
                .records([Counted { name: "reminded".into() }])
                .completes::<Remind>(Counter { name: "reminded".into(), value: 1 }),
        ]
    }
}
