//! Passes the results of messages and outside calls to their senders.
//!
//! Invariant: the entry that stores a result also adds it to the journal of its run, or else to the
//! service's own outbox.

use onebox_service::message::{MessageSent, Origin, Receipt};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{PersonalFields, Sealer, seal_reply};
use onebox_service::workflow::{self, Wake};
use onebox_service::{Address, Fault, Keyspace, KeyspaceMut, Sealed, TenantId};
use prost::Message;

use super::Scope;
use crate::capabilities::seam::EntryContext;
use crate::capabilities::timers::firing::apply_platform_events;
use crate::log::entry::NewRecord;
use crate::log::record_kind::RecordKind;
use crate::writer::records::platform_record;

/// The results that one command has for workflows.
pub(crate) struct Replies {
    wakes: Vec<Wake>,
    fields: Option<&'static PersonalFields>,
}

impl Replies {
    pub(super) fn new(fields: Option<&'static PersonalFields>) -> Replies {
        Replies { wakes: Vec::new(), fields }
    }

    /// Returns the reply to a message, or to an outside call with the name of its response.
    pub(super) fn reply_to(
        &self,
        space: &dyn Keyspace,
        (service, tenant): (&str, TenantId),
        sent: (MessageSent<Sealed>, Option<&str>),
        receipt: &Receipt,
    ) -> Result<Option<MessageSent<Sealed>>, Fault> {
        let cause = sent.0.cause.map(|it| it.child(&[b"reply"]));
        let reply = seal_reply(self.fields, space, (service, tenant), sent, receipt)?;
        Ok(reply.map(|reply| MessageSent { cause, ..reply }))
    }

    /// Returns the origin of the reply to an outside call.
    pub(super) fn origin_of(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
        call: &EndpointCalled<Sealed>,
        receipt: &Receipt,
    ) -> Result<Origin, Fault> {
        let Some(fields) = self.fields else { return Ok(Origin::CallResult) };
        let is_doubtful = Sealer::new(fields, tenant).is_doubtful(space, call, receipt)?;
        Ok(if is_doubtful { Origin::DoubtfulResult } else { Origin::CallResult })
    }

    /// Returns the error of an attempt without the personal values of its call.
    pub(super) fn scrub(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
        call: &EndpointCalled<Sealed>,
        error: &str,
    ) -> Result<String, Fault> {
        let Some(fields) = self.fields else { return Ok(error.to_owned()) };
        let mut sealer = Sealer::new(fields, tenant);
        sealer.note_stored(space, call.request.value.borrowed())?;
        Ok(sealer.scrub_foreign(error))
    }

    pub(super) fn send(
        &mut self,
        space: &mut dyn KeyspaceMut,
        scope: Scope<'_>,
        reply: MessageSent<Sealed>,
        origin: Origin,
    ) -> Result<(), Fault> {
        let Some(wake) = Wake::in_request(&reply.request) else {
            return MessageSent { origin: origin.into(), ..reply }.enqueue(
                space,
                scope.tenant,
                scope.now,
            );
        };
        self.wakes.push(wake);
        Ok(())
    }

    /// Adds a record for each result, after the record of the command.
    pub(super) fn record(
        self,
        entry: &mut EntryContext<'_>,
        Scope { tenant, tenant_name, .. }: Scope<'_>,
    ) -> Result<(), Fault> {
        let now = entry.writer.open.time;
        for wake in self.wakes {
            let caller = Address::new(entry.writer.service.schema().name, tenant_name).caller();
            // The result in the wake is sealed already.
            let request = Sealed::from_stored(wake.encode_to_vec());
            let events = workflow::deliver_result(&entry.writer.state, tenant, now, wake)?;
            apply_platform_events(entry, tenant, &events)?;
            let record = NewRecord {
                tenant,
                caller: &caller.name,
                roles: &caller,
                request: request.borrowed(),
                ..platform_record(RecordKind::Received, &entry.writer.without_session())
            };
            entry.add_record(record, &events)?;
            entry.writer.rows_used += events.iter().len() as u64;
            entry.memory.timers.expect_after(now);
        }
        Ok(())
    }
}
