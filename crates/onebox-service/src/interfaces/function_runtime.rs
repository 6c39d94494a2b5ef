//! The interface between the execution of requests and a WebAssembly runtime.
//! docs/reference/function-abi.md describes the same interface as a module sees it.

use std::fmt;
use std::sync::Arc;

/// The hash of a module. It is displayed with its first 12 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ModuleId(pub [u8; 32]);

impl ModuleId {
    /// Hashes the binary encoding of a module.
    pub fn of(code: &[u8]) -> ModuleId {
        ModuleId(blake3::hash(code).into())
    }
}

impl fmt::Display for ModuleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..6].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// A compiled module, or the reason why the module is invalid.
pub type Compiled = Result<Arc<dyn Program>, String>;

/// Compiles modules, and caches the results.
pub trait Runtime: Send + Sync {
    /// Returns the cached result for a module.
    fn find(&self, id: ModuleId) -> Option<Compiled>;

    /// Verifies and compiles a module, unless the result is cached. Can take seconds.
    ///
    /// # Errors
    /// The reason why the module is invalid.
    fn compile(&self, code: &[u8]) -> Compiled;

    /// Returns true if a request must not compile a module, because another thread does.
    fn compiles_in_background(&self) -> bool;
}

/// A compiled module. Each call begins with the same memory and globals.
pub trait Program: Send + Sync {
    /// Returns the hash of the module.
    fn id(&self) -> ModuleId;

    /// Returns the exported functions.
    fn exports(&self) -> &[Export];

    /// Returns the size of the memory at the beginning of a call.
    fn memory_bytes(&self) -> usize;

    /// Returns the receiver of traces, if calls are traced.
    fn tracer(&self) -> Option<fn(&str)>;

    /// Calls an export.
    fn call(&self, call: &Call<'_>, host: &mut dyn Host) -> Ended;
}

/// An exported function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Export {
    /// The name.
    pub name: String,
    /// True if the function has the type of a method or a batch function.
    pub is_entry: bool,
}

/// The argument and the limits of a call.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The name of the export.
    pub export: &'a str,
    /// The length of the request.
    pub input_bytes: usize,
    /// The limit of fuel.
    pub fuel: u64,
    /// The limit of memory.
    pub memory_bytes: u32,
}

/// The end of a call.
#[derive(Debug, Clone, Default)]
pub struct Ended {
    /// The used fuel.
    pub fuel: u64,
    /// `None` if the export has returned.
    pub stop: Option<Stop>,
    /// The call stack at the stop, as the end of a sentence. Only an interpreter provides it.
    pub stack: String,
}

/// The reason why an export did not return.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// The host has ended the call.
    ByHost,
    /// The call has used all its fuel.
    OutOfFuel,
    /// The call needs more memory than its limit.
    OutOfMemory,
    /// The module has a bug. Contains a description.
    Trap(String),
}

/// Executes the imports of one call.
pub trait Host {
    /// Returns the result of the import, or `None` to end the call.
    fn call(&mut self, import: Import<'_>) -> Option<i64>;
}

/// A call of an import, with its parts of the module's memory.
#[derive(Debug)]
#[expect(missing_docs, reason = "docs/reference/function-abi.md describes each import")]
pub enum Import<'m> {
    /// Contains the memory from the pointer to its end. The result is the number of copied bytes.
    Take(&'m mut [u8]),
    Output(&'m [u8]),
    Get {
        table: u32,
        index: u32,
        key: &'m [u8],
    },
    Scan {
        direction: crate::keyspace::Direction,
        table: u32,
        index: u32,
        from: &'m [u8],
        to: &'m [u8],
    },
    Next {
        cursor: u32,
    },
    Close {
        cursor: u32,
    },
    Record {
        event: u32,
        message: &'m [u8],
    },
    NewId,
    Now,
    Caller,
    HasRole(&'m [u8]),
    Random,
    CanvasRead {
        canvas: u32,
        address: u64,
        bytes: &'m mut [u8],
    },
    CanvasWrite {
        canvas: u32,
        address: u64,
        bytes: &'m [u8],
    },
    CanvasWipe {
        canvas: u32,
        first: u64,
        last: u64,
    },
    CanvasProtect {
        canvas: u32,
        first: u64,
        last: u64,
        protection: u32,
    },
    CanvasNextPage {
        canvas: u32,
        page: u64,
    },
    Log(&'m [u8]),
    Refuse {
        name: &'m [u8],
        message: &'m [u8],
    },
    Reject {
        code: u32,
        text: &'m [u8],
    },
    Fail(&'m [u8]),
    Builtin,
}
