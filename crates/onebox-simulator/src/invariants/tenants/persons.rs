//! The model of the persons of a tenant. An erasure changes nothing for any other person.
//!
//! `values` reads the personal values of a stored message, and `owners` finds their persons.
//! `keys_serve_one_owner` checks the calls that reach the provider, and `runs` the journals. This
//! file checks the results of messages and calls.

pub(crate) mod keys_serve_one_owner;
pub(crate) mod owners;
pub(crate) mod runs;
pub(crate) mod values;

use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::entry::Private;
use onebox_service::journal::WorkflowAdvanced;
use onebox_service::message::DeliveryRefused;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{Stored, may_be_sealed};
use onebox_service::{Code, Event, EventId};
use prost::Message;

use self::owners::Owners;
use self::runs::PersonalRuns;
use self::values::Unsealer;
use crate::report::verdict::Violation;

pub(crate) const VALUES_STAY: &str = "the values of living persons stay";
pub(crate) const DELIVERED: &str = "an erasure loses no result";

#[derive(Debug, Default)]
pub(crate) struct PersonModel {
    pub(crate) owners: Owners,
    pub(crate) runs: PersonalRuns,
    /// The committed events with sealed values.
    pub(crate) events: Vec<(EventId, Vec<u8>)>,
    /// The outside calls, by their keys.
    calls: BTreeMap<String, PersonalCall>,
}

#[derive(Debug)]
struct PersonalCall {
    persons: BTreeSet<String>,
    /// The call names no person, and was stored without one of its values.
    lacks_value: bool,
}

impl PersonModel {
    /// Adds the events of a committed request. The model is complete also after a violation.
    pub(crate) fn add(
        &mut self,
        unsealer: &Unsealer,
        method: &str,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        const VALID: &str = "a replica has applied the event";
        for event in private.events().filter(|event| may_be_sealed(event.data.into_stored())) {
            self.owners.note(&unsealer.values(Stored::Event(event.id), event.data.into_stored()));
            self.events.push((event.id, event.data.as_stored().to_vec()));
        }
        let mut result = Ok(());
        for event in private.events() {
            if event.id == EndpointCalled::ID {
                self.add_call(
                    unsealer,
                    EndpointCalled::decode(event.data.into_stored()).expect(VALID),
                );
            } else if event.id == WorkflowAdvanced::ID {
                let advanced = WorkflowAdvanced::decode(event.data.into_stored()).expect(VALID);
                result = result.and(self.runs.add(unsealer, &self.owners, advanced));
            } else if event.id == DeliveryRefused::ID {
                let refused = DeliveryRefused::decode(event.data.into_stored()).expect(VALID);
                result = result.and(check_refusal(method, &refused.refusal, &refused.reason));
            }
        }
        result
    }

    fn add_call(&mut self, unsealer: &Unsealer, call: EndpointCalled) {
        let EndpointCalled { request, reply, key, .. } = call;
        let values = unsealer.values(Stored::Body(request.name()), &request.value);
        let mut persons = unsealer.named(request.name(), &request.value);
        let lacks_value = persons.is_empty() && values.iter().any(|it| it.text.is_empty());
        persons.extend(self.owners.of_message(&values));
        // A value without an owner may be derived from the person that the reply names.
        if values.iter().any(|value| self.owners.of(value).is_empty()) {
            persons.extend(unsealer.named(reply.request.name(), &reply.request.value));
        }
        self.calls.insert(key, PersonalCall { persons, lacks_value });
    }

    /// Returns the persons of a committed outside call.
    pub(crate) fn persons_of_call(&self, key: &str) -> BTreeSet<String> {
        self.calls.get(key).map(|call| call.persons.clone()).unwrap_or_default()
    }

    /// Returns true if an outside call has a value of an erased person.
    pub(crate) fn may_withdraw(&self, key: &str) -> bool {
        self.calls.get(key).is_some_and(|call| {
            self.owners.count_erased(&call.persons) > 0
                || (call.lacks_value && !self.owners.erased.is_empty())
        })
    }
}

/// Checks the refusal of a reply, a message or a webhook. Unlike a caller, their sender cannot leave
/// out the values of an erased person.
pub(crate) fn check_refusal(method: &str, refusal: &str, reason: &str) -> Result<(), Violation> {
    let is_about_erasure = reason.starts_with("the person ") && reason.contains(" is erased");
    match refusal == Code::FailedPrecondition.name() && is_about_erasure {
        true => Err((DELIVERED, format!("{method} is neither executed nor parked: {reason}"))),
        false => Ok(()),
    }
}
