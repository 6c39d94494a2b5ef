//! Lets the leader of a tenant open the stored messages that a verb prints.
//!
//! Invariant: a verb uses no key of a person. Its copy of the keyring may lack an erasure.

use onebox_service::TenantId;
use onebox_service::personal::{PersonalFields, Stored, may_be_sealed};
use onebox_service::timer::AnyRequest;
use prost::Message;

use super::client::complete;
use super::tenant_commands::send;
use super::{OperationError, Operator};
use crate::peers::placement_wire::{
    HolderRead, HolderRequest, NamedResidence, StoredMessage, StoredMessages,
};
use crate::peers::wire::RequestBody;

/// The size at which a request ends. Its last message may exceed it.
const BATCH_BYTES: usize = 256 << 10;

/// An encoded message with its type.
pub type Slot<'m> = (Stored<'m>, &'m mut Vec<u8>);

/// Returns true if a message can have a token, or a value from before its mark.
#[must_use]
pub fn needs_opening(fields: Option<&PersonalFields>, (kind, bytes): &Slot<'_>) -> bool {
    may_be_sealed(bytes)
        || fields.is_some_and(|fields| match *kind {
            // The events of the platform contain requests.
            Stored::Event(id) => fields.event_name(id).is_none_or(|name| fields.has(name)),
            Stored::Row(name) | Stored::Body(name) => fields.has(name),
        })
}

impl Operator<'_> {
    /// Opens the personal values in the requests of timers.
    ///
    /// # Errors
    /// The tenant has no leader, or the leader lacks the keyring.
    pub fn open_requests(&self, requests: &mut [AnyRequest]) -> Result<(), OperationError> {
        let fields = PersonalFields::of(self.schema);
        let names = Vec::from_iter(requests.iter().map(|it| it.name().to_owned()));
        let slots =
            names.iter().zip(requests).map(|(name, it)| (Stored::Body(name), &mut it.value));
        complete(self.open_slots(slots.filter(|slot| needs_opening(fields, slot)).collect()))
    }

    /// Opens messages from the log of a partition, in which their tenant had this id.
    pub async fn open_logged(
        &self,
        partition: u32,
        tenant: TenantId,
        slots: Vec<Slot<'_>>,
    ) -> Result<(), OperationError> {
        let body = request(HolderRead::Residence(tenant.0));
        let response = self.client_of(partition).response_of_leader(&self.at, &body).await?;
        let NamedResidence { name, .. } = decode(&response)?;
        Operator { at: self.at.clone(), tenant: &name, ..*self }.open_slots(slots).await
    }

    async fn open_slots(&self, mut slots: Vec<Slot<'_>>) -> Result<(), OperationError> {
        while !slots.is_empty() {
            let mut batch = StoredMessages { tenant: self.tenant.to_owned(), messages: Vec::new() };
            let mut targets = Vec::new();
            let mut bytes = 0;
            while bytes < BATCH_BYTES
                && let Some((kind, data)) = slots.pop()
            {
                bytes += data.len();
                let (event, name) = match kind {
                    Stored::Event(id) => (Some(id.0), String::new()),
                    Stored::Row(name) | Stored::Body(name) => (None, name.to_owned()),
                };
                batch.messages.push(StoredMessage { event, data: std::mem::take(data), name });
                targets.push(data);
            }
            let opened: StoredMessages =
                decode(&send(self, request(HolderRead::Open(batch))).await?)?;
            for (target, clear) in targets.into_iter().zip(opened.messages) {
                *target = clear.data;
            }
        }
        Ok(())
    }
}

fn request(read: HolderRead) -> RequestBody {
    RequestBody::Holder(HolderRequest { read: Some(read) })
}

fn decode<M: Message + Default>(response: &[u8]) -> Result<M, String> {
    M::decode(response).map_err(|error| format!("invalid response of the leader: {error}"))
}
