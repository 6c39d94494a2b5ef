//! Seals and opens the messages inside the events of the platform: timers, messages, outside calls
//! and journals.

use std::borrow::Cow;

use prost::Message;

use super::{PersonalFields, Sealer, calls, is_envelope, open_stored};
use crate::delivery::message::MessageSent;
use crate::delivery::outside_call::EndpointCalled;
use crate::storage::person::sealer::unnamed_person;
use crate::timer::personal_timers;
use crate::timer::{AnyRequest, TimerCancelled, TimerFailed, TimerFired, TimerRetried, TimerSet};
use crate::workflow::journal::{Entry, EntryKind, WorkflowAdvanced};
use crate::{Event, EventId, Failure, Keyspace, PersonErased, TenantId, Tx, person};

/// Receives the full name of a message, which is empty if it is unknown, and the message.
type EachMessage<'e> = dyn FnMut(&str, &mut Vec<u8>) -> Result<(), Failure> + 'e;

impl PersonalFields {
    /// Like [`PersonalFields::open`], for an event of the schema or of the platform.
    pub(super) fn open_event<'b>(
        &'static self,
        space: &dyn Keyspace,
        tenant: TenantId,
        id: EventId,
        bytes: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        if let Some(name) = self.event_name(id) {
            return self.open(space, tenant, name, bytes);
        }
        if id == PersonErased::ID {
            return edit(bytes, |it: &mut PersonErased| {
                it.person = person::display(&it.person);
                Ok(())
            });
        }
        let mut event = Cow::Borrowed(bytes);
        if id == EndpointCalled::ID {
            event = edit(bytes, |it| Ok(calls::open_call(space, tenant, it).map(drop)?))?;
        }
        let opened = self.edit_messages(id, &event, &mut |_, message| {
            *message = open_stored(space, tenant, std::mem::take(message))?;
            Ok(())
        })?;
        Ok(Cow::Owned(opened.into_owned()))
    }

    /// Passes each message of the schema inside an event of the platform to `each`.
    ///
    /// # Errors
    /// The first error of `each`.
    pub fn edit_messages<'b>(
        &self,
        id: EventId,
        bytes: &'b [u8],
        each: &mut EachMessage<'_>,
    ) -> Result<Cow<'b, [u8]>, Failure> {
        let mut request = |request: Option<&mut AnyRequest>| {
            let Some(request) = request else { return Ok(()) };
            let name = request.name().to_owned();
            each(&name, &mut request.value)
        };
        match id {
            TimerSet::ID => edit(bytes, |it: &mut TimerSet| {
                request(it.request.as_mut())?;
                request(it.key.as_deref_mut())
            }),
            TimerFired::ID => edit(bytes, |it: &mut TimerFired| request(it.request.as_mut())),
            TimerFailed::ID => edit(bytes, |it: &mut TimerFailed| request(it.request.as_mut())),
            TimerRetried::ID => edit(bytes, |it: &mut TimerRetried| request(it.request.as_mut())),
            TimerCancelled::ID => {
                edit(bytes, |it: &mut TimerCancelled| request(it.request.as_mut()))
            }
            MessageSent::ID => edit(bytes, |it: &mut MessageSent| {
                request(Some(&mut it.request))?;
                request(it.reply.as_mut().map(|reply| &mut reply.request))
            }),
            EndpointCalled::ID => edit(bytes, |it: &mut EndpointCalled| {
                request(Some(&mut it.request))?;
                request(Some(&mut it.reply.request))
            }),
            WorkflowAdvanced::ID => edit(bytes, |it: &mut WorkflowAdvanced| {
                for entry in &mut it.entries {
                    each(&self.type_of_entry(&it.run.workflow, entry), &mut entry.data)?;
                }
                each(self.output_name(&it.run.workflow), &mut it.run.response)
            }),
            EventId(_) => Ok(Cow::Borrowed(bytes)),
        }
    }
}

impl Sealer {
    /// Returns an event of the schema or of the platform as the log stores it.
    ///
    /// # Errors
    /// The person of a value is unknown or erased.
    pub fn seal_event<'b>(
        &mut self,
        space: &dyn Keyspace,
        id: EventId,
        clear: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        let fields = self.fields;
        match id {
            TimerSet::ID => edit(clear, |it: &mut TimerSet| {
                let mut requests = it.request.iter_mut().chain(it.key.as_deref_mut());
                requests.try_for_each(|request| self.seal_timer(space, request))
            }),
            MessageSent::ID => edit(clear, |it| self.seal_sent_message(space, it)),
            EndpointCalled::ID => edit(clear, |it| self.seal_call(space, it)),
            WorkflowAdvanced::ID => edit(clear, |it| self.seal_journal(space, it)),
            EventId(_) => self.seal_fields(space, fields.event_name(id).unwrap_or(""), clear),
        }
    }

    /// Opens the handles that a transaction has put into a timer, a message or the reply of a call.
    fn open_handles_of_work<'b>(
        &mut self,
        space: &dyn Keyspace,
        id: EventId,
        event: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, Failure> {
        let is_work = [TimerSet::ID, MessageSent::ID, EndpointCalled::ID].contains(&id);
        if !is_work || !self.handles.occur_in(event) {
            return Ok(Cow::Borrowed(event));
        }
        let fields = self.fields;
        fields.edit_messages(id, event, &mut |name, message| {
            *message = self.open_handles(space, name, message)?.into_owned();
            Ok(())
        })
    }

    /// The person is part of the identity of a timer, so the request must name it.
    fn seal_timer(
        &mut self,
        space: &dyn Keyspace,
        request: &mut AnyRequest,
    ) -> Result<(), Failure> {
        self.fields.replace(request.name(), &request.value, &mut |it| {
            it.person.map(|_| Vec::new()).ok_or_else(|| unnamed_person(it.field))
        })?;
        self.seal_request(space, request)
    }

    fn seal_journal(
        &mut self,
        space: &dyn Keyspace,
        WorkflowAdvanced { run, entries, .. }: &mut WorkflowAdvanced,
    ) -> Result<(), Failure> {
        let fields = self.fields;
        // A transaction has sealed its result, whose type the journal does not state.
        let is_clear = |it: &Entry| it.kind() != EntryKind::Transaction && !is_envelope(&it.data);
        for entry in entries.iter_mut().filter(|entry| is_clear(entry)) {
            let name = fields.type_of_entry(&run.workflow, entry);
            entry.data = self.seal_step(space, &name, &entry.data)?;
        }
        run.response = self.seal_step(space, fields.output_name(&run.workflow), &run.response)?;
        run.reason = self.scrub(&run.reason);
        run.problem = self.scrub(&run.problem);
        Ok(())
    }
}

/// Seals an event that a request records. A timer replaces the other forms of its request.
pub(super) fn seal_recorded(tx: &mut Tx<'_>, id: EventId, event: &[u8]) -> Option<Vec<u8>> {
    let clear = &*tx.with_sealer(|sealer, space| sealer.open_handles_of_work(space, id, event))?;
    let sealed = tx.with_sealer(|sealer, space| sealer.seal_event(space, id, clear))?;
    if id == TimerSet::ID {
        let [request, stored] =
            [clear, &sealed[..]].map(|it| TimerSet::decode(it).unwrap_or_default().identity());
        personal_timers::cancel_equal(tx, &request, &stored);
    }
    (*sealed != *event).then(|| sealed.into_owned())
}

fn edit<E: Event>(
    bytes: &[u8],
    change: impl FnOnce(&mut E) -> Result<(), Failure>,
) -> Result<Cow<'_, [u8]>, Failure> {
    let invalid = |error| Failure::Bug(format!("cannot decode {}: {error}", E::NAME));
    let mut event = E::decode(bytes).map_err(invalid)?;
    change(&mut event)?;
    Ok(Cow::Owned(event.encode_to_vec()))
}
