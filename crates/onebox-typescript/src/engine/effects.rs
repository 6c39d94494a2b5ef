//! The operations of a feature that record events: its own, and those of timers, messages and
//! calls.
//!
//! The checks here replace the bounds that the traits of these requests have in Rust.

use std::rc::Rc;

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::calendar::{self, Calendar, WEEKDAYS};
use onebox_service::message::{MessageSent, ReplyTemplate};
use onebox_service::timer::{AnyRequest, DECLARE_KEY, TimerSet};
use onebox_service::workflow::untyped::signal;
use onebox_service::{Address, EventInfo, To, Tx, untyped};

use super::host::Arguments;
use super::operation::Operation;
use super::session::Session;
use crate::schema::target::Target;

impl Session {
    pub(super) fn cause_effect<'m>(
        self: &'m Rc<Self>,
        tx: &mut Tx<'_>,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let machine = self.machine();
        if matches!(operation, Operation::Schedule | Operation::Cancel) {
            let target = self.target(&arguments[usize::from(operation == Operation::Schedule)])?;
            if target.forbids_timers {
                return self.fail(format!("{}: {DECLARE_KEY}", target.request.name));
            }
        }
        match operation {
            Operation::Record => drop(self.record(tx, arguments)?),
            Operation::Schedule if arguments[5].kind() != JsKind::Absent => {
                return match calendar::schedule(tx, self.timer(arguments)?) {
                    Ok(first) => machine.bigint(i128::from(first.seconds) * 1_000_000_000),
                    Err(it) => machine
                        .array([it.code.name(), &it.message].map(|text| machine.string(text))),
                };
            }
            Operation::Schedule => self.timer(arguments)?.record(tx),
            Operation::ContinueWith => {
                let has_key = self.target(&arguments[1])?.timer_key.is_some();
                self.timer(arguments)?.record_step(tx, has_key);
            }
            Operation::Cancel => untyped::cancel(tx, self.timer_identity(arguments)?),
            Operation::Send => {
                let (tenant, message) = self.sent_message(arguments)?;
                untyped::send(tx, tenant.as_deref().map_or(To::SameTenant, To::Tenant), message);
            }
            Operation::CallEndpoint => {
                let (target, request) = self.request(arguments)?;
                let Some(endpoint) = &target.endpoint else {
                    return self.fail(format!("{} lacks the option (onebox.call)", request.name()));
                };
                let reply = self.reply(target, &arguments[2..])?;
                untyped::call_endpoint(tx, request, |it| {
                    endpoint.call(&self.schema.info, it, reply)
                });
            }
            Operation::SignalWorkflow => {
                let (run, (event, bytes)) =
                    (self.unsigned(&arguments[0])?, self.record(tx, &arguments[1..])?);
                return Ok(machine.boolean(signal(tx, run, event, bytes)));
            }
            Operation::ErasePerson => match self.optional(&arguments[1], Self::text)? {
                Some(kind) => tx.erase_person_of_kind(&kind, self.text(&arguments[0])?),
                None => tx.erase_person(self.text(&arguments[0])?),
            },
            Operation::IsPersonErased => {
                let id = self.text(&arguments[0])?;
                return Ok(machine.boolean(match self.optional(&arguments[1], Self::text)? {
                    Some(kind) => tx.is_person_of_kind_erased(&kind, id),
                    None => tx.is_person_erased(id),
                }));
            }
            Operation::CancelWorkflow => {
                return Ok(machine.boolean(tx.cancel_workflow(self.unsigned(&arguments[0])?)));
            }
            other => unreachable!("{other:?} has no effect"),
        }
        Ok(machine.undefined())
    }

    /// Takes a type and an event. Returns the encoded event.
    fn record<'m>(
        self: &'m Rc<Self>,
        tx: &mut Tx<'_>,
        arguments: &[Js<'m>],
    ) -> Result<(&'static EventInfo, Vec<u8>), Stopped> {
        let position = self.event_position(&arguments[0])?;
        let (event, info) = (&self.schema.events[position], &self.schema.info.events[position]);
        let bytes = self.encode(&event.shape, &arguments[1])?;
        let needed = event.shape.needed_version(&bytes).max(event.since_version);
        let sealed = untyped::seal(tx, info, &bytes);
        let stored = sealed.as_ref().unwrap_or(&bytes);
        self.apply(position, stored, &mut untyped::record(tx, info, needed, stored))?;
        Ok((info, bytes))
    }

    pub(super) fn event_position<'m>(&'m self, name: &Js<'m>) -> Result<usize, Stopped> {
        let name = self.text(name)?;
        let position = self.schema.events.iter().position(|event| event.name == name);
        position.map_or_else(|| self.fail(format!("{name} is no event of this service")), Ok)
    }

    pub(super) fn target<'m>(&'m self, name: &Js<'m>) -> Result<&'static Target, Stopped> {
        let name = self.text(name)?;
        self.schema.targets.get(&name).map_or_else(|| self.fail(format!("{name} is no method")), Ok)
    }

    /// Takes a method and a request.
    pub(crate) fn request<'m>(
        &'m self,
        arguments: &[Js<'m>],
    ) -> Result<(&'static Target, AnyRequest), Stopped> {
        let target = self.target(&arguments[0])?;
        let bytes = self.encode(&target.request, &arguments[1])?;
        Ok((target, AnyRequest::new(&target.request.public_full_name, bytes)))
    }

    /// Takes a time, a method, a request, an interval, whether the timer catches up, and a calendar.
    pub(super) fn timer<'m>(&'m self, arguments: &[Js<'m>]) -> Result<TimerSet, Stopped> {
        let (target, request) = self.request(&arguments[1..])?;
        if target.method.is_none_or(|id| self.schema.info.info(id).read_only)
            || target.request.has_secrets
        {
            return self.fail(format!(
                "cannot schedule {}: use a feature of this service without secret fields",
                request.name()
            ));
        }
        let every = self.optional(&arguments[3], Self::duration)?.map(onebox::Duration::to_micros);
        if every.is_some_and(|micros| micros < 1_000_000) {
            return self.fail("the interval of a timer must be at least a second");
        }
        Ok(TimerSet {
            every_micros: every.unwrap_or(0),
            catches_up: arguments[4].kind() == JsKind::Boolean(true),
            calendar: self.optional(&arguments[5], Self::calendar)?.map(Box::new),
            ..TimerSet::new(self.time(&arguments[0])?, request, target.timer_key.as_deref())
        })
    }

    /// Takes a method and a request.
    pub(super) fn timer_identity<'m>(
        &'m self,
        arguments: &[Js<'m>],
    ) -> Result<AnyRequest, Stopped> {
        let (target, request) = self.request(arguments)?;
        Ok(request.identity(target.timer_key.as_deref()))
    }

    /// Takes the texts of a period, a time, a zone and the days. An unreadable day becomes the
    /// invalid day 0.
    fn calendar<'m>(&'m self, parts: &Js<'m>) -> Result<Calendar, Stopped> {
        let texts = parts.items()?.map(|it| self.text(&it?)).collect::<Result<Vec<_>, _>>()?;
        let [every, at, zone, days @ ..] = &texts[..] else {
            return self.fail("a calendar needs `every`, `at` and `timeZone`");
        };
        let days = days.iter().map(|day| match &every[..] {
            "week" => WEEKDAYS.iter().position(|name| name == day).map_or(0, |it| it as u32 + 1),
            _ => day.parse().unwrap_or(0),
        });
        Ok(Calendar::new(every, days.collect(), at, zone))
    }

    /// Takes a method, a request, a tenant, and the method and the request of a reply.
    pub(super) fn sent_message<'m>(
        &'m self,
        arguments: &[Js<'m>],
    ) -> Result<(Option<String>, MessageSent), Stopped> {
        let (target, request) = self.request(arguments)?;
        let Some(service) = &target.service else {
            return self.fail(format!(
                "cannot send {}: use a feature that is no webhook, and has no secret fields",
                request.name()
            ));
        };
        let tenant = self.optional(&arguments[2], Self::text)?;
        let reply = self.optional(&arguments[3], |_, _| self.reply(target, &arguments[3..]))?;
        let to = Address::new(service, tenant.as_deref().unwrap_or_default());
        Ok((tenant, MessageSent { to, request, reply, ..MessageSent::default() }))
    }

    fn reply<'m>(
        &'m self,
        called: &Target,
        arguments: &[Js<'m>],
    ) -> Result<ReplyTemplate, Stopped> {
        let ((target, request), response) =
            (self.request(arguments)?, &called.response.public_full_name);
        match target.reply.filter(|(received, _)| received.public_full_name == *response) {
            Some((_, fields)) => Ok(ReplyTemplate::new(request, fields)),
            None => self.fail(format!(
                "the reply {} needs the fields `{response} response` and `string refusal`",
                request.name()
            )),
        }
    }
}
