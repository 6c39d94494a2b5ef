//! The part of the register service that timers call.

use onebox_service::{
    Calendar, Duration, Feature, Method, MethodId, Missed, Outcome, Read, Request, Spec, Tx,
    Weekday,
};
use prost::Message;

use crate::register::cells::Written;
use crate::register::{REGISTERS, Value, notes};

/// A repeating timer cancels itself at one in so many of its times.
const TIMER_ENDS_ONE_IN: u64 = 16;

/// One in so many timers sends notes.
const TIMER_SENDS_ONE_IN: u64 = 4;

/// The request of a timer.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Fired {
    #[prost(uint64, tag = "1")]
    pub(crate) timer: u64,
    /// No part of the key.
    #[prost(uint64, tag = "2")]
    pub(crate) detail: u64,
}

impl Fired {
    pub(crate) fn follows_calendar(self) -> bool {
        self.timer.is_multiple_of(4)
    }

    /// Begins in the past, so that a run of seconds meets short months and changes of clocks.
    pub(crate) fn schedule_on_calendar(self, tx: &mut Tx<'_>) {
        let calendar = match tx.random() % 3 {
            0 => Calendar::daily("00:00", "America/Santiago"),
            1 => Calendar::weekly(&[Weekday::Sunday], "02:30", "Europe/Berlin"),
            _ => Calendar::monthly(&[1, 31], "02:15", "Australia/Lord_Howe"),
        };
        let after = tx.now() - Duration::from_days((tx.random() % 400) as i64);
        let missed = if tx.random().is_multiple_of(4) { Missed::Skip } else { Missed::CatchUp };
        // An older format refuses the calendar.
        if tx.schedule_on(after, calendar, missed, &self).is_err() {
            tx.schedule(after, &self);
        }
    }
}

impl Request for Fired {
    type Method = Fire;
    const NAME: &'static str = "register.v1.Fired";
    const TIMER_KEY: Option<&'static [u32]> = Some(&[1]);
}

/// The method that a timer calls. It writes a register that no client uses.
pub(crate) struct Fire;

impl Method for Fire {
    type Request = Fired;
    type Response = Value;
    const ID: MethodId = MethodId(5);
    const NAME: &'static str = "Fire";
}

impl Feature for Fire {
    fn run(tx: &mut Tx<'_>, Fired { timer, .. }: Fired) -> Outcome<Value> {
        tx.record(Written { key: REGISTERS + timer, value: tx.now().0 });
        if tx.random().is_multiple_of(TIMER_ENDS_ONE_IN) {
            tx.cancel(&Fired { timer, detail: 0 });
        }
        if tx.random().is_multiple_of(TIMER_SENDS_ONE_IN) {
            let first = 1 + (tx.random() >> 16);
            notes::send(tx, first);
        }
        Ok(Value::default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
