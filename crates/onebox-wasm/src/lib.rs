//! Runs functions with wasmtime. `onebox_service::function` defines the effects of their imports.
//!
//! Invariant: the result of a call depends only on the module, the input and the results of its
//! imports. No call sees data of an earlier call.
//!
//! Reading order: `verify` (the modules that are accepted), `program` (calls), `instance` (the
//! reset between two calls), `imports` (pointers and fuel).

mod imports;
mod instance;
pub mod limits;
mod program;
mod verify;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use onebox_service::function::{Compiled, ModuleId, Runtime};
use wasmtime::{Config, Engine, Linker, OperatorCost};

use self::instance::Guest;
use self::limits::{CACHED_MODULES_MAX, STACK_BYTES_MAX, TRAP_FRAMES_MAX};
use self::program::WasmProgram;

/// The configuration of a [`Wasm`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Runs modules in the interpreter Pulley instead of compiling them to machine code. The
    /// message of a failure then contains the call stack.
    pub interprets: bool,
    /// Receives the trace of each call.
    pub tracer: Option<fn(&str)>,
    /// See [`Runtime::compiles_in_background`].
    pub compiles_in_background: bool,
}

/// A runtime with a cache of compiled modules.
pub struct Wasm {
    options: Options,
    linker: Linker<Guest>,
    cache: Mutex<Cache>,
    /// Compilations run one at a time, so that each module is compiled once.
    compiling: Mutex<()>,
}

#[derive(Default)]
struct Cache {
    /// The result for each module, and the value of `uses` at its last use.
    modules: BTreeMap<ModuleId, (Compiled, u64)>,
    uses: u64,
}

static OF_PROCESS: OnceLock<Wasm> = OnceLock::new();

/// Returns the runtime that all services of this process share.
pub fn of_process() -> &'static dyn Runtime {
    OF_PROCESS.get_or_init(|| Wasm::new(Options::default()))
}

/// Sets the options of [`of_process`], unless this runtime exists already.
pub fn configure_process(options: Options) {
    OF_PROCESS.get_or_init(|| Wasm::new(options));
}

impl Wasm {
    /// Creates a runtime.
    ///
    /// # Panics
    /// If wasmtime does not support this machine.
    pub fn new(options: Options) -> Wasm {
        let mut config = Config::new();
        config.consume_fuel(true).cranelift_nan_canonicalization(true);
        // These instructions call into wasmtime, even for a length of 0.
        let mut costs = OperatorCost::new();
        (costs.MemoryGrow, costs.MemoryCopy, costs.MemoryFill) = (200, 10, 10);
        config.operator_cost(costs);
        config.max_wasm_stack(STACK_BYTES_MAX);
        // A memory image would hold a file descriptor for each cached module.
        config.memory_init_cow(false);
        config.wasm_backtrace_max_frames(options.interprets.then_some(TRAP_FRAMES_MAX));
        if options.interprets {
            config.target("pulley64").expect("this build has Pulley");
        }
        let engine = Engine::new(&config).expect("wasmtime supports this machine");
        let linker = imports::linker(&engine).expect("the imports have different names");
        Wasm { options, linker, cache: Mutex::default(), compiling: Mutex::default() }
    }
}

impl Runtime for Wasm {
    fn find(&self, id: ModuleId) -> Option<Compiled> {
        let Cache { modules, uses } = &mut *lock(&self.cache);
        let (compiled, last_use) = modules.get_mut(&id)?;
        *uses += 1;
        *last_use = *uses;
        Some(compiled.clone())
    }

    fn compile(&self, code: &[u8]) -> Compiled {
        let (id, _compiling) = (ModuleId::of(code), lock(&self.compiling));
        if let Some(compiled) = self.find(id) {
            return compiled;
        }
        let compiled: Compiled = WasmProgram::compile(&self.linker, code, self.options.tracer)
            .map(|program| Arc::new(program) as _);
        let Cache { modules, uses } = &mut *lock(&self.cache);
        if modules.len() >= CACHED_MODULES_MAX {
            let oldest = modules.iter().min_by_key(|(_, (_, last_use))| *last_use);
            modules.remove(&oldest.map_or(id, |(oldest, _)| *oldest));
        }
        *uses += 1;
        modules.insert(id, (compiled.clone(), *uses));
        compiled
    }

    fn compiles_in_background(&self) -> bool {
        self.options.compiles_in_background
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
