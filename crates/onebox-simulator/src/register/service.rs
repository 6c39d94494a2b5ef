//! The register service: its schema and its methods, written by hand instead of generated.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use onebox_service::compaction::{CompactionRule, rule_of};
use onebox_service::mutant::mutant;
use onebox_service::{
    BadRequest, Code, Duration, Event, EventId, EventInfo, Feature, Method, MethodId, MethodInfo,
    Missed, Outcome, Read, Reader, Refusal, Request, Rows, Schema, Service, Spec, Tx, refuse,
};
use prost::Message;

use crate::register::cells::{Cell, Replaced, Written, find_cell};
use crate::register::tables::{self, CONVERTED_IN};
use crate::register::timers::{Fire, Fired};
use crate::register::{
    DIVISOR, ENDLESS, ENDLESS_TIMERS, LATER, Register, Value, WRITE_IF, notes, stamps,
};
use crate::workload::endless::{never_return, never_return_during_faults};

/// One of this many writes records an event that ends the way back of a migration.
pub(crate) const NEW_EVENT_ONE_IN: u64 = 700;

/// The interval of repeating timers, in seconds.
pub(crate) const INTERVAL_SECONDS: i64 = 2;

/// Milliseconds by which a timer may be set in the past.
pub(crate) const TIMER_MILLIS_PAST: i64 = 500;

const fn method(name: &'static str, read_only: bool) -> MethodInfo {
    MethodInfo {
        name,
        read_only,
        allow: &[],
        is_public: false,
        routes: &[],
        request: "Register",
        response: "Value",
        limits: &onebox_service::MethodLimits::DEFAULT,
        function: None,
    }
}

pub(super) static SCHEMA: Schema = Schema {
    name: "register",
    service: "register.v1.Register",
    methods: &[
        method("Write", false),
        method("WriteIf", false),
        method("Read", true),
        method("Endless", false),
        method("Later", false),
        MethodInfo { request: "register.v1.Fired", ..method("Fire", false) },
        method("Send", false),
        MethodInfo { request: notes::Note::NAME, ..method("Receive", false) },
        MethodInfo { request: notes::FOLLOWED_EVENT, ..method("Follow", false) },
        MethodInfo { function: Some(&stamps::FUNCTION), ..method("Stamp", false) },
    ],
    events: &[
        EventInfo { id: EventId(1), name: "Written" },
        EventInfo { id: EventId(2), name: "Replaced" },
    ],
    refusals: &[],
    tables: &[tables::info::<Cell>()],
    draft: 1,
    descriptors: &[],
};

/// The schema from version 3 on.
static WITH_MIGRATIONS: Schema = Schema { tables: tables::ALL, ..SCHEMA };

/// The schema of the service that follows a simulated one.
static OF_FOLLOWER: Schema = Schema { name: "follower", ..SCHEMA };

pub(crate) struct Registers {
    schema: &'static Schema,
    followed: &'static [(&'static str, &'static str)],
    oldest_version: u32,
    newest_version: u32,
    /// Used only by a mutant.
    applied: AtomicU64,
}

impl Registers {
    pub(crate) fn of_versions(versions: RangeInclusive<u32>) -> Registers {
        let (oldest_version, newest_version) = versions.into_inner();
        let schema = if newest_version >= CONVERTED_IN { &WITH_MIGRATIONS } else { &SCHEMA };
        let (followed, applied) = (&[("source", notes::FOLLOWED_EVENT)], AtomicU64::new(0));
        Registers { schema, followed, oldest_version, newest_version, applied }
    }

    fn value(&self, read: &dyn Read, key: u64) -> u64 {
        let find = if self.newest_version >= CONVERTED_IN { tables::find } else { find_cell };
        find(read, key).map_or(0, |cell| cell.value)
    }
}

impl Service for Registers {
    fn schema(&self) -> &'static Schema {
        self.schema
    }

    fn versions(&self) -> RangeInclusive<u32> {
        self.oldest_version..=self.newest_version
    }

    fn compaction_rule(&self, event: EventId) -> Option<CompactionRule> {
        let rules = [(Written::ID, rule_of::<Written>()), (Replaced::ID, rule_of::<Replaced>())];
        rules.into_iter().find_map(|(id, rule)| (id == event).then_some(rule))
    }

    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        self.followed
    }

    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        if method == ENDLESS {
            never_return(method, request);
        }
        if (notes::SEND..=notes::FOLLOW).contains(&method) {
            return notes::execute(method, tx, request);
        }
        if method == stamps::STAMP {
            let (event, response) = stamps::result(None);
            tx.record(event);
            return Ok(response);
        }
        if method == Fire::ID {
            let fired = Fired::decode(request).expect("the timer has encoded it");
            if fired.timer >= ENDLESS_TIMERS {
                never_return_during_faults(method, request);
            }
            return Fire::run(tx, fired).map(|value| value.encode_to_vec());
        }
        let request = Register::decode(request).expect("the request was encoded by the workload");
        if method == LATER {
            // A node recognizes an endless request by its bytes.
            let detail = if request.key < ENDLESS_TIMERS { request.value % 3 } else { 0 };
            let fired = Fired { timer: request.key, detail };
            if request.value == 0 {
                tx.cancel(&fired);
            } else {
                let first =
                    tx.now() + Duration::from_millis(request.value as i64 - TIMER_MILLIS_PAST);
                let interval = Duration::from_secs(INTERVAL_SECONDS);
                match request.remainder {
                    0 => tx.schedule(first, &fired),
                    _ if fired.follows_calendar() => fired.schedule_on_calendar(tx),
                    1 => tx.schedule_every(first, interval, Missed::Skip, &fired),
                    _ => tx.schedule_every(first, interval, Missed::CatchUp, &fired),
                }
            }
            return Ok(Vec::new());
        }
        let value = self.value(tx, request.key);
        if method == WRITE_IF && value % DIVISOR != request.remainder {
            return refuse(Refusal {
                kind: "Differs",
                ..Refusal::platform(Code::FailedPrecondition, format!("{value}"))
            });
        }
        if tx.version() >= 2 && value != 0 {
            let is_new =
                tx.version() >= CONVERTED_IN && request.value.is_multiple_of(NEW_EVENT_ONE_IN);
            let since_version = if is_new { tx.version() } else { 0 };
            tx.record(Replaced {
                key: request.key,
                value: request.value,
                before: value,
                since_version,
            });
        } else {
            tx.record(Written { key: request.key, value: request.value });
        }
        Ok(Value { value }.encode_to_vec())
    }

    fn query(&self, _: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let request = Register::decode(request).expect("the request was encoded by the workload");
        let value = self.value(reader, request.key);
        Ok(Value { value }.encode_to_vec())
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        if event == Replaced::ID && self.newest_version >= 2 {
            rows.apply(Replaced::decode(bytes).map_err(|error| error.to_string())?);
            return Ok(());
        }
        if event != Written::ID {
            return Err(format!("unknown event {}", event.0));
        }
        let mut written = Written::decode(bytes).map_err(|error| error.to_string())?;
        if mutant("apply is not deterministic") {
            written.value += 1_000_000 * self.applied.fetch_add(1, Ordering::Relaxed);
        }
        rows.apply(written);
        Ok(())
    }

    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!("the register service is only simulated")
    }
    fn request_from_binary(&self, _: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        Ok(body.to_vec())
    }
    fn redact_request<'r>(&self, _: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(request)
    }
    fn redact_response<'r>(&self, _: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(response)
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("the register service is only simulated")
    }
    fn specs(&self) -> Vec<Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!("the register service is only simulated")
    }
}

/// Returns a service of another name that follows the notes of a service.
pub(crate) fn follower_of(service: &'static str) -> Arc<dyn Service> {
    let followed = Vec::leak(vec![(service, notes::FOLLOWED_EVENT)]);
    Arc::new(Registers { schema: &OF_FOLLOWER, followed, ..Registers::of_versions(1..=1) })
}
