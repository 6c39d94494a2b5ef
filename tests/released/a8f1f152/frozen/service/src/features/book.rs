//! A workflow with an outside call, a webhook as its signal, and two compensations.

use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use crate::{
    Book, BookRequest, Booking, BookingEnded, BookingRun, CancelDebit, CreateDebit, Debit,
    DebitSettled, ReferenceIsTaken, SeatHeld, SettlementNotice, Tables,
};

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
        let hour = Duration::from_secs(3_600);
        let book = || BookRequest { reference: "a".into(), patience: Some(hour) };
        let held = || SeatHeld { reference: "a".into(), run: 1 };
        let create = || CreateDebit { reference: "a".into() };
        let cancel = || CancelDebit { reference: "a".into() };
        let debit = || Debit { id: "d1".into() };
        let ended = |is_confirmed| BookingEnded { reference: "a".into(), is_confirmed };
        let begun = |name| {
            spec(name)
                .when(book())
                .returns(BookingRun { run: 1, ..Default::default() })
                .records([held()])
                .calls(create())
        };
        vec![
            begun("a settlement can overtake the response to its debit")
                .then_request(SettlementNotice { reference: "a".into() })
                .records([DebitSettled { reference: "a".into() }])
                .then_response(create(), debit())
                .records([ended(true)])
                .completes::<Book>(debit()),
            begun("a debit that is not settled in time is cancelled")
                .then_response(create(), debit())
                .then_wait(hour - Duration::from_secs(1))
                .then_wait(Duration::from_secs(1))
                .calls_and_gets(cancel(), debit())
                .records([ended(false)])
                .fails::<Book>(Code::DeadlineExceeded),
            begun("a refused debit releases the seat")
                .then_refusal(create(), "http.402: no funds")
                .calls_and_gets(cancel(), Debit::default())
                .records([ended(false)])
                .fails::<Book>("http.402"),
            begun("the seat stays held while the provider is silent")
                .then_deadline(create())
                .calls(cancel())
                .then_deadline(cancel())
                .parks::<Book>(),
            spec("a reference has one booking")
                .given([held()])
                .when(book())
                .refused(ReferenceIsTaken {}),
        ]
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
