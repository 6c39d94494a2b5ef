//! Uses the generated code, and the API with generated types, that the other files do not need.

use onebox::PageTokens;
use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};
use onebox::SqlQuery;

use crate::counters::counted;
use crate::tools::saw;
use crate::*;

const SCRIPT: &str = "return { text = 'hello ' .. input.name }";

fn probe(part: &str) -> ProbeRequest {
    ProbeRequest { part: part.into() }
}

fn report(text: &str) -> Report {
    Report { text: text.into() }
}

impl Feature for Probe {
    fn run(tx: &mut Tx<'_>, ProbeRequest { part }: ProbeRequest) -> Outcome<Report> {
        match part.as_str() {
            "scans" => {
                let on_shelf = tx.tools().by_shelf("a").rev().count();
                let cents = tx.tools().by_tags("wood").sum_cents();
                let in_range = tx.tools().range(1..9).count();
                let found = FindTools::select(tx, &FindToolsRequest { tag: "wood".into(), ..Default::default() })?;
                return Ok(report(&format!("{on_shelf} {cents} {in_range} {}", found.cents)));
            }
            "token" => return Ok(report(&PageTokens::new("Probe").encode(&[7, 300]))),
            "greet" => return Ok(tx.hook(|_| GreetHook { name: "ann".into() })?.unwrap_or_default()),
            "install" => tx.install_script::<GreetHook>(SCRIPT)?,
            "message" => tx.send(To::SameTenant, &CountRequest { name: "sent".into() }),
            "schedule" => tx.schedule(tx.now() + Duration::from_hours(1), &CountRequest { name: "a".into() }),
            "cancel" => tx.cancel(&CountRequest { name: "a".into() }),
            _ => return Err(Refusal::platform(Code::NotFound, "no such part")),
        }
        Ok(Report::default())
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("scans have ranges and totals")
                .given_requests([saw()])
                .when(probe("scans"))
                .returns(report("1 5 1 5")),
            spec("a script runs")
                .given([ScriptInstalled::new::<GreetHook>(SCRIPT)])
                .when(probe("greet"))
                .returns(report("hello ann")),
            spec("a feature sends a message")
                .when(probe("message"))
                .returns(Report::default())
                .sends(To::SameTenant, CountRequest { name: "sent".into() }),
            spec("a feature cancels a timer")
                .given_requests([probe("schedule")])
                .when(probe("cancel"))
                .returns(Report::default())
                .cancels(CountRequest { name: "a".into() }),
        ]
    }
}

impl Workflow for ProbeFlow {
    async fn run(flow: &Flow<'_>, ProbeFlowRequest { part }: ProbeFlowRequest) -> FlowResult<Report> {
        let counter = flow.call(&CountRequest { name: part }).await?;
        flow.within(Duration::from_hours(1), flow.signal::<Confirmed>()).await?;
        Ok(Report { text: counter.name })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a signal is late")
                .when(ProbeFlowRequest { part: "a".into() })
                .returns(ProbeRun { run: 1, ..Default::default() })
                .calls_and_gets(CountRequest { name: "a".into() }, Counter::default())
                .then_wait(Duration::from_hours(2))
                .fails::<ProbeFlow>(Code::DeadlineExceeded),
        ]
    }
}
