//! Timers with a key, whose requests have a personal field.

use onebox::Calendar;
use onebox::prelude::*;

use crate::counters::counted;
use crate::google_protobuf::Empty;
use crate::persons::ann;
use crate::*;

impl Feature for Remind {
    fn run(tx: &mut Tx<'_>, RemindRequest { customer, topic, delay }: RemindRequest) -> Outcome<Empty> {
        let email = tx.customers().get(customer).unwrap_or_default().email;
        let reminder = SendReminderRequest { customer, topic, email };
        if let Some(delay) = delay {
            tx.schedule(tx.now() + delay, &reminder);
        } else {
            let monthly = Calendar::monthly(&[31], "12:00", "Europe/Berlin");
            tx.schedule_on(tx.now(), monthly, Missed::Skip, &reminder)?;
        }
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        let reminder = SendReminderRequest { customer: 1, topic: "due".into(), email: ann().email };
        vec![
            spec("a reminder has a delay")
                .at(Timestamp::of("2021-01-01T00:00:00Z"))
                .given([ann()])
                .when(RemindRequest { customer: 1, topic: "due".into(), delay: Some(Duration::from_days(1)) })
                .returns(Empty {})
                .schedules(Timestamp::of("2021-01-02T00:00:00Z"), reminder),
        ]
    }
}

impl Feature for SendReminder {
    fn run(tx: &mut Tx<'_>, request: SendReminderRequest) -> Outcome<Empty> {
        if tx.planned_for().is_none() {
            return Err(Refusal::platform(Code::PermissionDenied, "only a timer reminds"));
        }
        let stored = tx.customers().get(request.customer).unwrap_or_default().email;
        if tx.open_personal(&request.email) != tx.open_personal(&stored) {
            return Err(Refusal::platform(Code::Aborted, "the address differs"));
        }
        tx.record(counted(&request.topic));
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
