//! The Luau interpreter of one thread, and its limits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Error, Lua, LuaOptions, MultiValue, StdLib, Table, Value, VmState};
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use rustix::time::{ClockId, clock_gettime};

use crate::{ScriptError, convert};

/// The largest number of steps in a run of a script. Each function call, each return and each
/// repetition of a loop is a step. A library function takes more steps if its arguments are large.
pub(crate) const STEPS_MAX: usize = 20_000;
/// The processor time of a run. Operators take no steps, and are slow on long texts.
const TIME_MAX: Duration = Duration::from_millis(500);

/// The time between two readings of the processor time, each of which is a system call.
const TIME_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The size of the arguments for which a library function takes one more step: the bytes of texts,
/// and the elements of tables.
const SIZE_PER_STEP: usize = 64;
/// The product of the lengths of a text and a pattern for which each later step counts once more.
const PATTERN_WORK_PER_STEP: usize = 4_096;
/// The bytes that a script can allocate in a run. No memory is freed during a run. The limit thus
/// counts all allocations, and also bounds the time for copying text.
pub(crate) const ALLOCATED_MAX: usize = 512 * 1024;
/// The memory is freed when finished runs have left more than this number of bytes.
const GARBAGE_MAX: usize = 4 * 1024 * 1024;
/// The longest text of a refusal or an error, in bytes.
const TEXT_BYTES_MAX: usize = 1_000;
/// The largest total size of compiled scripts in bytes, before all are forgotten.
const COMPILED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Removes the limit of the interpreter's memory.
const NO_LIMIT: usize = 0;
/// The name of a script in the interpreter's error messages.
const CHUNK: &str = "script";

/// Functions of Luau that scripts must not have: they load code, print, or depend on something else
/// than the input.
const REMOVED: [&str; 9] = [
    "collectgarbage",
    "gcinfo",
    "getfenv",
    "loadstring",
    "newproxy",
    "print",
    "require",
    "setfenv",
    "_G",
];

/// Functions of the libraries that scripts must not have: random numbers, and `table.move`, whose
/// work depends on the numbers in its arguments, so that [`count_work`] cannot measure it.
const REMOVED_FROM_LIBRARIES: [(&str, &str); 4] =
    [("math", "random"), ("math", "randomseed"), ("math", "noise"), ("table", "move")];

/// The descriptors of the input and the output of a hook.
type HookTypes = (MessageDescriptor, MessageDescriptor);

/// The steps of a run.
#[derive(Default)]
struct Steps {
    taken: Cell<usize>,
    /// Added to each step of the interpreter. One step of pattern matching can compare the whole
    /// text with the whole pattern. The iterator of `gmatch` does so at any later time.
    surcharge: Cell<usize>,
    check_time_at: Cell<Duration>,
    /// The processor time of the thread at the first check.
    first_time: Cell<Option<Duration>>,
    is_late: Cell<bool>,
}

impl Steps {
    fn restart(&self) {
        self.taken.set(0);
        self.surcharge.set(0);
        self.check_time_at.set(read(ClockId::Monotonic) + TIME_CHECK_INTERVAL);
        self.first_time.set(None);
        self.is_late.set(false);
    }

    fn check_time(&self) -> mlua::Result<()> {
        let now = read(ClockId::Monotonic);
        if now >= self.check_time_at.get() {
            let time = read(ClockId::ThreadCPUTime);
            let first = self.first_time.get().unwrap_or(time);
            self.first_time.set(Some(first));
            self.check_time_at.set(now + TIME_CHECK_INTERVAL);
            self.is_late.set(time - first > TIME_MAX);
        }
        if self.is_late.get() { Err(Error::runtime("too much time")) } else { Ok(()) }
    }
}

fn read(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().expect("these clocks are not negative")
}

pub(crate) struct Engine {
    lua: Lua,
    /// The metatable of each script's variables. It makes the standard functions visible.
    metatable: Table,
    /// The steps of the current run.
    steps: Rc<Steps>,
    /// The memory of the interpreter without any script, in bytes.
    own_bytes: usize,
    /// The text with which the current script refused its request.
    refusal: Rc<RefCell<Option<String>>>,
    /// Compiled scripts by the hash of their source.
    compiled: BTreeMap<u128, Vec<u8>>,
    compiled_bytes: usize,
    /// The descriptors of each hook, by the name of its input.
    hook_types: BTreeMap<&'static str, HookTypes>,
}

impl Engine {
    pub(crate) fn new() -> Result<Engine, ScriptError> {
        let (steps, refusal) = (Rc::default(), Rc::new(RefCell::new(None)));
        let (lua, metatable) = interpreter(&steps, &refusal)
            .map_err(|error| ScriptError::failed(error.to_string()))?;
        let own_bytes = lua.used_memory();
        Ok(Engine {
            lua,
            own_bytes,
            metatable,
            steps,
            refusal,
            compiled: BTreeMap::new(),
            compiled_bytes: 0,
            hook_types: BTreeMap::new(),
        })
    }

    /// Returns the descriptors of a hook.
    pub(crate) fn hook_types(
        &mut self,
        input: &'static str,
        output: &'static str,
        pool: impl FnOnce() -> DescriptorPool,
    ) -> HookTypes {
        let find = || {
            let pool = pool();
            let find = |name| {
                pool.get_message_by_name(name).expect("the schema has the messages of a hook")
            };
            (find(input), find(output))
        };
        self.hook_types.entry(input).or_insert_with(find).clone()
    }

    /// Runs a script. Returns `None` if it returned nothing.
    pub(crate) fn run(
        &mut self,
        source: &str,
        input: &DynamicMessage,
        output: &MessageDescriptor,
    ) -> Result<Option<DynamicMessage>, ScriptError> {
        self.steps.restart();
        self.refusal.take();
        self.lua.gc_stop();
        let result = self.call(source, input);
        let _ = self.lua.set_memory_limit(NO_LIMIT);
        self.lua.gc_restart();
        if self.lua.used_memory() > self.own_bytes + GARBAGE_MAX {
            let _ = self.lua.gc_collect();
        }
        // A script can catch these errors and go on, but its result is ignored.
        if let Some(text) = self.refusal.take() {
            return Err(ScriptError::Refused(text));
        }
        if self.steps.taken.get() > STEPS_MAX || self.steps.is_late.get() {
            let message = match self.steps.is_late.get() {
                true => format!("it took more than {} ms of processor time", TIME_MAX.as_millis()),
                false => format!("it took more than {STEPS_MAX} steps"),
            };
            let line = result.err().and_then(|error| failure(&error).0);
            return Err(ScriptError::Failed { line, message });
        }
        let returned = result.map_err(|error| {
            let (line, message) = failure(&error);
            ScriptError::Failed { line, message }
        })?;
        convert::check_size(&returned).map_err(ScriptError::failed)?;
        match returned {
            Value::Nil => Ok(None),
            value => convert::from_lua(&value, output).map(Some).map_err(|problem| {
                let message = format!("its result is not a {}: {problem}", output.name());
                ScriptError::failed(shortened(message))
            }),
        }
    }

    /// Returns the steps of the last run.
    pub(crate) fn steps_taken(&self) -> usize {
        self.steps.taken.get().min(STEPS_MAX)
    }

    fn call(&mut self, source: &str, input: &DynamicMessage) -> mlua::Result<Value> {
        let variables = self.lua.create_table()?;
        variables.set("input", convert::to_lua(&self.lua, input)?)?;
        variables.set_metatable(Some(self.metatable.clone()))?;
        let hash = xxhash_rust::xxh3::xxh3_128(source.as_bytes());
        if !self.compiled.contains_key(&hash) {
            let code = compiler().compile(source)?;
            self.compiled_bytes += code.len();
            if self.compiled_bytes > COMPILED_BYTES_MAX {
                self.compiled.clear();
                self.compiled_bytes = code.len();
            }
            self.compiled.insert(hash, code);
        }
        self.lua.set_memory_limit(self.lua.used_memory() + ALLOCATED_MAX)?;
        self.lua
            .load(&self.compiled[&hash][..])
            .set_mode(ChunkMode::Binary)
            .set_name(format!("={CHUNK}"))
            .set_environment(variables)
            .call(())
    }
}

fn compiler() -> Compiler {
    Compiler::new().set_optimization_level(1).set_debug_level(1)
}

/// Compiles a script, to find syntax errors.
pub(crate) fn compile(source: &str) -> Result<Vec<u8>, ScriptError> {
    compiler().compile(source).map_err(|error| {
        let (line, message) = failure(&error);
        ScriptError::Failed { line, message }
    })
}

/// Returns an interpreter with the functions that scripts may use, and the metatable that makes
/// these functions visible.
fn interpreter(
    steps: &Rc<Steps>,
    refusal: &Rc<RefCell<Option<String>>>,
) -> mlua::Result<(Lua, Table)> {
    let libraries = StdLib::TABLE | StdLib::STRING | StdLib::UTF8 | StdLib::BIT | StdLib::MATH;
    let lua = Lua::new_with(libraries, LuaOptions::default())?;
    let globals = lua.globals();
    for name in REMOVED {
        globals.set(name, Value::Nil)?;
    }
    for (library, name) in REMOVED_FROM_LIBRARIES {
        globals.get::<Table>(library)?.set(name, Value::Nil)?;
    }
    hide_addresses(&lua, &globals.get("string")?)?;
    for library in ["string", "table", "utf8"] {
        count_work(&lua, &globals.get(library)?, steps)?;
    }
    // The original function returns the address of a table, which differs in each run.
    let to_string = |value: Value| match value {
        Value::Table(_) | Value::Function(_) => Ok(value.type_name().to_owned()),
        value => value.to_string(),
    };
    globals.set("tostring", lua.create_function(move |_, value| to_string(value))?)?;
    let refused = Rc::clone(refusal);
    let refuse = lua.create_function(move |_, text: String| -> mlua::Result<()> {
        *refused.borrow_mut() = Some(shortened(text));
        Err(Error::runtime("the script refused the request"))
    })?;
    globals.set("refuse", refuse)?;
    let steps = Rc::clone(steps);
    lua.set_interrupt(move |_| {
        count_steps(&steps, 1 + steps.surcharge.get())?;
        steps.check_time()?;
        Ok(VmState::Continue)
    });
    let metatable = lua.create_table()?;
    metatable.set("__index", &globals)?;
    metatable.set("__metatable", false)?;
    lua.sandbox(true)?;
    Ok((lua, metatable))
}

/// Makes `string.format`, and with it each interpolation, write a table without its address.
fn hide_addresses(lua: &Lua, library: &Table) -> mlua::Result<()> {
    let format: mlua::Function = library.get("format")?;
    let hiding = lua.create_function(move |lua, mut arguments: MultiValue| {
        for argument in arguments.iter_mut() {
            let metatable = argument.as_table().and_then(Table::metatable);
            let has_own_text = metatable
                .is_some_and(|it| it.raw_get("__tostring").is_ok_and(|it: Value| !it.is_nil()));
            if matches!(argument, Value::Table(_) | Value::Function(_)) && !has_own_text {
                *argument = Value::String(lua.create_string(argument.type_name())?);
            }
        }
        format.call::<MultiValue>(arguments)
    })?;
    library.set("format", hiding)
}

/// Replaces the functions of a library by functions that count steps for the size of their
/// arguments. Without them, one call with long texts or tables could run for a long time.
fn count_work(lua: &Lua, library: &Table, steps: &Rc<Steps>) -> mlua::Result<()> {
    let values = library.pairs::<String, Value>().collect::<mlua::Result<Vec<_>>>()?;
    let functions = values.into_iter().filter_map(|(name, value)| match value {
        Value::Function(function) => Some((name, function)),
        _ => None,
    });
    for (name, function) in functions {
        let steps = Rc::clone(steps);
        let function_name = name.clone();
        let counted = lua.create_function(move |_, arguments: MultiValue| {
            let sizes = arguments.iter().map(|argument| match argument {
                Value::String(text) => text.as_bytes().len(),
                Value::Table(table) => table.raw_len(),
                _ => 0,
            });
            let product = sizes.clone().take(2).map(|size| size.max(1)).product::<usize>();
            let is_search = ["find", "match", "gmatch", "gsub"].contains(&&function_name[..]);
            if is_search && !arguments.front().is_some_and(Value::is_table) {
                steps.surcharge.set(steps.surcharge.get().max(product / PATTERN_WORK_PER_STEP));
            }
            let work = match &function_name[..] {
                // These search one text in another.
                "find" | "split" => product,
                "sort" => sizes.sum::<usize>() * SIZE_PER_STEP,
                _ => sizes.sum(),
            };
            count_steps(&steps, work / SIZE_PER_STEP)?;
            function.call::<MultiValue>(arguments)
        })?;
        library.set(name, counted)?;
    }
    Ok(())
}

fn count_steps(steps: &Steps, more: usize) -> mlua::Result<()> {
    steps.taken.set(steps.taken.get().saturating_add(more));
    match steps.taken.get() > STEPS_MAX {
        true => Err(Error::runtime("too many steps")),
        false => Ok(()),
    }
}

fn shortened(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

/// Returns the line and the text of an error, without the interpreter's stack trace.
fn failure(error: &Error) -> (Option<u32>, String) {
    let text = match error {
        Error::RuntimeError(text) | Error::MemoryError(text) => text.clone(),
        // The message begins with the line.
        Error::SyntaxError { message, .. } => format!(":{}", message.trim_start_matches(':')),
        Error::CallbackError { traceback, cause } => {
            let (line, message) = failure(cause);
            return (line.or_else(|| first_line_number(traceback)), message);
        }
        other => other.to_string(),
    };
    if matches!(error, Error::MemoryError(_)) {
        return (None, format!("it used more than {ALLOCATED_MAX} bytes of memory"));
    }
    let first = text.lines().next().unwrap_or_default();
    let message = first.split_once(": ").filter(|(place, _)| line_number(place).is_some());
    let message = message.map_or(first, |(_, message)| message).to_owned();
    (first_line_number(&text), shortened(message))
}

/// Returns the first line number of the script in an error message.
fn first_line_number(text: &str) -> Option<u32> {
    text.split([' ', '\n', '\t']).find_map(line_number)
}

/// Returns the line number in a place like `script:7` or `:7:`.
fn line_number(place: &str) -> Option<u32> {
    let place = place.trim_end_matches(':');
    let (before, line) = place.rsplit_once(':')?;
    (before.is_empty() || before.ends_with(CHUNK)).then(|| line.parse().ok()).flatten()
}
