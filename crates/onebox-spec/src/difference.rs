//! Compares the result of a request with the expected result, field by field.

use std::fmt;

use onebox_service::dialogue::SpecStep;
use onebox_service::spec::{Spec, Then};
use onebox_service::{EncodedEvent, Event, EventId, Refusal, canvas};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};

use crate::catalogue::{Catalogue, decode};
use crate::{dialogue, sandbox, text};

/// Maximum number of event pairs to compare when aligning two lists. Longer lists are compared by
/// position.
const ALIGNED_PAIRS_MAX: usize = 250_000;

/// A difference at one field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The path of the field, for example `response`, `events[1].on_hand` or `refused.available`.
    pub path: String,
    /// The expected value, or `None` if no value was expected.
    pub expected: Option<String>,
    /// The actual value, or `None` if it is missing.
    pub got: Option<String>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.path)?;
        match (&self.expected, &self.got) {
            (Some(expected), Some(got)) => write!(f, "expected {expected}, got {got}"),
            (Some(expected), None) => write!(f, "missing {expected}"),
            (None, Some(got)) => write!(f, "not expected {got}"),
            (None, None) => f.write_str("differs"),
        }
    }
}

/// Returns all differences between the expected and the actual result.
#[must_use]
pub fn between(catalogue: &Catalogue, spec: &Spec, expected: &Then, got: &Then) -> Vec<Difference> {
    if expected == got {
        return Vec::new();
    }
    let mut comparison = Comparison { catalogue, differences: Vec::new() };
    match (expected, got) {
        (
            Then::Returns { response, events },
            Then::Returns { response: got_response, events: got_events },
        ) => {
            comparison.encodings(
                "response",
                &catalogue.response(spec.method),
                response,
                got_response,
            );
            let is_compared = compared_events(events);
            let got_events = got_events.iter().filter(|event| is_compared(event.event));
            comparison.event_lists(events, &Vec::from_iter(got_events.cloned()));
        }
        (Then::Refused(expected), Then::Refused(got)) => comparison.refusals(expected, got),
        (Then::Returns { .. }, Then::Refused(got)) => {
            comparison.add(
                "request",
                Some("a response".to_owned()),
                Some(format!("refusal: {}", refusal_text(catalogue, got))),
            );
        }
        (Then::Refused(expected), Then::Returns { response, .. }) => {
            let response = decode(catalogue.response(spec.method), response);
            let answer = response
                .map_or_else(|error| error, |response| text::on_one_line(catalogue, &response));
            let expected = format!("refusal: {}", refusal_text(catalogue, expected));
            comparison.add("request", Some(expected), Some(format!("response: {answer}")));
        }
    }
    comparison.differences
}

/// Returns the filter for the recorded events. The layout of a canvas is a detail of the code, so
/// its changes count only if the spec expects one of them.
pub(crate) fn compared_events(expected: &[EncodedEvent]) -> impl Fn(EventId) -> bool {
    let expects_change = expected.iter().any(|event| canvas::is_event(event.event));
    move |event| expects_change || !canvas::is_event(event)
}

struct Comparison<'c> {
    catalogue: &'c Catalogue,
    differences: Vec<Difference>,
}

impl Comparison<'_> {
    fn add(&mut self, path: &str, expected: Option<String>, got: Option<String>) {
        self.differences.push(Difference { path: path.to_owned(), expected, got });
    }

    fn refusals(&mut self, expected: &Refusal, got: &Refusal) {
        if sandbox::same_refusal(got, expected) {
            return;
        }
        if (expected.code, expected.kind) != (got.code, got.kind) {
            let words = |refusal| Some(refusal_text(self.catalogue, refusal));
            let (expected, got) = (words(expected), words(got));
            return self.add("refused", expected, got);
        }
        if expected.kind.is_empty() {
            return self.add(
                "refused.message",
                Some(format!("{:?}", expected.message)),
                Some(format!("{:?}", got.message)),
            );
        }
        self.encodings(
            "refused",
            &self.catalogue.message(expected.kind),
            &expected.detail,
            &got.detail,
        );
    }

    fn encodings(
        &mut self,
        path: &str,
        descriptor: &MessageDescriptor,
        expected: &[u8],
        got: &[u8],
    ) {
        if expected == got {
            return;
        }
        match (decode(descriptor.clone(), expected), decode(descriptor.clone(), got)) {
            (Ok(expected), Ok(got)) => self.messages(path, &expected, &got),
            (expected, got) => self.add(
                path,
                expected.err().or(Some("a message".to_owned())),
                got.err().or(Some("a message".to_owned())),
            ),
        }
    }

    fn messages(&mut self, path: &str, expected: &DynamicMessage, got: &DynamicMessage) {
        for field in expected.descriptor().fields() {
            let path = format!("{path}.{}", field.name());
            if field.supports_presence() && expected.has_field(&field) != got.has_field(&field) {
                let shown = |message: &DynamicMessage| {
                    message.has_field(&field).then(|| shown(&message.get_field(&field), &field))
                };
                self.add(&path, shown(expected), shown(got));
                continue;
            }
            self.values(&path, &field, &expected.get_field(&field), &got.get_field(&field));
        }
    }

    fn values(&mut self, path: &str, field: &FieldDescriptor, expected: &Value, got: &Value) {
        if same(expected, got) {
            return;
        }
        match (expected, got) {
            (Value::Message(expected), Value::Message(got)) => self.messages(path, expected, got),
            (Value::List(expected), Value::List(got)) => {
                for position in 0..expected.len().max(got.len()) {
                    let path = format!("{path}[{position}]");
                    self.slots(&path, field, expected.get(position), got.get(position));
                }
            }
            (Value::Map(expected), Value::Map(got)) => {
                let mut keys: Vec<&MapKey> = expected.keys().chain(got.keys()).collect();
                keys.sort();
                keys.dedup();
                let value_field = match field.kind() {
                    Kind::Message(entry) => entry.map_entry_value_field(),
                    _ => field.clone(),
                };
                for key in keys {
                    let path = format!("{path}[{}]", text::map_key(key));
                    self.slots(&path, &value_field, expected.get(key), got.get(key));
                }
            }
            (expected, got) => {
                self.add(path, Some(shown(expected, field)), Some(shown(got, field)))
            }
        }
    }

    fn slots(
        &mut self,
        path: &str,
        field: &FieldDescriptor,
        expected: Option<&Value>,
        got: Option<&Value>,
    ) {
        match (expected, got) {
            (Some(expected), Some(got)) => self.values(path, field, expected, got),
            (expected, got) => self.add(
                path,
                expected.map(|value| shown(value, field)),
                got.map(|value| shown(value, field)),
            ),
        }
    }

    fn event_lists(&mut self, expected: &[EncodedEvent], got: &[EncodedEvent]) {
        for pair in aligned(expected, got) {
            match pair {
                Pair::Both(left, right) if dialogue::is_same(&expected[left], &got[right]) => {}
                Pair::Both(left, right)
                    if expected[left].event == got[right].event
                        && got[right].event != SpecStep::ID =>
                {
                    if let Some(descriptor) = self.catalogue.event(expected[left].event) {
                        self.encodings(
                            &format!("events[{left}]"),
                            &descriptor,
                            &expected[left].bytes,
                            &got[right].bytes,
                        );
                    }
                }
                Pair::Both(left, right) => {
                    let shown = |event| Some(event_text(self.catalogue, event));
                    let (expected, got) = (shown(&expected[left]), shown(&got[right]));
                    self.add(&format!("events[{left}]"), expected, got);
                }
                Pair::Missing(left) => {
                    let shown = event_text(self.catalogue, &expected[left]);
                    self.add(&format!("events[{left}]"), Some(shown), None);
                }
                Pair::Extra(right) => {
                    let shown = event_text(self.catalogue, &got[right]);
                    self.add(&format!("events[{right}]"), None, Some(shown));
                }
            }
        }
    }
}

/// Returns true if two values are equal. NaN equals NaN, so that a spec can expect it.
fn same(expected: &Value, got: &Value) -> bool {
    match (expected, got) {
        (Value::F32(expected), Value::F32(got)) => expected.to_bits() == got.to_bits(),
        (Value::F64(expected), Value::F64(got)) => expected.to_bits() == got.to_bits(),
        (expected, got) => expected == got,
    }
}

fn shown(value: &Value, field: &FieldDescriptor) -> String {
    text::value(value, &field.kind())
}

/// Formats an event, or a step on one line.
fn event_text(catalogue: &Catalogue, event: &EncodedEvent) -> String {
    let text = text::event(catalogue, event);
    match event.event == SpecStep::ID {
        true => Vec::from_iter(text.lines().map(str::trim)).join(" "),
        false => text,
    }
}

/// Formats a refusal with its status code.
fn refusal_text(catalogue: &Catalogue, refusal: &Refusal) -> String {
    let message = text::refusal(catalogue, refusal);
    if refusal.kind.is_empty() { message } else { format!("{} {message}", refusal.code.name()) }
}

/// A pair of aligned events, with their positions in the expected and the actual list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pair {
    Both(usize, usize),
    Missing(usize),
    Extra(usize),
}

/// Aligns two lists of events with the minimum edit distance. A missing, extra or changed event
/// costs 1; a pair of different types costs 3, more than one missing and one extra event.
fn aligned(expected: &[EncodedEvent], got: &[EncodedEvent]) -> Vec<Pair> {
    if expected.len() * got.len() > ALIGNED_PAIRS_MAX {
        let both = expected.len().min(got.len());
        let pairs = (0..both).map(|at| Pair::Both(at, at));
        return pairs
            .chain((both..expected.len()).map(Pair::Missing))
            .chain((both..got.len()).map(Pair::Extra))
            .collect();
    }
    let cost = |left: &EncodedEvent, right: &EncodedEvent| match () {
        () if left == right => 0,
        () if left.event == right.event => 1,
        () => 3,
    };
    // costs[i][j] is the cost of aligning expected[i..] with got[j..].
    let mut costs = vec![vec![0_usize; got.len() + 1]; expected.len() + 1];
    for i in (0..=expected.len()).rev() {
        for j in (0..=got.len()).rev() {
            let both = (i < expected.len() && j < got.len())
                .then(|| costs[i + 1][j + 1] + cost(&expected[i], &got[j]));
            let missing = (i < expected.len()).then(|| costs[i + 1][j] + 1);
            let extra = (j < got.len()).then(|| costs[i][j + 1] + 1);
            costs[i][j] = [both, missing, extra].into_iter().flatten().min().unwrap_or(0);
        }
    }
    let (mut i, mut j, mut pairs) = (0, 0, Vec::new());
    while i < expected.len() || j < got.len() {
        if i < expected.len()
            && j < got.len()
            && costs[i][j] == costs[i + 1][j + 1] + cost(&expected[i], &got[j])
        {
            pairs.push(Pair::Both(i, j));
            (i, j) = (i + 1, j + 1);
        } else if i < expected.len() && costs[i][j] == costs[i + 1][j] + 1 {
            pairs.push(Pair::Missing(i));
            i += 1;
        } else {
            pairs.push(Pair::Extra(j));
            j += 1;
        }
    }
    pairs
}
