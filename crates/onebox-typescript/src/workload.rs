//! The workload of a script, for `simulate` and `stress`. Each tenant has an engine of its own,
//! which keeps its variables for the whole run.

use std::rc::Rc;
use std::sync::Arc;

use onebox::{Call, ProviderCall, ProviderResponse, Random, SentMessage, Workload};
use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::spec::with_roles;
use onebox_service::timer::AnyRequest;
use onebox_service::{ANONYMOUS, Caller, Code, Outcome, Reader, Refusal, Service, Spec};

use crate::engine::host::Scope;
use crate::engine::operation::Entry;
use crate::engine::session::Session;
use crate::limits::GENEROUS;
use crate::version::Version;

pub(crate) struct ScriptWorkload {
    service: Arc<dyn Service>,
    session: Rc<Session>,
    users: Vec<Caller>,
    caller: Caller,
}

impl ScriptWorkload {
    /// Returns `None` if the script has no workload. `service` runs the code of `version`.
    pub(crate) fn new(
        version: &Version,
        service: &Arc<dyn Service>,
    ) -> Result<Option<ScriptWorkload>, String> {
        let (session, _) = version.program.test_session()?;
        let workload = ScriptWorkload {
            service: Arc::clone(service),
            session,
            users: Vec::new(),
            caller: ANONYMOUS.clone(),
        };
        let users = workload.run(|session| {
            if session.enter(Entry::BeginWorkload, [], &mut Scope::TopLevel)?.kind()
                != JsKind::Boolean(true)
            {
                return Ok(None);
            }
            session
                .helper(Entry::Users, [])?
                .items()?
                .map(|it| Ok(Some(Spec::parse_caller(&with_roles(&session.text(&it?)?)))))
                .collect()
        })?;
        Ok(users.map(|users| ScriptWorkload { users, ..workload }))
    }

    fn run<T>(&self, work: impl FnOnce(&Rc<Session>) -> Result<T, Stopped>) -> Result<T, String> {
        self.session.machine().renew(GENEROUS);
        work(&self.session).map_err(|stopped| self.session.describe(stopped))
    }

    fn notify(&self, function: &str, call: &Call, response: &[u8]) -> Result<(), String> {
        self.run(|session| {
            let (machine, method) =
                (session.machine(), &session.schema.methods[usize::from(call.method.0)]);
            let arguments = [
                &machine.string(function)?,
                &machine.string(&method.request_name)?,
                &session.decode(&method.request, &call.body)?,
                &session.decode(&method.response, response)?,
                &session.caller(&self.caller)?,
            ];
            session.enter(Entry::Notify, arguments, &mut Scope::TopLevel).map(drop)
        })
    }

    fn check(&self, function: &str, reader: &Reader<'_>) -> Result<(), String> {
        self.session.close_scans();
        self.run(|session| {
            session
                .enter(
                    Entry::Check,
                    [&session.machine().string(function)?],
                    &mut Scope::Query(reader),
                )
                .map(drop)
        })
    }

    /// Returns the response of another service or of a provider.
    fn response(
        &self,
        request: &AnyRequest,
        webhooks: &mut Vec<Call>,
        random: &mut Random,
    ) -> Outcome<Vec<u8>> {
        or_panic(self.run(|session| {
            let mut targets = session.schema.targets.iter();
            let (name, target) = targets
                .find(|(_, it)| it.request.public_full_name == request.name())
                .expect("the service has sent the request");
            let arguments = [
                &session.machine().string(name)?,
                &session.decode(&target.request, &request.value)?,
                &session.machine().array([])?,
            ];
            session.plays_others.set(true);
            let response =
                session.enter(Entry::Respond, arguments, &mut Scope::Workload(random))?;
            for call in arguments[2].items()? {
                webhooks.push(call_of(session, &call?)?);
            }
            Ok(match session.outcome(Some(&target.response), &response)? {
                Ok(_) if response.kind() == JsKind::Absent => {
                    Err(Refusal::platform(Code::Unimplemented, "the workload does not respond"))
                }
                outcome => outcome,
            })
        }))
    }
}

fn call_of<'m>(session: &'m Session, call: &Js<'m>) -> Result<Call, Stopped> {
    let parts = [call.item(0)?, call.item(1)?];
    let (method, body) = (session.own_method(&parts[0])?, session.request(&parts)?.1.value);
    let read_only = session.schema.info.info(method).read_only;
    Ok(Call { method, body, read_only, always_writes: false })
}

/// The simulator reports a panic of a workload with its seed.
fn or_panic<T>(result: Result<T, String>) -> T {
    result.unwrap_or_else(|error| panic!("{error}"))
}

impl Workload for ScriptWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.service)
    }

    fn users(&self) -> Vec<Caller> {
        self.users.clone()
    }

    fn set_caller(&mut self, caller: &Caller) {
        self.caller.clone_from(caller);
    }

    fn next_call(&mut self, _: usize, random: &mut Random) -> Call {
        or_panic(self.run(|session| {
            let call = session.enter(
                Entry::NextCall,
                [&session.caller(&self.caller)?],
                &mut Scope::Workload(random),
            )?;
            call_of(session, &call)
        }))
    }

    fn followed_event(&mut self, random: &mut Random) -> Option<Call> {
        or_panic(self.run(|session| {
            let call = session.enter(Entry::FollowedEvent, [], &mut Scope::Workload(random))?;
            session.optional(&call, call_of)
        }))
    }

    fn may_park(&self, problem: &str) -> bool {
        or_panic(self.run(|session| {
            let answer = session.helper(Entry::MayPark, [&session.machine().string(problem)?])?;
            Ok(answer.kind() == JsKind::Boolean(true))
        }))
    }

    fn respond(&mut self, message: &SentMessage, random: &mut Random) -> Outcome<Vec<u8>> {
        self.response(message.encoded(), &mut Vec::new(), random)
    }

    fn provide(&mut self, call: &mut ProviderCall, random: &mut Random) -> ProviderResponse {
        self.response(&call.request, &mut call.webhooks, random)
            .map_or_else(|_| call.unprovided(), |it| ProviderResponse(Ok(it)))
    }

    fn may_refuse_everything(&self) -> bool {
        true
    }

    fn completed(&mut self, call: &Call, result: Result<&[u8], &Refusal>) {
        or_panic(result.map_or(Ok(()), |response| self.notify("succeeded", call, response)));
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        self.notify("committed", call, response)
    }

    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        self.check("checkState", state)
    }

    fn check_end(&self, state: &Reader<'_>) -> Result<(), String> {
        self.check("checkEnd", state)
    }
}
