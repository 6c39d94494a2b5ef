//! Functions: WebAssembly code that implements a method of a running service.
//!
//! An operator pushes a module, and [`registry`] stores it in rows of the platform. A request then
//! runs the active module instead of the method's code in Rust. The function reaches the rows of
//! its tenant only through [`Import`]s, which use the same transaction as a feature. Replicas apply
//! the recorded events, so their state never depends on a module.
//!
//! This module does not depend on WebAssembly. The crate `onebox-wasm` implements [`Runtime`].

mod host;
pub mod parts;
pub mod registry;
pub mod services;
mod trace;

use std::panic::resume_unwind;
use std::sync::Arc;

use prost::DecodeError;

pub use self::host::{CURSORS_MAX, MESSAGE_BYTES_MAX, Output};
use self::host::{Ending, Scope, Session};
pub use self::trace::TRACE_LINES_MAX;
use crate::author::context::unlimited;
pub use crate::author::service::{FunctionInfo, Recorder, RefusalDecoder};
pub use crate::interfaces::function_runtime::{
    Call, Compiled, Ended, Export, Host, Import, ModuleId, Program, Runtime, Stop,
};
use crate::migration::read_access::with_reader;
use crate::simulation_hooks::buggify::buggify;
use crate::values::budget::MethodLimits;
use crate::values::failure::{Failure, or_abort};
use crate::{
    Apply, Code, Keyspace, MethodId, MethodInfo, Outcome, Reader, Reason, Refusal, RefusalMessage,
    Schema, Service, TenantId, Time, Tx,
};

/// The export of a batch function.
pub const BATCH_EXPORT: &str = "run";
/// The memory of a batch function.
pub const BATCH_MEMORY_BYTES_MAX: u32 = 1 << 30;
/// The advice for a build without a [`Runtime`].
pub const NO_RUNTIME: &str =
    "this build cannot run functions; enable the cargo feature \"functions\" of onebox";

/// The message of the refusal that [`is_compiling`] recognizes. It never changes, because a replay
/// compares it with the events of failed timers, which have no reason.
pub const COMPILING: &str = "this node is still compiling the method's function; retry";

/// Records an encoded event of a function.
///
/// # Errors
/// The event is invalid.
pub fn record<E: Apply>(tx: &mut Tx<'_>, bytes: &[u8]) -> Result<(), String> {
    let event = E::decode(bytes).map_err(|error| format!("{} is invalid: {error}", E::NAME))?;
    // Another id would overwrite the rows of an earlier event, or exhaust the tenant's counter.
    let mut wrong = None;
    event.new_ids(&mut |id| wrong = wrong.or((!tx.is_unrecorded_id(id)).then_some(id)));
    if let Some(id) = wrong {
        return Err(format!(
            "{} has the id {id} in a field that needs a new id from new_id",
            E::NAME
        ));
    }
    tx.record(event);
    Ok(())
}

/// Decodes a refusal of a function.
///
/// # Errors
/// The bytes are not such a message.
pub fn decode_refusal<R: RefusalMessage>(bytes: &[u8]) -> Result<Refusal, DecodeError> {
    R::decode(bytes).map(|refusal| Refusal::of(&refusal))
}

/// Refuses a request of a method that has neither an active function nor code in Rust.
///
/// # Errors
/// Always.
pub fn unimplemented<T>(method: &str) -> Outcome<T> {
    let message = format!("no function implements {method}; push one with `function push`");
    Err(Refusal::platform(Code::Unimplemented, message))
}

/// Returns true if a request did not run, because this node has yet to compile its function.
pub fn is_compiling(refusal: &Refusal) -> bool {
    Reason::Compiling.explains(refusal)
}

/// Returns the runtime for the functions of a schema.
///
/// # Errors
/// The schema declares no functions, or this build has no runtime.
pub fn runtime(schema: &Schema) -> Result<&'static dyn Runtime, String> {
    let function = schema.methods.iter().find_map(|method| method.function).ok_or_else(|| {
        format!(
            "{} cannot run WebAssembly, which needs a service in Rust and a method with the option \
             `function`; see docs/build/functions.md",
            schema.name
        )
    })?;
    function.runtime.map(|runtime| runtime()).ok_or_else(|| NO_RUNTIME.to_owned())
}

/// Returns the methods that a program implements.
///
/// # Errors
/// The program does not fit the schema.
pub fn methods_of(schema: &Schema, program: &dyn Program) -> Result<Vec<MethodId>, String> {
    let mut methods = Vec::new();
    for Export { name, is_entry } in program.exports() {
        let Some(id) = schema.method(name) else { continue };
        let (method, memory) = (schema.info(id), program.memory_bytes());
        if method.function.is_none() {
            return Err(format!(
                "it exports {name}, but this method lacks the option `function` in the schema"
            ));
        } else if !is_entry {
            return Err(format!("its export {name} must have one i32 parameter and no result"));
        } else if memory > method.limits.memory_bytes as usize {
            return Err(format!(
                "it begins with {memory} bytes of memory, and the limit of {name} is {}",
                method.limits.memory_bytes
            ));
        }
        methods.push(id);
    }
    if methods.is_empty() {
        let functions = schema.methods.iter().filter(|method| method.function.is_some());
        let names = Vec::from_iter(functions.map(|method| method.name)).join(", ");
        return Err(format!("it exports no method of {}; export one of {names}", schema.name));
    }
    Ok(methods)
}

/// Runs the active function of a method, or else its feature.
pub(crate) fn execute(
    service: &dyn Service,
    method: MethodId,
    tx: &mut Tx<'_>,
    request: &[u8],
) -> Outcome<Vec<u8>> {
    let schema = service.schema();
    if let Some(program) = active_program(schema.info(method), tx.keyspace())? {
        if buggify("a function is not compiled yet", 16) {
            return Err(Reason::Compiling.refusal(COMPILING));
        }
        if let Some(response) = run_feature(&*program, (schema, method), tx, request)? {
            return Ok(response);
        }
    }
    service.execute(method, tx, request)
}

/// Runs the active function of a read-only method, or else its query.
pub(crate) fn query(
    service: &dyn Service,
    method: MethodId,
    reader: &Reader<'_>,
    request: &[u8],
) -> Outcome<Vec<u8>> {
    let schema = service.schema();
    if let Some(program) = active_program(schema.info(method), reader.keyspace())?
        && let Some(response) = run_query(&*program, (schema, method), reader, request)?
    {
        return Ok(response);
    }
    service.query(method, reader, request)
}

/// These reads are not part of the request's budget, because they depend on the cache of the node.
fn active_program(method: &MethodInfo, space: &dyn Keyspace) -> Outcome<Option<Arc<dyn Program>>> {
    let Some(function) = method.function else { return Ok(None) };
    let Some(id) = or_abort(registry::active_module(space, method.name)) else { return Ok(None) };
    let unavailable = |message: &str| Refusal::platform(Code::Unavailable, message);
    let runtime = function.runtime.ok_or_else(|| unavailable(NO_RUNTIME))?();
    let compiled = match runtime.find(id) {
        Some(compiled) => compiled,
        None if runtime.compiles_in_background() => {
            return Err(Reason::Compiling.refusal(COMPILING));
        }
        None => runtime.compile(&or_abort(registry::code(space, id))),
    };
    let failed = |why| unavailable(&format!("this node cannot compile module {id}: {why}"));
    compiled.map(Some).map_err(failed)
}

/// Returns the response, or `None` if the request continues with the method's feature.
pub(crate) fn run_feature(
    program: &dyn Program,
    method: (&'static Schema, MethodId),
    tx: &mut Tx<'_>,
    request: &[u8],
) -> Outcome<Option<Vec<u8>>> {
    run_method(program, method, Scope::Write(tx), request)
}

/// Returns the response, or `None` if the request continues with the method's query.
pub(crate) fn run_query(
    program: &dyn Program,
    method: (&'static Schema, MethodId),
    reader: &Reader<'_>,
    request: &[u8],
) -> Outcome<Option<Vec<u8>>> {
    run_method(program, method, Scope::Read(reader), request)
}

fn run_method(
    program: &dyn Program,
    (schema, method): (&'static Schema, MethodId),
    scope: Scope<'_, '_>,
    request: &[u8],
) -> Outcome<Option<Vec<u8>>> {
    let MethodInfo { name, function, limits, .. } = schema.info(method);
    let MethodLimits { fuel, memory_bytes, .. } = **limits;
    let call = Call { export: name, input_bytes: request.len(), fuel: fuel.into(), memory_bytes };
    let mut response = Vec::new();
    let session = Session::new(schema, *function, scope, request, &mut response);
    let failure = match session.run(program, &call) {
        Ok(Ending::Builtin) => return Ok(None),
        Ok(Ending::Returned) => {
            let canonical = function.expect("only methods with a function run one").response;
            match canonical(&response) {
                Ok(response) => return Ok(Some(response)),
                Err(error) => Failure::Bug(format!("its response is invalid: {error}")),
            }
        }
        Err(failure) => failure,
    };
    match failure {
        Failure::Refused(refusal) => Err(refusal),
        Failure::Bug(bug) => resume_unwind(Box::new(format!("module {}: {bug}", program.id()))),
        Failure::Fault(fault) => or_abort(Err(fault)),
    }
}

/// The inputs of a batch function.
pub struct Batch<'a> {
    /// A program that exports [`BATCH_EXPORT`].
    pub program: &'a dyn Program,
    /// The tenant whose rows are visible.
    pub tenant: TenantId,
    /// The log time of the rows.
    pub now: Time,
    /// Any bytes.
    pub input: &'a [u8],
    /// The limit of fuel. A batch function has no limits of rows, bytes and pages.
    pub fuel: u64,
}

/// Runs a read-only batch function.
///
/// # Errors
/// A description of the failure. The output may be incomplete.
pub fn run_batch(
    service: &dyn Service,
    space: &dyn Keyspace,
    Batch { program, tenant, now, input, fuel }: Batch<'_>,
    output: &mut dyn Output,
) -> Result<(), String> {
    if !program.exports().iter().any(|export| export.name == BATCH_EXPORT && export.is_entry) {
        return Err(format!(
            "the module does not export `{BATCH_EXPORT}`; create one with `function init --batch`"
        ));
    }
    let memory_bytes = BATCH_MEMORY_BYTES_MAX;
    let call = Call { export: BATCH_EXPORT, input_bytes: input.len(), fuel, memory_bytes };
    let result = with_reader(service, space, &unlimited(tenant, now), |reader| {
        Session::new(service.schema(), None, Scope::Read(reader), input, output).run(program, &call)
    });
    result.flatten().map(drop).map_err(|failure| match failure {
        Failure::Refused(refusal) => refusal.message,
        Failure::Bug(bug) => format!("the function failed: {bug}"),
        Failure::Fault(fault) => fault.to_string(),
    })
}
