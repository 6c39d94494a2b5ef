//! The limits of a service in TypeScript.

use std::time::Duration;

use onebox_quickjs::Limits;

/// Bytes of a bundle before compression.
pub(crate) const BUNDLE_CONTENT_BYTES_MAX: usize = 16 << 20;
/// Calls and branches of one request, and of the top level of a script.
const STEPS_MAX: u64 = 5_000_000;
/// Steps of a dry run. They also count for its request, which may need ten dry runs.
pub(crate) const DRY_RUN_STEPS_MAX: u64 = 300_000;
/// Processor time of one request. It ends slow built-in functions.
const TIME_MAX: Duration = Duration::from_millis(500);
/// Bytes that one request allocates at the same time.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// Bytes of stack for one request.
const STACK_BYTES_MAX: usize = 512 << 10;
/// Bytes that the top level of a script leaves on the heap. Each engine holds them twice.
pub(crate) const IMAGE_BYTES_MAX: usize = 8 << 20;
/// Bytes of heap above which an engine is dropped after its request.
pub(crate) const KEPT_HEAP_BYTES_MAX: usize = 8 << 20;
/// Levels of nested messages. Rust decodes no more.
pub(crate) const NESTING_MAX: usize = 100;
/// Bytes of memory for one message from a script. Its parts can refer to the same large value.
pub(crate) const MESSAGE_MEMORY_BYTES_MAX: usize = 64 << 20;
/// Bytes of one input of `URL`, `TextEncoder`, `TextDecoder`, `atob` and `btoa`.
pub(crate) const CONVERTED_BYTES_MAX: usize = 8 << 20;
/// KiB of memory for the hash of one password.
pub(crate) const PASSWORD_MEMORY_KIB_MAX: u64 = 256 << 10;
/// Passes over that memory.
pub(crate) const PASSWORD_PASSES_MAX: u64 = 10;
/// The cost of an imported hash of bcrypt.
pub(crate) const BCRYPT_COST_MAX: u32 = 15;
/// Bytes of the key of a group in a compaction rule.
pub(crate) const GROUP_KEY_BYTES_MAX: usize = 4 << 10;
/// Bytes of the arguments with which `Intl` formats one value.
pub(crate) const LOOKUP_BYTES_MAX: usize = 64 << 10;
/// Results of `Intl` in a journal, up to which it also keeps those from inside `flow.transact`.
pub(crate) const TRANSACTION_LOOKUPS_MAX: usize = 500;
/// Loaded modules that a process keeps.
pub(crate) const LOADED_MODULES_MAX: usize = 16;

pub(crate) const REQUEST: Limits = Limits {
    steps: STEPS_MAX,
    time: TIME_MAX,
    memory_bytes: MEMORY_BYTES_MAX,
    stack_bytes: STACK_BYTES_MAX,
};
/// The step `prepare` has a thread of its own, for slow work.
pub(crate) const PREPARE: Limits =
    Limits { steps: 20 * STEPS_MAX, time: Duration::from_secs(10), ..REQUEST };
/// The step `finish` runs on a network thread.
pub(crate) const FINISH: Limits = Limits { steps: 100_000, ..REQUEST };
/// The function of a repair runs beside the writer, and must end before its request does.
pub(crate) const ONE_OFF: Limits =
    Limits { steps: 4 * STEPS_MAX, time: Duration::from_secs(2), ..REQUEST };
/// The top level of a script has passed these limits at its push, on any processor.
pub(crate) const START: Limits = Limits { time: Duration::from_secs(10), ..REQUEST };
/// The limits of work that must not be refused: a committed event without rows, and a workload.
pub(crate) const GENEROUS: Limits = Limits {
    steps: 100 * STEPS_MAX,
    time: Duration::MAX,
    memory_bytes: usize::MAX,
    stack_bytes: 2 * STACK_BYTES_MAX,
};
