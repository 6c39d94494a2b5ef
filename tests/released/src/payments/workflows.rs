//! The workflows. The stored runs need these steps, in this order.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use super::*;

impl Workflow for Payout {
    async fn run(flow: &Flow<'_>, request: PayoutRequest) -> FlowResult<Counter> {
        let account = request.account;
        flow.transact("hold the payout", |tx| book(tx, &account, "held"))?;
        flow.compensate(async move |flow| {
            flow.transact("release the payout", |tx| book(tx, &account, "released")).map(drop)
        });
        flow.within(Duration::from_days(2), flow.signal::<PayoutApproved>()).await?;
        flow.call(&CountRequest { name: "paid-out".into() }).await
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

fn book(tx: &mut Tx<'_>, account: &str, counter: &str) -> Outcome<Counter> {
    if tx.freezes().get(account).is_some_and(|freeze| freeze.is_frozen) {
        return refuse(AccountIsFrozen { account: account.into() });
    }
    Count::run(tx, CountRequest { name: counter.into() })
}

impl Workflow for Remind {
    async fn run(flow: &Flow<'_>, request: RemindRequest) -> FlowResult<Counter> {
        flow.sleep(request.after.unwrap_or_default()).await;
        flow.transact("count", |tx| Count::run(tx, CountRequest { name: "reminded".into() }))
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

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

impl Workflow for ReleaseHolds {
    async fn run(flow: &Flow<'_>, request: ReleaseHoldsRequest) -> FlowResult<Holds> {
        let open = flow.call(&ListHolds { card: request.card, status: "open".into() }).await?;
        for hold in &open.holds {
            flow.call(&DeleteHold { id: hold.id.clone() }).await?;
        }
        Ok(open)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for CheckCard {
    async fn run(flow: &Flow<'_>, request: CheckCardRequest) -> FlowResult<CardCheck> {
        flow.call(&CreateCardCheck { card: request.card, test_amount: 1 }).await
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for Book {
    async fn run(flow: &Flow<'_>, request: BookRequest) -> FlowResult<Debit> {
        let reference = || request.reference.clone();
        if flow.transact("is taken", |tx| Ok(tx.bookings().get(&request.reference).is_some()))? {
            return Err(ReferenceIsTaken {}.into());
        }
        flow.record(SeatHeld { reference: reference(), run: flow.id() });
        let released = BookingEnded { reference: reference(), is_confirmed: false };
        flow.compensate(async move |flow| {
            flow.record(released.clone());
            Ok(())
        });
        let cancel = CancelDebit { reference: reference() };
        flow.compensate(async move |flow| flow.call(&cancel).await.map(drop));
        let debit = flow.call(&CreateDebit { reference: reference() }).await?;
        flow.within(request.patience.unwrap_or_default(), flow.signal::<DebitSettled>()).await?;
        flow.record(BookingEnded { reference: reference(), is_confirmed: true });
        Ok(debit)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for SeatHeld {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Booking { reference: self.reference, run: self.run, ..Booking::default() });
    }
}

impl Apply for BookingEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        let booking = rows.bookings().get(&self.reference).expect("the run has held a seat");
        rows.put(&Booking { is_confirmed: Some(self.is_confirmed), ..booking });
    }
}
