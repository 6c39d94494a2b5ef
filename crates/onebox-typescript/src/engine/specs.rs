//! Converts the specs of a script. The runtime passes each spec as the list of its builder's calls.

use std::rc::Rc;

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::spec::{Given, Then, empty_spec, with_roles};
use onebox_service::timer::{AnyRequest, TimerCancelled};
use onebox_service::{Address, EncodedEvent, LoginEnded, LoginIssued, MethodId, Spec};
use oxc_sourcemap::SourceMap;
use prost::Message as _;

use super::host::Scope;
use super::operation::Entry;
use super::session::Session;
use super::stack;
use crate::schema::method::{Body, Method};

impl Session {
    /// Returns the specs in the order of their methods.
    pub(crate) fn specs(self: &Rc<Self>) -> Result<Vec<Spec>, String> {
        let map = SourceMap::from_json_string(&self.program.source_map).ok();
        let (mut specs, mut place) = (Vec::new(), String::new());
        let read = self.enter(Entry::Specs, [], &mut Scope::TopLevel).and_then(|all| {
            all.items()?.try_for_each(|parts| {
                let parts = parts?;
                let (file, line) = stack::places(&self.text(&parts.item(1)?)?, map.as_ref())
                    .into_iter()
                    .next()
                    .unwrap_or_default();
                place = format!("{file}:{line}: ");
                let method = self.own_method(&parts.item(2)?)?;
                let spec = specs.push_mut(Spec {
                    method,
                    ..empty_spec(&self.text(&parts.item(0)?)?, (file.leak(), line))
                });
                parts.item(3)?.items()?.try_for_each(|call| {
                    let call = call?;
                    let arguments =
                        (1..8).map(|it| call.item(it)).collect::<Result<Vec<_>, _>>()?;
                    self.extend(spec, &self.text(&call.item(0)?)?, &arguments)
                })
            })
        });
        read.map_err(|stopped| place + &self.describe(stopped))?;
        specs.sort_by_key(|spec| spec.method);
        Ok(specs)
    }

    pub(crate) fn own_method<'m>(&'m self, name: &Js<'m>) -> Result<MethodId, Stopped> {
        self.target(name)?
            .method
            .map_or_else(|| self.fail("the method belongs to another service"), Ok)
    }

    fn extend<'m>(
        &'m self,
        spec: &mut Spec,
        call: &str,
        arguments: &[Js<'m>],
    ) -> Result<(), Stopped> {
        let (method, first) = (&self.schema.methods[usize::from(spec.method.0)], &arguments[0]);
        let request = |at: usize| {
            Ok(Given::Request(
                self.own_method(&arguments[at])?,
                self.request(&arguments[at..])?.1.value,
            ))
        };
        match call {
            "about" => spec.about = self.text(first)?,
            "tenant" => spec.tenant = self.text(first)?,
            "at" => {
                spec.at = self
                    .time(first)?
                    .to_log_time()
                    .map_or_else(|| self.fail("log times begin in 1970"), Ok)?
            }
            "nextId" => spec.next_id = Some(self.unsigned(first)?),
            "asUser" => spec.set_request_caller(&with_roles(&self.text(first)?)),
            "sentBy" => spec.set_request_caller(
                &Address::new(&self.text(first)?, &self.text(&arguments[1])?).caller().name,
            ),
            "given" => spec.given.push(Given::Event(self.encoded_event(arguments)?)),
            "givenErased" => spec.given.push(Given::Event(self.erasure_of_spec(arguments)?.into())),
            "givenRequest" => spec.given.push(request(0)?),
            "givenRequestBy" => spec.push_given_by(&with_roles(&self.text(first)?), request(1)?),
            "givenResponse" | "givenRefusal" => spec.given.push(Given::Event(self.expected(
                method,
                &call.replace("given", "then"),
                arguments,
            )?)),
            "after" => spec.given.push(Given::Wait(self.duration(first)?)),
            "when" => spec.request = self.encode(&method.request, first)?,
            "returns" => {
                spec.then = Then::Returns {
                    response: self.encode(&method.response, first)?,
                    events: Vec::new(),
                }
            }
            "refused" => spec.then = Then::Refused(self.refusal_of(first, &arguments[1])?),
            _ => match &mut spec.then {
                Then::Returns { events, .. } => {
                    events.push(self.expected(method, call, arguments)?)
                }
                Then::Refused(_) => return self.fail(format!("{call}() cannot follow refused()")),
            },
        }
        Ok(())
    }

    fn expected<'m>(
        &'m self,
        method: &Method,
        call: &str,
        arguments: &[Js<'m>],
    ) -> Result<EncodedEvent, Stopped> {
        let step = |kind| Ok(SpecStep::new(kind, self.request(arguments)?.1));
        let text =
            |at: usize| self.optional(&arguments[at], Self::text).map(Option::unwrap_or_default);
        Ok(match call {
            "records" => self.encoded_event(arguments)?,
            "erases" => self.erasure_of_spec(arguments)?.into(),
            "logsIn" => self.with_login(arguments, LoginIssued::new)?.into(),
            "logsOut" => LoginEnded::new(self.text(&arguments[0])?).into(),
            "installs" => self.installation(arguments)?.into(),
            "schedules" | "schedulesOn" => self.timer(arguments)?.into(),
            "cancels" => TimerCancelled { request: Some(self.timer_identity(arguments)?) }.into(),
            "sends" => self.sent_message(arguments)?.1.into(),
            "calls" => SpecStep { party: text(2)?, ..step(StepKind::Call)? }.into(),
            "thenResponse" => {
                let data = self.encode(&self.target(&arguments[0])?.response, &arguments[2])?;
                SpecStep { data, ..step(StepKind::Response)? }.into()
            }
            "thenRefusal" => SpecStep {
                refusal: self.public_name(&arguments[2])?,
                reason: text(3)?,
                ..step(StepKind::Refusal)?
            }
            .into(),
            "thenRequest" => step(StepKind::Request)?.into(),
            "thenRequestBy" => SpecStep {
                party: with_roles(&text(0)?),
                ..SpecStep::new(StepKind::Request, self.request(&arguments[1..])?.1)
            }
            .into(),
            "thenWait" => {
                let data = self.duration(&arguments[0])?.encode_to_vec();
                SpecStep { kind: StepKind::Wait.into(), data, ..SpecStep::default() }.into()
            }
            "completes" | "fails" | "parks" => self.end_of_run(call, arguments)?.into(),
            _ => return self.fail(format!("a spec of {} has no function {call}", method.name)),
        })
    }

    fn end_of_run<'m>(&'m self, call: &str, arguments: &[Js<'m>]) -> Result<SpecStep, Stopped> {
        let method = &self.schema.methods[usize::from(self.own_method(&arguments[0])?.0)];
        let Body::Workflow { output, .. } = &method.body else {
            return self.fail(format!("{} is no workflow", method.name));
        };
        let step = |kind| {
            SpecStep::new(kind, AnyRequest::new(&method.request.public_full_name, Vec::new()))
        };
        Ok(match call {
            "completes" => {
                SpecStep { data: self.encode(output, &arguments[1])?, ..step(StepKind::Completion) }
            }
            "fails" => {
                SpecStep { refusal: self.public_name(&arguments[1])?, ..step(StepKind::Failure) }
            }
            _ => step(StepKind::Parking),
        })
    }

    fn encoded_event<'m>(&'m self, arguments: &[Js<'m>]) -> Result<EncodedEvent, Stopped> {
        let position = self.event_position(&arguments[0])?;
        let bytes = self.encode(&self.schema.events[position].shape, &arguments[1])?;
        Ok(EncodedEvent { event: self.schema.info.events[position].id, bytes })
    }
}
