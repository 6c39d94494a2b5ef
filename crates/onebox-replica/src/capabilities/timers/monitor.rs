//! The metric and the problem of timers that fail.

use onebox_service::timer::{TIMER, Timer};
use onebox_service::workflow::Wake;

use crate::capabilities::monitor::{Gauge, Monitor, Part, Problem};
use crate::log::rows;

pub(crate) const TIMERS: Monitor<Timer> = Monitor {
    prefix: |tenant| rows::key(tenant, TIMER, &()),
    part: Part::Numerous,
    gauges: &[Gauge {
        name: "timers_stuck",
        about: "Timers that fail, or wait for an operator",
        value: |it| is_stuck(it).into(),
    }],
    problem: |row, tenant| is_stuck(row).then(|| problem(row, tenant)),
};

/// A repeating timer continues with its next time after a refusal.
fn is_stuck(row: &Timer) -> bool {
    row.failures > 0 && row.due != row.planned
}

fn problem(row: &Timer, tenant: &str) -> Problem {
    let request = row.request.clone().unwrap_or_default();
    let (state, advice) = match row.due {
        0 if Wake::in_request(&request).is_some() => {
            ("waits for an operator", "Correct the workflow, and retry:")
        }
        0 => ("waits for an operator", "Correct the cause, and retry, or use `timers cancel`:"),
        _ => ("fails", "onebox retries, at most once an hour. This command retries now:"),
    };
    Problem {
        kind: "timerStuck",
        title: format!("The timer {} of the tenant {tenant} {state}", request.name()),
        advice: format!("Last error: {}. {advice}", row.message),
        remedy: format!("timers retry {:032x}", row.id().0),
    }
}
