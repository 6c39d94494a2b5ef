//! Finds methods, events and refusals of a schema that no spec covers.

use std::collections::BTreeSet;

use onebox_service::Spec;
use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::spec::Then;

use crate::{Catalogue, dialogue};

/// Describes everything that no spec covers, in the order of the schema.
#[must_use]
pub fn uncovered(catalogue: &Catalogue, specs: &[Spec]) -> Vec<String> {
    let schema = catalogue.schema;
    let mut requested: BTreeSet<_> = specs.iter().map(|spec| spec.method).collect();
    let (mut recorded, mut refused) = (BTreeSet::new(), BTreeSet::new());
    for spec in specs {
        for step in dialogue::events(&spec.then).iter().filter_map(SpecStep::of) {
            let request = step.request.as_ref().filter(|_| step.kind() == StepKind::Request);
            requested.extend(request.and_then(|it| schema.feature_of_request(it.name())));
            let refusal = schema.refusals.iter().find(|it| it.name == step.refusal);
            refused.extend(refusal.filter(|_| !step.is_input()).map(|it| it.name));
        }
        match &spec.then {
            Then::Returns { events, .. } => recorded.extend(events.iter().map(|event| event.event)),
            Then::Refused(refusal) => drop(refused.insert(refusal.kind)),
        }
    }
    let methods = schema
        .methods
        .iter()
        // The specs of a function are files beside its module.
        .filter(|method| method.function.is_none_or(|function| function.has_builtin))
        .filter(|method| !is_declared(catalogue, method.name))
        .filter(|method| schema.method(method.name).is_none_or(|id| !requested.contains(&id)));
    let events = schema.events.iter().filter(|event| !recorded.contains(&event.id));
    let refusals = schema.refusals.iter().filter(|refusal| !refused.contains(refusal.name));
    let methods = methods.map(|method| format!("method {}", method.name));
    let events = events.map(|event| format!("event {}", event.name));
    let refusals = refusals.map(|refusal| {
        format!("refusal {}", catalogue.short_name(&catalogue.message(refusal.name)))
    });
    methods.chain(events).chain(refusals).collect()
}

/// Returns true if a method has the option `get`, `list` or `get_run`, and therefore no code to test.
fn is_declared(catalogue: &Catalogue, name: &str) -> bool {
    let pool = catalogue.pool();
    let service = pool.get_service_by_name(catalogue.schema.service);
    let method = service.and_then(|it| it.methods().find(|method| method.name() == name));
    let Some((method, extension)) = method.zip(pool.get_extension_by_name("onebox.method")) else {
        return false;
    };
    let options = method.options();
    let options = options.get_extension(&extension);
    options
        .as_message()
        .is_some_and(|it| ["get", "list", "get_run"].iter().any(|name| it.has_field_by_name(name)))
}
