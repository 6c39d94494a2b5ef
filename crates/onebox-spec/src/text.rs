//! The text format of specs: keywords in capitals, followed by messages in protobuf text format.
//!
//! ```text
//! SPEC refuse to take out more than is on hand
//! ABOUT
//!   Any number of lines in Markdown.
//! TENANT acme
//! AT 2020-01-01T00:00:00Z
//! NEXT_ID 7
//! GIVEN
//!   LocationAdded { location: 1 name: "Shelf" }
//!   ProductAdded { product: 2 sku: "GPU" }
//! WHEN
//!   UpdateStockRequest { location: 1 product: 2 change: -1 }
//! REFUSED
//!   NotEnoughOnHand { location: 1 product: 2 wanted: 1 }
//! ---
//! SPEC ...
//! WHEN
//!   UpdateStockRequest { location: 1 product: 2 change: 5 }
//! THEN
//!   UpdateStockResponse { on_hand: 5 }
//! EVENTS
//!   StockUpdated { location: 1 product: 2 change: 5 on_hand: 5 }
//! ```
//!
//! Equal specs have equal texts. Default values are omitted: fields, the tenant `default`, the
//! default time and empty sections. Lines that start with `#` are comments. A refusal by onebox
//! itself consists of its code and, optionally, its text as a JSON string.

mod message;
mod parse;
mod step;

use std::fmt::Write;

use onebox_service::dialogue::SpecStep;
use onebox_service::spec::{Given, GivenRow, SPEC_TIME, Spec, Then};
use onebox_service::{EncodedEvent, EventId, Refusal, Time, Timestamp};
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage};

pub use message::{line, message};
pub(crate) use message::{map_key, value};
pub use parse::{TextError, parse};

use crate::catalogue::{Catalogue, DURATION, decode};

/// The separator between two specs.
pub const SEPARATOR: &str = "---\n";

/// Formats several specs.
#[must_use]
pub fn print_all<'s>(catalogue: &Catalogue, specs: impl IntoIterator<Item = &'s Spec>) -> String {
    specs.into_iter().map(|spec| print(catalogue, spec)).collect::<Vec<_>>().join(SEPARATOR)
}

/// Formats a spec.
#[must_use]
pub fn print(catalogue: &Catalogue, spec: &Spec) -> String {
    let mut out = format!("SPEC {}\n", spec.name);
    if !spec.about.is_empty() {
        out.push_str("ABOUT\n");
        for line in spec.about.trim_end().lines() {
            let _ = writeln!(out, "{}", format!("  {line}").trim_end());
        }
    }
    if spec.tenant != "default" {
        let _ = writeln!(out, "TENANT {}", spec.tenant);
    }
    if !spec.request_caller().is_empty() {
        let _ = writeln!(out, "CALLER {}", spec.request_caller());
    }
    if spec.at != SPEC_TIME {
        let _ = writeln!(out, "AT {}", timestamp(spec.at));
    }
    if let Some(id) = spec.next_id {
        let _ = writeln!(out, "NEXT_ID {id}");
    }
    if let Some(seed) = spec.seed {
        let _ = writeln!(out, "SEED {seed}");
    }
    out.push_str(&steps(catalogue, spec));
    out
}

/// Formats only the sections GIVEN, ROWS, WHEN and the expected result of a spec.
#[must_use]
pub fn steps(catalogue: &Catalogue, spec: &Spec) -> String {
    let mut out = String::new();
    let with_caller = |(position, given)| match spec.given_caller(position) {
        "" => self::given(catalogue, given),
        caller => format!("CALLER {caller}\n{}", self::given(catalogue, given)),
    };
    section(&mut out, "GIVEN", spec.given.iter().enumerate().map(with_caller));
    let row = |row: &GivenRow| encoded(catalogue, catalogue.message(row.message), &row.bytes);
    section(&mut out, "ROWS", spec.rows.iter().map(row));
    section(&mut out, "WHEN", [encoded(catalogue, catalogue.request(spec.method), &spec.request)]);
    match &spec.then {
        Then::Returns { response, events } => {
            section(
                &mut out,
                "THEN",
                [encoded(catalogue, catalogue.response(spec.method), response)],
            );
            section(&mut out, "EVENTS", events.iter().map(|event| self::event(catalogue, event)));
        }
        Then::Refused(refusal) => section(&mut out, "REFUSED", [self::refusal(catalogue, refusal)]),
    }
    out
}

fn section(out: &mut String, keyword: &str, messages: impl IntoIterator<Item = String>) {
    for (position, message) in messages.into_iter().enumerate() {
        if position == 0 {
            let _ = writeln!(out, "{keyword}");
        }
        for line in message.lines() {
            let _ = writeln!(out, "  {line}");
        }
    }
}

/// Formats a given event or request.
#[must_use]
pub fn given(catalogue: &Catalogue, given: &Given) -> String {
    match given {
        Given::Event(event) => self::event(catalogue, event),
        Given::Request(method, bytes) => encoded(catalogue, catalogue.request(*method), bytes),
        Given::Wait(duration) => {
            encoded(catalogue, catalogue.message(DURATION), &duration.encode_to_vec())
        }
    }
}

/// Formats an event.
#[must_use]
pub fn event(catalogue: &Catalogue, event: &EncodedEvent) -> String {
    if let Some(text) = SpecStep::of(event).and_then(|it| step::print(catalogue, &it)) {
        return text;
    }
    match catalogue.event(event.event) {
        Some(descriptor) => encoded(catalogue, descriptor, &event.bytes),
        None => unknown_event(event.event),
    }
}

fn unknown_event(EventId(number): EventId) -> String {
    format!("# unknown event id {number}")
}

/// Formats a refusal: its message, or the code and text of a refusal by onebox itself.
#[must_use]
pub fn refusal(catalogue: &Catalogue, refusal: &Refusal) -> String {
    if refusal.kind.is_empty() {
        let text = if refusal.message.is_empty() {
            String::new()
        } else {
            format!(" {}", serde_json::Value::from(&*refusal.message))
        };
        return format!("{}{text}", refusal.code.name());
    }
    encoded(catalogue, catalogue.message(refusal.kind), &refusal.detail)
}

fn encoded(catalogue: &Catalogue, descriptor: MessageDescriptor, bytes: &[u8]) -> String {
    let name = catalogue.short_name(&descriptor).to_owned();
    match decode(descriptor, bytes) {
        Ok(decoded) => message(&name, &decoded),
        Err(error) => format!("# {name}: {error}"),
    }
}

/// Formats a message on a single line.
#[must_use]
pub fn on_one_line(catalogue: &Catalogue, message: &DynamicMessage) -> String {
    let descriptor = message.descriptor();
    line(catalogue.short_name(&descriptor), message)
}

/// Formats a time according to RFC 3339.
#[must_use]
pub fn timestamp(time: Time) -> String {
    protobuf_time(time).to_string()
}

/// Converts a time to `google.protobuf.Timestamp`.
#[must_use]
pub fn protobuf_time(time: Time) -> prost_types::Timestamp {
    let Timestamp { seconds, nanos } = Timestamp::from(time);
    prost_types::Timestamp { seconds, nanos }
}

/// Converts a `google.protobuf.Timestamp` to a time. Returns `None` if it is out of range.
#[must_use]
pub fn log_time(timestamp: prost_types::Timestamp) -> Option<Time> {
    let micros = u64::try_from(timestamp.seconds).ok()?.checked_mul(1_000_000)?;
    micros.checked_add(u64::try_from(timestamp.nanos).ok()? / 1000).map(Time)
}
