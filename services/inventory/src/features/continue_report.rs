//! Counts the stock of a new report in steps, one location after the other.

use onebox::prelude::*;

use crate::{
    ContinueReport, ContinueReportRequest, ContinueReportResponse, ReportCounted, ReportTotal,
    balance, report, steps,
};

impl Feature for ContinueReport {
    fn run(tx: &mut Tx<'_>, request: ContinueReportRequest) -> Outcome<ContinueReportResponse> {
        let name = &request.name;
        // The report may have been removed or replaced since the last step.
        let Some(total) = report::incomplete(tx, name).next() else {
            return Ok(ContinueReportResponse {});
        };
        let location = total.location;
        tx.run_within_budget(steps::products_max(request.step_size), |tx, products| {
            let last = balance::after(tx, location, total.counted_through()).nth(products - 1);
            let counted_through = last.map(|row| row.product);
            tx.record(ReportCounted { name: name.clone(), location, counted_through });
            if report::incomplete(tx, name).next().is_some() {
                tx.continue_with(&request);
            }
        });
        Ok(ContinueReportResponse {})
    }

    fn specs() -> Vec<Spec> {
        super::report_specs::steps()
    }
}

impl Apply for ReportCounted {
    fn apply(self, rows: &mut Rows<'_>) {
        let totals: Vec<ReportTotal> = report::incomplete(rows, &self.name).collect();
        for total in totals {
            if total.location == self.location {
                return report::count(rows, total, self.counted_through);
            }
            // A compaction has dropped the steps of this location.
            report::count(rows, total, None);
        }
    }
}
