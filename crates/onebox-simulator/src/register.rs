//! The register workload: a small service with registers, and random writes, conditional writes and
//! reads. The correct behavior of the service is simple, so every response can be checked for
//! linearizability.
//!
//! This file has the requests and the workload. Its folder has the `service` with its parts, and
//! the `model` that checks the responses.

mod cells;
mod model;
pub(crate) mod notes;
pub(crate) mod repairs;
pub(crate) mod service;
mod stamps;
mod tables;
mod timers;

use std::sync::Arc;

use onebox_service::migration::Kind;
use onebox_service::{MethodId, Read, Reader, Service, Table};
use prost::Message;

use self::tables::{CONVERTED_IN, REBUILT_IN};
use crate::plan::Options;
use crate::plan::capabilities::{Capability, Mix};
use crate::random::Random;
use crate::register::cells::{BY_KEY, BY_VALUE, Cell};
use crate::register::model::{OneRegister, history_of};
use crate::register::service::Registers;
use crate::workload::linearizability::{self, Verdict};
use crate::workload::{Call, Operation, Workload};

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
/// The first timer whose request never returns.
const ENDLESS_TIMERS: u64 = 1 << 32;
/// The number of registers.
const REGISTERS: u64 = 6;
/// A conditional write requires a certain remainder of the current value by this divisor.
const DIVISOR: u64 = 3;
/// The largest number of search steps for the history of one register.
const STEPS_MAX: u64 = 20_000_000;

/// The request of every method.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Register {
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
pub(crate) struct Value {
    #[prost(uint64, tag = "1")]
    value: u64,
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
