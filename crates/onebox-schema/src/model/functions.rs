//! Validates the options `function` and `limits` of methods.

use prost_reflect::DescriptorPool;

use super::{Method, Model};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

/// More fuel would run until the watchdog reports the request as slow.
const FUEL_MAX: u32 = 100_000_000;
const MEMORY_BYTES_MAX: u32 = 64 << 20;
/// One page of WebAssembly.
const MEMORY_BYTES_MIN: u32 = 64 << 10;

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for method in &model.methods {
        if let Err(problem) = check_limits(method).and_then(|()| check_function(model, method)) {
            let message = format!("method {}: {problem}", method.descriptor.name());
            errors.push(method.descriptor.option_error(options::METHOD, message));
        }
    }
}

/// Returns a warning for each option `function` of the service with this full name. The option is
/// no error, because a build in Rust can share the schema.
pub fn warnings_for_typescript(descriptors: &[u8], service: &str) -> Vec<SchemaError> {
    let pool = DescriptorPool::decode(descriptors).expect("the build has encoded the descriptors");
    let Some(service) = pool.get_service_by_name(service) else { return Vec::new() };
    let message = "only a Rust service runs WebAssembly, so this method always runs its code in \
                   TypeScript; remove `function`, unless a Rust build shares the schema";
    let methods = service.methods().filter(|method| options::method(method).function.is_some());
    methods.map(|method| method.option_error(options::METHOD, message)).collect()
}

fn check_limits(Method { limits, function, .. }: &Method) -> Result<(), String> {
    if function.is_none() && (limits.fuel.is_some() || limits.memory_bytes.is_some()) {
        return Err("fuel and memory_bytes limit only functions; add `function: {}`".to_owned());
    }
    if limits.fuel.is_some_and(|fuel| !(1..=FUEL_MAX).contains(&fuel)) {
        return Err(format!("fuel must be from 1 to {FUEL_MAX}"));
    }
    if limits.memory_bytes.is_some_and(|it| !(MEMORY_BYTES_MIN..=MEMORY_BYTES_MAX).contains(&it)) {
        return Err(format!("memory_bytes must be from {MEMORY_BYTES_MIN} to {MEMORY_BYTES_MAX}"));
    }
    Ok(())
}

fn check_function(model: &Model, method: &Method) -> Result<(), String> {
    let Some(function) = &method.function else { return Ok(()) };
    if method.prepared().is_some() {
        return Err("a function cannot prepare its request; remove one of the options".to_owned());
    }
    if method.read_only && !(function.records.is_empty() && function.writes.is_empty()) {
        return Err("it is read-only; remove `records` and `writes`".to_owned());
    }
    let is_event = |name: &&String| model.events.iter().any(|it| it.message.name() == *name);
    if let Some(name) = function.records.iter().find(|name| !is_event(name)) {
        return Err(format!("`records` contains {name:?}, which is no event of this schema"));
    }
    let is_canvas =
        |name: &&String| model.tables.iter().any(|it| it.is_canvas && it.name == **name);
    match function.writes.iter().find(|name| !is_canvas(name)) {
        None => Ok(()),
        Some(name) => Err(format!(
            "`writes` contains {name:?}, which is no canvas of this schema; a function changes \
             tables by recording events"
        )),
    }
}
