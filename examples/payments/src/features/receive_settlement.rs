//! Passes the provider's webhook about a debit to the run of its booking.

use onebox::prelude::*;

use crate::{
    Book, BookRequest, Booking, BookingEnded, CreateDebit, Debit, DebitSettled, ReceiveSettlement,
    Received, SettlementNotice, Tables, UnknownBooking,
};

impl Feature for ReceiveSettlement {
    fn run(tx: &mut Tx<'_>, SettlementNotice { reference }: SettlementNotice) -> Outcome<Received> {
        // After a restore, the webhook can overtake the retry of its booking, and must come again.
        let Some(booking) = tx.bookings().get(&reference) else { return refuse(UnknownBooking {}) };
        tx.signal_workflow(booking.run, DebitSettled { reference });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        let patience = Some(Duration::from_days(1));
        vec![
            spec("a settlement confirms its booking")
                .given_requests([BookRequest { reference: "a".into(), patience }])
                .given_response(CreateDebit { reference: "a".into() }, Debit { id: "d1".into() })
                .when(SettlementNotice { reference: "a".into() })
                .returns(Received {})
                .records([DebitSettled { reference: "a".into() }])
                .records([BookingEnded { reference: "a".into(), is_confirmed: true }])
                .completes::<Book>(Debit { id: "d1".into() }),
        ]
    }
}

impl Apply for DebitSettled {
    fn apply(self, rows: &mut Rows<'_>) {
        let booking = rows.bookings().get(&self.reference).expect("the feature has found it");
        rows.put(&Booking { settlements: booking.settlements + 1, ..booking });
    }
}
