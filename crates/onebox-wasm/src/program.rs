//! A compiled module, and the instances that wait for its next call.

use std::sync::Mutex;

use onebox_service::function::{Call, Ended, Export, Host, ModuleId, Program, Stop};
use wasmtime::{ExportType, ExternType, InstancePre, Linker, Module, ValType};

use crate::instance::{Guest, Image, Instance};
use crate::limits::{IDLE_INSTANCES_MAX, START_FUEL, START_MEMORY_BYTES_MAX};
use crate::lock;
use crate::verify::verify;

pub(crate) struct WasmProgram {
    id: ModuleId,
    linked: InstancePre<Guest>,
    exports: Vec<Export>,
    memory_bytes: usize,
    /// `None` if the memory is too large for a reset.
    image: Option<Image>,
    idle: Mutex<Vec<Instance>>,
    tracer: Option<fn(&str)>,
}

impl WasmProgram {
    /// Verifies, compiles and starts a module.
    pub(crate) fn compile(
        linker: &Linker<Guest>,
        code: &[u8],
        tracer: Option<fn(&str)>,
    ) -> Result<WasmProgram, String> {
        let module = Module::new(linker.engine(), verify(code)?);
        let module = module.map_err(|error| format!("{error:#}"))?;
        if !matches!(module.get_export("memory"), Some(ExternType::Memory(_))) {
            return Err("it does not export its memory as `memory`".to_owned());
        }
        let linked = linker.instantiate_pre(&module);
        let linked = linked
            .map_err(|error| format!("{error:#}; see docs/reference/function-abi.md#imports"))?;
        let mut first = Instance::start(&linked).map_err(|stop| match stop {
            Stop::OutOfFuel => format!("its start function exceeds {START_FUEL} units of fuel"),
            Stop::OutOfMemory => {
                format!("it begins with more than {START_MEMORY_BYTES_MAX} bytes of memory")
            }
            Stop::Trap(trap) => format!("it cannot start: {trap}"),
            Stop::ByHost => unreachable!("a start function has no host"),
        })?;
        Ok(WasmProgram {
            id: ModuleId::of(code),
            exports: module.exports().filter_map(function).collect(),
            memory_bytes: first.memory_bytes(),
            image: first.image(),
            idle: Mutex::default(),
            linked,
            tracer,
        })
    }
}

fn function(export: ExportType<'_>) -> Option<Export> {
    let ExternType::Func(function) = export.ty() else { return None };
    let parameters = Vec::from_iter(function.params());
    let is_entry = matches!(parameters[..], [ValType::I32]) && function.results().len() == 0;
    Some(Export { name: export.name().to_owned(), is_entry })
}

impl Program for WasmProgram {
    fn id(&self) -> ModuleId {
        self.id
    }

    fn exports(&self) -> &[Export] {
        &self.exports
    }

    fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    fn tracer(&self) -> Option<fn(&str)> {
        self.tracer
    }

    fn call(&self, call: &Call<'_>, host: &mut dyn Host) -> Ended {
        let not_started = |stop| Ended { stop: Some(stop), ..Ended::default() };
        if self.memory_bytes > call.memory_bytes as usize {
            return not_started(Stop::OutOfMemory);
        }
        let idle = lock(&self.idle).pop();
        let mut instance = match idle.map_or_else(|| Instance::start(&self.linked), Ok) {
            Ok(instance) => instance,
            Err(stop) => return not_started(stop),
        };
        let result = instance.call(call, host);
        // The reset follows the call, so an idle instance holds no data of a tenant.
        if self.image.as_ref().is_some_and(|image| instance.reset(image)) {
            let mut idle = lock(&self.idle);
            if idle.len() < IDLE_INSTANCES_MAX {
                idle.push(instance);
            }
        }
        result
    }
}
