//! Restores the inputs of a recorded request, runs the request, and compares the results.

use std::borrow::Cow;
use std::collections::BTreeMap;

use onebox_replica::log::entry::{EntryHeader, Private, Record};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::log::refusal_message::RefusalMessage;
use onebox_replica::writer::samples::Sample;
use onebox_replica::writer::seeds::{request_seed, timer_seed};
use onebox_replica::{Executor, Limits};
use onebox_service::attempt::{RequestId, Sequence, SessionId};
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::journal::WorkflowAdvanced;
use onebox_service::message::{DeliveryRefused, MessageSent};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::spec::Then;
use onebox_service::timer::{self, Timer, TimerFailed, TimerFired, TimerId, TimerSet};
use onebox_service::workflow::Wake;
use onebox_service::{
    Caller, Cause, Code, EncodedEvent, Event, EventId, Fault, Keyspace, KeyspaceMut, MethodId,
    Outcome, Refusal, Schema, Sealed, Service, TenantId, Time, Trigger, personal,
};
use prost::Message;

use super::{Case, Change};

/// A request from a record or a sample.
pub(super) struct Recorded<'r> {
    pub(super) tenant: TenantId,
    pub(super) method: &'r str,
    pub(super) body: &'r [u8],
    pub(super) timer: Option<Timer>,
    caller: Caller,
    now: Time,
    seed: u64,
    result: Result<Success<'r>, Refused<'r>>,
}

struct Success<'r> {
    /// `None` for timers, and for messages without a reply.
    response: Option<&'r [u8]>,
    /// Contains the events. `None` for a sample.
    private: Option<&'r Private<'r>>,
}

/// The recorded part of a refusal. Texts are never compared.
enum Refused<'r> {
    Sample(&'r RefusalMessage),
    Timer(TimerFailed),
    Message(DeliveryRefused),
}

impl<'r> Recorded<'r> {
    pub(super) fn of_record(
        executor: &Executor,
        header: EntryHeader,
        record: &Record<'r>,
        private: &'r Private<'r>,
    ) -> Result<Recorded<'r>, Fault> {
        let Record { tenant, method, offset, .. } = *record;
        let (now, mut timer) = (header.time, None);
        let seed_of = |session, sequence| {
            let (session, sequence) = (SessionId(session), Sequence(sequence));
            request_seed(header.seed, RequestId { session, sequence, not_after: now })
        };
        let (seed, response, refused) = if record.kind == RecordKind::Timer {
            let failed = first_event::<TimerFailed>(private);
            let fired = first_event::<TimerFired>(private).and_then(|fired| fired.request);
            let request = fired.or_else(|| failed.as_ref()?.request.clone());
            let id = TimerId::of(&request.unwrap_or_default());
            timer = timer::get(&executor.writer.state, tenant, id)?;
            (timer_seed(header.seed, id, offset as usize), None, failed.map(Refused::Timer))
        } else if record.kind == RecordKind::Received {
            let response = (!private.response.is_empty()).then_some(private.response);
            (seed_of(0, offset.into()), response, first_event(private).map(Refused::Message))
        } else {
            (seed_of(record.session, record.sequence), Some(private.response), None)
        };
        let response = response.map(Sealed::into_stored);
        let result = refused.map_or(Ok(Success { response, private: Some(private) }), Err);
        let (body, caller) = (private.request, private.caller(record.caller));
        Ok(Recorded { tenant, method, body: body.into_stored(), timer, caller, now, seed, result })
    }

    pub(super) fn of_sample(sample: &'r Sample) -> Recorded<'r> {
        let (name, roles) = (sample.caller.clone(), sample.roles.clone());
        let success = Success { response: Some(&sample.response), private: None };
        Recorded {
            tenant: TenantId(sample.tenant),
            method: &sample.method,
            body: &sample.request,
            timer: None,
            caller: Caller { name, roles, has_all_roles: sample.has_all_roles },
            now: Time(sample.time),
            seed: sample.seed,
            result: sample.refusal.as_ref().map(Refused::Sample).map_or(Ok(success), Err),
        }
    }

    /// Returns true if the watchdog, a compilation or the size limit of replies may have caused the
    /// result.
    pub(super) fn was_interrupted(&self) -> bool {
        match &self.result {
            Err(Refused::Timer(failed)) => {
                failed.code == Code::Internal as i32
                    || failed.message == onebox_service::function::COMPILING
            }
            Err(Refused::Message(refused)) => refused.refusal == Code::ResourceExhausted.name(),
            Err(Refused::Sample(_)) | Ok(_) => false,
        }
    }

    /// Runs the request. Returns the response without secret fields. The caller undoes the writes.
    pub(super) fn run(
        &self,
        service: &dyn Service,
        method: MethodId,
        limits: &Limits,
        space: &mut dyn KeyspaceMut,
        events: &mut RecordedEvents,
    ) -> Result<Outcome<Vec<u8>>, Fault> {
        let Recorded { tenant, now, seed, ref caller, .. } = *self;
        let is_query = service.schema().info(method).read_only;
        let budget = if is_query { limits.query_budget } else { limits.budget };
        // The log lacks the cause of a request, so the comparison ignores causes and keys.
        let trigger = Trigger::Work(Cause::default());
        let context = Context { tenant, now, seed, budget, caller, trigger };
        events.clear();
        let result = match &self.timer {
            Some(timer) => execute::fire(service, method, timer, space, &context, events),
            None => match self.admit(service, method, space)? {
                Err(refusal) => Err(Failure::Refused(refusal)),
                Ok(body) if is_query => execute::query(service, method, &body, space, &context),
                Ok(body) => execute::execute(service, method, &body, space, &context, events),
            },
        };
        match result {
            Ok(response) => match service.redact_response(method, &response) {
                Cow::Owned(redacted) => Ok(Ok(redacted)),
                Cow::Borrowed(_) => Ok(Ok(response)),
            },
            Err(Failure::Refused(refusal)) => Ok(Err(refusal)),
            Err(Failure::Bug(message)) => Ok(Err(Refusal::platform(Code::Internal, message))),
            Err(Failure::Fault(fault)) => Err(fault),
        }
    }

    /// Checks roles and the rules of fields like the gateway, because this build may be stricter.
    fn admit(
        &self,
        service: &dyn Service,
        method: MethodId,
        space: &dyn Keyspace,
    ) -> Result<Outcome<Vec<u8>>, Fault> {
        if Wake::of(self.body).is_some()
            && self.caller.service().is_some_and(|from| from.service == service.schema().name)
        {
            return Ok(Ok(self.body.to_vec()));
        }
        if let Err(refusal) = service.schema().info(method).check_caller(&self.caller) {
            return Ok(Err(refusal));
        }
        if service.preparation(method).is_some() {
            // The rules would reject the secret fields, which are empty after `prepare`.
            return Ok(Ok(self.body.to_vec()));
        }
        let body =
            personal::check_rules(service, method, (space, self.tenant), self.body, self.now)?;
        Ok(body.map_err(|bad| Refusal::platform(Code::InvalidArgument, bad.to_string())))
    }

    pub(super) fn compare(
        &self,
        got: &Outcome<Vec<u8>>,
        events: &RecordedEvents,
    ) -> Option<Change> {
        match (&self.result, got) {
            (Ok(recorded), Ok(_)) if !recorded.has_events(events) => Some(Change::Events),
            (Ok(recorded), Ok(got)) => recorded
                .response
                .is_some_and(|response| response != got)
                .then_some(Change::Response),
            (Ok(_), Err(_)) => Some(Change::Refused),
            (Err(_), Ok(_)) => Some(Change::Accepted),
            (Err(recorded), Err(got)) => (!recorded.matches(got)).then_some(Change::Refusal),
        }
    }

    pub(super) fn case(
        &self,
        service: &dyn Service,
        method: MethodId,
        got: Outcome<Vec<u8>>,
        events: &RecordedEvents,
    ) -> Case {
        let recorded = match (&self.result, &got) {
            (Ok(recorded), got) => {
                returns(recorded.response.or(got.as_deref().ok()).unwrap_or(&[]), recorded.events())
            }
            (Err(recorded), Err(got)) if recorded.matches(got) => Then::Refused(got.clone()),
            (Err(recorded), _) => Then::Refused(recorded.refusal(service.schema())),
        };
        let got = got.map_or_else(Then::Refused, |response| returns(&response, events.iter()));
        let Recorded { tenant, now, seed, .. } = *self;
        let (request, caller) = (self.body.to_vec(), self.caller.clone());
        Case { tenant, method, request, caller, now, seed, recorded, got, rows: BTreeMap::new() }
    }
}

impl<'r> Success<'r> {
    fn has_events(&self, got: &RecordedEvents) -> bool {
        are_same_events([Vec::from_iter(self.events()), Vec::from_iter(got.iter())])
    }

    fn events(&self) -> impl Iterator<Item = (EventId, &'r [u8])> {
        self.private
            .into_iter()
            .flat_map(Private::events)
            .map(|event| (event.id, event.data.into_stored()))
    }
}

impl Refused<'_> {
    fn matches(&self, got: &Refusal) -> bool {
        match self {
            Refused::Sample(RefusalMessage { code, kind, detail, .. }) => {
                *code == got.code as u32
                    && kind == got.kind
                    && (kind.is_empty() || *detail == got.detail)
            }
            Refused::Timer(failed) => failed.code == got.code as i32,
            Refused::Message(refused) if got.kind.is_empty() => refused.refusal == got.code.name(),
            Refused::Message(refused) => refused.refusal == got.kind,
        }
    }

    fn refusal(&self, schema: &Schema) -> Refusal {
        let (code, message) = match self {
            Refused::Sample(refusal) => return (*refusal).clone().refusal(schema),
            Refused::Timer(failed) => {
                (Code::ALL.into_iter().find(|code| *code as i32 == failed.code), &failed.message)
            }
            Refused::Message(DeliveryRefused { refusal, reason, .. }) => {
                let declared = schema.refusals.iter().find(|info| info.name == refusal);
                let named = Code::ALL.into_iter().find(|code| code.name() == refusal);
                (declared.map(|info| info.code).or(named), reason)
            }
        };
        Refusal::platform(code.unwrap_or(Code::Unknown), message)
    }
}

/// Returns true if a case with opened values shows no change of behavior.
pub(super) fn is_unchanged(Case { recorded, got, .. }: &Case) -> bool {
    let (Then::Returns { response, events }, Then::Returns { response: other, events: others }) =
        (recorded, got)
    else {
        return recorded == got;
    };
    let lists =
        [events, others].map(|all| all.iter().map(|it| (it.event, &it.bytes[..])).collect());
    response == other && are_same_events(lists)
}

fn are_same_events([recorded, got]: [Vec<(EventId, &[u8])>; 2]) -> bool {
    recorded.len() == got.len()
        && recorded.into_iter().zip(got).all(|(old, new)| {
            old == new || (old.0 == new.0 && is_same_work(old, new.1)) || is_same_step(old, new)
        })
}

/// Returns true if two events advance a run in the same way. The run of an earlier release can differ
/// in the fields that only describe its rules, which is no change of behavior.
fn is_same_step(recorded: (EventId, &[u8]), got: (EventId, &[u8])) -> bool {
    let decode = |(id, bytes): (EventId, &[u8])| {
        (id == WorkflowAdvanced::ID).then(|| WorkflowAdvanced::decode(bytes).ok()).flatten()
    };
    let (Some(mut old), Some(new)) = (decode(recorded), decode(got)) else { return false };
    (old.run.cause, old.run.keyed_request) = (new.run.cause, new.run.keyed_request);
    old.run.edition = new.run.edition;
    old.run.has_handles = new.run.has_handles;
    // Release 0.2.0 has stored neither field.
    if old.run.format == 0 {
        old.run.format = new.run.format;
        old.run.compensations = new.run.compensations;
    }
    old.encode_to_vec() == new.encode_to_vec()
}

/// Returns true for two timers, messages or calls that differ only in their causes.
fn is_same_work((id, old): (EventId, &[u8]), new: &[u8]) -> bool {
    fn equal<E: Message + Default + PartialEq>(pair: [&[u8]; 2], clear: impl Fn(E) -> E) -> bool {
        let [old, new] = pair.map(|bytes| E::decode(bytes).ok().map(&clear));
        old.is_some() && old == new
    }
    match id {
        TimerSet::ID => equal([old, new], |it| TimerSet { cause: None, ..it }),
        MessageSent::ID => equal([old, new], |it: MessageSent| MessageSent { cause: None, ..it }),
        EndpointCalled::ID => equal([old, new], |it: EndpointCalled| match it.cause {
            Some(_) => EndpointCalled { cause: None, key: String::new(), ..it },
            None => it,
        }),
        EventId(_) => false,
    }
}

/// Returns a result without the event that fires a timer, because no feature records that event.
fn returns<'e>(response: &[u8], events: impl Iterator<Item = (EventId, &'e [u8])>) -> Then {
    let events = events.filter(|(event, _)| *event != TimerFired::ID);
    let events = events.map(|(event, bytes)| EncodedEvent { event, bytes: bytes.to_vec() });
    Then::Returns { response: response.to_vec(), events: events.collect() }
}

fn first_event<E: Event + Message + Default>(private: &Private<'_>) -> Option<E> {
    E::decode(private.events().next().filter(|event| event.id == E::ID)?.data.into_stored()).ok()
}
