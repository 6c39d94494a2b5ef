//! The metric and the problem of parked runs. The census reads only their part of the index.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::OpenRun;

use crate::capabilities::monitor::{Gauge, Monitor, Part, Problem};
use crate::log::rows;

pub(crate) const PARKED_RUNS: Monitor<OpenRun> = Monitor {
    prefix: |tenant| rows::key(tenant, OpenRun::INDEX, &true),
    part: Part::Few,
    gauges: &[Gauge { name: "workflows_stuck", about: "Parked runs of workflows", value: |_| 1 }],
    problem: |row, tenant| Some(problem(row.id, tenant)),
};

fn problem(run: u64, tenant: &str) -> Problem {
    Problem {
        kind: "workflowParked",
        title: format!("The tenant {tenant} has parked runs of workflows; the oldest is {run}"),
        advice: "The page Workflows and `workflows --state parked` show the causes. Correct them, \
                 and retry:"
            .into(),
        remedy: "workflows retry --all".into(),
    }
}
