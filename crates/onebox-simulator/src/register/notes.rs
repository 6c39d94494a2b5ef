//! The part of the register service that sends messages, receives replies, and follows events.

use onebox_service::{
    Code, Method, MethodId, Outcome, Read, Refusal, ReplyRequest, Request, Sendable, To, Tx, refuse,
};
use prost::Message;

use super::{REGISTERS, TIMERS, Value};
use crate::random::Random;
use crate::register::cells::Written;
use crate::workload::{Call, TENANTS};

/// Sends messages.
pub(super) const SEND: MethodId = MethodId(6);
/// Executes an event of another service.
pub(super) const FOLLOW: MethodId = MethodId(8);
pub(crate) const FOLLOWED_EVENT: &str = "source.v1.Noted";
/// The service refuses a note whose number is a multiple of this one.
const REFUSED: u64 = 5;
/// A note whose number is a multiple of this one mostly fails in one of three such periods.
const DELAYED: (u64, u64) = (7, 170_000);
pub(crate) const DELAY_MESSAGE: &str = "the number is delayed";
/// Notes whose first number is a multiple of this one go to a tenant that does not exist.
const LOST: u64 = 31;

/// A message, its reply, or a followed event.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Note {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(bool, tag = "2")]
    is_reply: bool,
    #[prost(bool, tag = "3")]
    is_lost: bool,
    #[prost(message, optional, tag = "4")]
    response: Option<Value>,
    #[prost(string, tag = "5")]
    refusal: String,
}

pub(super) struct Receive;

impl Method for Receive {
    type Request = Note;
    type Response = Value;
    const ID: MethodId = MethodId(7);
    const NAME: &'static str = "Receive";
}

impl Request for Note {
    type Method = Receive;
    const NAME: &'static str = "register.v1.Note";
}

impl Sendable for Note {
    const SERVICE: &'static str = "register";
    const FULL_NAME: &'static str = Note::NAME;
    type Response = Value;
}

impl ReplyRequest for Note {
    type Received = Value;
    const FIELDS: (u32, u32, u32) = (4, 5, 0);
}

/// Returns a call of `SEND` or `FOLLOW` with a new number.
pub(super) fn call(method: MethodId, random: &mut Random) -> Call {
    let body = Note { number: 1 + random.below(1 << 48), ..Note::default() }.encode_to_vec();
    Call { method, body, read_only: false, always_writes: true }
}

/// Returns the encoded note that stands for an event with this hash.
pub(crate) fn of_hash(hash: u64) -> Vec<u8> {
    Note { number: 1 + (hash >> 16), ..Note::default() }.encode_to_vec()
}

pub(super) fn execute(method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
    let note = Note::decode(request).expect("the request is a note");
    let value = Value { value: note.number };
    if method == SEND {
        send(tx, note.number);
        return Ok(Vec::new());
    }
    // No client uses this register. A refusal must undo the event.
    tx.record(Written { key: REGISTERS + TIMERS, value: note.number });
    let is_refused = note.number.is_multiple_of(REFUSED);
    // Log time stands still after a clock was set back, so the time alone could delay for ever.
    let is_due =
        note.number.is_multiple_of(DELAYED.0) && (tx.now().0 / DELAYED.1).is_multiple_of(3);
    if is_due && !tx.random().is_multiple_of(8) {
        return refuse(Refusal::platform(Code::Unavailable, DELAY_MESSAGE));
    } else if note.is_lost {
        assert!(note.is_reply && !note.refusal.is_empty(), "a lost note returns as refused");
    } else if note.is_reply {
        let expected = if is_refused { (None, "OUT_OF_RANGE") } else { (Some(value), "") };
        assert_eq!((note.response, &note.refusal[..]), expected, "the result in a reply");
    } else if is_refused {
        return refuse(Refusal::platform(Code::OutOfRange, "the number is refused"));
    }
    Ok(value.encode_to_vec())
}

/// Sends up to four notes with consecutive numbers.
pub(super) fn send(tx: &mut Tx<'_>, first: u64) {
    let to = TENANTS.get(first as usize % 3).map_or(To::SameTenant, |name| To::Tenant(name));
    let is_lost = first.is_multiple_of(LOST);
    let to = if is_lost { To::Tenant("nobody") } else { to };
    for number in first..=first + first % 4 {
        let note = Note { number, is_lost, ..Note::default() };
        match tx.random() % 2 {
            0 => tx.send(to, &note),
            _ => tx.send_with_reply(to, &note, &Note { is_reply: true, ..note.clone() }),
        }
    }
}
