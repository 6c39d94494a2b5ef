//! The part of the register service that functions implement. A module is a name, and stands for
//! code whose response is its position among the modules. The runtime for WebAssembly has its own
//! tests.

use std::sync::Arc;

use onebox_service::function::{
    self, Call, Compiled, Ended, Export, FunctionInfo, Host, Import, ModuleId, Program, Runtime,
};
use onebox_service::{Event, MethodId};
use prost::Message;

use super::{REGISTERS, TIMERS, Value};
use crate::register::cells::Written;

pub(super) const STAMP: MethodId = MethodId(9);
pub(super) const MODULES: [&[u8]; 2] = [b"first", b"second"];

pub(super) static FUNCTION: FunctionInfo = FunctionInfo {
    has_builtin: true,
    records: &[(Written::ID, function::record::<Written>)],
    writes: &[],
    response: |response| Ok(response.to_vec()),
    refusal: |_| None,
    runtime: Some(|| &Stamps),
};

struct Stamps;

struct Module {
    position: usize,
    exports: [Export; 1],
}

/// Returns the event and the response of a module, or of the code without a module.
pub(super) fn result(module: Option<usize>) -> (Written, Vec<u8>) {
    let value = module.unwrap_or(MODULES.len()) as u64 + 1;
    // No client uses this register.
    (Written { key: REGISTERS + TIMERS + 1, value }, Value { value }.encode_to_vec())
}

impl Runtime for Stamps {
    fn find(&self, _: ModuleId) -> Option<Compiled> {
        None
    }

    fn compile(&self, code: &[u8]) -> Compiled {
        let position = MODULES.iter().position(|it| *it == code).ok_or("the module is unknown")?;
        Ok(Arc::new(Module {
            position,
            exports: [Export { name: "Stamp".into(), is_entry: true }],
        }))
    }

    fn compiles_in_background(&self) -> bool {
        false
    }
}

impl Program for Module {
    fn id(&self) -> ModuleId {
        ModuleId::of(MODULES[self.position])
    }

    fn exports(&self) -> &[Export] {
        &self.exports
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    fn tracer(&self) -> Option<fn(&str)> {
        None
    }

    fn call(&self, _: &Call<'_>, host: &mut dyn Host) -> Ended {
        let (event, response) = result(Some(self.position));
        let recorded =
            host.call(Import::Record { event: Written::ID.0, message: &event.encode_to_vec() });
        let is_stopped = recorded.and_then(|_| host.call(Import::Output(&response))).is_none();
        Ended { stop: is_stopped.then_some(function::Stop::ByHost), ..Ended::default() }
    }
}
