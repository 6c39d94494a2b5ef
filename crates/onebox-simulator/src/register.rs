//! The register workload: a small service with registers, and random writes, conditional writes and
//! reads. The correct behavior of the service is simple, so every response can be checked for
//! linearizability.

pub(crate) mod notes;
mod stamps;
mod tables;

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use onebox_service::added_index::AddedIndex;
use onebox_service::compaction::{Compact, CompactionRule, Compactor, rule_of};
use onebox_service::keyspace::pack_onto;
use onebox_service::migration::{Conversion, Kind};
use onebox_service::mutant::mutant;
use onebox_service::{
    Apply, BadRequest, Code, Duration, Event, EventId, EventInfo, Feature, Lifetime, Method,
    MethodId, MethodInfo, Missed, Outcome, Read, Reader, Refusal, Request, Row, Rows, Schema,
    Service, Spec, Table, Tx, refuse,
};
use prost::Message;

use self::tables::{CONVERTED_IN, REBUILT_IN};
use crate::capabilities::{Capability, Mix};
use crate::endless::{never_return, never_return_during_faults};
use crate::linearizability::{self, Model, Verdict};
use crate::plan::Options;
use crate::random::Random;
use crate::workload::{Call, CallResult, Operation, Workload};

const WRITE: MethodId = MethodId(0);
const WRITE_IF: MethodId = MethodId(1);
const READ: MethodId = MethodId(2);
/// A write whose feature never returns.
const ENDLESS: MethodId = MethodId(3);
/// Sets or cancels a timer.
const LATER: MethodId = MethodId(4);
/// The number of different timers.
const TIMERS: u64 = 16;
/// The longest time until a timer is due, in milliseconds.
const TIMER_MILLIS_MAX: u64 = 8_000;
/// Milliseconds by which a timer may be set in the past.
const TIMER_MILLIS_PAST: i64 = 500;
/// The interval of repeating timers, in seconds.
const INTERVAL_SECONDS: i64 = 2;
/// A repeating timer cancels itself at one in so many of its times.
const TIMER_ENDS_ONE_IN: u64 = 16;
/// One in so many timers sends notes.
const TIMER_SENDS_ONE_IN: u64 = 4;
/// The first timer whose request never returns.
const ENDLESS_TIMERS: u64 = 1 << 32;
/// The number of registers.
const REGISTERS: u64 = 6;
/// A conditional write requires a certain remainder of the current value by this divisor.
const DIVISOR: u64 = 3;
/// One of this many writes records an event that ends the way back of a migration.
const NEW_EVENT_ONE_IN: u64 = 700;
/// The largest number of search steps for the history of one register.
const STEPS_MAX: u64 = 20_000_000;

/// The request of every method.
#[derive(Clone, PartialEq, Message)]
struct Register {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    value: u64,
    /// The required remainder of the current value, for a conditional write.
    #[prost(uint64, tag = "3")]
    remainder: u64,
}

/// The response of every method: the value before the request, 0 if there was none.
#[derive(Clone, Copy, PartialEq, Message)]
struct Value {
    #[prost(uint64, tag = "1")]
    value: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Cell {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    value: u64,
    /// The number of writes. Maintained since version 2 of apply.
    #[prost(uint64, tag = "3")]
    writes: u64,
}

/// The request of a timer.
#[derive(Clone, Copy, PartialEq, Message)]
struct Fired {
    #[prost(uint64, tag = "1")]
    timer: u64,
}

/// The method that a timer calls. It writes a register that no client uses.
struct Fire;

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

impl Request for Fired {
    type Method = Fire;
    const NAME: &'static str = "register.v1.Fired";
}

/// An index whose entries never move. Only the fill adds the entries of older rows.
const BY_KEY: u32 = 1;
/// An index whose entries move with each write, also during the fill.
const BY_VALUE: u32 = 2;

impl Row for Cell {
    const TABLE: u32 = 1;
    const NAME: &'static str = "cells";
    const INDEXED: bool = true;
    const ADDED_INDEXES: &'static [AddedIndex] = &[
        AddedIndex::of::<Cell>(BY_KEY, "by_key", 2),
        AddedIndex::of::<Cell>(BY_VALUE, "by_value", 2),
    ];
    const LIFETIME: Lifetime = Lifetime {
        replaced_in: Some(CONVERTED_IN),
        conversion: Some(Conversion::of::<Cell>()),
        ..Lifetime::UNLIMITED
    };
    fn pack_key(&self, out: &mut Vec<u8>) {
        pack_onto(&self.key, out);
    }
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        for (index, field) in [(BY_KEY, self.key), (BY_VALUE, self.value)] {
            let mut fields = Vec::new();
            pack_onto(&field, &mut fields);
            each(index, false, fields);
        }
    }
}

/// Reads a register, through the added index as soon as that index is complete.
fn find_cell(read: &dyn Read, key: u64) -> Option<Cell> {
    let cells = Table::<Cell>::new(read);
    if cells.is_complete(BY_KEY) {
        cells.starting_with(BY_KEY, &key).next()
    } else {
        cells.get(&key)
    }
}

/// A register was written.
#[derive(Clone, Copy, PartialEq, Message)]
struct Written {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    value: u64,
}

impl Event for Written {
    const ID: EventId = EventId(1);
    const NAME: &'static str = "Written";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Apply for Written {
    fn apply(self, rows: &mut Rows<'_>) {
        let writes = match rows.version() {
            CONVERTED_IN.. => return tables::write(rows, self.key, self.value),
            1 => 0,
            _ => find_cell(rows, self.key).map_or(0, |cell| cell.writes) + 1,
        };
        rows.put(&Cell { key: self.key, value: self.value, writes });
    }
}

impl Compact for Written {
    /// Version 1 needs only the last write. Later versions count all writes.
    fn compact(self, stream: &mut Compactor<'_>) {
        match stream.version() {
            version if version == 1 || mutant("compaction rule drops a counted write") => {
                stream.group(0, &self.key).keep_only(&self);
            }
            version => stream.group(version as u8, &self.key).push(&self),
        }
    }
}

/// A register was written that had a value before. Recorded since version 2 of apply.
#[derive(Clone, Copy, PartialEq, Message)]
struct Replaced {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(uint64, tag = "2")]
    value: u64,
    #[prost(uint64, tag = "3")]
    before: u64,
    /// The version of apply that the event needs, or 0.
    #[prost(uint32, tag = "4")]
    since_version: u32,
}

impl Event for Replaced {
    const ID: EventId = EventId(2);
    const NAME: &'static str = "Replaced";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
    fn needed_version(&self) -> u32 {
        self.since_version
    }
}

impl Apply for Replaced {
    fn apply(self, rows: &mut Rows<'_>) {
        Written { key: self.key, value: self.value }.apply(rows);
    }
}

impl Compact for Replaced {
    fn compact(self, stream: &mut Compactor<'_>) {
        Written { key: self.key, value: self.value }.compact(stream);
    }
}

const fn method(name: &'static str, read_only: bool) -> MethodInfo {
    MethodInfo {
        name,
        read_only,
        allow: &[],
        routes: &[],
        request: "Register",
        response: "Value",
        limits: &onebox_service::MethodLimits::DEFAULT,
        function: None,
    }
}

static SCHEMA: Schema = Schema {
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

struct Registers {
    schema: &'static Schema,
    followed: &'static [(&'static str, &'static str)],
    oldest_version: u32,
    newest_version: u32,
    /// Used only by a mutant.
    applied: AtomicU64,
}

/// Returns a service of another name that follows the notes of a service.
pub(crate) fn follower_of(service: &'static str) -> Arc<dyn Service> {
    let followed = Vec::leak(vec![(service, notes::FOLLOWED_EVENT)]);
    Arc::new(Registers { schema: &OF_FOLLOWER, followed, ..Registers::of_versions(1..=1) })
}

impl Registers {
    fn of_versions(versions: RangeInclusive<u32>) -> Registers {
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
            let fired = Fired { timer: request.key };
            if request.value == 0 {
                tx.cancel(&fired);
            } else {
                let first =
                    tx.now() + Duration::from_millis(request.value as i64 - TIMER_MILLIS_PAST);
                let interval = Duration::from_secs(INTERVAL_SECONDS);
                match request.remainder {
                    0 => tx.schedule(first, &fired),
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

/// Random requests to the registers. Each write has a different value, so a read identifies the
/// write that it saw.
#[derive(Debug, Default)]
pub struct RegisterWorkload {
    last_value: u64,
    migration: Option<Kind>,
    has_functions: bool,
    has_endless_timers: bool,
    /// The active module.
    module: Option<usize>,
}

impl RegisterWorkload {
    /// Returns a workload whose upgrade replaces tables.
    pub fn with_migration(kind: Kind) -> RegisterWorkload {
        RegisterWorkload { migration: Some(kind), ..RegisterWorkload::default() }
    }

    /// Returns a workload that offers the capabilities which the seed draws. The seed also draws
    /// the kind of a migration, unless it is given.
    pub fn for_run(options: &Options, kind: Option<Kind>) -> RegisterWorkload {
        let mix = Mix::draw(options);
        let drawn =
            Random::stream(options.seed, "migration", 0).choose(&[Kind::Conversion, Kind::Rebuild]);
        let migration = kind.or(mix.has(Capability::Migration).then_some(drawn));
        let has_functions = mix.has(Capability::Functions);
        let has_endless_timers = Random::stream(options.seed, "endless timers", 0).one_in(2);
        RegisterWorkload {
            migration,
            has_functions,
            has_endless_timers,
            ..RegisterWorkload::default()
        }
    }

    fn newest_version(&self) -> u32 {
        match self.migration {
            None => 2,
            Some(Kind::Conversion) => CONVERTED_IN,
            Some(Kind::Rebuild) => REBUILT_IN,
        }
    }
}

impl Workload for RegisterWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Registers::of_versions(self.newest_version() - 1..=self.newest_version()))
    }

    fn previous_build(&self) -> Option<Arc<dyn Service>> {
        let previous = self.newest_version() - 1;
        Some(Arc::new(Registers::of_versions(previous..=previous)))
    }

    fn modules(&self) -> Vec<&'static [u8]> {
        stamps::MODULES.into_iter().filter(|_| self.has_functions).collect()
    }

    fn set_module(&mut self, _: MethodId, module: Option<usize>) {
        self.module = module;
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        match call.method != stamps::STAMP || response.starts_with(&stamps::result(self.module).1) {
            true => Ok(()),
            false => Err(format!("module {:?} does not respond {response:?}", self.module)),
        }
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        if random.one_in(40) {
            return notes::call(notes::SEND, random);
        }
        if self.has_functions && random.one_in(16) {
            return Call {
                method: stamps::STAMP,
                body: vec![],
                read_only: false,
                always_writes: true,
            };
        }
        self.last_value += 1;
        let (key, value) = (random.below(REGISTERS), self.last_value);
        let (method, register) = match random.below(11) {
            10 => {
                let delay = if random.one_in(4) { 0 } else { 1 + random.below(TIMER_MILLIS_MAX) };
                let repeats = if random.one_in(8) { 1 + random.below(2) } else { 0 };
                (LATER, Register { key: random.below(TIMERS), value: delay, remainder: repeats })
            }
            0..3 => (READ, Register { key, value: 0, remainder: 0 }),
            3..6 => (WRITE_IF, Register { key, value, remainder: random.below(DIVISOR) }),
            _ => (WRITE, Register { key, value, remainder: 0 }),
        };
        Call {
            method,
            body: register.encode_to_vec(),
            read_only: method == READ,
            // To cancel a timer that does not exist writes nothing.
            always_writes: method != READ && (method != LATER || register.value > 0),
        }
    }

    fn followed_event(&mut self, random: &mut Random) -> Option<Call> {
        Some(notes::call(notes::FOLLOW, random))
    }

    fn ineffective_call(&mut self, random: &mut Random) -> Option<Call> {
        // No remainder is as large as the divisor.
        let register = Register { key: random.below(REGISTERS), value: 0, remainder: DIVISOR };
        Some(Call {
            method: WRITE_IF,
            body: register.encode_to_vec(),
            read_only: false,
            always_writes: false,
        })
    }

    fn endless_call(&mut self, random: &mut Random) -> Option<Call> {
        self.last_value += 1;
        let (method, key, value) = match self.has_endless_timers && random.one_in(2) {
            true => (LATER, ENDLESS_TIMERS + self.last_value, 1),
            false => (ENDLESS, random.below(REGISTERS), self.last_value),
        };
        let body = Register { key, value, remainder: 0 }.encode_to_vec();
        Some(Call { method, body, read_only: false, always_writes: false })
    }

    fn check_state(&self, reader: &Reader<'_>) -> Result<(), String> {
        if self.migration.is_some() {
            tables::check(reader)?;
        }
        if reader.version() >= CONVERTED_IN {
            return Ok(());
        }
        let cells = Table::<Cell>::new(reader);
        for index in [BY_KEY, BY_VALUE].into_iter().filter(|index| cells.is_complete(*index)) {
            let mut expected: Vec<Cell> = cells.all().collect();
            expected.sort_by_key(|cell| if index == BY_KEY { cell.key } else { cell.value });
            let found: Vec<Cell> = cells.starting_with(index, &()).collect();
            if found != expected {
                return Err(format!(
                    "index {index} has the rows {found:?} instead of {expected:?}"
                ));
            }
        }
        Ok(())
    }

    fn check_history(&self, operations: &[Operation]) -> Result<u64, String> {
        let mut undecided = 0;
        for key in 0..REGISTERS {
            let of_key: Vec<_> =
                operations.iter().filter_map(|operation| history_of(operation, key)).collect();
            match linearizability::check(&OneRegister, 0, &of_key, STEPS_MAX) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable { linearized, stuck } => {
                    let next: Vec<String> =
                        stuck.iter().map(|index| format!("{:?}", of_key[*index])).collect();
                    return Err(format!(
                        "register {key}: no order explains the responses; after {} operations, none \
                         of these can be the next one: {}",
                        linearized.len(),
                        next.join("; ")
                    ));
                }
                Verdict::TooHard { .. } => undecided += 1,
            }
        }
        Ok(undecided)
    }
}

/// The information about a register that a response contains.
#[derive(Debug)]
enum Observed {
    /// The request succeeded. The register had this value before.
    Value(u64),
    /// The conditional write was refused, because the register had this value.
    Refused(u64),
}

/// Returns an operation in the form that the linearizability checker needs, or `None` if it
/// concerns another register or proves nothing.
fn history_of(
    operation: &Operation,
    key: u64,
) -> Option<linearizability::Operation<(MethodId, Register), Observed>> {
    let register = Register::decode(&operation.call.body[..])
        .expect("the request was encoded by the workload");
    if register.key != key
        || [ENDLESS, LATER, notes::SEND, stamps::STAMP].contains(&operation.call.method)
    {
        return None;
    }
    let completed = match &operation.result {
        Some((at, CallResult::Done(response))) => {
            let value = Value::decode(&response[..]).expect("a response is a value").value;
            Some((*at, Observed::Value(value)))
        }
        Some((at, CallResult::Refused(refusal))) if refusal.code == Code::FailedPrecondition => {
            let value = refusal.message.parse().expect("the refusal contains the value");
            Some((*at, Observed::Refused(value)))
        }
        // The platform refused it before the service executed it.
        Some((_, CallResult::Refused(_))) => return None,
        Some((_, CallResult::Unknown)) | None if operation.call.method == READ => return None,
        Some((_, CallResult::Unknown)) | None => None,
    };
    Some(linearizability::Operation {
        op: (operation.call.method, register),
        invoked: operation.invoked,
        completed,
    })
}

struct OneRegister;

impl Model for OneRegister {
    type Op = (MethodId, Register);
    type Response = Observed;
    type State = u64;

    fn step(
        &self,
        state: &u64,
        (method, register): &(MethodId, Register),
        response: Option<&Observed>,
    ) -> Option<u64> {
        let fits = |value: u64| match response {
            None => true,
            Some(Observed::Value(observed)) => *observed == value,
            Some(Observed::Refused(_)) => false,
        };
        match *method {
            READ => fits(*state).then_some(*state),
            WRITE_IF if *state % DIVISOR != register.remainder => match response {
                None => Some(*state),
                Some(Observed::Refused(observed)) => (observed == state).then_some(*state),
                Some(Observed::Value(_)) => None,
            },
            _ => fits(*state).then_some(register.value),
        }
    }

    fn observes(&self, (method, _): &(MethodId, Register), response: &Observed) -> bool {
        *method == READ || matches!(response, Observed::Refused(_))
    }
}
