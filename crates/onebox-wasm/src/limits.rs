//! The limits of modules and of the runtime. The schema sets the limits of each method.

use std::num::NonZeroUsize;

/// The functions of a module.
pub const FUNCTIONS_MAX: u32 = 5_000;
/// The parameters of a function.
pub const PARAMETERS_MAX: u32 = 64;
/// The globals of a module. The runtime resets them after each call.
pub const GLOBALS_MAX: u32 = 1_000;
/// The sum over all functions of their blocks times their variables and operands. The time and
/// the memory of a compilation can grow with this product.
pub const COMPLEXITY_MAX: u64 = 4_000_000;
/// The elements of a module's table.
pub const TABLE_ELEMENTS_MAX: usize = 10_000;
/// The memory of a module after its start function.
pub const START_MEMORY_BYTES_MAX: u32 = 64 << 20;
/// The fuel of a module's start function. No request is charged for this fuel, because the need for
/// a new instance depends on the earlier calls of the node.
pub const START_FUEL: u64 = 100_000;
/// The fuel of an import, in addition to one unit for each byte.
pub const IMPORT_FUEL: u64 = 100;
/// The machine stack of a call.
pub const STACK_BYTES_MAX: usize = 256 << 10;
/// The frames in the message of a trap.
pub(crate) const TRAP_FRAMES_MAX: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// The memory of an instance that is reused. A new instance costs less than a larger copy.
pub const RESET_BYTES_MAX: usize = 1 << 20;
/// The instances of a module that wait for their next call.
pub(crate) const IDLE_INSTANCES_MAX: usize = 8;
/// The compiled modules in the cache of a runtime.
pub const CACHED_MODULES_MAX: usize = 256;
