//! No idempotency key reaches the provider for two different persons, and a restored run sends the
//! call of a living person with its first key.
//!
//! These records outlast a disaster, like those of a real provider.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::Time;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::workflow::Wake;

use super::runs::NOT_REPEATED;
use crate::invariants::tenants::history::History;
use crate::report::verdict::Violation;

const INVARIANT: &str = "a key serves one owner";

/// The calls for persons that the provider of a tenant has received, on all timelines.
#[derive(Debug, Default)]
pub(crate) struct ReceivedKeys {
    /// The first attempt with each key.
    first: BTreeMap<String, Attempt>,
    /// The keys of the equal calls of a run. A restored cluster can use the id of a lost run again,
    /// so the time of the start belongs to its identity.
    of_runs: BTreeMap<(u64, Option<Time>, Attempt), Vec<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    persons: BTreeSet<String>,
    name: String,
    request: Vec<u8>,
}

impl ReceivedKeys {
    /// Checks an attempt that leaves the cluster.
    pub(crate) fn add(
        &mut self,
        sent: &EndpointCalled,
        history: &History,
    ) -> Result<(), Violation> {
        let (key, name, model) = (&sent.key, sent.request.name(), &history.persons);
        let attempt = Attempt {
            persons: model.persons_of_call(key),
            name: name.to_owned(),
            request: sent.request.value.clone(),
        };
        let persons = &attempt.persons;
        if persons.is_empty() {
            return Ok(());
        }
        if let Some(first) = self.first.get(key) {
            // After a restore, the same human can have signed up again under another id.
            if !first.persons.is_disjoint(persons) || first.request == attempt.request {
                return Ok(());
            }
            let first = &first.persons;
            let what = format!("{name} has the key {key} for {first:?}, and then for {persons:?}");
            return Err((INVARIANT, what));
        }
        self.first.insert(key.clone(), attempt.clone());
        let Some(Wake { run, .. }) = Wake::of(&sent.reply.request.value) else { return Ok(()) };
        let keys = self
            .of_runs
            .entry((run, sent.due().filter(|_| sent.cause.is_none()), attempt.clone()))
            .or_default();
        let lost = keys.iter().find(|key| !history.outside_calls.has(key)).cloned();
        keys.push(key.clone());
        match lost.filter(|_| model.runs.has_erased_person(&model.owners, run)) {
            None => Ok(()),
            Some(lost) => Err((
                NOT_REPEATED,
                format!(
                    "the restored run {run} sends {name} for the living {persons:?} with the key \
                     {key} instead of {lost}, after the erasure of another person"
                ),
            )),
        }
    }
}
