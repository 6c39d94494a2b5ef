//! The part of the register service that timers call.

use onebox_service::{Feature, Method, MethodId, Outcome, Read, Request, Spec, Tx};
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
}

impl Request for Fired {
    type Method = Fire;
    const NAME: &'static str = "register.v1.Fired";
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
    fn run(tx: &mut Tx<'_>, Fired { timer }: Fired) -> Outcome<Value> {
        tx.record(Written { key: REGISTERS + timer, value: tx.now().0 });
        if tx.random().is_multiple_of(TIMER_ENDS_ONE_IN) {
            tx.cancel(&Fired { timer });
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
