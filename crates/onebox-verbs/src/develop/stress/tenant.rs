//! A tenant of a stress run, with its workload.
//!
//! The requests of a workload can name the tenants of the simulator, for example to transfer money.
//! A cluster may have real tenants with these names, so the names are replaced in each request.

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;

use onebox_node::Settings;
use onebox_service::execute::{self, Context};
use onebox_service::{ANONYMOUS, Budget, Failure, Outcome, Service};
use onebox_simulator::workload::TENANTS;
use onebox_simulator::{Call, Random, Workload};
use onebox_spec::{Catalogue, catalogue};
use prost_reflect::{DynamicMessage, MapKey, Value};

use crate::context::NewWorkload;

/// The replacement for each of [`TENANTS`].
type Replacements = [String; TENANTS.len()];

pub(super) struct Tenant {
    name: String,
    replacements: Replacements,
    workload: RefCell<Box<dyn Workload>>,
}

impl Tenant {
    /// Returns the tenants of a run. Each pair of them stands for the tenants of the simulator.
    pub(super) fn all(run: u64, count: usize, workload: &NewWorkload<'_>) -> Vec<Tenant> {
        let name = |number: usize| format!("stress-{run:x}-{}", number % count + 1);
        let tenant = |number: usize| Tenant {
            name: name(number),
            replacements: std::array::from_fn(|at| name(number - number % TENANTS.len() + at)),
            workload: RefCell::new(workload()),
        };
        (0..count).map(tenant).collect()
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the next call of the workload, and the request to send for it.
    pub(super) fn next_call(
        &self,
        catalogue: &Catalogue,
        client: usize,
        random: &mut Random,
    ) -> (Call, Vec<u8>) {
        let call = self.workload.borrow_mut().next_call(client, random);
        let mut body = call.body.clone();
        let occurs = |name: &str| body.windows(name.len()).any(|part| part == name.as_bytes());
        // The service refuses a request that does not decode.
        if TENANTS.into_iter().any(occurs)
            && let Ok(mut request) = catalogue::decode(catalogue.request(call.method), &body)
        {
            replace_in_message(&mut request, &self.replacements);
            body = catalogue::encode(&request);
        }
        (call, body)
    }

    pub(super) fn completed(&self, call: &Call, outcome: &Outcome<Vec<u8>>) {
        self.workload.borrow_mut().completed(call, outcome.as_deref());
    }

    /// Checks the rows of this tenant in a data directory.
    pub(super) fn check(
        &self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        data: &Path,
    ) -> Result<(), String> {
        let (name, workload) = (&self.name, self.workload.borrow());
        let budget = Budget {
            rows_read_max: u32::MAX,
            scan_steps_max: u32::MAX,
            bytes_max: u32::MAX,
            ..settings.limits().query_budget
        };
        let read = onebox_tools::read_offline(service, data, settings, name, |view, tenant| {
            let now = view.position().time;
            let context = Context {
                tenant,
                now,
                seed: 0,
                budget,
                caller: &ANONYMOUS,
                trigger: onebox_service::Trigger::None,
            };
            match execute::with_reader(&**service, view, &context, |state| {
                workload.check_state(state)
            }) {
                Ok(checked) => Ok(checked),
                Err(Failure::Bug(message)) => Ok(Err(message)),
                Err(Failure::Refused(refusal)) => Ok(Err(refusal.message)),
                Err(Failure::Fault(fault)) => Err(fault),
            }
        });
        let (_, checked) = read.map_err(|error| format!("cannot check tenant {name}: {error}"))?;
        checked.map_err(|why| format!("the check of the workload failed in tenant {name}: {why}"))
    }
}

fn replace_in_message(message: &mut DynamicMessage, names: &Replacements) {
    message.fields_mut().for_each(|(_, value)| replace_in_value(value, names));
}

fn replace_in_value(value: &mut Value, names: &Replacements) {
    let replace = |text: &mut String| {
        if let Some(position) = TENANTS.iter().position(|name| name == text) {
            text.clone_from(&names[position]);
        }
    };
    match value {
        Value::String(text) => replace(text),
        Value::Message(message) => replace_in_message(message, names),
        Value::List(items) => items.iter_mut().for_each(|item| replace_in_value(item, names)),
        Value::Map(map) => {
            for (mut key, mut value) in std::mem::take(map) {
                if let MapKey::String(text) = &mut key {
                    replace(text);
                }
                replace_in_value(&mut value, names);
                map.insert(key, value);
            }
        }
        _ => {}
    }
}
