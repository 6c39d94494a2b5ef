//! A module serves its methods from the record that activates it to the record that replaces it. No
//! acknowledged command is lost, and no late command undoes a newer one.
//!
//! The checker derives the module of each method from the log alone, and passes it to the
//! workloads. Their models then expect the results of this module.

use std::collections::BTreeMap;

use onebox_service::MethodId;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{FunctionCommand, Registry, Verb};
use prost::Message;

use crate::report::verdict::Violation;
use crate::workload::{Workload, methods_of};

const NAME: &str = "functions switch in the log";

#[derive(Default)]
pub(crate) struct ActiveModules {
    /// Positions in [`Workload::modules`], in the order of their activation.
    active: Vec<usize>,
    of_method: BTreeMap<MethodId, usize>,
    pub(crate) revision: u64,
}

impl ActiveModules {
    /// Adds a committed command.
    pub(crate) fn add(&mut self, command: &[u8], workload: &dyn Workload) -> Result<(), Violation> {
        let command = FunctionCommand::decode(command).expect("the operator has encoded it");
        if matches!(command.verb(), Verb::Store | Verb::StorePart | Verb::MarkUsed) {
            return Ok(());
        }
        if command.revision != self.revision {
            let (sent, current) = (command.revision, self.revision);
            return Err((NAME, format!("a command of revision {sent} took effect at {current}")));
        }
        self.revision += 1;
        if command.module.service.is_some() {
            return Ok(());
        }
        let (schema, modules) = (workload.service().schema(), workload.modules());
        let changed = modules.iter().position(|code| ModuleId::of(code) == command.module.id());
        let changed = changed.expect("the operator pushes only the modules of the workload");
        self.active.retain(|module| *module != changed);
        self.active.extend((command.verb() == Verb::Activate).then_some(changed));
        for method in methods_of(schema, modules[changed]) {
            let exports = |module: &usize| methods_of(schema, modules[*module]).contains(&method);
            let module = self.active.iter().copied().rfind(exports);
            self.of_method.remove(&method);
            self.of_method.extend(module.map(|module| (method, module)));
        }
        Ok(())
    }

    /// Passes the changes since `told` to a workload. Its tenant may come from another partition.
    pub(crate) fn tell(&self, told: &mut BTreeMap<MethodId, usize>, workload: &mut dyn Workload) {
        for method in told.keys().chain(self.of_method.keys()) {
            if told.get(method) != self.of_method.get(method) {
                workload.set_module(*method, self.of_method.get(method).copied());
            }
        }
        told.clone_from(&self.of_method);
    }

    /// Checks the response to a command that was sent at the revision `oldest`.
    pub(crate) fn check_reported(&self, registry: &Registry, oldest: u64) -> Result<(), Violation> {
        let (reported, possible) = (registry.revision, oldest..=self.revision);
        if possible.contains(&reported) {
            return Ok(());
        }
        Err((NAME, format!("a leader reported revision {reported}, and not one of {possible:?}")))
    }
}
