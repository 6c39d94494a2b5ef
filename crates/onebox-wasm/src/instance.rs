//! An instance of a module, and its reset between two calls.
//!
//! Invariant: after a successful reset, the instance equals a new one.

use std::collections::BTreeMap;
use std::fmt;

use onebox_service::function::{Call, Ended, Host, Stop};
use onebox_service::mutant::mutant;
use wasmtime::{
    Error, FrameInfo, Global, InstancePre, Memory, ResourceLimiter, Store, Trap, TypedFunc, Val,
    WasmBacktrace,
};

use crate::imports::HOST;
use crate::limits::{RESET_BYTES_MAX, START_FUEL, START_MEMORY_BYTES_MAX, TABLE_ELEMENTS_MAX};
use crate::verify::GLOBAL_PREFIX;

pub(crate) struct Instance {
    store: Store<Guest>,
    instance: wasmtime::Instance,
    memory: Memory,
    globals: Vec<Global>,
    /// The exports that were called before.
    entries: BTreeMap<String, TypedFunc<u32, ()>>,
}

/// The data of an instance that imports and the limiter use.
pub(crate) struct Guest {
    /// `None` while the start function runs.
    pub(crate) memory: Option<Memory>,
    memory_bytes_max: u32,
}

/// The state of a new instance.
pub(crate) struct Image {
    memory: Vec<u8>,
    globals: Vec<Val>,
}

/// The error with which an import or the limiter ends a call.
#[derive(Debug)]
pub(crate) struct Stopped(pub(crate) Stop);

impl Instance {
    /// Creates an instance, and runs its start function.
    pub(crate) fn start(linked: &InstancePre<Guest>) -> Result<Instance, Stop> {
        let guest = Guest { memory: None, memory_bytes_max: START_MEMORY_BYTES_MAX };
        let mut store = Store::new(linked.module().engine(), guest);
        store.limiter(|guest| guest);
        store.set_fuel(START_FUEL).map_err(stop_of)?;
        let instance = linked.instantiate(&mut store).map_err(stop_of)?;
        check_fuel(&store).map_err(stop_of)?;
        let memory = instance.get_memory(&mut store, "memory").expect("the module exports it");
        store.data_mut().memory = Some(memory);
        let names = linked.module().exports().map(|export| export.name());
        let names = names.filter(|name| name.starts_with(GLOBAL_PREFIX));
        let globals = names.filter_map(|name| instance.get_global(&mut store, name)).collect();
        Ok(Instance { store, instance, memory, globals, entries: BTreeMap::new() })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory.data_size(&self.store)
    }

    /// Returns the current state, unless the memory is too large for a reset.
    pub(crate) fn image(&mut self) -> Option<Image> {
        (self.memory_bytes() <= RESET_BYTES_MAX).then(|| Image {
            memory: self.memory.data(&self.store).to_vec(),
            globals: self.globals.iter().map(|global| global.get(&mut self.store)).collect(),
        })
    }

    pub(crate) fn call(&mut self, call: &Call<'_>, host: &mut dyn Host) -> Ended {
        self.store.data_mut().memory_bytes_max = call.memory_bytes;
        let error = HOST.set(host, || self.call_export(call)).err();
        Ended {
            fuel: call.fuel - self.store.get_fuel().unwrap_or(0),
            stack: error.as_ref().map(stack_of).unwrap_or_default(),
            stop: error.map(stop_of),
        }
    }

    fn call_export(&mut self, call: &Call<'_>) -> Result<(), Error> {
        self.store.set_fuel(call.fuel)?;
        if !self.entries.contains_key(call.export) {
            let entry = self.instance.get_typed_func(&mut self.store, call.export)?;
            self.entries.insert(call.export.to_owned(), entry);
        }
        self.entries[call.export].call(&mut self.store, call.input_bytes as u32)?;
        check_fuel(&self.store)
    }

    /// Returns false if the instance cannot be used again, because its memory has grown.
    pub(crate) fn reset(&mut self, image: &Image) -> bool {
        let memory = self.memory.data_mut(&mut self.store);
        if memory.len() != image.memory.len() {
            return false;
        }
        if !mutant("function keeps its memory") {
            memory.copy_from_slice(&image.memory);
        }
        let mut globals = self.globals.iter().zip(&image.globals);
        globals.all(|(global, value)| global.set(&mut self.store, *value).is_ok())
    }
}

/// wasmtime does not check the fuel at the end of a call.
fn check_fuel(store: &Store<Guest>) -> Result<(), Error> {
    if store.get_fuel()? == 0 { Err(Trap::OutOfFuel.into()) } else { Ok(()) }
}

fn stop_of(error: Error) -> Stop {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(Stopped(stop)), _) => stop.clone(),
        (None, Some(Trap::OutOfFuel)) => Stop::OutOfFuel,
        (None, Some(trap)) => Stop::Trap(trap.to_string()),
        (None, None) => Stop::Trap(format!("{error:#}")),
    }
}

fn stack_of(error: &Error) -> String {
    let describe = |frame: &FrameInfo| match frame.func_name() {
        Some(name) => format!(", in {name:.80}"),
        None => format!(", in function {}", frame.func_index()),
    };
    error.downcast_ref().map_or(&[][..], WasmBacktrace::frames).iter().map(describe).collect()
}

impl ResourceLimiter for Guest {
    fn memory_growing(&mut self, _: usize, bytes: usize, _: Option<usize>) -> Result<bool, Error> {
        match bytes <= self.memory_bytes_max as usize {
            true => Ok(true),
            false => Err(Error::new(Stopped(Stop::OutOfMemory))),
        }
    }

    fn table_growing(&mut self, _: usize, size: usize, _: Option<usize>) -> Result<bool, Error> {
        if size <= TABLE_ELEMENTS_MAX {
            return Ok(true);
        }
        let message = format!("its table has {size} elements; the limit is {TABLE_ELEMENTS_MAX}");
        Err(Error::new(Stopped(Stop::Trap(message))))
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl std::error::Error for Stopped {}
