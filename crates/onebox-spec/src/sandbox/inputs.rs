//! Performs the inputs of a dialogue: results of calls, further requests, and time.
//!
//! Calls stay in their rows, because a sandbox has no dispatcher. Each reply executes under an
//! idempotency key that names its row, so a call has one result, also after a restart.

use std::fmt::Display;

use onebox_replica::ExecutionOutcome;
use onebox_service::attempt::{Command, Reply};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::journal::{Entry, EntryKind, WorkflowAdvanced};
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{Opener, Stored, seal_reply};
use onebox_service::spec::{Spec, Then};
use onebox_service::timer::{AnyRequest, Timer, TimerFired};
use onebox_service::{
    Address, Caller, Code, Duration, EncodedEvent, Event, Fault, MethodId, Sealed, TenantId,
    Timestamp,
};
use prost::Message;

use super::{GIVEN_MAX, InvalidSpec, Sandbox, SpecTenant};
use crate::dialogue;

/// The requests that have executed after the request under test, and all recorded events.
#[derive(Default)]
pub(crate) struct Sequel {
    pub(crate) requests: Vec<(Caller, MethodId, Vec<u8>)>,
    events: Vec<EncodedEvent>,
    /// The results of transactions as they are stored, also those of the request under test.
    pub(crate) results: Vec<Entry>,
}

/// The number of an input among all requests of its spec, and its name in errors.
pub(super) type Place<'p> = (usize, &'p dyn Display);

impl Sandbox {
    /// Continues after the request under test, which has had the result `first`. Returns the result
    /// as a spec states it.
    pub(crate) fn run_dialogue(
        &mut self,
        spec: &Spec,
        tenant: &SpecTenant,
        first: Then,
    ) -> Result<Then, InvalidSpec> {
        self.sequel = Sequel::default();
        let Then::Returns { response, events } = first else { return Ok(first) };
        self.sequel.events = events;
        self.add_results();
        self.wake_runs(tenant.id, 0)?;
        let mut inputs = (spec.given.len() + 1..).zip(dialogue::inputs(&spec.then));
        let performed = inputs.try_for_each(|(number, (position, step))| {
            let count = self.sequel.events.len();
            self.sequel.events.push(step.clone().into());
            self.perform(tenant, step, (number, &format_args!("events[{position}]")))
                .and_then(|()| self.wake_runs(tenant.id, count))
                .inspect_err(|_| self.sequel.events.truncate(count))
                .map_err(|invalid| (position, invalid))
        });
        let events = std::mem::take(&mut self.sequel.events);
        let got = dialogue::stated(Then::Returns { response, events });
        let Err((position, invalid)) = performed else { return Ok(got) };
        // An earlier difference is the better explanation of an input that does not fit.
        let before = &dialogue::events(&spec.then)[..position];
        if super::has_events(&got, before) { Err(invalid) } else { Ok(got) }
    }

    fn perform(
        &mut self,
        tenant: &SpecTenant,
        step: SpecStep,
        place: Place<'_>,
    ) -> Result<(), InvalidSpec> {
        if place.0 > GIVEN_MAX {
            return Err(invalid(place, format!("a spec can have at most {GIVEN_MAX} inputs")));
        }
        if step.kind() == StepKind::Wait {
            let duration = Duration::decode(&step.data[..]).map_err(|it| invalid(place, it))?;
            let now = self.executor.entry_time();
            let until = (Timestamp::from(now) + duration).to_log_time().filter(|it| *it >= now);
            let until = until.ok_or_else(|| invalid(place, "the wait is negative or too long"))?;
            return self.pass_time(until, Some(tenant.id));
        }
        if step.kind() != StepKind::Request {
            return self.deliver(tenant, step, place);
        }
        let (request, caller) = (step.request.unwrap_or_default(), Spec::parse_caller(&step.party));
        let method = self.admit(&request, &caller).map_err(|it| invalid(place, it))?;
        self.check_token(method, &step.party).map_err(|it| invalid(place, it.message))?;
        if self.given_request((tenant, caller.clone()), method, &request.value, place)? {
            self.add_to_sequel(tenant.id, (caller, method, request.value));
        }
        Ok(())
    }

    /// Executes the reply of the first open call that equals the request of a step.
    pub(super) fn deliver(
        &mut self,
        tenant: &SpecTenant,
        step: SpecStep,
        place: Place<'_>,
    ) -> Result<(), InvalidSpec> {
        let kind = if step.refusal.is_empty() { StepKind::Response } else { StepKind::Refusal };
        if step.kind() != kind {
            return Err(invalid(
                place,
                "expected the response to a call, or a refusal with a name",
            ));
        }
        let SpecStep { request, data: response, refusal, reason, .. } = step;
        let receipt = Receipt { response, refusal, reason, ..Receipt::default() };
        let request = request.unwrap_or_default();
        let caller = Address::new(self.service.schema().name, &tenant.name).caller();
        for (key, reply) in self.replies(tenant.id, &request, &receipt)? {
            let method = self.admit(&reply, &caller).map_err(|it| invalid(place, it))?;
            let call = Command::Call {
                tenant: tenant.name.clone(),
                method,
                body: reply.value.clone().into(),
                key: Some(key),
                caller: caller.clone(),
            };
            let problem = match self.execute(tenant.sequence_from + place.0 as u64, call)? {
                ExecutionOutcome::TookEffect(Reply::Done { .. }) => {
                    self.add_to_sequel(tenant.id, (caller, method, reply.value));
                    return Ok(());
                }
                // The call has had this result, or another one.
                ExecutionOutcome::NoEffect(Reply::Done { .. }) => continue,
                ExecutionOutcome::NoEffect(Reply::Refused(it)) if it.code == Code::Aborted => {
                    continue;
                }
                ExecutionOutcome::TookEffect(Reply::Refused(it))
                | ExecutionOutcome::NoEffect(Reply::Refused(it))
                | ExecutionOutcome::Bug { reply: Reply::Refused(it), .. } => {
                    format!("was refused: {}: {}", it.code.name(), it.message)
                }
                other => format!("had an unexpected result: {other:?}"),
            };
            return Err(invalid(place, format!("the reply {} {problem}", reply.name())));
        }
        let name = request.name();
        Err(invalid(place, format!("no call of {name} with these fields waits for a result")))
    }

    /// Returns the key and the reply of each call of a request, by destination and number.
    fn replies(
        &self,
        tenant: TenantId,
        request: &AnyRequest,
        receipt: &Receipt,
    ) -> Result<Vec<(String, AnyRequest)>, Fault> {
        let (state, service) = (self.executor.state(), self.service.schema().name);
        let mut replies = Vec::new();
        let fields = self.service.personal_fields();
        let opener = Opener::with_fields(fields, state, tenant).for_service();
        let open = |stored: &AnyRequest<Sealed>| -> Result<AnyRequest, Fault> {
            let clear = opener.open(Stored::Body(stored.name()), stored.value.borrowed())?;
            Ok(AnyRequest::new(stored.name(), clear.into_owned()))
        };
        let mut add = |key: String, sent: MessageSent<Sealed>, returns: Option<&str>| {
            let clear = open(&sent.request)?;
            if (clear.name(), &clear.value) == (request.name(), &request.value)
                && let Some(reply) =
                    seal_reply(fields, state, (service, tenant), (sent, returns), receipt)?
            {
                replies.push((key, open(&reply.request)?));
            }
            Ok::<(), Fault>(())
        };
        let messages = MessageSent::all(state, tenant, usize::MAX)?;
        for outbox in messages.chunk_by(|left, right| left.to == right.to) {
            for (number, sent) in outbox.iter().enumerate() {
                add(format!("{} {number}", sent.to), sent.clone(), None)?;
            }
        }
        for call in EndpointCalled::all(state, tenant, usize::MAX)? {
            let EndpointCalled { key, request, reply, http, .. } = call;
            let sent = MessageSent { request, reply: Some(reply), ..MessageSent::default() };
            add(key, sent, Some(&http.returns))?;
        }
        Ok(replies)
    }

    /// Returns the method of a request that a node would execute.
    fn admit(&self, request: &AnyRequest, caller: &Caller) -> Result<MethodId, String> {
        let (schema, name) = (self.service.schema(), request.name());
        let method = schema.feature_of_request(name);
        let method = method.ok_or_else(|| format!("{name} is not the request of a feature"))?;
        if !dialogue::is_wake(request) {
            schema.info(method).check_caller(caller).map_err(|it| it.message)?;
            self.service
                .request_from_binary(method, &request.value)
                .map_err(|it| it.to_string())?;
        }
        Ok(method)
    }

    /// Continues the runs that the events from a position on have woken. A wake is a timer, so it
    /// takes a microsecond.
    fn wake_runs(&mut self, tenant: TenantId, mut from: usize) -> Result<(), InvalidSpec> {
        for _ in 0..GIVEN_MAX {
            let (now, events) = (self.executor.entry_time(), &self.sequel.events);
            let is_due = events[from..].iter().any(|event| dialogue::wakes_at(event, now))
                && self.executor.next_due_timer(now.plus_micros(1))?.is_some();
            if !is_due {
                return Ok(());
            }
            from = events.len();
            self.pass_time(now.plus_micros(1), Some(tenant))?;
        }
        Err(InvalidSpec(format!("a run continues more than {GIVEN_MAX} times without a wait")))
    }

    /// Adds the timer that has just fired.
    pub(super) fn add_timer_to_sequel(
        &mut self,
        tenant: TenantId,
        row: Timer,
    ) -> Result<(), Fault> {
        let fired = self.recorded_events(tenant).iter().find_map(dialogue::decode::<TimerFired>);
        // The event has only the fields of the key.
        let request = fired.and(row.request).unwrap_or_default();
        if let Some(method) = self.service.schema().feature_of_request(request.name()) {
            let clear = Opener::open_response(self.state(), tenant, request.value)?;
            self.add_to_sequel(tenant, (onebox_service::ANONYMOUS.clone(), method, clear));
        }
        Ok(())
    }

    fn add_to_sequel(&mut self, tenant: TenantId, request: (Caller, MethodId, Vec<u8>)) {
        let events = self.recorded_events(tenant);
        self.sequel.events.extend(events);
        self.sequel.requests.push(request);
        self.add_results();
    }

    fn add_results(&mut self) {
        let recorded = self.executor.recorded().iter().filter(|it| it.0 == WorkflowAdvanced::ID);
        let events = recorded.filter_map(|(_, bytes)| <WorkflowAdvanced>::decode(bytes).ok());
        let entries = events.flat_map(|event| event.entries);
        self.sequel.results.extend(entries.filter(|it| it.kind() == EntryKind::Transaction));
    }
}

fn invalid((_, name): Place<'_>, problem: impl Display) -> InvalidSpec {
    InvalidSpec(format!("{name}: {problem}"))
}
