//! A restored run repeats a lost call under its key.
//!
//! The books outlast restores. They identify the intent of a call by its run and its request, which
//! onebox does not use for the key.

use std::collections::BTreeMap;

use onebox_service::outside_call::EndpointCalled;
use onebox_service::workflow::Wake;

use super::calls_have_one_result::OutsideCalls;
use crate::report::verdict::Violation;

const INVARIANT: &str = "money moves once";

/// The calls that the provider has executed for a tenant, in all timelines.
#[derive(Default)]
pub(crate) struct Books {
    /// The path and the body, by key.
    bodies: BTreeMap<String, (String, String)>,
    /// The keys by run, name and request.
    intents: BTreeMap<(u64, String, Vec<u8>), Vec<String>>,
}

impl Books {
    /// Returns true if the provider has executed another body under the key of a call.
    pub(crate) fn conflicts_with(&self, EndpointCalled { key, http, .. }: &EndpointCalled) -> bool {
        self.bodies.get(key).is_some_and(|(path, body)| (path, body) != (&http.path, &http.body))
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.bodies.contains_key(key)
    }

    /// Books a call. `committed` has the calls of the current timeline.
    pub(crate) fn add(
        &mut self,
        call: &EndpointCalled,
        committed: &OutsideCalls,
    ) -> Result<(), Violation> {
        let EndpointCalled { key, http, request, reply, cause, .. } = call;
        let is_known =
            self.bodies.insert(key.clone(), (http.path.clone(), http.body.clone())).is_some();
        // Before format 7, a restored cluster gives the id of a lost run to another one.
        let wake = Wake::of(&reply.request.value).filter(|_| !is_known && cause.is_some());
        let Some(Wake { run, .. }) = wake else { return Ok(()) };
        let name = request.name();
        let keys = self.intents.entry((run, name.to_owned(), request.value.clone())).or_default();
        if let Some(lost) = keys.iter().find(|it| !committed.has(it)) {
            let what =
                format!("the restored run {run} repeats {name} with the key {key}, not {lost}");
            return Err((INVARIANT, what));
        }
        keys.push(key.clone());
        Ok(())
    }
}
