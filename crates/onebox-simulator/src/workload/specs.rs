//! A workload made of the requests in a service's specs, sent in random order. Services without
//! their own workload use it.

use std::sync::Arc;

use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::spec::{Given, Then};
use onebox_service::timer::AnyRequest;
use onebox_service::{ANONYMOUS, Caller, Code, Outcome, Refusal, Service};

use crate::random::Random;
use crate::workload::{Call, ProviderCall, ProviderResponse, SentMessage, Workload};

/// The requests of all specs of a service. The events in the `given` part of the specs are not
/// created, so the service refuses many of the requests.
#[derive(Clone)]
pub struct SpecWorkload {
    service: Arc<dyn Service>,
    calls: Vec<Call>,
    users: Vec<Caller>,
    /// The results of calls in the dialogues.
    results: Vec<SpecStep>,
}

impl SpecWorkload {
    /// Returns the workload of a service, or `None` if no spec contains a request that may write:
    /// only a write proves that the cluster has recovered.
    pub fn new(service: Arc<dyn Service>) -> Option<SpecWorkload> {
        let (mut calls, mut users, mut results) = (Vec::new(), Vec::new(), Vec::new());
        for spec in service.specs() {
            for user in (0..spec.given.len()).map(|at| spec.sender_at(at)).chain([spec.sender()]) {
                if !user.has_all_roles && user.service().is_none() && !users.contains(&user) {
                    users.push(user);
                }
            }
            let steps = match &spec.then {
                Then::Returns { events, .. } => events.iter().filter_map(SpecStep::of).collect(),
                Then::Refused(_) => Vec::new(),
            };
            let is_result =
                |it: &&SpecStep| matches!(it.kind(), StepKind::Response | StepKind::Refusal);
            results.extend(steps.iter().filter(is_result).cloned());
            let later =
                steps.into_iter().filter(|it| it.kind() == StepKind::Request).filter_map(|it| {
                    let request = it.request?;
                    Some((service.schema().feature_of_request(request.name())?, request.value))
                });
            let given = spec.given.into_iter().filter_map(|given| match given {
                Given::Request(method, body) => Some((method, body)),
                Given::Event(_) | Given::Wait(_) => None,
            });
            let requests: Vec<_> =
                given.chain([(spec.method, spec.request)]).chain(later).collect();
            calls.extend(requests.into_iter().map(|(method, body)| {
                let read_only = service.schema().info(method).read_only;
                Call { method, body, read_only, always_writes: false }
            }));
        }
        if !users.is_empty() {
            users.push(ANONYMOUS.clone());
        }
        calls.iter().any(|call| !call.read_only).then_some(SpecWorkload {
            service,
            calls,
            users,
            results,
        })
    }

    /// Draws one of the results that the specs have for this type of request. `None` is a refusal.
    fn response(&self, request: &AnyRequest, random: &mut Random) -> Option<Vec<u8>> {
        let fits =
            |it: &&SpecStep| it.request.as_ref().is_some_and(|it| it.name() == request.name());
        let results = Vec::from_iter(self.results.iter().filter(fits));
        let result = (!results.is_empty()).then(|| random.choose(&results))?;
        (result.kind() == StepKind::Response).then(|| result.data.clone())
    }
}

impl Workload for SpecWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.service)
    }

    fn users(&self) -> Vec<Caller> {
        self.users.clone()
    }

    fn may_refuse_everything(&self) -> bool {
        true
    }

    fn may_park(&self, _problem: &str) -> bool {
        true
    }

    fn respond(&mut self, message: &SentMessage, random: &mut Random) -> Outcome<Vec<u8>> {
        let refusal = || Refusal::platform(Code::Unimplemented, "the workload has no response");
        self.response(&message.0, random).ok_or_else(refusal)
    }

    fn provide(&mut self, call: &mut ProviderCall, random: &mut Random) -> ProviderResponse {
        let response = self.response(&call.request, random);
        response.map_or_else(|| call.unprovided(), |it| ProviderResponse(Ok(it)))
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        self.calls[random.index(self.calls.len())].clone()
    }
}
