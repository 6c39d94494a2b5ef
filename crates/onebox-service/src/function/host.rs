//! Executes the imports of one call of a function.
//!
//! Invariant: a function cannot name a key outside of its tenant's tables. It passes only the
//! fields of a key, and this module puts the tenant, the table and the index in front of them.

use super::trace::Trace;
use super::{Call, Ended, Host, Import, Program, Stop};
use crate::author::service::FunctionInfo;
use crate::author::table::{Cursor, Index, row_of_entry};
use crate::author::tx::Access;
use crate::canvas::{CanvasReader, CanvasWriter, Protection};
use crate::storage::key_fields::elements;
use crate::storage::keyspace::{self, Direction};
use crate::values::failure::{Failure, guarded};
use crate::{Bytes, Caller, Code, EventId, Read, Reader, Refusal, Schema, TableInfo, Tx};

/// The cursors that a call has open at the same time.
pub const CURSORS_MAX: usize = 64;
/// The size of an event, a refusal, a response or a write to a canvas.
pub const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The bytes of a function's text that an error or a trace contains.
const TEXT_BYTES_MAX: usize = 1024;
/// The bytes of a key of a function. The budget of a request has a lower limit.
const KEY_BYTES_MAX: usize = 4096;
/// The other codes have a meaning for retries, which a function must not claim.
const REJECTION_CODES: [Code; 7] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::PermissionDenied,
    Code::ResourceExhausted,
    Code::FailedPrecondition,
    Code::OutOfRange,
];

/// Receives the output of a function. An error ends the call.
#[expect(clippy::missing_errors_doc, reason = "the implementation chooses its errors")]
pub trait Output {
    /// Appends bytes.
    fn write(&mut self, bytes: &[u8]) -> Result<(), String>;

    /// Reports that the function has read another row.
    fn count_row(&mut self) -> Result<(), String> {
        Ok(())
    }
}

/// A response.
impl Output for Vec<u8> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        check_size("response", self.len() + bytes.len())?;
        self.extend_from_slice(bytes);
        Ok(())
    }
}

/// The rows that a call can use.
pub(super) enum Scope<'s, 't> {
    Write(&'s mut Tx<'t>),
    Read(&'s Reader<'t>),
}

/// The end of a call that has succeeded.
pub(super) enum Ending {
    Returned,
    Builtin,
}

/// The state of one call.
pub(super) struct Session<'s, 't> {
    schema: &'static Schema,
    /// `None` for a batch function.
    function: Option<&'static FunctionInfo>,
    scope: Scope<'s, 't>,
    pending: Pending<'s>,
    cursors: Vec<Option<Cursor>>,
    output: &'s mut dyn Output,
    trace: Option<Trace>,
    /// The result of the import that has ended the call.
    end: Option<Result<Ending, Failure>>,
}

/// The bytes that the import `take` copies.
enum Pending<'s> {
    Input(&'s [u8]),
    Row(Bytes),
}

impl<'s, 't> Session<'s, 't> {
    pub(super) fn new(
        schema: &'static Schema,
        function: Option<&'static FunctionInfo>,
        scope: Scope<'s, 't>,
        input: &'s [u8],
        output: &'s mut dyn Output,
    ) -> Session<'s, 't> {
        let (pending, cursors) = (Pending::Input(input), Vec::new());
        Session { schema, function, scope, pending, cursors, output, trace: None, end: None }
    }

    pub(super) fn run(mut self, program: &dyn Program, call: &Call<'_>) -> Result<Ending, Failure> {
        if program.tracer().is_some() {
            let title = format!("{} of module {}", call.export, program.id());
            self.trace = Some(Trace::begin(self.schema, self.access(), title));
        }
        let Ended { fuel, stop, stack } = program.call(call, &mut self);
        let section = if self.function.is_some() { "limits" } else { "batch-functions" };
        let exhausted = |max: u64, unit: &str| {
            let message = format!(
                "module {} exceeds the limit of {max} {unit}{stack}; see \
                 docs/build/functions.md#{section}",
                program.id()
            );
            Err(Failure::Refused(Refusal::platform(Code::ResourceExhausted, message)))
        };
        // The end of the host comes first, because it may be a fault of the disk.
        let result = match (self.end.take(), stop) {
            (Some(Err(Failure::Bug(bug))), _) | (None, Some(Stop::Trap(bug))) => {
                Err(Failure::Bug(bug + &stack))
            }
            (Some(end), _) => end,
            (None, None) => Ok(Ending::Returned),
            (None, Some(Stop::OutOfFuel)) => exhausted(call.fuel, "units of fuel"),
            (None, Some(Stop::OutOfMemory)) => {
                exhausted(call.memory_bytes.into(), "bytes of memory")
            }
            (None, Some(Stop::ByHost)) => unreachable!("the host has not ended the call"),
        };
        if let Scope::Write(tx) = &mut self.scope {
            tx.recorded.fuel += fuel;
        }
        if let (Some(trace), Some(tracer)) = (self.trace.take(), program.tracer()) {
            tracer(&trace.end(self.access(), fuel, &result));
        }
        result
    }

    /// Returns the result of an import, or `None` for `builtin`.
    fn execute(&mut self, import: Import<'_>) -> Result<Option<i64>, Failure> {
        let refused = |result: Result<(), Refusal>| result.map(|()| 0).map_err(Failure::Refused);
        Ok(Some(match import {
            Import::Take(memory) => self.take(memory)?,
            Import::Output(bytes) => self.output.write(bytes).map(|()| 0).map_err(Failure::Bug)?,
            Import::Get { table, index, key } => self.get(table, index, key)?,
            Import::Scan { direction, table, index, from, to } => {
                self.scan(direction, (table, index), (from, to))?
            }
            Import::Next { cursor } => self.next(cursor)?,
            Import::Close { cursor } => self.remove_cursor(cursor).map(|_| 0)?,
            Import::Record { event, message } => self.record(EventId(event), message)?,
            Import::NewId => self.tx("new_id")?.0.new_id().cast_signed(),
            Import::Now => self.read().now().0.cast_signed(),
            Import::Caller => {
                let name = self.caller().name.as_bytes();
                self.pending = Pending::Input(name);
                name.len() as i64
            }
            Import::HasRole(role) => self.caller().has_role(&String::from_utf8_lossy(role)).into(),
            Import::Random => self.tx("random")?.0.random().cast_signed(),
            Import::CanvasRead { canvas, address, bytes } => {
                refused(self.canvas(canvas)?.read(address, bytes))?
            }
            Import::CanvasWrite { canvas, address, bytes } => {
                check_size("write to a canvas", bytes.len()).map_err(Failure::Bug)?;
                refused(self.canvas_mut(canvas)?.write(address, bytes))?
            }
            Import::CanvasWipe { canvas, first, last } => {
                refused(self.canvas_mut(canvas)?.wipe(first..=last))?
            }
            Import::CanvasProtect { canvas, first, last, protection } => {
                let Ok(protection) = Protection::try_from(protection.cast_signed()) else {
                    return bug(format!("{protection} is not a protection; use 0, 1 or 2"));
                };
                refused(self.canvas_mut(canvas)?.protect(first..=last, protection))?
            }
            Import::CanvasNextPage { canvas, page } => {
                self.output.count_row().map_err(Failure::Bug)?;
                self.canvas(canvas)?.next_page(page).map_or(-1, u64::cast_signed)
            }
            Import::Log(line) => self.note(|_| format!("log: {}", text(line))),
            Import::Refuse { name, message } => {
                return Err(Failure::Refused(self.refusal(&text(name), message)?));
            }
            Import::Reject { code, text: reason } => {
                let Some(code) = REJECTION_CODES.into_iter().find(|it| *it as u32 == code) else {
                    return bug(format!("a function cannot reject with the code {code}"));
                };
                return Err(Failure::Refused(Refusal::platform(code, text(reason))));
            }
            Import::Fail(reason) => return bug(text(reason)),
            Import::Builtin if self.function.is_some_and(|it| it.has_builtin) => return Ok(None),
            Import::Builtin => return bug("it calls builtin, but has no implementation in Rust"),
        }))
    }

    fn take(&mut self, memory: &mut [u8]) -> Result<i64, Failure> {
        let pending = std::mem::replace(&mut self.pending, Pending::Input(&[]));
        let bytes = match &pending {
            Pending::Input(input) => *input,
            Pending::Row(row) => row,
        };
        let Some(memory) = memory.get_mut(..bytes.len()) else {
            return bug(format!("take would copy {} bytes beyond the memory", bytes.len()));
        };
        memory.copy_from_slice(bytes);
        Ok(bytes.len() as i64)
    }

    fn get(&mut self, table: u32, index: u32, key: &[u8]) -> Result<i64, Failure> {
        let (info, read) = (self.table(table, index, key.len())?, self.read());
        if index > 0 && !info.is_unique(&info.indexes[index as usize - 1]) {
            return bug(format!("index {index} of table {} is not unique; use scan", info.name));
        }
        let value = Index::of(info, index).first(read, &|out| out.extend_from_slice(key));
        let row = value.map(|it| if index == 0 { it } else { row_of_entry(read, table, &it) });
        self.offer(row)
    }

    fn scan(
        &mut self,
        direction: Direction,
        (table, index): (u32, u32),
        (from, to): (&[u8], &[u8]),
    ) -> Result<i64, Failure> {
        let info = self.table(table, index, from.len().max(to.len()))?;
        // A personal field is looked up by value if both ends of the range have it.
        let shared = elements(from).scan(to, |to, field| {
            *to = to.strip_prefix(field)?;
            Some(field.len())
        });
        let own_bytes = from.len() - shared.sum::<usize>();
        let key = |fields| keyspace::join(self.read().tenant(), table, index, fields);
        let (from, to) = (key(from), key(if to.is_empty() { &[0xff] } else { to }));
        let free = self.cursors.iter().position(Option::is_none).unwrap_or(self.cursors.len());
        if free == CURSORS_MAX {
            return bug(format!("it has {CURSORS_MAX} open cursors; close those that it has left"));
        }
        self.cursors.resize_with(self.cursors.len().max(free + 1), || None);
        let prefix_bytes = from.len() - own_bytes;
        // A bound with a value, unlike 0x00 and 0xff, makes the scan a range of the next field.
        let is_range = matches!(from.get(prefix_bytes).or(to.get(prefix_bytes)), Some(0x01..=0xfe));
        let range = (from.clone(), to.max(from));
        let mut cursor = Cursor::new(self.read(), Index::of(info, index), prefix_bytes, range);
        if is_range {
            cursor.require_next_field(self.read(), Index::of(info, index), prefix_bytes);
        }
        let cursor = self.cursors[free].insert(cursor);
        if direction == Direction::Backward {
            cursor.reverse();
        }
        Ok(free as i64)
    }

    fn next(&mut self, number: u32) -> Result<i64, Failure> {
        let mut cursor = self.remove_cursor(number)?;
        let row = cursor.next(self.read());
        self.cursors[number as usize] = row.is_some().then_some(cursor);
        self.offer(row)
    }

    fn remove_cursor(&mut self, number: u32) -> Result<Cursor, Failure> {
        let cursor = self.cursors.get_mut(number as usize).and_then(Option::take);
        cursor.map_or_else(|| bug(format!("cursor {number} is not open")), Ok)
    }

    /// Makes a row the pending bytes. Returns its length, or -1.
    fn offer(&mut self, row: Option<Bytes>) -> Result<i64, Failure> {
        let Some(row) = row else {
            self.pending = Pending::Input(&[]);
            return Ok(-1);
        };
        self.output.count_row().map_err(Failure::Bug)?;
        let length = row.len() as i64;
        self.pending = Pending::Row(row);
        Ok(length)
    }

    fn record(&mut self, event: EventId, message: &[u8]) -> Result<i64, Failure> {
        let name = |schema: &Schema| format!("{} (id {})", schema.event_name(event), event.0);
        self.note(|schema| format!("record {}", name(schema)));
        let (schema, (tx, function)) = (self.schema, self.tx("record")?);
        let Some((_, record)) = function.records.iter().find(|(id, _)| *id == event) else {
            return bug(format!("the option `records` of the method lacks {}", name(schema)));
        };
        check_size("event", message.len()).map_err(Failure::Bug)?;
        match guarded(|| Ok(record(tx, message))) {
            Ok(recorded) => recorded.map(|()| 0).map_err(Failure::Bug),
            Err(Failure::Bug(panic)) => {
                bug(format!("`apply` of {} has panicked with {panic:?}", name(schema)))
            }
            Err(failure) => Err(failure),
        }
    }

    fn refusal(&self, name: &str, message: &[u8]) -> Result<Refusal, Failure> {
        let Some(function) = self.function else { return bug(format!("it refuses with {name}")) };
        let Some(decode) = (function.refusal)(name) else {
            return bug(format!("the schema has no refusal {name}"));
        };
        check_size("refusal", message.len()).map_err(Failure::Bug)?;
        decode(message).or_else(|error| bug(format!("{name} is invalid: {error}")))
    }

    /// Returns a table after the checks that its typed accessor performs.
    fn table(&self, id: u32, index: u32, key_bytes: usize) -> Result<&'static TableInfo, Failure> {
        let tables = self.schema.tables;
        let Some(table) = tables.iter().find(|table| table.id == id && !table.is_canvas) else {
            return bug(format!("the schema has no table with the id {id}"));
        };
        if index as usize > table.indexes.len() {
            return bug(format!("table {} has no index {index}", table.name));
        } else if key_bytes > KEY_BYTES_MAX {
            let message = format!("a key of table {} has {key_bytes} bytes", table.name);
            return Err(Failure::Refused(Refusal::platform(Code::InvalidArgument, message)));
        }
        table.lifetime.check_read(table.name, self.read());
        Ok(table)
    }

    fn canvas_name(&self, id: u32) -> Result<&'static str, Failure> {
        let canvas = self.schema.tables.iter().find(|table| table.id == id && table.is_canvas);
        canvas.map_or_else(|| bug(format!("the schema has no canvas {id}")), |it| Ok(it.name))
    }

    fn canvas(&self, id: u32) -> Result<CanvasReader<'_>, Failure> {
        self.canvas_name(id)?;
        Ok(CanvasReader { read: self.read(), access: self.access(), id })
    }

    fn canvas_mut(&mut self, id: u32) -> Result<CanvasWriter<'_, 't>, Failure> {
        let name = self.canvas_name(id)?;
        let (tx, function) = self.tx("an import that changes a canvas")?;
        if !function.writes.contains(&id) {
            return bug(format!("the option `writes` of the method lacks the canvas {name}"));
        }
        Ok(CanvasWriter { tx, id, name })
    }

    fn tx(&mut self, import: &str) -> Result<(&mut Tx<'t>, &'static FunctionInfo), Failure> {
        match (&mut self.scope, self.function) {
            (Scope::Write(tx), Some(function)) => Ok((tx, function)),
            (Scope::Write(_), None) | (Scope::Read(_), _) => {
                bug(format!("it is read-only, and calls {import}"))
            }
        }
    }

    fn read(&self) -> &dyn Read {
        match &self.scope {
            Scope::Write(tx) => *tx,
            Scope::Read(reader) => *reader,
        }
    }

    fn caller(&self) -> &'t Caller {
        match &self.scope {
            Scope::Write(tx) => tx.caller(),
            Scope::Read(reader) => reader.caller(),
        }
    }

    fn access(&self) -> &Access {
        match &self.scope {
            Scope::Write(tx) => tx.access(),
            Scope::Read(reader) => reader.access(),
        }
    }

    /// Adds a line to the trace, if there is one. Returns 0.
    fn note(&mut self, line: impl FnOnce(&Schema) -> String) -> i64 {
        if let Some(mut trace) = self.trace.take() {
            trace.add(self.access(), line(self.schema));
            self.trace = Some(trace);
        }
        0
    }
}

impl Host for Session<'_, '_> {
    fn call(&mut self, import: Import<'_>) -> Option<i64> {
        // A transaction unwinds if the request exceeds its budget. That must end before the frames
        // of the module.
        self.end = Some(match guarded(|| self.execute(import)) {
            Ok(Some(result)) => return Some(result),
            Ok(None) => Ok(Ending::Builtin),
            Err(failure) => Err(failure),
        });
        None
    }
}

fn bug<T>(message: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Bug(message.into()))
}

fn check_size(kind: &str, bytes: usize) -> Result<(), String> {
    match bytes {
        ..=MESSAGE_BYTES_MAX => Ok(()),
        _ => Err(format!("its {kind} has {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}")),
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(TEXT_BYTES_MAX)]).into_owned()
}
