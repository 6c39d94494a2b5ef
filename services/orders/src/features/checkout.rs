//! An order that is paid by card. A cancel can end the function at any `await`, so each call has
//! its compensation before the function waits for it.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::order::code;
use crate::*;

impl Workflow for Checkout {
    async fn run(flow: &Flow<'_>, request: CheckoutRequest) -> FlowResult<Charge> {
        let (order, purchase) = (flow.id(), request.purchase.unwrap_or_default());
        let (amount, reference) = (purchase.amount, requests::reference(order, flow.random()));
        flow.record(OrderPlaced { order, purchase: Some(purchase.clone()) });
        flow.compensate(async move |flow| {
            let refusal = flow.failure().expect("the run has failed").refusal;
            flow.record(OrderRejected { order, refusal });
            Ok(())
        });

        // The three reservations run in parallel. Those of the slot and the money can expire.
        let stock = flow
            .call(&requests::reserve_stock(order, &purchase))
            .undo_with(|stock| inventory::CancelRequest { reservation: stock.reservation });
        let slot = flow
            .call(&requests::reserve_slot(&purchase))
            .try_undo_with(|slot| capacity::ReleaseRequest { reservation: slot.reservation });
        let hold = flow
            .call(&requests::hold_card_payment(order, &purchase))
            .try_undo_with(move |_| ledger::VoidTransferRequest { id: code(order) });
        flow.record(StockReserved { order, reservation: stock.await?.reservation });
        let reservation = slot.await?.reservation;
        flow.record(SlotReserved { order, reservation });
        hold.await?;
        flow.record(MoneyHeld { order });

        // The reversal needs no response of the charge, so it also undoes an unknown outcome.
        let reversal = ReverseCharge { reference: reference.clone() };
        flow.compensate(async move |flow| flow.call(&reversal).await.map(drop));
        let charge = flow.call(&CreateCharge { reference, amount, card: request.card }).await?;

        flow.call(&capacity::ConfirmRequest { reservation }).await?;
        flow.call(&ledger::PostTransferRequest { id: code(order), amount: None })
            .undo_with(move |_| requests::return_card_payment(order, amount))
            .await?;
        flow.record(OrderConfirmed { order });
        Ok(charge)
    }

    fn specs() -> Vec<Spec> {
        super::checkout_specs::all()
    }
}
