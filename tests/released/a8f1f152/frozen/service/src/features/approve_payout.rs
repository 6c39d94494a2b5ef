//! Sends a signal to a run.

use onebox::prelude::*;

use crate::{ApprovePayout, ApprovePayoutRequest, ApprovePayoutResponse, PayoutApproved};

impl Feature for ApprovePayout {
    fn run(tx: &mut Tx<'_>, request: ApprovePayoutRequest) -> Outcome<ApprovePayoutResponse> {
        let was_open = tx.signal_workflow(request.run, PayoutApproved { run: request.run });
        Ok(ApprovePayoutResponse { was_open })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an approval without a run is only recorded")
                .when(ApprovePayoutRequest { run: 7 })
                .returns(ApprovePayoutResponse { was_open: false })
                .records([PayoutApproved { run: 7 }]),
        ]
    }
}

impl Apply for PayoutApproved {
    fn apply(self, _: &mut Rows<'_>) {}
}
