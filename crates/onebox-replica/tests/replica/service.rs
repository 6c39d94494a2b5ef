//! The service of these tests. It has one table of cells, and methods that each use up one
//! resource.
//!
//! [`Replay`] can make the application of logged events fail. Events that a feature has just
//! recorded are always applied correctly.

use std::borrow::Cow;

use onebox_service::message::{MessageSent, ReplyTemplate};
use onebox_service::outside_call::{EndpointCalled, HttpCall};
use onebox_service::timer::{AnyRequest, TimerSet};
use onebox_service::{
    Address, Apply, BadRequest, Code, Event, EventId, EventInfo, MethodId, MethodInfo, Outcome,
    Read, Reader, Refusal, Row, Rows, Schema, Service, Table, Time, Tx, refuse,
};
use prost::Message;

pub(crate) const SET: MethodId = MethodId(0);
pub(crate) const GET: MethodId = MethodId(1);
pub(crate) const LARGE_RESPONSE: MethodId = MethodId(2);
pub(crate) const USE_BUDGET: MethodId = MethodId(3);
pub(crate) const PANIC: MethodId = MethodId(4);
pub(crate) const NEW_ID: MethodId = MethodId(5);
pub(crate) const READ_ROWS: MethodId = MethodId(6);
pub(crate) const SCHEDULE: MethodId = MethodId(7);
/// Sends a `Set` of the key to the address in the value.
pub(crate) const SEND: MethodId = MethodId(8);

/// `Set` refuses requests with this key.
pub(crate) const REFUSED: &str = "refused";
/// `Set` refuses a key with this beginning like the platform, with the code whose name follows.
pub(crate) const WITH_CODE: &str = "code ";
/// `Set` refuses this key like a unique index.
pub(crate) const TAKEN: &str = "value taken";
/// `Set` panics at requests with this key.
pub(crate) const PANICS: &str = "panics";
/// `Set` records another value for this key with [`Replay::DecidesWrongly`].
pub(crate) const FRAGILE: &str = "fragile";
/// `Set` requires the role `clerk` for this key.
pub(crate) const FOR_CLERKS: &str = "for clerks";
/// `Set` stores a random number and the caller under this key.
pub(crate) const RANDOM: &str = "random";
/// For this key, `Set` changes nothing and returns the value of the key `cell`.
pub(crate) const READS: &str = "reads";
/// The log stores only this value of a request that ends with it.
pub(crate) const SECRET: &[u8] = b"secret";

/// The request of every method.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
    /// All methods: bytes of the response.
    #[prost(uint64, tag = "3")]
    pub(crate) response_bytes: u64,
    /// `UseBudget`: events to record. `Schedule`: microseconds between two times of the timer.
    #[prost(uint64, tag = "4")]
    pub(crate) events: u64,
    /// `UseBudget`, `ReadRows`: rows to read with single reads.
    #[prost(uint64, tag = "5")]
    pub(crate) reads: u64,
    /// `UseBudget`, `ReadRows`: rows to read with one scan.
    #[prost(uint64, tag = "6")]
    pub(crate) steps: u64,
    /// `Set`: fail if the cell exists. `LargeResponse`: record an event. `Panic`: panic when the
    /// event is applied. `NewId`: do not record the id. `Schedule`: catch up on missed times.
    /// `Send`: make as many outside calls as `events`.
    #[prost(bool, tag = "7")]
    pub(crate) flag: bool,
}

/// The response of every method.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Response {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) value: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(crate) number: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Cell {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

impl Row for Cell {
    const TABLE: u32 = 1;
    const NAME: &'static str = "cells";
    const INDEXED: bool = false;
    fn pack_key(&self, out: &mut Vec<u8>) {
        onebox_service::keyspace::pack_onto(&self.key, out);
    }
    fn pack_indexes(&self, _: &mut dyn FnMut(u32, bool, Vec<u8>)) {}
}

/// A cell was written.
#[derive(Clone, PartialEq, Message)]
struct Written {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// An event that writes no rows. It can contain a new id.
#[derive(Clone, PartialEq, Message)]
struct Noted {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// An event whose apply function panics.
#[derive(Clone, PartialEq, Message)]
struct PanicsInApply {}

impl Event for Written {
    const ID: EventId = EventId(1);
    const NAME: &'static str = "Written";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Event for Noted {
    const ID: EventId = EventId(300);
    const NAME: &'static str = "Noted";
    fn new_ids(&self, each: &mut dyn FnMut(u64)) {
        if self.id != 0 {
            each(self.id);
        }
    }
}

impl Event for PanicsInApply {
    const ID: EventId = EventId(301);
    const NAME: &'static str = "PanicsInApply";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Apply for Written {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Cell { key: self.key, value: self.value });
    }
}

impl Apply for Noted {
    fn apply(self, _: &mut Rows<'_>) {}
}

impl Apply for PanicsInApply {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Cell { key: "written before the panic".to_owned(), value: Vec::new() });
        panic!("panic in apply");
    }
}

/// The behavior of the service when logged events are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replay {
    /// The same writes as in the original execution.
    Correct,
    /// A panic when a cell is written.
    Panics,
    /// Cells get other values.
    OtherValues,
    /// Correct writes, but the feature `Set` records a wrong event for the key [`FRAGILE`].
    DecidesWrongly,
}

pub(crate) struct Cells(pub(crate) Replay);

impl Service for Cells {
    fn can_read_result(&self, _: &str, result: &[u8]) -> bool {
        result != b"outdated"
    }

    fn schema(&self) -> &'static Schema {
        &SCHEMA
    }

    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        &[("source", "Request")]
    }

    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let request = Request::decode(request).expect("requests decode");
        let mut response = Response { value: vec![7; request.response_bytes as usize], number: 0 };
        match method {
            SET if self.0 == Replay::DecidesWrongly && request.key == FRAGILE => {
                set(tx, Request { value: b"wrong".to_vec(), ..request })?
            }
            SET if request.key == RANDOM => {
                let value = format!("{} {:?}", tx.random(), tx.caller()).into_bytes();
                set(tx, Request { value, ..request })?
            }
            SET if request.key == READS => {
                response.value = Table::<Cell>::new(tx).get(&"cell").unwrap_or_default().value;
            }
            SET => set(tx, request)?,
            LARGE_RESPONSE => {
                if request.flag {
                    tx.record(Noted { id: 0 });
                }
            }
            USE_BUDGET => {
                read_rows(tx, &request);
                for number in 0..request.events {
                    tx.record(Written {
                        key: format!("{}{number:05}", request.key),
                        value: request.value.clone(),
                    });
                }
            }
            SCHEDULE => {
                let at = Time(tx.now().0 + request.steps);
                let set = Request { steps: 0, events: 0, flag: false, ..request };
                let set = AnyRequest {
                    type_url: "type.googleapis.com/Request".to_owned(),
                    value: set.encode_to_vec(),
                };
                tx.record(TimerSet {
                    at: Some(at.into()),
                    request: Some(set),
                    every_micros: request.events,
                    catches_up: request.flag,
                    ..TimerSet::default()
                });
            }
            SEND if request.flag => {
                let http =
                    HttpCall { refusals: vec![402], deadline_seconds: 30, ..HttpCall::default() };
                // The result goes into the fields 20 and 21.
                let reply = ReplyTemplate::decode(&[0x10, 20, 0x18, 21][..]).unwrap();
                let call =
                    EndpointCalled { endpoint: "bank".into(), reply, http, ..Default::default() };
                (0..request.events).for_each(|_| tx.record(call.clone()));
            }
            SEND => {
                let to = Address::parse(&String::from_utf8_lossy(&request.value));
                let set = Request { key: request.key, ..Request::default() }.encode_to_vec();
                let request = AnyRequest::new("Request", set);
                tx.record(MessageSent { to, request, ..MessageSent::default() });
            }
            PANIC => {
                tx.record(Written { key: request.key, value: request.value });
                if request.flag {
                    tx.record(PanicsInApply {});
                }
                panic!("panic in feature");
            }
            NEW_ID => {
                response.number = tx.new_id();
                response.value = tx.random().to_be_bytes().to_vec();
                if !request.flag {
                    tx.record(Noted { id: response.number });
                }
            }
            other => panic!("method {other:?} records nothing"),
        }
        Ok(response.encode_to_vec())
    }

    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let request = Request::decode(request).expect("requests decode");
        let mut response = Response { value: vec![7; request.response_bytes as usize], number: 0 };
        match method {
            GET => match Table::<Cell>::new(reader).get(&request.key.as_str()) {
                Some(cell) => response.value = cell.value,
                None => return refuse(Refusal::platform(Code::NotFound, "no such cell")),
            },
            READ_ROWS => read_rows(reader, &request),
            other => panic!("method {other:?} is not read-only"),
        }
        Ok(response.encode_to_vec())
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        match event {
            Written::ID => {
                let mut written = Written::decode(bytes).map_err(|error| error.to_string())?;
                match self.0 {
                    Replay::Correct | Replay::DecidesWrongly => {}
                    Replay::Panics => panic!("this build cannot write cells"),
                    Replay::OtherValues => written.value.push(b'!'),
                }
                rows.apply(written);
            }
            Noted::ID => rows.apply(Noted::decode(bytes).map_err(|error| error.to_string())?),
            PanicsInApply::ID => rows.apply(PanicsInApply {}),
            EventId(other) => return Err(format!("unknown event {other}")),
        }
        Ok(())
    }

    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!("replicas do not read JSON")
    }
    fn request_from_binary(&self, _: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        Ok(body.to_vec())
    }
    fn redact_request<'r>(&self, _: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        // A real service decides by the type, so a redacted request counts as secret, too.
        if request.ends_with(SECRET) { Cow::Owned(SECRET.to_vec()) } else { Cow::Borrowed(request) }
    }
    fn redact_response<'r>(&self, _: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(response)
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("replicas do not write JSON")
    }
    fn specs(&self) -> Vec<onebox_service::Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!("replicas do not write JSON")
    }
}

fn set(tx: &mut Tx<'_>, request: Request) -> Outcome<()> {
    if request.flag && Table::<Cell>::new(tx).get(&request.key.as_str()).is_some() {
        return refuse(Refusal::platform(Code::AlreadyExists, "the cell exists"));
    }
    if request.key == REFUSED || (request.key == FOR_CLERKS && !tx.caller().has_role("clerk")) {
        return refuse(Refusal {
            kind: "cells.v1.NotAllowed",
            ..Refusal::platform(Code::FailedPrecondition, "not allowed")
        });
    }
    if request.key == TAKEN {
        return refuse(onebox_service::Reason::ValueTaken.refusal("as requested"));
    }
    let name = request.key.strip_prefix(WITH_CODE);
    if let Some(code) = Code::ALL.into_iter().find(|code| name == Some(code.name())) {
        return refuse(Refusal::platform(code, "as requested"));
    }
    assert_ne!(request.key, PANICS, "panic in a timer");
    tx.record(Written { key: request.key, value: request.value });
    Ok(())
}

fn read_rows(read: &dyn Read, request: &Request) {
    let cells = Table::<Cell>::new(read);
    for number in 0..request.reads {
        cells.get(&format!("read {number}").as_str());
    }
    assert!(
        request.steps == 0
            || cells.all().take(request.steps as usize).count() == request.steps as usize,
        "the table has enough cells"
    );
}

const fn method(name: &'static str, read_only: bool) -> MethodInfo {
    MethodInfo {
        name,
        read_only,
        allow: &[],
        is_public: false,
        routes: &[],
        request: "Request",
        response: "Response",
        limits: &onebox_service::MethodLimits::DEFAULT,
        function: None,
    }
}

pub(crate) static SCHEMA: Schema = Schema {
    name: "cells",
    service: "cells.v1.Cells",
    methods: &[
        method("Set", false),
        method("Get", true),
        method("LargeResponse", false),
        method("UseBudget", false),
        method("Panic", false),
        method("NewId", false),
        method("ReadRows", true),
        method("Schedule", false),
        method("Send", false),
    ],
    events: &[
        EventInfo { id: EventId(1), name: "Written" },
        EventInfo { id: EventId(300), name: "Noted" },
        EventInfo { id: EventId(301), name: "PanicsInApply" },
    ],
    refusals: &[],
    tables: &[],
    draft: 1,
    descriptors: &[],
};
