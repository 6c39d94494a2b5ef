//! Simulates the provider behind the endpoints: its delays and failures, and its webhooks. The
//! workload decides what a call does.

use onebox_replica::capabilities::deliveries::dispatcher::{Answer, Completion};
use onebox_service::attempt::Command;
use onebox_service::delivery::{DeliveryCommand, Operation};
use onebox_service::message::MESSAGE_BYTES_MAX;
use onebox_service::outside_call::{CallAction, CallDecision, EndpointCalled};
use onebox_service::{Code, webhook};
use xxhash_rust::xxh3::xxh3_64;

use crate::invariants::tenants::keys_live_their_time::RECEIVED_ONCE;
use crate::invariants::tenants::{Tenant, Told, persons};
use crate::report::trace::Location;
use crate::report::verdict::Violation;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::{Call, CallResult, ProviderCall, ProviderResponse};
use crate::world::callers::Origin;
use crate::world::gateway::{self, Purpose, Request};

/// Microseconds until a usual response.
const LATENCY_MAX: u64 = 20_000;
/// Microseconds until an attempt without a response ends.
const TIMEOUT: u64 = 2_000_000;
/// While faults are injected, no attempt of one in this many calls gets its response.
const HOPELESS_ONE_IN: u64 = 16;
/// Microseconds between two attempts of a webhook.
const WEBHOOK_RETRY: u64 = 1_000_000;
/// The webhooks of a tenant that one check of the operator sends.
const WEBHOOKS_AT_ONCE: usize = 32;
/// The provider gives up a webhook after this many refusals by a tenant that has all its results.
const REFUSALS_MAX: u32 = 3;
/// The codes with which a feature refuses a webhook without a declared refusal.
const FINAL_CODES: [Code; 5] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::FailedPrecondition,
    Code::OutOfRange,
];

/// The behavior of the provider in one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Conduct {
    Responds,
    IsSlow,
    HangsBefore,
    HangsAfter,
    FailsBefore,
    FailsAfter,
    Throttles,
    Garbles,
    /// A proxy returns a client error, although an earlier attempt has had an effect.
    RejectsRepetition,
}

/// The faults, with their names in the summary.
const FAULTS: [(Conduct, &str); 8] = [
    (Conduct::HangsBefore, "hangs before the effect"),
    (Conduct::HangsAfter, "hangs after the effect"),
    (Conduct::FailsBefore, "failures before the effect"),
    (Conduct::FailsAfter, "failures after the effect"),
    (Conduct::IsSlow, "slow responses"),
    (Conduct::Throttles, "responses with Retry-After"),
    (Conduct::Garbles, "unreadable responses"),
    (Conduct::RejectsRepetition, "client errors after the effect"),
];

impl Simulation {
    /// Receives an attempt of a tenant's call, and schedules its end.
    pub(crate) fn receive_call(&mut self, origin: Origin, tenant: usize, call: &EndpointCalled) {
        use Conduct::*;
        let Tenant { history, provider, name, workload, .. } = &self.tenants.all[tenant];
        let is_repeated = provider.responses.contains_key(&call.key);
        let note = format!("provider receives {} {} of {name}", call.request.name(), call.key);
        self.require(history.outside_calls.check_attempt(
            call,
            provider,
            workload.service().personal_fields(),
        ));
        if self.tenants.all[tenant].provider.books.conflicts_with(call) {
            self.tally.reach("provider: another body under a known key");
            let body = Err("another body".to_owned());
            let answer =
                Completion::Answered(Answer { status: 422, body, retry_after: 0, advice: None });
            return self.at(self.now, Event::ActionCompleted(Box::new((origin, answer))));
        }
        self.check_owner_of_key(tenant, call);
        let conduct = self.draw_conduct(&call.key, is_repeated);
        self.note(Location::Cluster, format!("{note}: {conduct:?}"));
        if is_repeated {
            self.tally.reach("provider: repeated keys");
        } else if !matches!(conduct, HangsBefore | FailsBefore | Throttles) {
            self.execute_call(tenant, call);
        }
        if call.http.at_most_once && conduct != Throttles {
            self.tally.reach("provider: calls that are sent at most once");
            self.tenants.all[tenant].provider.spent.insert(call.key.clone());
        }
        if matches!(conduct, Garbles | RejectsRepetition) {
            self.tenants.all[tenant].provider.unclear.insert(call.key.clone());
        }
        let answer = |status, body, retry_after| {
            Completion::Answered(Answer { status, body, retry_after, advice: None })
        };
        let error = |status, retry_after| answer(status, Err(format!("{conduct:?}")), retry_after);
        let completion = match conduct {
            Responds | IsSlow => {
                match self.tenants.all[tenant].provider.responses[&call.key].0.clone() {
                    Ok(response) => answer(200, Ok(response), 0),
                    Err((status, body)) => answer(status, Err(body), 0),
                }
            }
            HangsBefore | HangsAfter => Completion::failed("timeout"),
            FailsBefore | FailsAfter => error(500, 0),
            Throttles => error(429, self.random.below(TIMEOUT)),
            Garbles => error(200, 0),
            RejectsRepetition if call.http.verb == "GET" || call.http.refusals.contains(&404) => {
                error(401, 0)
            }
            RejectsRepetition => error(self.random.choose(&[401, 404]), 0),
        };
        let delay = match conduct {
            HangsBefore | HangsAfter => TIMEOUT,
            IsSlow => self.random.below(TIMEOUT),
            Responds | FailsBefore | FailsAfter | Throttles | Garbles | RejectsRepetition => {
                self.random.below(LATENCY_MAX)
            }
        };
        self.at(self.now + delay, Event::ActionCompleted(Box::new((origin, completion))));
    }

    fn draw_conduct(&mut self, key: &str, is_repeated: bool) -> Conduct {
        let is_hopeless = xxh3_64(key.as_bytes()).is_multiple_of(HOPELESS_ONE_IN);
        let (one_in, faults) = match (is_hopeless, is_repeated) {
            (true, _) => (1, &FAULTS[..4]),
            (false, false) => (3, &FAULTS[..FAULTS.len() - 1]),
            (false, true) => (3, &FAULTS[..]),
        };
        if !self.fails_one_in(one_in) {
            return Conduct::Responds;
        }
        let (conduct, name) = self.random.choose(faults);
        self.tally.reach(&format!("provider: {name}"));
        conduct
    }

    fn execute_call(&mut self, tenant: usize, called: &EndpointCalled) {
        let Tenant { provider, history, .. } = &mut self.tenants.all[tenant];
        let booked = provider.books.add(called, &history.outside_calls);
        self.require(booked);
        let Tenant { workload, provider, journal, .. } = &mut self.tenants.all[tenant];
        let (key, call) = (&called.key, ProviderCall::of(called));
        journal.push((self.now, Told::Provide(key.clone(), call.clone(), self.random.clone())));
        self.tally.reach("provider: executed calls");
        for key in provider.execute(&mut **workload, (key, call), &mut self.random) {
            if self.fails_one_in(2) {
                self.tally.reach("provider: webhooks before the response");
                for _ in 0..self.random.between(1, 2) {
                    self.send_webhook(tenant, key.clone());
                }
            }
        }
    }

    /// Decides the parked calls of a tenant as a person would, by the provider's records.
    fn decide_parked_calls(&mut self, tenant: usize) {
        let Tenant { provider, history, is_doomed: false, .. } = &mut self.tenants.all[tenant]
        else {
            return;
        };
        let decide = |(number, call): (u64, &EndpointCalled)| {
            let (action, response) = match provider.responses.get(&call.key) {
                Some(ProviderResponse(Ok(it))) if it.len() <= MESSAGE_BYTES_MAX => {
                    (CallAction::Complete, it.clone())
                }
                None if !provider.spent.contains(&call.key)
                    && !call.http.at_most_once
                    // The model cannot follow the new key of such a retry.
                    && !call.cause.is_some_and(|it| it.is_uncertain)
                    && !provider.books.has(&call.key) =>
                {
                    (CallAction::Retry, Vec::new())
                }
                Some(_) | None => {
                    provider.unclear.insert(call.key.clone());
                    (CallAction::GiveUp, Vec::new())
                }
            };
            let decision = CallDecision { number, action: action.into(), response, status: 0 };
            (action, DeliveryCommand::new(&call.endpoint, Operation::DecideCalls(decision)))
        };
        for (action, command) in
            Vec::from_iter(history.outside_calls.parked().take(WEBHOOKS_AT_ONCE).map(decide))
        {
            self.tally.reach(&format!("parked calls: {action:?}"));
            self.command_deliveries(tenant, &command);
        }
    }

    /// Decides the parked calls, and sends the webhooks that are due.
    pub(crate) fn operate_provider(&mut self) {
        for tenant in 0..self.tenants.all.len() {
            self.decide_parked_calls(tenant);
            let Tenant { provider, is_doomed: false, .. } = &self.tenants.all[tenant] else {
                continue;
            };
            let due = provider.webhooks.iter().filter(|(_, it)| it.due <= self.now);
            let mut due = Vec::from_iter(due.map(|(key, it)| (it.due, key.clone())));
            due.sort();
            for (_, key) in due.into_iter().take(WEBHOOKS_AT_ONCE) {
                self.send_webhook(tenant, key);
            }
        }
    }

    fn send_webhook(&mut self, number: usize, key: String) {
        let Tenant { provider, name, .. } = &mut self.tenants.all[number];
        let Some(pending) = provider.webhooks.get_mut(&key) else { return };
        // A gateway that restarts reports no result.
        pending.due = self.now + self.plan.request_timeout + WEBHOOK_RETRY;
        let Call { method, body, .. } = pending.call.clone();
        let caller = webhook::caller(self.service.schema().info(method).name);
        let (tenant, body) = (name.clone(), body.into());
        let command = Command::Call { tenant, method, body, key: Some(key.clone()), caller };
        let request = (name.clone(), Request::Write(command));
        let gateway = usize::from(self.is_ineffective(0));
        self.begin_request(gateway, request, Purpose::Webhook(number, key));
    }

    /// Checks the result of a webhook, and decides whether the provider sends it again.
    pub(crate) fn complete_webhook(
        &mut self,
        tenant: usize,
        key: &str,
        ended: &gateway::Completion,
    ) {
        let repeats = self.fails_one_in(3);
        if let CallResult::Refused(refusal) = &ended.result
            && refusal.kind.is_empty()
            && self.tenants.all[tenant].checks_persons
        {
            let webhook = format!("{}: the webhook {key:?}", self.tenants.all[tenant].name);
            self.require(persons::check_refusal(&webhook, refusal.code.name(), &refusal.message));
        }
        let Tenant { provider, history, .. } = &mut self.tenants.all[tenant];
        let Some(pending) = provider.webhooks.get_mut(key) else { return };
        pending.due = self.now + self.random.below(WEBHOOK_RETRY);
        let has_results = matches!(self.phase, Phase::CatchingUp { .. })
            && history.outside_calls.check_complete().is_ok();
        match &ended.result {
            CallResult::Done(_) if history.keys.of(key).is_empty() => {
                self.violated(RECEIVED_ONCE, format!("{key:?} is acknowledged, and is in no log"));
            }
            CallResult::Done(_) if repeats => self.tally.reach("provider: repeated webhooks"),
            CallResult::Done(_) => provider.accept(key),
            // The leader repeats this error for each attempt.
            CallResult::Unknown if ended.is_unconfirmed && !history.keys.of(key).is_empty() => {
                self.tally.reach("provider: webhooks with an unconfirmed result");
                provider.accept(key);
            }
            CallResult::Refused(refusal) if has_results => {
                let is_quota = refusal.kind.is_empty() && refusal.code == Code::ResourceExhausted;
                let is_final = !refusal.kind.is_empty() || FINAL_CODES.contains(&refusal.code);
                pending.refusals += u32::from(is_quota || is_final);
                // A feature may refuse a webhook only because an earlier one has not arrived.
                let gives_up = match is_quota {
                    true => pending.refusals >= REFUSALS_MAX,
                    false => provider.webhooks.values().all(|it| it.refusals >= REFUSALS_MAX),
                };
                if gives_up {
                    provider.webhooks.remove(key);
                    provider.has_given_up |= is_quota;
                    match is_quota {
                        true => self
                            .tally
                            .skip("the workload's check of the end", "a quota refuses a webhook"),
                        false => self.tally.reach("provider: webhooks that the service refuses"),
                    }
                }
            }
            CallResult::Refused(_) | CallResult::Unknown => {}
        }
    }

    /// Checks that all calls and webhooks have ended.
    pub(crate) fn check_provider(&self) -> Result<(), Violation> {
        for Tenant { name, history, provider, .. } in
            self.tenants.all.iter().filter(|it| !it.is_doomed)
        {
            let checked = history.outside_calls.check_complete();
            checked.map_err(|(invariant, what)| (invariant, format!("{name}: {what}")))?;
            if let Some(key) = provider.webhooks.keys().next() {
                return Err((RECEIVED_ONCE, format!("{name} neither accepts nor refuses {key:?}")));
            }
        }
        Ok(())
    }
}
