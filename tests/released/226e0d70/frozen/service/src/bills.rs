//! Timers that follow a calendar, and whose requests have a personal field.

use onebox::prelude::*;
use onebox::{Calendar, Weekday};

use crate::google_protobuf::Empty;
use crate::{Account, Bill, BillRequest, Billed, Subscribe, SubscribeRequest, Tables};

impl Feature for Subscribe {
    fn run(tx: &mut Tx<'_>, SubscribeRequest { id, period }: SubscribeRequest) -> Outcome<Empty> {
        let (calendar, missed) = match period.as_str() {
            "day" => (Calendar::daily("12:00", "Asia/Tokyo"), Missed::Skip),
            "week" => (Calendar::weekly(&[Weekday::Monday], "12:00", "Asia/Tokyo"), Missed::Skip),
            _ => (Calendar::monthly(&[31], "12:00", "Europe/Berlin"), Missed::CatchUp),
        };
        let email = tx.members().get(id).unwrap_or_default().email;
        tx.schedule_on(tx.now(), calendar, missed, &BillRequest { id, period, email })?;
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Bill {
    fn run(tx: &mut Tx<'_>, BillRequest { id, period, email }: BillRequest) -> Outcome<Empty> {
        tx.record(Billed { id, period, email });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a bill has an address")
                .when(BillRequest { id: 1, period: "day".into(), email: "a@club.example".into() })
                .returns(Empty {})
                .records([Billed { id: 1, period: "day".into(), email: "a@club.example".into() }]),
        ]
    }
}

impl Apply for Billed {
    fn apply(self, rows: &mut Rows<'_>) {
        let bills = rows.accounts().get(&self.period).unwrap_or_default().bills + 1;
        rows.put(&Account { period: self.period, bills, email: self.email });
    }
}
