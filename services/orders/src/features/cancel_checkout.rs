//! Cancels a run of `Checkout`. The specs of that workflow show the compensations.

use onebox::prelude::*;

use super::given;
use crate::{CancelCheckout, CancelCheckoutRequest, CancelCheckoutResponse};

impl Feature for CancelCheckout {
    fn run(tx: &mut Tx<'_>, request: CancelCheckoutRequest) -> Outcome<CancelCheckoutResponse> {
        Ok(CancelCheckoutResponse { was_running: tx.cancel_workflow(request.run) })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an order of PlaceOrder has no run to cancel")
                .given([given::placed()])
                .when(CancelCheckoutRequest { run: 1 })
                .returns(CancelCheckoutResponse { was_running: false }),
            spec("a customer cannot cancel the checkouts of others")
                .as_caller("customer")
                .when(CancelCheckoutRequest { run: 1 })
                .refused(Refusal::platform(Code::PermissionDenied, "")),
        ]
    }
}
